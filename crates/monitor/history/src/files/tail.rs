//! Repairs a file of events that does not end with a whole record.
//!
//! The time after the last intact record becomes a gap, because recoveries may be lost too. An
//! unfinished last record is cut off. Any other loss is damage, and stays in the file as a broken
//! record, so that reports name it.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_storage::damage::Damage;

use crate::record::{Record, finished_length, visit};

/// The longest time that a crash or a power cut can remove from the end of a file, ms.
const UNSYNCED: u64 = 3_000;

/// Makes a file ready for further records. It was `begun` at one time, and `marked` as complete
/// until another. Returns until when it is complete now. Times are in ms since the Unix epoch.
pub(super) fn repair(mut file: &File, path: &Path, begun: u64, marked: u64) -> io::Result<u64> {
    let mut bytes = fs::read(path)?;
    if matches!(bytes[..], [.., 1..=u8::MAX, 0]) {
        return Ok(marked);
    }
    let finished = finished_length(&bytes);
    let (length, latest) = intact_part(&mut bytes);
    let latest = latest.unwrap_or(begun).min(marked);
    if length == finished || marked - latest <= UNSYNCED {
        if length < bytes.len() {
            tracing::warn!(
                "the last records of {} were lost in a crash or a power cut, so the history has a gap",
                path.display()
            );
        }
        file.set_len(length as u64)?;
    } else {
        Damage::found_at(path.to_owned(), "events and outages", length);
        // This keeps the broken record from spoiling the next one.
        file.write_all(&[0])?;
    }
    file.set_modified(UNIX_EPOCH + Duration::from_millis(latest))?;
    Ok(latest)
}

/// Returns where the last intact record ends, and the latest time in any record.
fn intact_part(bytes: &mut [u8]) -> (usize, Option<u64>) {
    let mut offset = 0;
    let mut length = 0;
    let mut latest = None;
    for frame in bytes.split_inclusive_mut(|&byte| byte == 0) {
        offset += frame.len();
        visit(frame, |record| {
            let time = match record {
                Some(Record::Start { at, .. }) => at,
                Some(Record::Event(event)) => event.time,
                None => return,
            };
            length = offset;
            latest = latest.max(Some(time));
        });
    }
    (length, latest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::{HistoryWriter, files};

    const BEGUN: u64 = 1_767_225_600_000;

    /// Stores ten records that are `step` ms apart, spoils the file from the middle of the ninth,
    /// and continues it. Returns the time that is then complete, the records, and any damage.
    fn reopen(step: u64, spoil: fn(&mut Vec<u8>, usize)) -> (u64, usize, bool) {
        let folder = tempfile::tempdir().unwrap();
        let record = |number| {
            let at = BEGUN + number * step;
            Record::Start { at, known_until: at }.encode().unwrap()
        };
        let mut bytes: Vec<u8> = (0..10).flat_map(record).collect();
        spoil(&mut bytes, (0..8).flat_map(record).count() + 5);
        let mut file = File::create(folder.path().join(format!("{BEGUN}.events"))).unwrap();
        file.write_all(&bytes).unwrap();
        file.set_modified(UNIX_EPOCH + Duration::from_millis(BEGUN + 9 * step)).unwrap();

        crate::HistoryEnd::read(folder.path()).unwrap();
        let (mut writer, known_until) = HistoryWriter::open(folder.path(), u64::MAX, 0).unwrap();
        let is_reported = heartprobe_storage::faults::lost(folder.path()).is_some();
        writer.write(&record(10)).unwrap();
        let mut count = 0;
        let damage = files(folder.path()).unwrap()[0].visit(|_| count += 1).unwrap();
        assert_eq!(is_reported, damage.is_some());
        (known_until - BEGUN, count, damage.is_some())
    }

    const SPOILERS: [fn(&mut Vec<u8>, usize); 2] = [Vec::truncate, |bytes, at| bytes[at..].fill(0)];

    #[test]
    fn loss_of_the_last_second_is_a_gap() {
        for spoil in SPOILERS {
            assert_eq!(reopen(500, spoil), (3_500, 9, false));
        }
    }

    #[test]
    fn unfinished_record_after_a_quiet_time_is_a_gap() {
        for spoil in SPOILERS {
            assert_eq!(reopen(60_000, spoil), (420_000, 9, false));
        }
        assert_eq!(reopen(60_000, |bytes, _| bytes.clear()), (0, 1, false));
        assert_eq!(reopen(60_000, |bytes, _| bytes.fill(0)), (0, 1, false));
        assert_eq!(reopen(60_000, |_, _| ()), (540_000, 11, false));
    }

    #[test]
    fn long_loss_of_whole_blocks_is_damage() {
        let lose_blocks = |bytes: &mut Vec<u8>, at| {
            bytes.truncate(at);
            bytes.resize(1 << 16, 0);
        };
        assert_eq!(reopen(60_000, lose_blocks), (420_000, 9, true));
    }
}
