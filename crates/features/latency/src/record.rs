//! The twelve bytes that a segment holds for one series and step, and their checksum.

/// The size of a record, bytes.
pub(crate) const RECORD: usize = 12;

/// The bits of loss and downtime, of the observed time, and of the checksum.
pub(crate) const RATIO_BITS: u32 = 12;
pub(crate) const OBSERVED_BITS: u32 = 10;
const CHECK_BITS: u32 = 11;

/// What a segment holds for one series and step.
pub(crate) trait Record: Copy {
    /// Merges the parts of a step, each with its fraction of the step.
    fn merge(parts: &[(Self, f64)]) -> Self;

    /// Returns its bytes. Their checksum covers the series and the time, so a record in the wrong
    /// place is refused, too.
    fn encode(&self, key: u64, time: u64) -> [u8; RECORD];

    /// Reads a record; `None` if it was never written, or is damaged.
    fn decode(record: &[u8; RECORD], key: u64, time: u64) -> Option<Self>;
}

pub(crate) fn most(bits: u32) -> f64 {
    f64::from((1 << bits) - 1)
}

/// Returns the record that holds the fields in `word` and their checksum.
pub(crate) fn seal(word: u128, key: u64, time: u64) -> [u8; RECORD] {
    let record = word << CHECK_BITS | checksum(word, key, time);
    std::array::from_fn(|at| record.to_le_bytes()[at])
}

/// Returns the fields of a record; `None` if it was never written or its checksum is wrong.
pub(crate) fn unseal(record: &[u8; RECORD], key: u64, time: u64) -> Option<u128> {
    let mut bytes = [0; 16];
    bytes[..RECORD].copy_from_slice(record);
    let record = u128::from_le_bytes(bytes);
    let word = record >> CHECK_BITS;
    (record != 0 && word << CHECK_BITS | checksum(word, key, time) == record).then_some(word)
}

fn checksum(word: u128, key: u64, time: u64) -> u128 {
    let mut bytes = [0; 32];
    bytes[..16].copy_from_slice(&word.to_le_bytes());
    bytes[16..24].copy_from_slice(&key.to_le_bytes());
    bytes[24..].copy_from_slice(&time.to_le_bytes());
    u128::from(crc32fast::hash(&bytes)) & ((1 << CHECK_BITS) - 1)
}
