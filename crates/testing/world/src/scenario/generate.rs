//! Makes a scenario from a seed.
//!
//! Each scenario uses only a few kinds of faults, and its events tend to meet in time and place.
//! Independent events of all kinds would rarely interact. Every fourth seed tells one of the
//! [`stories`] instead. From [`FIRST_WITH_CHECKS`] on, three of eight seeds are about services.

use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng, seq::IndexedRandom as _};

use super::{
    Event, Fault, MinUp, Report, Scenario, Seconds, Settings, dice::Dice, service_stories, stories,
};
use crate::fleet::{ALL, HOSTS, IN_GROUP, Set};

/// The seeds below this one have agents without checks. Records of two builds are compared on them.
const FIRST_WITH_CHECKS: u64 = 105;
/// From this seed on, one of eight tells of a fault that follows a shared outage.
const FIRST_WITH_SEQUELS: u64 = 147;
/// From this seed on, an operator silences incidents in two of three scenarios.
const FIRST_WITH_SILENCES: u64 = 168;

impl Scenario {
    pub fn random(seed: u64) -> Self {
        let mut dice = Dice(SmallRng::seed_from_u64(seed));
        let mut scenario = Self::with_faults(seed, &mut dice);
        if seed >= FIRST_WITH_SILENCES && !seed.is_multiple_of(3) {
            let silences = dice.silences(&scenario.events);
            scenario.events.extend(silences);
            scenario.events.sort_by_key(|event| event.start);
        }
        scenario
    }

    fn with_faults(seed: u64, dice: &mut Dice) -> Self {
        let has_checks = seed >= FIRST_WITH_CHECKS && matches!(seed % 8, 1 | 5 | 7);
        if seed >= FIRST_WITH_SEQUELS && seed % 8 == 4 {
            let story = stories::write(stories::fault_follows_a_shared_outage, dice);
            return Self { seed, ..story };
        }
        if seed % 4 == 3 {
            let story = if has_checks {
                service_stories::tell(seed / 8, dice)
            } else {
                stories::tell(seed / 4, dice)
            };
            return Self { seed, ..story };
        }
        let mut settings = Settings { balancer: true, ..dice.settings() };
        let mut possible = Fault::ALL.to_vec();
        possible.retain(|fault| !fault.needs_story() && (has_checks || !fault.needs_checks()));
        possible.retain(|&fault| fault != Fault::Silence);
        possible.retain(|fault| settings.monitors > 1 || !fault.needs_cluster());
        let mut faults = vec![Fault::PowerOff];
        let mut kinds = 1..=4;
        if has_checks {
            settings = dice.with_checks(settings);
            settings.balancer = dice.0.random_bool(0.3);
            let mut of_services = possible.clone();
            of_services.retain(|fault| fault.services() != 0);
            faults.extend([(); 3].map(|()| dice.pick(&of_services)));
            kinds = 0..=2;
        }
        for _ in 0..dice.0.random_range(kinds) {
            faults.push(dice.pick(&possible));
        }
        // Clusters exist for this fault, so it is more frequent than the others.
        if settings.monitors > 1 && dice.0.random_bool(0.2) {
            faults.push(Fault::Blackhole);
        }
        let mut events = Vec::new();
        for _ in 0..dice.0.random_range(3..=10) {
            let fault = dice.pick(&faults);
            events.push(dice.event(fault, &events, &settings));
        }
        // Real fleets have hosts that have never answered.
        let length = events.iter().map(Event::end).max().unwrap_or(1);
        for _ in 0..dice.pick(&[0, 0, 1, 2]) {
            let host = &HOSTS[dice.member(ALL)].name;
            events.push(Event { length, ..Event::new(Fault::PowerOff, host, 0) });
        }
        events.sort_by_key(|event| event.start);
        Self { seed, settings, events }
    }
}

impl Dice {
    fn duration(&mut self, ranges: &[(Seconds, Seconds)]) -> Seconds {
        let (min, max) = self.pick(ranges);
        self.0.random_range(min..=max)
    }

    fn settings(&mut self) -> Settings {
        let monitors = self.pick(&[1, 1, 1, 1, 2, 3, 3, 3, 4, 5]);
        let observers = self.pick(&[None, Some(2), Some(3)]);
        Settings {
            monitors,
            observers: observers.filter(|&observers| observers < monitors),
            incident_after: self.pick(&[None, None, Some(120), Some(300)]),
            resolve_after: self.pick(&[120, 120, 300]),
            owners: self.0.random_bool(0.3),
            lists_late: self.duration(&[(0, 0), (0, 0), (3, 40)]),
            min_up: self.0.random_bool(0.2).then(|| self.min_up()),
            ..Settings::default()
        }
    }

    pub(super) fn with_checks(&mut self, settings: Settings) -> Settings {
        Settings {
            report: Some(self.pick(&Report::ALL)),
            on_failure: self.0.random_bool(0.4),
            service_rules: self.0.random_bool(0.8),
            ..settings
        }
    }

    fn min_up(&mut self) -> MinUp {
        // Nobody scales switches, which are the first group.
        let group = self.0.random_range(1..IN_GROUP.len());
        let size = IN_GROUP[group].count_ones();
        let hosts = self.pick(&[0, 1, size / 2, size * 3 / 4, size - 1, size]);
        MinUp { groups: 1 << group, hosts }
    }

    fn event(&mut self, fault: Fault, earlier: &[Event], settings: &Settings) -> Event {
        let related = earlier.choose(&mut self.0).filter(|_| self.0.random_bool(0.7));
        let start = match related {
            Some(other) => {
                let anchor = self.pick(&[other.start, other.start, other.start + other.length]);
                (anchor + self.duration(&[(0, 30), (0, 100)])).clamp(20, 600) - 10
            }
            None => self.0.random_range(60..300),
        };
        let selector = self.selector(fault, related.map_or(ALL, |other| other.hosts));
        let mut event = Event::new(fault, &selector, start);
        event.length = self.duration(&[(2, 20), (20, 90), (90, 300), (300, 800)]);
        if event.length < 150 && self.0.random_bool(0.35) {
            event.gap = self.duration(&[(5, 20), (20, 90)]);
            event.times = self.0.random_range(2..=(800 / (event.length + event.gap)).min(15));
        }
        let is_mostly_local = fault.is_of_monitors() || fault == Fault::Blackhole;
        let is_local = self.0.random_bool(if is_mostly_local { 0.9 } else { 0.5 });
        if settings.monitors > 1 && fault.can_differ_between_monitors() && is_local {
            event.monitors = 0;
            for _ in 0..self.0.random_range(1..=settings.monitors.div_ceil(2)) {
                event.monitors |= 1 << self.member(settings.all_monitors());
            }
        }
        event
    }

    /// Returns up to three silences, each of which begins when one of these faults may have paged.
    fn silences(&mut self, faults: &[Event]) -> Vec<Event> {
        let mut lasting: Vec<_> = faults.iter().collect();
        lasting.retain(|event| event.hosts != 0 && event.end() > event.start + 40);
        let mut silences = Vec::new();
        for _ in 0..lasting.len().min(3) {
            let fault = self.pick(&lasting);
            let start = self.0.random_range(fault.start + 25..fault.end().min(fault.start + 400));
            let mut silence = Event::new(Fault::Silence, &fault.selector, start);
            silence.length = self.duration(&[(10, 60), (60, 300), (600, 900)]);
            silences.push(silence);
        }
        silences
    }

    /// Selects hosts around one that can have the fault, if possible one of the `near` hosts.
    fn selector(&mut self, fault: Fault, near: Set) -> String {
        if fault.is_of_monitors() {
            return String::new();
        }
        let able = fault.affected(ALL);
        let host = &HOSTS[self.member(if able & near == 0 { able } else { able & near })];
        let [site, rack, _, env] = host.labels.map(|(name, value)| format!("{name}={value}"));
        let group = format!("group={}", host.group);
        match (fault, self.0.random_range(0..12)) {
            (Fault::RenameGroup | Fault::ProbeByTcp, _) => group,
            (Fault::TunnelDown, _) | (_, 0) => site,
            (Fault::NoRoute, _) | (_, 1 | 2) => rack,
            (_, 3 | 4) => group,
            (_, 5) => format!("{group},{rack}"),
            (_, 6) => format!("{env},{rack}"),
            _ => host.name.clone(),
        }
    }
}
