//! Which targets have their own series.

/// How detailed the metrics of targets are. Groups always have metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Detail {
    /// Every target.
    #[default]
    All,
    /// Targets that are not up.
    Exceptions,
    /// None.
    Groups,
}

/// Above this number of targets, a typical Prometheus should not store up to 17 series for each target that is up.
const MAX_IN_DETAIL: usize = 100_000;

impl Detail {
    /// All values with their words in the configuration.
    pub const WORDS: [(&str, Self); 3] =
        [("all", Self::All), ("exceptions", Self::Exceptions), ("groups", Self::Groups)];

    /// Returns the default for this number of targets.
    pub const fn of(targets: usize) -> Self {
        if targets > MAX_IN_DETAIL { Self::Exceptions } else { Self::All }
    }

    /// Returns the word in the configuration.
    pub const fn name(self) -> &'static str {
        Self::WORDS[self as usize].0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fleet_size_decides_the_detail() {
        for (word, detail) in Detail::WORDS {
            assert_eq!(detail.name(), word);
        }
        assert_eq!(Detail::of(100_000), Detail::All);
        assert_eq!(Detail::of(100_001), Detail::Exceptions);
    }
}
