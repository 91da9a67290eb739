//! The limits of a fleet. A monitor reserves address space for the largest one, and takes memory as its fleet grows.

use super::Fleet;

/// The number of slots for targets, and for services: a million configured ones, and a million more for adopted or recently removed
/// ones.
const NUMBERS: usize = 1 << 21;

/// The address space that one target slot and one service slot reserve together, in bytes, rounded up.
const RESERVED: u64 = 512;

/// The minimum number of spare slots when address space is limited.
const SPARE: usize = 4096;

/// A row stores the number of its class in 16 bits.
pub const MOST_CLASSES: usize = 1 << 16;

/// Each group has at least one class.
pub const MOST_GROUPS: usize = MOST_CLASSES;

/// A fleet that is too large.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{count} {what} exceed the limit of {limit}{}", if *.is_reduced { ADVICE } else { "" })]
pub struct Refusal {
    what: &'static str,
    count: usize,
    limit: usize,
    /// Whether the limit was lowered to fit the address space.
    is_reduced: bool,
}

const ADVICE: &str = " that fit into this process's address space: raise its limit (ulimit -v, LimitAS=, or \
                      vm.overcommit_memory=2), and restart heartprobe";

/// The maximum numbers of targets and services of a monitor.
#[derive(Clone, Copy, Debug)]
pub struct Capacity {
    /// Targets.
    pub targets: usize,
    /// Services.
    pub services: usize,
}

impl Capacity {
    /// Returns the full capacity if `address_space` is unlimited. Otherwise it returns what fits into a quarter of that space, but at
    /// least what the `first` fleet's targets and services need.
    pub fn within(address_space: Option<u64>, first: [usize; 2]) -> Self {
        let fitting = address_space.map_or(NUMBERS, |bytes| (bytes / 4 / RESERVED) as usize);
        let [targets, services] =
            first.map(|count| fitting.max(count + SPARE.max(count / 4)).min(NUMBERS));
        Self { targets, services }
    }

    /// Returns the number of rows: one for each target and each service.
    pub fn rows(self) -> u32 {
        (self.targets + self.services) as u32
    }

    /// Returns how many services on separate hosts can be added to a fleet.
    pub fn left(self, fleet: &Fleet) -> usize {
        let targets = self.targets.saturating_sub(fleet.len());
        targets.min(self.services.saturating_sub(fleet.services().count()))
    }

    /// Checks that a fleet fits, including the slots of recently removed targets, which cannot be reused yet.
    ///
    /// # Errors
    /// If it does not.
    pub fn check(self, fleet: &Fleet) -> Result<(), Refusal> {
        for (what, count, limit, full) in [
            ("targets", fleet.targets.len(), self.targets, NUMBERS),
            ("services", fleet.services.len(), self.services, NUMBERS),
            ("sets of settings", fleet.classes.len(), MOST_CLASSES, MOST_CLASSES),
            ("groups", fleet.groups.len(), MOST_GROUPS, MOST_GROUPS),
        ] {
            if count > limit {
                return Err(Refusal { what, count, limit, is_reduced: limit < full });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_limited_address_space_reduces_the_capacity() {
        let targets = |space, first| Capacity::within(space, [first, 0]).targets;
        assert_eq!(targets(None, 0), NUMBERS);
        assert_eq!(targets(Some(1 << 40), 0), NUMBERS);
        assert_eq!(targets(Some(1 << 28), 10), 131_072);
        assert_eq!(targets(Some(1 << 28), 200_000), 250_000);
    }
}
