//! Hosts that fail, and monitors that track them, in virtual time. The rules are checked at every step.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::Fleet;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, check_failure::FailedCheck};
use jiff::tz::TimeZone;
use probe_common::index::TargetIndex;

use crate::{
    Domains, FleetView, Headline, HostCondition, Incident, IncidentKind, IncidentSettings, Role,
    SavedIncidents, ServiceFault, ServiceState, Step, Symptom, Tracker, text::Locale,
};

/// Between two steps, ms.
const STEP: u64 = 500;

/// The default interval, ms.
const INTERVAL: u64 = 5_000;

/// What is true of the hosts. Times are in ms.
pub struct Hosts {
    pub fleet: Arc<Fleet>,
    domains: Arc<Domains>,
    pub time: u64,
    /// What is wrong with a host, and since when. By name, which is a number.
    faults: BTreeMap<u32, (IncidentKind, u64)>,
    pub maintenance: BTreeSet<u32>,
    /// Why the checks of a host with a fault fail.
    pub checks: BTreeMap<u32, FailedCheck>,
    /// By how much the numbers of targets differ from their names: a reload may renumber them.
    shift: u32,
    /// How often monitors have asked for the maintenance of a group or a removed host.
    pub window_lookups: Cell<u32>,
}

impl Hosts {
    fn index(&self, host: u32) -> TargetIndex {
        TargetIndex((host + self.shift) % self.fleet.targets.len() as u32)
    }

    fn name(&self, index: TargetIndex) -> u32 {
        let count = self.fleet.targets.len() as u32;
        (index.0 + count - self.shift) % count
    }

    /// Returns the condition as the prober would report it: critical after two missed pings, dead after three.
    fn condition(&self, host: u32, lag: u64) -> HostCondition {
        if self.maintenance.contains(&host) {
            return HostCondition::Maintenance;
        }
        let Some(&(kind, since)) = self.faults.get(&host) else {
            return HostCondition::Well;
        };
        let critical = since + time_to_critical(host, lag);
        match self.time {
            time if time >= critical + INTERVAL => {
                HostCondition::Symptom(Symptom { kind, service: None, since: critical + INTERVAL })
            }
            time if time >= critical && kind == IncidentKind::Down => HostCondition::Silent,
            _ => HostCondition::Well,
        }
    }
}

fn time_to_critical(host: u32, lag: u64) -> u64 {
    (u64::from(host) * 1_237 + lag) % INTERVAL + INTERVAL + 1_000
}

/// Splits the symptom of a host into what a view reports: its own condition, and a dead probe for a
/// zombie or the dead service `app`.
pub fn readings(condition: HostCondition) -> (HostCondition, Vec<ServiceFault>) {
    match condition {
        HostCondition::Symptom(Symptom { kind, since, .. }) if kind.is_of_services() => {
            let name = if kind == IncidentKind::Zombie { ServiceFault::PROBE } else { "app" };
            let fault =
                ServiceFault { name: name.into(), state: ServiceState::Dead, since: Some(since) };
            (HostCondition::Well, vec![fault])
        }
        condition => (condition, Vec::new()),
    }
}

/// The hosts as one monitor sees them.
struct View<'a> {
    hosts: &'a Hosts,
    /// Shifts the phases of its pings.
    lag: u64,
    /// After a start it knows only who was dead before.
    is_starting: bool,
    /// When it started without its storage, which dates the verdicts of earlier outages.
    wiped: u64,
    unannounced: Vec<u64>,
}

impl View<'_> {
    fn readings(&self, host: TargetIndex) -> (HostCondition, Vec<ServiceFault>) {
        readings(match self.hosts.condition(self.hosts.name(host), self.lag) {
            HostCondition::Well if self.is_starting => HostCondition::Unknown,
            HostCondition::Symptom(symptom) => {
                HostCondition::Symptom(Symptom { since: symptom.since.max(self.wiped), ..symptom })
            }
            condition => condition,
        })
    }
}

impl FleetView for View<'_> {
    fn fleet(&self) -> &Arc<Fleet> {
        &self.hosts.fleet
    }

    fn domains(&self) -> Arc<Domains> {
        self.hosts.domains.clone()
    }

    fn unwell(&self) -> Vec<TargetIndex> {
        self.hosts.faults.keys().map(|&host| self.hosts.index(host)).collect()
    }

    fn condition(&self, host: TargetIndex) -> HostCondition {
        self.readings(host).0
    }

    fn service_faults(&self, host: TargetIndex) -> Vec<ServiceFault> {
        self.readings(host).1
    }

    fn silent_for(&self, host: TargetIndex) -> Duration {
        let host = self.hosts.name(host);
        let (_, since) = self.hosts.faults[&host];
        Duration::from_millis(self.hosts.time - since - time_to_critical(host, self.lag))
    }

    fn is_unannounced_elsewhere(&self, host: TargetIndex) -> bool {
        let fleet = self.fleet();
        self.unannounced.contains(&fleet.key_of(fleet.target(host).unwrap()))
    }

    fn excuses(&self, _: u64, _: &BTreeMap<String, String>) -> bool {
        self.hosts.window_lookups.update(|count| count + 1);
        false
    }

    fn cause(&self, _: TargetIndex) -> Option<Cause> {
        Some(Cause::Missed(3))
    }

    fn failed_checks(&self, host: TargetIndex) -> Option<Vec<FailedCheck>> {
        let host = self.hosts.name(host);
        let checks = self.hosts.checks.get(&host).cloned();
        self.hosts.faults.contains_key(&host).then(|| Vec::from_iter(checks))
    }

    fn measure(&self, _: IncidentKind, _: &[TargetIndex]) -> Option<crate::Measurement> {
        None
    }
}

pub struct Monitor {
    pub tracker: Tracker,
    pub ended: Vec<Arc<Incident>>,
    /// Whether it has crashed, or is cut off from the others.
    pub is_away: bool,
    /// When it last could not judge.
    back: u64,
    wiped: u64,
    /// When another monitor last ended one of its incidents. It then waits as usual before it puts the members into `other`.
    overruled: u64,
    /// When each host last had the symptom of its incidents, and their ids. A host that has worked
    /// again and then gets another incident no longer keeps the earlier ones open.
    last_bad: BTreeMap<u32, (u64, Vec<String>)>,
    /// When an outage last explained the mild symptom of each host.
    last_covered: BTreeMap<u32, u64>,
}

pub struct World {
    pub hosts: Hosts,
    pub monitors: Vec<Monitor>,
    pub settings: IncidentSettings,
    /// Every incident that any monitor has opened, as it was then. Each is a page.
    pub pages: Vec<Arc<Incident>>,
    /// By how much the wall clock differs from the time of the hosts, ms.
    pub wall_offset: i64,
    /// Until when milder symptoms may be the echo of repeated outages that an incident has reported, and so need none.
    echo_until: u64,
    /// Since when each host has had its symptom.
    symptoms: BTreeMap<u32, (IncidentKind, u64)>,
}

pub fn tracker(saved: Option<SavedIncidents>, ended: &[Arc<Incident>]) -> Tracker {
    let locale = Locale { zone: TimeZone::UTC, url: "http://monitor".into() };
    Tracker::new(locale, saved, ended.iter().map(|incident| incident.headline.id.clone()).collect())
}

impl World {
    /// Turns the backoff off, so that each symptom needs its incident at once.
    pub fn new(mut fleet: Arc<Fleet>, monitors: usize) -> Self {
        for class in &mut Arc::make_mut(&mut fleet).classes {
            class.incident_backoff = Duration::ZERO;
        }
        Self::with_backoff(fleet, monitors)
    }

    pub fn with_backoff(fleet: Arc<Fleet>, monitors: usize) -> Self {
        let monitor = |_| Monitor {
            tracker: tracker(None, &[]),
            ended: Vec::new(),
            is_away: false,
            back: 0,
            wiped: 0,
            overruled: 0,
            last_bad: BTreeMap::new(),
            last_covered: BTreeMap::new(),
        };
        let domains = Arc::new(Domains::new(&fleet, |_| None));
        let mut world = Self {
            hosts: Hosts {
                fleet,
                domains,
                time: 0,
                faults: BTreeMap::new(),
                maintenance: BTreeSet::new(),
                checks: BTreeMap::new(),
                shift: 0,
                window_lookups: Cell::new(0),
            },
            monitors: (0..monitors).map(monitor).collect(),
            settings: IncidentSettings {
                topology: ["site", "row", "rack"].map(str::to_owned).into(),
                ..IncidentSettings::default()
            },
            pages: Vec::new(),
            wall_offset: 0,
            echo_until: 0,
            symptoms: BTreeMap::new(),
        };
        world.run(10);
        world
    }

    pub fn kill(&mut self, hosts: impl IntoIterator<Item = u32>) {
        self.harm(hosts, IncidentKind::Down);
    }

    pub fn harm(&mut self, hosts: impl IntoIterator<Item = u32>, kind: IncidentKind) {
        for host in hosts {
            let fault = self.hosts.faults.entry(host).or_insert((kind, self.hosts.time));
            fault.0 = kind;
        }
    }

    pub fn heal(&mut self, hosts: impl IntoIterator<Item = u32>) {
        for host in hosts {
            self.hosts.faults.remove(&host);
        }
    }

    /// Gives every target another number.
    pub fn reload(&mut self) {
        let mut fleet = Fleet::clone(&self.hosts.fleet);
        let mut targets: Vec<_> = fleet.targets.iter().cloned().collect();
        targets.rotate_right(7);
        fleet.targets = targets.into();
        self.hosts.shift = (self.hosts.shift + 7) % fleet.targets.len() as u32;
        self.hosts.fleet = Arc::new(fleet);
        self.hosts.domains = Arc::new(Domains::new(&self.hosts.fleet, |_| None));
    }

    /// Restarts a monitor with what it has saved, or without its storage.
    pub fn restart(&mut self, number: usize, has_storage: bool) {
        let monitor = &mut self.monitors[number];
        let saved = serde_json::to_string(&monitor.tracker.save()).unwrap();
        monitor.ended.retain(|_| has_storage);
        monitor.tracker =
            tracker(has_storage.then(|| serde_json::from_str(&saved).unwrap()), &monitor.ended);
        monitor.back = self.hosts.time;
        if !has_storage {
            monitor.wiped = self.hosts.time;
        }
    }

    /// Forgets the pages of incidents that lost a race between two monitors, and ended as soon as these heard of each other.
    pub fn forget_races(&mut self) {
        let ended = self
            .monitors
            .iter()
            .flat_map(|monitor| &monitor.ended)
            .map(|incident| &incident.headline);
        let lost: BTreeSet<_> = ended
            .filter(|headline| headline.ended <= Some(headline.opened + STEP))
            .map(|headline| &headline.id)
            .collect();
        self.pages.retain(|page| !lost.contains(&page.headline.id));
    }

    /// Returns the scopes of all incidents that were opened.
    pub fn paged(&self) -> Vec<String> {
        self.pages.iter().map(|incident| incident.headline.scope_text()).collect()
    }

    /// Returns the scopes that are open on the first monitor that can judge.
    pub fn open(&self) -> Vec<String> {
        let open = self.monitors.iter().find(|monitor| !monitor.is_away).unwrap().tracker.open();
        open.iter().map(|incident| incident.headline.scope_text()).collect()
    }

    pub fn run(&mut self, seconds: u64) {
        for _ in 0..seconds * 1_000 / STEP {
            self.hosts.time += STEP;
            let before = std::mem::take(&mut self.symptoms);
            for (&host, &(kind, _)) in &self.hosts.faults {
                if (0..self.monitors.len() as u64).all(|number| {
                    matches!(self.hosts.condition(host, lag(number)), HostCondition::Symptom(_))
                }) {
                    let known = before.get(&host).filter(|known| known.0 == kind);
                    self.symptoms.insert(host, known.copied().unwrap_or((kind, self.hosts.time)));
                }
            }
            // Announcements take one step.
            let announced = self.announcements();
            for number in 0..self.monitors.len() {
                let others = announced.iter().filter(|(from, _)| *from != number);
                self.step(
                    number,
                    &others.map(|(_, headline)| headline.clone()).collect::<Vec<_>>(),
                );
            }
        }
    }

    fn announcements(&self) -> Vec<(usize, Headline)> {
        let present = self
            .monitors
            .iter()
            .enumerate()
            .filter(|(_, monitor)| !monitor.is_away && self.monitors.len() > 1);
        let incidents = present.flat_map(|(number, monitor)| {
            monitor
                .tracker
                .open()
                .into_iter()
                .chain(monitor.ended.clone())
                .map(move |incident| (number, incident))
        });
        let mut all: Vec<_> =
            incidents.map(|(number, incident)| (number, incident.headline.clone())).collect();
        let ended: BTreeSet<_> = all
            .iter()
            .filter(|(_, headline)| headline.ended.is_some())
            .map(|(_, headline)| headline.id.clone())
            .collect();
        all.retain(|(_, headline)| headline.ended.is_some() || !ended.contains(&headline.id));
        all
    }

    fn step(&mut self, number: usize, peers: &[Headline]) {
        let time = self.hosts.time;
        let role = match self.monitors.iter().position(|monitor| !monitor.is_away) {
            _ if self.monitors[number].is_away => Role::Unable,
            _ if self.monitors.len() == 1 => Role::Alone,
            leader if leader == Some(number) => Role::Leader,
            _ => Role::Follower,
        };
        let mut unannounced = Vec::new();
        for (other, monitor) in self.monitors.iter().enumerate() {
            if other != number && !monitor.is_away && time < self.monitors[number].back + INTERVAL {
                unannounced.extend(monitor.tracker.paging().waiting());
            }
        }
        let monitor = &mut self.monitors[number];
        let view = View {
            unannounced,
            wiped: monitor.wiped,
            hosts: &self.hosts,
            lag: lag(number as u64),
            is_starting: time < monitor.back + INTERVAL,
        };
        let changes = monitor.tracker.step(&Step {
            view: &view,
            settings: &self.settings,
            now: Moment(time * 1_000_000),
            time: time.saturating_add_signed(self.wall_offset),
            role,
            peers,
        });
        if role == Role::Unable {
            assert!(changes.opened.is_empty() && changes.ended.is_empty(), "rule 6");
            monitor.back = time;
            return;
        }
        for incident in changes.opened.iter().chain(&changes.ended) {
            println!("{time} monitor {number}: {} {}", incident.headline.id, incident.summary);
        }
        for opened in changes.opened {
            super::release::assert_words_give_the_facts(&opened.headline);
            if !self.pages.iter().any(|page| page.headline.id == opened.headline.id) {
                self.pages.push(opened);
            }
        }
        let resolve_after = self.settings.resolve_after.as_millis() as u64;
        for ended in &changes.ended {
            let is_overruled = peers
                .iter()
                .any(|peer| peer.id == ended.headline.id || peer.is_alike(&ended.headline));
            if is_overruled {
                monitor.overruled = time;
            }
            let is_ticket = ended.headline.pattern.ticket().is_some();
            let is_handed_over = is_overruled || is_ticket || !ended.successors.is_empty();
            let listed = monitor.tracker.members().flat_map(|(_, hosts)| hosts);
            let taken_over: BTreeSet<_> = listed.map(|host| self.hosts.name(host)).collect();
            let members = monitor.last_bad.iter().filter(|(host, (_, ids))| {
                ids.contains(&ended.headline.id) && !taken_over.contains(host)
            });
            let well_for = time - members.map(|(_, (last, _))| *last).max().unwrap_or(0);
            assert!(
                is_handed_over || well_for + STEP >= resolve_after,
                "rule 2: {} after {well_for} ms",
                ended.summary
            );
        }
        monitor.ended.extend(changes.ended);
        self.check(number);
    }

    fn check(&mut self, number: usize) {
        let time = self.hosts.time;
        let is_alone = self.monitors.len() == 1;
        let monitor = &mut self.monitors[number];
        let mut incidents_of: BTreeMap<u32, Vec<IncidentKind>> = BTreeMap::new();
        for (incident, members) in monitor.tracker.members() {
            let headline = &incident.headline;
            if incident.relapses() > 0 && headline.kind.is_outage() {
                self.echo_until = self.echo_until.max(incident.repeated + 1_510_000);
            }
            let first = self.pages.iter().find(|page| page.headline.id == headline.id).unwrap();
            assert_eq!(first.headline, *headline, "rule 3");
            for host in members.into_iter().map(|member| self.hosts.name(member)) {
                incidents_of.entry(host).or_default().push(headline.kind);
                if self.symptoms.get(&host).is_some_and(|(kind, _)| *kind == headline.kind) {
                    let (last, ids) = monitor.last_bad.entry(host).or_default();
                    if *last < time {
                        *last = time;
                        ids.clear();
                    }
                    ids.push(headline.id.clone());
                }
            }
        }
        // A follower first waits for the leader, and a monitor that was away for the others.
        let backoff = self.hosts.fleet.classes[0].incident_backoff.as_millis() as u64;
        let limit = backoff + INTERVAL + if is_alone { 1_500 } else { 3_500 };
        for (host, &(kind, since)) in &self.symptoms {
            // Rule 1 does not hold for the hosts of elastic groups.
            let fleet = &self.hosts.fleet;
            let index = self.hosts.index(*host);
            if fleet.target(index).is_some_and(|target| fleet.group_of(target).min_up.is_some()) {
                continue;
            }
            let kinds = incidents_of.get(host).map_or(&[][..], |kinds| kinds);
            let is_explained = kinds.iter().any(|&listed| listed <= kind)
                || !kind.is_outage() && time < self.echo_until;
            let limit = limit + if kind == IncidentKind::Unwatched { 60_000 } else { 0 };
            if !kind.is_outage() && kinds.iter().any(|listed| listed.is_outage()) {
                monitor.last_covered.insert(*host, time);
            }
            // Hosts leave an outage seconds apart, and are then gathered like new ones.
            let mut start = since.max(monitor.back).max(monitor.overruled);
            if let Some(&covered) = monitor.last_covered.get(host)
                && !kind.is_outage()
            {
                start = start.max(covered);
            }
            assert!(
                is_explained || time <= start + limit,
                "rule 1: host {host} is {kind:?} since {since}, and at {time} only in {kinds:?}"
            );
        }
        let open = monitor.tracker.open();
        let limit = self.settings.max_open * if is_alone { 1 } else { 2 };
        assert!(
            open.iter()
                .filter(|incident| incident.headline.scope_text() != "other")
                .filter(|incident| time < incident.headline.opened + 300_000)
                .count()
                <= limit,
            "rule 5"
        );
    }
}

fn lag(monitor: u64) -> u64 {
    monitor * 300
}
