//! Vetoes: a minority of a host's observers gets answers, and so keeps the host from being `dead`
//! or a `zombie`. Anything can send a TCP reset or an ICMP reply, so only a signed veto also
//! prevents the page.
//!
//! The disagreement must last for `up_after` × `interval` + `timeout` + 2 s, which is 8 s by
//! default.
//!
//! A heartbeat counts while its service is `up`. One from before the disagreement counts for at
//! most two minutes.
//!
//! If `quorum` is a number above the majority, that many monitors must see the failure.

use heartprobe_verdicts::verdict::State;

use super::{
    evidence::Evidence,
    members::MemberSet,
    quorum::{Quorum, VoteCount, VotingRules},
};

/// The votes on a host that answers some monitors, and may be down for the majority.
#[derive(Clone, Copy, Debug)]
pub struct Veto {
    votes: VoteCount,
    /// The size of the majority, or of a larger quorum.
    needed: u8,
    /// How many observers are gone, or have not made up their minds.
    undecided: u8,
}

impl Veto {
    /// Returns the veto among these votes, if there is one. If the host `had_veto`, the undecided
    /// observers count for the majority, so that losing a monitor does not end the page.
    pub fn among(votes: VoteCount, rules: VotingRules, had_veto: bool) -> Option<Self> {
        let against = votes.of(&[State::Dead, State::Zombie, State::Unknown]);
        if against == 0 || votes.reached() == 0 || votes.is_witnessed() || votes.is_alone(rules) {
            return None;
        }
        let observers = rules.observers.max(votes.decided());
        let needed = Quorum::Majority.size(observers);
        let needed = needed.max(rules.quorum.size(observers));
        let undecided = observers - against - votes.of(&[State::Up, State::Overloaded]);
        let is_down = matches!(votes.verdict(rules), State::Dead | State::Zombie);
        let has_majority = against >= needed || had_veto && against + undecided >= needed;
        (has_majority && !is_down).then_some(Self { votes, needed, undecided })
    }

    /// Returns the votes.
    pub const fn votes(self) -> VoteCount {
        self.votes
    }

    /// Returns whether the majority gets no answers at all, so that a heartbeat contradicts it.
    pub fn is_against_silence(self) -> bool {
        self.votes.reached() < self.needed
    }

    /// Returns the state that the majority sees, unless something signed contradicts it. `unknown`
    /// means behind a dead parent. `monitors_with` returns the voters that have some evidence.
    pub fn overrule(
        self,
        monitors_with: impl Fn(Evidence) -> MemberSet,
        was_overruled: bool,
    ) -> Option<State> {
        let count = |evidence| monitors_with(evidence).len() as u8;
        if count(Evidence::Unsigned) < self.votes.reached() {
            return None;
        }
        let assumed = if was_overruled { self.undecided } else { 0 };
        let dead = self.votes.of(&[State::Dead]);
        let silent = dead + count(Evidence::BehindDeadParent);
        let failing = silent + count(Evidence::ProbeFails);
        let is_majority = |votes: u8| votes > 0 && votes + assumed >= self.needed;
        if !is_majority(silent) {
            is_majority(failing).then_some(State::Zombie)
        } else if dead > 0 {
            Some(State::Dead)
        } else {
            Some(State::Unknown)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::HeldState;

    /// Returns the state that pages if three monitors get these answers.
    fn paged(answers: &str, quorum: Quorum, was_overruled: bool) -> Option<State> {
        let mut votes = VoteCount::default();
        let mut all = Vec::new();
        for answer in answers.split(' ') {
            let (state, evidence): (_, &[_]) = match answer {
                "pong" => (State::Up, &[]),
                "icmp" => (State::Up, &[Evidence::Unsigned]),
                "reset" => (State::Zombie, &[Evidence::Unsigned, Evidence::ProbeFails]),
                "dead-service" => (State::Zombie, &[Evidence::Unsigned]),
                "behind" => (State::Unknown, &[Evidence::BehindDeadParent]),
                "witnessed" => (State::Critical, &[]),
                state => (State::from_name(state).unwrap(), &[]),
            };
            let is_alive = answer == "witnessed";
            votes.add(Some(HeldState { state, is_alive }));
            all.push(evidence);
        }
        let rules = VotingRules { monitors: 3, observers: 3, quorum };
        let with = |kind| (0..all.len()).filter(|&monitor| all[monitor].contains(&kind)).collect();
        Veto::among(votes, rules, was_overruled)?.overrule(with, was_overruled)
    }

    #[test]
    fn only_a_signed_answer_contradicts_the_majority() {
        for (answers, expected) in [
            ("dead dead icmp", Some(State::Dead)),
            ("dead dead reset", Some(State::Dead)),
            ("dead dead dead-service", Some(State::Dead)),
            ("behind behind icmp", Some(State::Unknown)),
            ("reset reset icmp", Some(State::Zombie)),
            ("dead reset icmp", Some(State::Zombie)),
            ("dead dead pong", None),
            ("reset reset pong", None),
            ("dead icmp icmp", None),
            ("dead critical icmp", None),
            ("dead icmp", None),
            ("unknown unknown icmp", None),
            ("dead-service dead-service icmp", None),
        ] {
            assert_eq!(paged(answers, Quorum::Majority, false), expected, "{answers}");
        }
        assert_eq!(paged("dead dead icmp", Quorum::Count(3), false), None);
    }

    #[test]
    fn loss_of_a_monitor_is_no_recovery() {
        for (answers, expected) in [
            ("dead icmp", Some(State::Dead)),
            ("dead pending icmp", Some(State::Dead)),
            ("dead witnessed icmp", None),
            ("dead icmp icmp", None),
        ] {
            assert_eq!(paged(answers, Quorum::Majority, true), expected, "{answers}");
        }
    }
}
