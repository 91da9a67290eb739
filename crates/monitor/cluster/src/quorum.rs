//! The verdict of a cluster on a target or a service, from the opinions of its monitors.
//! `docs/reference/cluster.md` has it as a table.
//!
//! The cause of a verdict shows the count. `reachable from 1 of 3 monitors` counts the monitors
//! that can tell. When too few can tell, the cause is `too few monitors are heard to call it dead:
//! 1 of 3`.

use heartprobe_verdicts::{cause::Cause, verdict::State};

/// How many monitors must agree that a target is down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Quorum {
    /// More than half of those that observe it, and nobody who knows that it is alive.
    #[default]
    Majority,
    /// This many, whatever the others see.
    Count(u8),
}

impl Quorum {
    /// Returns how many monitors that is, of these.
    pub fn size(self, observers: u8) -> u8 {
        match self {
            Self::Majority => observers / 2 + 1,
            Self::Count(count) => count,
        }
    }
}

/// How the monitors of a cluster decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VotingRules {
    /// How many monitors are configured.
    pub monitors: u8,
    /// How many of them are to observe each target.
    pub observers: u8,
    /// How many of these must agree.
    pub quorum: Quorum,
}

/// The opinion of one monitor on a target or a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeldState {
    /// The state.
    pub state: State,
    /// Whether the target is alive although this monitor gets no answers: other hosts reach it, or its beats arrive. Of a dead
    /// service: whether it reported a failure itself.
    pub is_alive: bool,
}

impl HeldState {
    /// The vote on a service whose session has ended without any heartbeat at this monitor. A
    /// release that does not know this vote takes it for `pending`, which overrules nobody.
    pub const NEVER_HEARD: Self = Self { state: State::Pending, is_alive: true };

    /// Returns whether it is a service that reported its failure last.
    pub fn has_failed(self) -> bool {
        self.state == State::Dead && self.is_alive
    }
}

impl From<State> for HeldState {
    fn from(state: State) -> Self {
        Self { state, is_alive: false }
    }
}

/// Corrects the verdict on a host by the votes on its services. A monitor that has never heard a
/// service votes against its host too, but that counts only if some service is dead.
pub fn correct_by_services(
    verdict: (State, Cause),
    is_pinged: bool,
    services: impl Iterator<Item = VoteCount>,
    rules: VotingRules,
) -> (State, Cause) {
    let rests_on_services = match verdict {
        (State::Zombie, Cause::ServiceSilent(_)) => true,
        (State::Zombie | State::Dead, _) => !is_pinged,
        _ => false,
    };
    if !rests_on_services {
        return verdict;
    }
    let mut never_heard = None;
    for votes in services {
        if votes.service_verdict(rules) == State::Dead {
            return verdict;
        }
        if votes.is_never_heard() {
            never_heard = Some(votes);
        }
    }
    match never_heard {
        None => verdict,
        Some(votes) if verdict.0 == State::Dead => (State::Unknown, votes.cause_of_doubt(rules)),
        Some(_) if is_pinged => (State::Up, Cause::Answers),
        Some(_) => (State::Up, Cause::Beats),
    }
}

/// The opinions of a cluster's monitors on a target, counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VoteCount {
    /// How many see it in each state.
    states: [u8; State::ALL.len()],
    /// How many get no answers, but know that it is alive.
    alive: u8,
    /// The same without explicit votes for `up`, which carry that flag too.
    witnessed: u8,
    /// Of a service: how many have heard last that it failed.
    failed: u8,
    /// How many monitors are heard, whether they observe it or not.
    heard: u8,
    /// How many of the votes for `up` are only the silence of a monitor that may lack the target.
    presumed: u8,
    /// How many such votes count as `unknown` instead.
    unconfirmed: u8,
    /// Of a service: how many of the votes for `dead` are [`HeldState::NEVER_HEARD`].
    never_heard: u8,
}

impl VoteCount {
    /// Counts a monitor that is heard, with its opinion; `None` if it does not observe the target.
    pub fn add(&mut self, held: Option<HeldState>) {
        self.heard += 1;
        if let Some(held) = held {
            self.add_last(held);
        }
    }

    /// Counts the last opinion of a monitor that is not heard any more.
    pub fn add_last(&mut self, held: HeldState) {
        if held == HeldState::NEVER_HEARD {
            self.never_heard += 1;
            self.states[State::Dead as usize] += 1;
            return;
        }
        self.states[held.state as usize] += 1;
        self.alive += u8::from(held.is_alive && !held.has_failed());
        self.witnessed += u8::from(held.is_alive && held.state == State::Critical);
        self.failed += u8::from(held.has_failed());
    }

    /// Marks one counted `up` as the silence of a monitor that may lack the target.
    pub const fn presume(&mut self) {
        self.presumed += 1;
    }

    /// Returns the votes without such silence.
    #[must_use]
    pub const fn confirmed(mut self) -> Self {
        self.states[State::Up as usize] -= self.presumed;
        self.states[State::Unknown as usize] += self.presumed;
        self.unconfirmed += self.presumed;
        self.presumed = 0;
        self
    }

    /// Returns the votes that count for a target whose verdict was `before`. A monitor that lists
    /// the target confirms its `up` within a round trip of any other vote. Until then its silence
    /// only keeps the target up.
    #[must_use]
    pub fn counted(self, before: State) -> Self {
        let is_doubted = self.of(&State::ALL) > self.of(&[State::Up]);
        if self.has_dead_vote() || is_doubted && !before.is_up() { self.confirmed() } else { self }
    }

    pub(crate) fn of(self, states: &[State]) -> u8 {
        let states = states.iter().map(|&state| self.states[state as usize]);
        states.sum()
    }

    /// Returns how many monitors are heard.
    pub fn heard(self) -> u8 {
        self.heard
    }

    /// Returns how many monitors get answers from the target's host.
    pub fn reached(self) -> u8 {
        self.of(&[State::Up, State::Overloaded, State::Zombie])
    }

    /// Returns whether a monitor knows that the target is alive, whether it gets answers or not.
    pub fn is_alive(self) -> bool {
        self.reached() + self.alive > 0
    }

    /// Returns whether a monitor without answers knows from witnesses or beats that it is alive.
    pub(crate) const fn is_witnessed(self) -> bool {
        self.witnessed > 0
    }

    /// Returns whether any monitor holds the target dead.
    pub fn has_dead_vote(self) -> bool {
        self.of(&[State::Dead]) > 0
    }

    /// Returns how many monitors can tell.
    pub fn judged(self) -> u8 {
        self.reached() + self.of(&[State::Critical, State::Dead])
    }

    /// Returns how many monitors have voted anything but `pending`.
    pub fn decided(self) -> u8 {
        self.judged() + self.of(&[State::Unknown])
    }

    /// Returns whether some monitors get answers from the target's host and others do not.
    pub fn differ(self) -> bool {
        (1..self.judged()).contains(&self.reached())
    }

    /// Returns the verdict of the cluster on the target.
    ///
    /// With the default quorum, one monitor that gets answers, or whose witnesses do, keeps the
    /// host from being dead, so that no action hits a live host. If these answers are unsigned,
    /// the host [pages](super::veto).
    /// Silence proves nothing by itself: it takes a quorum of the monitors that are to observe the target, not of those that are
    /// left.
    pub fn verdict(self, rules: VotingRules) -> State {
        // While a target moves from one monitor to another, more of them observe it.
        let needed = rules.quorum.size(rules.observers.max(self.judged()));
        let is_counted = rules.quorum != Quorum::Majority;
        let good = self.good();
        let zombie = self.of(&[State::Zombie]);
        let silent = self.of(&[State::Critical, State::Dead]);
        if self.is_alone(rules) || self.judged() < needed {
            good.unwrap_or(self.untold())
        } else if self.of(&[State::Dead]) >= needed && (is_counted || !self.is_alive()) {
            State::Dead
        } else if silent >= needed {
            State::Critical
        } else if is_counted && zombie >= needed {
            State::Zombie
        } else {
            good.unwrap_or(State::Zombie)
        }
    }

    /// Returns the verdict on a target whose verdict was `before`.
    ///
    /// Monitors count their last miss at different times. If one that voted `dead` drops out meanwhile, that is no sign of life,
    /// and `critical` would resolve the alert for a moment.
    pub fn verdict_after(self, before: State, rules: VotingRules) -> State {
        let dead = self.of(&[State::Dead]);
        let missing = rules.observers.saturating_sub(self.judged());
        let needed = rules.quorum.size(rules.observers.max(self.judged()));
        let stays_dead =
            before == State::Dead && !self.is_alive() && dead > 0 && dead + missing >= needed;
        match self.verdict(rules) {
            State::Critical if stays_dead => State::Dead,
            verdict => verdict,
        }
    }

    /// Returns whether a service has failed by its own report: as many monitors have heard that last as have heard a good beat
    /// last. Usually all have heard the same: they tell each other the [newest beat](heartprobe_verdicts::heard_beat). Where nobody can
    /// tell which one that is, most monitors have heard it.
    pub fn has_failed(self) -> bool {
        // While one monitor gets heartbeats, the failure waits until the others have voted.
        let awaited = if self.of(&[State::Up]) > 0 { self.unconfirmed } else { 0 };
        let good = self.of(&[State::Up, State::Critical]) + awaited;
        self.failed > 0 && self.failed >= good
    }

    /// Returns whether a service is silent only at monitors that have never heard it.
    pub fn is_never_heard(self) -> bool {
        self.never_heard > 0 && self.never_heard == self.of(&[State::Critical, State::Dead])
    }

    /// Returns whether the heartbeats of such a service may go to a monitor that cannot say so.
    /// The successor of an only observer has never heard any service, so that tells nothing.
    fn may_beat_elsewhere(self, rules: VotingRules) -> bool {
        let have_all_voted = self.heard >= rules.monitors
            && self.never_heard >= rules.observers.max(self.of(&State::ALL));
        rules.observers > 1 && self.is_never_heard() && !have_all_voted
    }

    /// Returns the verdict of the cluster on a service: beats are signed, so it lives if one monitor receives them, unless
    /// it [has failed](Self::has_failed). Monitors that have never received any call it dead only if all monitors are present.
    pub fn service_verdict(self, rules: VotingRules) -> State {
        let [up, critical, dead, unknown] =
            [State::Up, State::Critical, State::Dead, State::Unknown]
                .map(|state| self.of(&[state]));
        if self.has_failed() && !self.is_alone(rules) {
            State::Dead
        } else if up > 0 {
            State::Up
        } else if self.may_beat_elsewhere(rules) {
            State::Unknown
        } else if self.is_alone(rules) || critical + dead <= unknown {
            self.untold()
        } else if critical > 0 {
            State::Critical
        } else {
            State::Dead
        }
    }

    /// Returns why the verdict is `unknown` although this monitor has an opinion.
    pub fn cause_of_doubt(self, rules: VotingRules) -> Cause {
        if self.is_alone(rules) {
            Cause::TooFewHeard(self.heard, rules.monitors)
        } else if self.may_beat_elsewhere(rules) {
            // A monitor that cannot tell is as good as absent.
            Cause::TooFewHeard(self.heard.min(rules.monitors - 1), rules.monitors)
        } else {
            let judged = self.judged();
            Cause::TooFewJudge(judged, rules.observers.max(judged))
        }
    }

    /// Whether this monitor hears too few others to report anything as down.
    pub(crate) fn is_alone(self, rules: VotingRules) -> bool {
        self.heard <= rules.monitors / 2
    }

    /// The state where nobody can tell.
    fn untold(self) -> State {
        if self.of(&[State::Pending]) > 0 { State::Pending } else { State::Unknown }
    }

    /// What most of those hold that get answers in time or late; `None` if nobody does.
    fn good(self) -> Option<State> {
        let [up, overloaded] = [State::Up, State::Overloaded].map(|state| self.of(&[state]));
        (up + overloaded > 0).then_some(if overloaded > up { State::Overloaded } else { State::Up })
    }
}
