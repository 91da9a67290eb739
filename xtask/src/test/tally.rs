//! Counts the outcomes of tests, for the last lines of a run.

use std::{collections::BTreeMap, fmt};

use super::case::Outcome;

/// How many lines of a failure's message are repeated. The end of a log is often all that is read.
const REPEATED_LINES: usize = 6;

/// The outcomes so far.
#[derive(Default)]
pub struct Tally {
    passed: usize,
    /// The number of tests for each reason.
    skipped: BTreeMap<String, usize>,
    failed: Vec<String>,
}

impl Tally {
    pub fn add(&mut self, test: String, outcome: Outcome) {
        match outcome {
            Outcome::Passed => self.passed += 1,
            Outcome::Skipped(reason) => *self.skipped.entry(reason).or_default() += 1,
            Outcome::Failed(output) => {
                let panic = output.lines().skip_while(|line| !line.contains(" panicked at "));
                let lines = panic.take(REPEATED_LINES);
                let failure = lines.fold(test, |text, line| format!("{text}\n    {line:.200}"));
                self.failed.push(failure);
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.passed == 0 && self.skipped.is_empty() && self.failed.is_empty()
    }

    fn has_failures(&self) -> bool {
        !self.failed.is_empty()
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (reason, count) in &self.skipped {
            writeln!(f, "=== {count} skipped: {reason}")?;
        }
        for test in &self.failed {
            writeln!(f, "=== FAILED: {test}")?;
        }
        let result = if self.has_failures() { "FAILED" } else { "ok" };
        let passed = self.passed;
        let failed = self.failed.len();
        let skipped: usize = self.skipped.values().sum();
        writeln!(f, "test result: {result}. {passed} passed; {failed} failed; {skipped} skipped")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_are_counted_by_reason_and_failures_are_named() {
        let mut tally = Tally::default();
        tally.add("a".into(), Outcome::Passed);
        tally.add("b".into(), Outcome::Failed("log\nthread 'b' panicked at b.rs:\nwhy".into()));
        for reason in ["needs root", "needs nft", "needs root"] {
            tally.add("c".into(), Outcome::Skipped(reason.into()));
        }
        assert_eq!(
            tally.to_string(),
            "=== 1 skipped: needs nft\n=== 2 skipped: needs root\n=== FAILED: b\n    \
             thread 'b' panicked at b.rs:\n    why\n\
             test result: FAILED. 1 passed; 1 failed; 3 skipped\n"
        );
    }
}
