//! Compares the monitor's verdicts with the truth of the simulation. Pure: no clock, no I/O.
//!
//! A verdict follows the truth within the limits of the policy: a silent host must be found within [`JudgeRules::bound`], but not
//! before enough pings can have been missed. A verdict that breaks these limits is late if it has been true
//! since the monitor fell behind, with its pings ([`Slowness`]) or with publishing, and false
//! otherwise. All times are in ns of the monotonic clock.
//!
//! The simulator measures the monitor's delay from the pings that reach the fleet. Because probers
//! fall behind unequally, a late verdict may be outdated by up to four times the delay. Publishing
//! may add up to 10 s, counted from the last check without a late verdict. `detection` shows how
//! late deaths were found. While the simulator itself sends replies `too late`, it does not check
//! the verdicts on the hosts of `--late`.

mod services;

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use heartprobe_verdicts::{
    audit::{Auditor, Deadlines, Span},
    verdict::{Outcome, PingState, Policy, State},
};
use probe_common::simulation::{HostRole, Phase, Simulation};

use self::services::{SESSION, ServiceTruth};
use super::{backlog::Slowness, scrape::Scrape, services::ServicePlan};

/// How much a verdict may differ from the policy's times, ns, because pings take time on a busy machine.
pub const GRACE: u64 = 500_000_000;

/// A late verdict may be this many times as old as the measured delay. That delay is a mean: probers fall behind unequally.
const DELAY_FACTOR: u64 = 4;

/// How much later still a verdict may be published. After this time the monitor itself calls its
/// publisher stalled. No ping shows that delay.
const MAX_PUBLISHING_DELAY: u64 = 10_000_000_000;

/// After this many pings the verdict on a lossy host is certain: at least one was answered, which makes it up, or it is dead.
const MEMORY: u32 = 64;

/// The rules of the monitor, and the delay of late hosts.
#[derive(Clone, Copy, Debug)]
pub struct JudgeRules {
    /// Time between two pings of a host.
    pub interval: u64,
    /// Time after which a ping is missed.
    pub timeout: u64,
    /// Time after which a pong is late.
    pub late_after: u64,
    /// Time after which late hosts answer.
    pub delay: u64,
    /// Missed pings for each verdict.
    pub policy: Policy,
    /// The most retries that a silent host gets.
    pub retries: u32,
}

impl JudgeRules {
    /// Returns how soon after its death a host must be critical or dead by the policy.
    pub fn bound(&self, state: State) -> u64 {
        u64::from(self.missed_for(state)) * self.interval + self.timeout
    }

    /// Returns how soon after a service's last heartbeat its host must be a zombie.
    pub fn zombie_bound(&self) -> u64 {
        SESSION.max(self.interval + self.timeout)
    }

    fn missed_for(&self, state: State) -> u32 {
        match state {
            State::Critical => self.policy.critical_after.into(),
            _ => self.policy.dead_after,
        }
    }

    /// Returns the shortest silence that allows this verdict: from the first missed ping to the last.
    fn least(&self, state: State) -> u64 {
        u64::from(self.missed_for(state) - 1) * self.interval
    }

    /// Returns how long the state before a phase can still show: until the first ping of the phase is judged.
    pub fn settles(&self) -> u64 {
        u64::from(self.policy.up_after) * self.interval + self.timeout + GRACE
    }

    fn deadlines(&self) -> Deadlines {
        let onset = |state| {
            let earliest = (self.least(state) + self.timeout).saturating_sub(GRACE);
            Duration::from_nanos(earliest)..=Duration::from_nanos(self.bound(state) + GRACE)
        };
        Deadlines {
            interval: Duration::from_nanos(self.interval),
            timeout: Duration::from_nanos(self.timeout),
            critical: onset(State::Critical),
            dead: onset(State::Dead),
            recovery: Duration::from_nanos(self.settles()),
        }
    }

    /// Returns the shortest phase whose verdicts can be distinguished.
    pub fn shortest_phase(&self) -> u64 {
        self.bound(State::Dead) + self.settles() + GRACE
    }

    /// Returns the time after which all hosts have been judged.
    pub fn warm_up(&self) -> u64 {
        self.bound(State::Dead) + GRACE
    }
}

/// A false or late verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrongVerdict {
    /// The behaviour of the host.
    pub role: HostRole,
    /// Whether it answered at that time.
    pub answered: bool,
    /// The verdict.
    pub held: State,
    /// Whether the verdict is on one of the host's services.
    pub is_on_service: bool,
    /// When it was first seen.
    pub at: u64,
}

/// How long it took to detect deaths.
#[derive(Clone, Debug, Default)]
pub struct Detections {
    /// How often hosts became silent.
    pub deaths: u32,
    /// Times until each was critical or dead.
    pub critical: Vec<u64>,
    /// Times until each was dead.
    pub dead: Vec<u64>,
}

/// Deaths of lossy hosts: correct by the policy, but the hosts lived.
#[derive(Clone, Debug, Default)]
pub struct Mistakes {
    /// How many there were.
    pub count: u32,
    /// For how long they lasted together.
    pub duration: u64,
    /// The hosts that are dead now, and when they were last seen so.
    open: HashMap<u32, u64>,
}

impl Mistakes {
    fn see(&mut self, number: u32, is_dead: bool, now: u64) {
        let before =
            if is_dead { self.open.insert(number, now) } else { self.open.remove(&number) };
        self.count += u32::from(is_dead && before.is_none());
        self.duration += before.map_or(0, |before| now - before);
    }
}

/// A host that is silent.
#[derive(Clone, Copy, Debug)]
struct HostSilence {
    since: u64,
    critical: bool,
    dead: bool,
}

/// The results so far.
#[derive(Debug)]
pub struct Judge {
    rules: JudgeRules,
    auditor: Auditor,
    /// Since when all hosts have been judged; `None`: not known yet.
    pub settled: Option<u64>,
    /// The first false verdict of each host, by its number.
    pub wrong: BTreeMap<u32, WrongVerdict>,
    /// The first late verdict of each host, by its number.
    pub late: BTreeMap<u32, WrongVerdict>,
    /// Hosts that were unknown, and when that was first seen.
    pub unknown: BTreeMap<u32, u64>,
    /// Detected deaths.
    pub detections: Detections,
    /// Deaths by loss.
    pub mistakes: Mistakes,
    /// What the services have sent.
    pub services: ServiceTruth,
    /// Well hosts that were seen as zombies, and how long after `settled` that was.
    pub zombies: HashMap<u32, u64>,
    silent: HashMap<u32, HostSilence>,
    /// By the number of the host. They take long to compute, and never change.
    roles: Vec<HostRole>,
    /// When the monitor was started again.
    restarted: Option<u64>,
    /// The time of the last scrape without a late verdict.
    caught_up: Option<u64>,
}

impl Judge {
    /// Creates a judge without results.
    pub fn new(rules: JudgeRules) -> Self {
        Self {
            rules,
            auditor: Auditor::new(rules.deadlines(), Vec::new(), Vec::new()),
            settled: None,
            wrong: BTreeMap::new(),
            late: BTreeMap::new(),
            unknown: BTreeMap::new(),
            detections: Detections::default(),
            mistakes: Mistakes::default(),
            services: ServiceTruth::default(),
            zombies: HashMap::new(),
            silent: HashMap::new(),
            roles: Vec::new(),
            restarted: None,
            caught_up: None,
        }
    }

    /// Notes that the monitor was started again at `now`. Returns until when each host has been judged.
    pub fn restart(&mut self, now: u64) -> u64 {
        self.restarted = Some(now);
        self.services.heard_since = now + self.rules.settles();
        now + self.rules.warm_up()
    }

    /// Returns whether zombies are missing, and not yet overdue, in a scrape that began at `now`.
    pub fn awaits_zombies(&self, plan: ServicePlan, now: u64) -> bool {
        let silent_since = self.services.heard_since.max(self.settled.unwrap_or(now));
        // A last heartbeat can leave just after `settled`, so one more `GRACE` is needed.
        plan.per_host > 0
            && self.zombies.len() < plan.zombies as usize
            && now < silent_since + self.rules.zombie_bound() + 2 * GRACE
    }

    /// Returns whether nothing can be said yet of a host with this verdict, because the monitor was started again. One that is well
    /// may be pending until its first answer. The others may have changed while no monitor ran.
    fn is_starting(&self, role: HostRole, held: State, at: u64) -> bool {
        let lasts = match role {
            HostRole::Well if held == State::Pending => self.rules.settles(),
            HostRole::Well => 0,
            _ => self.rules.warm_up(),
        };
        self.restarted.is_some_and(|since| at < since + lasts)
    }

    /// Compares a scrape with the truth, as soon as all hosts have been judged.
    pub fn look(&mut self, fleet: &Simulation, scrape: &Scrape, slowness: Slowness) {
        let [from, until] = scrape.between;
        let caught_up = *self.caught_up.get_or_insert(from);
        let Some(settled) = self.settled else {
            return;
        };
        if self.roles.is_empty() {
            self.roles = (0..fleet.hosts).map(|number| fleet.role(number)).collect();
        }
        let published = caught_up.max(from.saturating_sub(MAX_PUBLISHING_DELAY));
        let earlier = published.saturating_sub(DELAY_FACTOR * slowness.delay);
        let service_states = &scrape.service_states;
        let has_well_services = self.services.well_hosts(fleet.hosts, service_states, from);
        let mut is_behind = false;
        for (number, &held) in (0..fleet.hosts).zip(&scrape.states) {
            let role = self.roles[number as usize];
            if held == State::Up && role == HostRole::Well && has_well_services[number as usize] {
                continue;
            }
            if let Some(held) = self.services.delayed_state(number, service_states, from) {
                self.late.entry(number).or_insert(WrongVerdict {
                    role,
                    answered: fleet.phase(role, number, until).answers,
                    held,
                    is_on_service: true,
                    at: until,
                });
            }
            if self.is_starting(role, held, from) {
                continue;
            }
            let phase = fleet.phase(role, number, until);
            self.detect(settled, number, phase, held, until);
            if role == HostRole::Lossy {
                self.mistakes.see(number, held == State::Dead, until);
            }
            if (role, held) == (HostRole::Well, State::Zombie) {
                self.zombies.entry(number).or_insert(until - settled);
            }
            let pings = scrape.pings[number as usize];
            if held == State::Unknown {
                self.unknown.entry(number).or_insert(until);
                continue;
            }
            let of_service =
                |from| self.services.false_state(number, service_states, [from, until]);
            if of_service(from) == Some(State::Unknown) {
                self.unknown.entry(number).or_insert(until);
            }
            // The simulator has then really left pings unanswered.
            let is_excused = role == HostRole::Late && slowness.has_missed_timeouts;
            let error_since = |from| {
                if !is_excused && !self.is_true(fleet, number, held, pings, [from, until]) {
                    return Some((held, false));
                }
                let state = of_service(from).filter(|&state| state != State::Unknown)?;
                Some((state, true))
            };
            let Some((reported, is_on_service)) = error_since(from) else {
                continue;
            };
            let verdicts =
                if self.is_starting(role, held, earlier) || error_since(earlier).is_none() {
                    is_behind = true;
                    &mut self.late
                } else {
                    &mut self.wrong
                };
            verdicts.entry(number).or_insert(WrongVerdict {
                role,
                answered: phase.answers,
                held: reported,
                is_on_service,
                at: until,
            });
        }
        if !is_behind {
            self.caught_up = Some(from);
        }
    }

    /// Returns whether a verdict can be true for a host at some moment between two times.
    fn is_true(
        &self,
        fleet: &Simulation,
        number: u32,
        held: State,
        pings: u32,
        between: [u64; 2],
    ) -> bool {
        let by_pings = |state| self.is_true_by_pings(fleet, number, state, pings, between);
        let services = &self.services;
        let role = fleet.role(number);
        let [from, until] = between;
        match held {
            State::Zombie => {
                services.may_be_dead(number, between)
                    && (by_pings(State::Up) || by_pings(State::Overloaded))
            }
            State::Up if role == HostRole::Well => {
                !services.is_silent_for(number, self.rules.zombie_bound(), from)
            }
            // A heartbeat revives a dead host before its next pong does.
            State::Critical
                if services.per_host > 0 && fleet.phase(role, number, until).answers =>
            {
                by_pings(held) || by_pings(State::Dead)
            }
            _ => by_pings(held),
        }
    }

    /// Returns the same for a host without services.
    fn is_true_by_pings(
        &self,
        fleet: &Simulation,
        number: u32,
        held: State,
        pings: u32,
        [from, until]: [u64; 2],
    ) -> bool {
        let rules = &self.rules;
        // All hosts answered at once before the faults began.
        let is_early = from < fleet.begin + rules.warm_up();
        match fleet.role(number) {
            HostRole::Well => held == State::Up,
            HostRole::Late if rules.delay > rules.late_after && !is_early => {
                held == State::Overloaded
            }
            HostRole::Late => matches!(held, State::Up | State::Overloaded),
            HostRole::Lossy if is_early && matches!(held, State::Up | State::Critical) => true,
            HostRole::Lossy => pings == 0 || self.follows(fleet, number, held, pings, until - from),
            HostRole::Dead | HostRole::Flapping | HostRole::Outage => {
                let silences = silences(fleet, number, from.saturating_sub(rules.settles()), until);
                let mistake = self.auditor.mistake(held, span(from, until), &silences);
                mistake.is_none()
            }
        }
    }

    /// Returns whether this many pings, of which the last may not be judged yet, can lead to this verdict on a lossy host. The verdict
    /// may be older than the count by `age`.
    fn follows(&self, fleet: &Simulation, number: u32, held: State, pings: u32, age: u64) -> bool {
        let open = (self.rules.timeout + GRACE + age).div_ceil(self.rules.interval) as u32 + 1;
        // Which pings were retries is not known. Any of them may be in flight, and an unanswered one changes no verdict.
        let judged = pings.saturating_sub(open + self.rules.retries);
        let mut ping_state = PingState::default();
        for seq in judged.saturating_sub(MEMORY) + 1..=pings {
            let outcome = if fleet.loses(number, seq) { Outcome::Missed } else { Outcome::Good };
            ping_state = ping_state.after(outcome, self.rules.policy);
            if seq >= judged && ping_state.state == held {
                return true;
            }
        }
        false
    }

    /// Notes when a death was detected.
    fn detect(&mut self, settled: u64, number: u32, phase: Phase, held: State, now: u64) {
        if phase.answers || phase.since < settled {
            return;
        }
        let silence = HostSilence { since: phase.since, critical: false, dead: false };
        let known = self.silent.entry(number).or_insert_with(|| {
            self.detections.deaths += 1;
            silence
        });
        if known.since != phase.since {
            self.detections.deaths += 1;
            *known = silence;
        }
        // The verdict still belongs to the time before, unless it can only belong to this phase.
        let elapsed = now - phase.since;
        if elapsed + GRACE < self.rules.least(State::Critical) + self.rules.timeout {
            return;
        }
        if matches!(held, State::Critical | State::Dead) && !known.critical {
            known.critical = true;
            self.detections.critical.push(elapsed);
        }
        if held == State::Dead && !known.dead {
            known.dead = true;
            self.detections.dead.push(elapsed);
        }
    }
}

const fn span(from: u64, until: u64) -> Span {
    Span { from: Duration::from_nanos(from), until: Duration::from_nanos(until) }
}

/// Returns the silences of a host that reach into the time between `from` and `until`.
fn silences(fleet: &Simulation, number: u32, from: u64, until: u64) -> Vec<Span> {
    let role = fleet.role(number);
    let mut silences = Vec::new();
    let mut phase = fleet.phase(role, number, until);
    let mut end = u64::MAX;
    loop {
        if !phase.answers {
            silences.push(span(phase.since.max(fleet.begin), end));
        }
        if phase.since <= from.max(fleet.begin) {
            return silences;
        }
        end = phase.since;
        phase = fleet.phase(role, number, phase.since - 1);
    }
}

#[cfg(test)]
mod tests;
