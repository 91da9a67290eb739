//! Verdicts of the last run, which stay until the prober has seen enough to judge again.

use std::collections::HashSet;

use heartprobe_verdicts::{cause::Cause, verdict::State};

/// The rows of the targets and services that still have such a verdict.
#[derive(Debug, Default)]
pub struct RestoredVerdicts(HashSet<u32>);

impl RestoredVerdicts {
    /// Keeps the verdict of this row.
    pub fn insert(&mut self, row: u32) {
        self.0.insert(row);
    }

    /// Returns whether the verdict of this row is one of the last run.
    pub fn has(&self, row: u32) -> bool {
        self.0.contains(&row)
    }

    /// Returns the rows that still have such a verdict, and forgets them.
    pub fn take(&mut self) -> Vec<u32> {
        let mut rows: Vec<_> = std::mem::take(&mut self.0).into_iter().collect();
        rows.sort_unstable();
        rows
    }

    /// Notes that this row is judged again.
    pub fn remove(&mut self, row: u32) {
        self.0.remove(&row);
        if self.0.is_empty() {
            self.0.shrink_to_fit();
        }
    }
}

/// Returns whether a verdict of the last run says more than the first opinion after the start, formed for this cause. One that is
/// `unknown` was dead, too, in a mass failure.
pub fn outweighs(restored: State, opinion: State, cause: &Cause) -> bool {
    let is_down = matches!(restored, State::Dead | State::Zombie | State::Unknown);
    match opinion {
        State::Pending => true,
        // It has not missed enough yet, or the monitor cannot tell.
        State::Critical => {
            is_down && !cause.proves_life() && !matches!(cause, Cause::RestartAnnounced)
        }
        // A zombie counts as alive, which a silent host behind a dead parent is not.
        State::Unknown if restored == State::Zombie => !matches!(cause, Cause::Behind(_)),
        State::Unknown => is_down,
        State::Dead => restored == State::Unknown,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_evidence_replaces_a_restored_verdict() {
        let missed = Cause::Missed(2);
        for restored in [State::Dead, State::Zombie] {
            assert!(outweighs(restored, State::Critical, &missed));
            assert!(outweighs(restored, State::Unknown, &Cause::PingsUnsent));
            let blocked = Cause::PingsBlocked(2, "a".into());
            assert!(!outweighs(restored, State::Critical, &blocked));
            for judged in [State::Up, State::Overloaded, State::Dead, State::Zombie] {
                assert!(!outweighs(restored, judged, &missed));
            }
        }
        for opinion in [State::Critical, State::Dead] {
            assert!(outweighs(State::Unknown, opinion, &missed));
        }
        assert!(!outweighs(State::Unknown, State::Up, &missed));
        assert!(!outweighs(State::Critical, State::Critical, &missed));
        assert!(!outweighs(State::Critical, State::Dead, &missed));
    }
}
