//! The reports of witnesses: other hosts that the monitor asks to ping a target when its own pings are missed.
//!
//! Witnesses are asked in rounds, starting at the first missed ping. A target that a witness reached was alive when the round began,
//! so it is dead only after `dead_after` later pings were missed. A real death is thus detected as quickly as without witnesses.
//!
//! `confirm_interval` does not speed up that verdict for a target that only witnesses could reach.

use std::sync::Arc;

use heartprobe_time::Moment;
use probe_common::witness::WitnessResult;

/// The default of `witnesses`.
pub const WITNESSES: u8 = 3;

/// How many send times of missed pings are kept for [`WitnessReports::hear_mesh`].
const REMEMBERED: usize = 8;

/// The witness reports about one silent target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WitnessReports {
    /// The latest round: the pings missed since it began, its number, the reports still outstanding, and its deadline.
    asked: MissedSince,
    round: u32,
    open: u8,
    end: Moment,
    /// The last round in which a witness reached it.
    reached: Option<(u32, MissedSince)>,
    names: Vec<Arc<str>>,
    /// With a mesh: when the last missed pings were sent, the oldest first.
    sent: Vec<(Moment, MissedSince)>,
}

/// Counts the missed pings that were sent after a given ping.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct MissedSince {
    /// The sequence number of the given ping.
    seq: u32,
    missed: u32,
}

impl MissedSince {
    fn miss(&mut self, seq: u32) {
        self.missed += u32::from(seq > self.seq);
    }
}

impl WitnessReports {
    /// Notes that a ping was missed.
    pub fn miss(&mut self, seq: u32) {
        self.asked.miss(seq);
        if let Some((_, since)) = &mut self.reached {
            since.miss(seq);
        }
        for (_, since) in &mut self.sent {
            since.miss(seq);
        }
    }

    /// Records when the missed ping `seq` was `sent`. `reach` says when and from which host the mesh last reached the target. That
    /// counts like a witness's report: the target was alive after all pings sent before then.
    pub fn hear_mesh(&mut self, seq: u32, sent: Moment, reach: Option<&(Moment, Arc<str>)>) {
        if self.sent.len() == REMEMBERED {
            self.sent.remove(0);
        }
        self.sent.push((sent, MissedSince { seq, missed: 0 }));
        if let Some((at, name)) = reach
            && let Some(&(_, since)) = self.sent.iter().rfind(|(sent, _)| sent <= at)
            && self.reached.is_none_or(|(_, known)| known.seq < since.seq)
        {
            // Use an earlier round's number, because this is no report for the current round.
            self.reached = Some((self.round.wrapping_sub(1), since));
            self.names = vec![name.clone()];
        }
    }

    /// Returns whether a new round may begin at `now`: not while witnesses still try to reach the target.
    pub fn may_ask(&self, now: Moment) -> bool {
        let is_reached = self.reached.is_some_and(|(round, _)| round == self.round);
        self.open == 0 || is_reached || now >= self.end
    }

    /// Begins a round with a unique number, after ping `seq` was sent. `witnesses` hosts are asked, and must report by `end`.
    pub const fn ask(&mut self, round: u32, seq: u32, witnesses: u8, end: Moment) {
        self.asked = MissedSince { seq, missed: 0 };
        self.round = round;
        self.open = witnesses;
        self.end = end;
    }

    /// Processes a witness's report for `round`. `name` returns the witness's name.
    pub fn report(&mut self, round: u32, result: WitnessResult, name: impl FnOnce() -> Arc<str>) {
        if round != self.round || self.open == 0 {
            return;
        }
        self.open -= 1;
        if result != WitnessResult::Reached {
            return;
        }
        if self.reached.is_none_or(|(before, _)| before != round) {
            self.reached = Some((round, self.asked));
            self.names.clear();
        }
        self.names.push(name());
    }

    /// Records at `now` that the target answered ping `seq`. Returns whether this entry can be dropped.
    pub fn answer(&mut self, seq: u32, now: Moment) -> bool {
        if self.reached.is_some_and(|(_, since)| since.seq < seq) {
            self.reached = None;
            self.names.clear();
        }
        self.reached.is_none() && self.may_ask(now)
    }

    /// Returns whether a witness reached the target fewer than `dead_after` missed pings ago.
    pub fn proves_life(&self, dead_after: u32) -> bool {
        self.reached.is_some_and(|(_, since)| since.missed < dead_after)
    }

    /// Returns the witnesses that reached it last.
    pub fn names(&self) -> &[Arc<str>] {
        &self.names
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const DEAD_AFTER: u32 = 3;

    fn report(testimony: &mut WitnessReports, round: u32, result: WitnessResult) {
        testimony.report(round, result, || format!("host-{round}").into());
    }

    #[test]
    fn target_reached_in_each_round_is_alive() {
        let mut testimony = WitnessReports::default();
        for seq in 1..100 {
            testimony.miss(seq);
            assert!(seq == 1 || testimony.proves_life(DEAD_AFTER));
            let round = seq;
            testimony.ask(round, seq, 3, Moment(10));
            assert!(!testimony.may_ask(Moment(9)) && testimony.may_ask(Moment(10)));
            report(&mut testimony, round, WitnessResult::Silent);
            report(&mut testimony, round, WitnessResult::Reached);
            report(&mut testimony, round, WitnessResult::Refused);
            assert!(testimony.may_ask(Moment(9)) && testimony.proves_life(DEAD_AFTER));
            assert_eq!(testimony.names(), [format!("host-{round}").into()]);
        }
    }

    #[test]
    fn mesh_proves_life_until_enough_later_pings_are_missed() {
        let mut testimony = WitnessReports::default();
        // Pings leave every 5 s, and the target dies after 22 s.
        let proofs = (1..=8).map(|seq| {
            let sent = 5 * u64::from(seq);
            testimony.miss(seq);
            testimony.hear_mesh(
                seq,
                Moment(sent),
                Some(&(Moment((sent - 2).min(22)), "db-1".into())),
            );
            testimony.proves_life(DEAD_AFTER)
        });
        assert_eq!(proofs.collect::<Vec<_>>(), [false, true, true, true, true, true, false, false]);
        assert_eq!(testimony.names(), ["db-1".into()]);
    }

    #[test]
    fn pings_in_flight_before_the_request_do_not_count() {
        let mut testimony = WitnessReports::default();
        testimony.miss(1);
        testimony.ask(7, 3, 1, Moment(10));
        testimony.miss(2);
        report(&mut testimony, 6, WitnessResult::Reached);
        assert!(!testimony.proves_life(DEAD_AFTER), "a report of another round");
        report(&mut testimony, 7, WitnessResult::Reached);
        for seq in [3, 4, 5] {
            testimony.miss(seq);
            assert!(testimony.proves_life(DEAD_AFTER));
        }
        testimony.miss(6);
        assert!(!testimony.proves_life(DEAD_AFTER));
    }

    proptest! {
        /// Whatever witnesses say, and whenever: after its death a target misses no more pings than without them.
        #[test]
        fn death_is_found_in_time(
            rounds in proptest::collection::vec((0..3_u32, 0..4_u8, any::<bool>()), 1..50), dead_after in 2..10_u32,
        ) {
            let mut testimony = WitnessReports::default();
            let mut seq = 0;
            // The ping after which the target was certainly alive.
            let mut alive = None;
            for (round, (misses, reached, is_late)) in (0..).zip(rounds) {
                let asked = seq;
                testimony.ask(round, asked, 3, Moment(0));
                let before = if is_late { misses } else { 0 };
                for missed in 0..=misses {
                    if missed == before {
                        (0..reached).for_each(|_| report(&mut testimony, round, WitnessResult::Reached));
                    }
                    if missed < misses {
                        seq += 1;
                        testimony.miss(seq);
                    }
                }
                alive = if reached > 0 { Some(asked) } else { alive };
                let expected = alive.is_some_and(|alive| seq - alive < dead_after);
                prop_assert_eq!(testimony.proves_life(dead_after), expected);
            }
        }
    }
}
