//! Round-trip times in 16 bits, for those places that keep many.

/// A round-trip time as a floating-point number. Packing keeps the order, and loses under 0.05 %.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackedRtt(pub(crate) u16);

impl PackedRtt {
    const FRACTION_BITS: u32 = 11;

    /// Over two minutes, which is longer than any timeout.
    const MAX_NANOS: u64 = 1 << 37;

    /// Packs a time in ns.
    #[inline]
    pub fn new(nanos: u64) -> Self {
        let nanos = nanos.min(Self::MAX_NANOS);
        let shift = (nanos | 1).ilog2().saturating_sub(Self::FRACTION_BITS);
        Self(((shift << Self::FRACTION_BITS) + (nanos >> shift) as u32) as u16)
    }

    /// Returns the time in ns, rounded down.
    #[inline]
    pub fn nanos(self) -> u64 {
        let bits = u64::from(self.0);
        let shift = (bits >> Self::FRACTION_BITS).saturating_sub(1);
        (bits - (shift << Self::FRACTION_BITS)) << shift
    }
}

#[test]
fn packed_times_keep_their_order_and_three_digits() {
    let growing = std::iter::successors(Some(0_u64), |time| Some(time + 1 + time / 5_000));
    let times: Vec<_> = growing.take_while(|&time| time < PackedRtt::MAX_NANOS).collect();
    assert!(times.is_sorted_by_key(|&time| PackedRtt::new(time)));
    for time in times {
        assert!(time - PackedRtt::new(time).nanos() <= time / 2_000, "{time}");
    }
}
