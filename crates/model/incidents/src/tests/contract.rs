//! Holds one or three monitors to the paging contract, in arbitrary histories.
//! `cargo xtask simulate` plays more of them.

mod checker;
mod fleet;

use std::{collections::BTreeMap, env, time::Duration};

use heartprobe_time::Moment;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng, seq::IndexedRandom as _};

use self::{
    checker::{Checker, Page},
    fleet::RandomFleet,
};
use super::world::tracker;
use crate::{
    Headline, Incident, IncidentSettings, Role, Rule, SavedIncidents, Severity, SeverityRule, Step,
    Tracker,
    register::{Journal, Register},
};

/// The length of a history, in seconds.
const LENGTH: u64 = 3_000;

struct History {
    random: SmallRng,
    fleet: RandomFleet,
    settings: IncidentSettings,
    monitors: Vec<Tracker>,
    leader: usize,
    /// The monitor that is cut off from the others.
    away: Option<usize>,
    ended: BTreeMap<String, Headline>,
    firing: BTreeMap<String, Page>,
    checker: Checker,
    /// Changes each page on its way to the pager, to test the checker.
    garble: fn(&mut Page),
    length: u64,
    /// By second, the fraction of all hosts that dies then.
    mass_deaths: BTreeMap<u64, f64>,
    /// The rule and the counts of each page: its hosts, and those of its scope.
    pages: Vec<(Rule, u32, u32)>,
}

impl History {
    fn new(seed: u64) -> Self {
        Self::with_hosts(seed, None)
    }

    /// Without a `count`, the fleet has up to 500 hosts.
    fn with_hosts(seed: u64, count: Option<usize>) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let has_owners = random.random_bool(0.25);
        Self {
            fleet: RandomFleet::new(&mut random, has_owners, count),
            settings: IncidentSettings {
                topology: vec!["site".into(), "rack".into()],
                resolve_after: Duration::from_secs(*[0, 60, 300, 300].choose(&mut random).unwrap()),
                max_open: *[2, 100, 100, 100].choose(&mut random).unwrap(),
                owner_label: has_owners.then(|| "team".into()),
                severities: vec![SeverityRule {
                    groups: Vec::new(),
                    labels: [("critical".into(), "0".into())].into(),
                    kinds: Vec::new(),
                    severity: Severity::Warning,
                }],
                ..IncidentSettings::default()
            },
            monitors: (0..[3, 1, 1][seed as usize % 3]).map(|_| tracker(None, &[])).collect(),
            leader: 0,
            away: None,
            ended: BTreeMap::new(),
            firing: BTreeMap::new(),
            checker: Checker::default(),
            garble: |_| {},
            length: LENGTH,
            mass_deaths: BTreeMap::new(),
            pages: Vec::new(),
            random,
        }
    }

    fn play(&mut self) -> Result<(), String> {
        let rate = *[0.005, 0.02, 0.02, 0.1].choose(&mut self.random).unwrap();
        self.fleet.reload();
        while self.fleet.now < self.length {
            self.fleet.tick();
            self.step();
            self.checker.resolve_after = self.settings.resolve_after.as_secs();
            self.checker.is_cluster = self.monitors.len() > 1;
            let now = self.fleet.now;
            let hosts = &self.fleet.hosts;
            self.checker
                .check(now, hosts, &self.firing)
                .map_err(|fault| format!("{fault} at {now}"))?;
            if let Some(&fraction) = self.mass_deaths.get(&now) {
                self.fleet.kill_fraction(&mut self.random, fraction);
            } else if self.random.random_bool(rate) {
                self.fleet.disturb(&mut self.random);
            } else if now > 20 && self.random.random_bool(0.002) {
                self.disturb_monitors();
            }
        }
        Ok(())
    }

    /// In a cluster, the last monitor keeps its storage and its connection.
    fn disturb_monitors(&mut self) {
        let count = self.monitors.len();
        let number = self.random.random_range(0..count);
        let event = self.random.random_range(0..8);
        println!("{}: event {event} of monitor {number}", self.fleet.now);
        self.checker.note_restart();
        // The last monitor sends this to one that connects.
        self.fleet.unannounced = self.monitors[count - 1].paging().waiting().collect();
        match event {
            0 if count == 1 => {
                self.monitors[0] = tracker(None, &[]);
                self.checker = Checker::default();
                self.firing.clear();
                self.fleet.forget();
            }
            0 if number + 1 < count => self.monitors[number] = tracker(None, &[]),
            1 | 2 if number + 1 < count => (self.away, self.leader) = (Some(number), number + 1),
            3 | 4 if count > 1 => (self.away, self.leader) = (None, number),
            _ => {
                let saved = serde_json::to_string(&self.monitors[number].save()).unwrap();
                let mut saved: SavedIncidents = serde_json::from_str(&saved).unwrap();
                let mut register = Vec::new();
                Journal::snapshot(&self.monitors[number].register(), &mut register).unwrap();
                saved.set_register(Register::parse(&register).unwrap());
                self.monitors[number] = tracker(Some(saved), &[]);
            }
        }
    }

    fn step(&mut self) {
        let mut peers = Vec::new();
        for (number, monitor) in self.monitors.iter().enumerate() {
            if self.monitors.len() > 1 && self.away != Some(number) {
                let open = monitor.open().into_iter();
                peers.extend(open.map(|incident| {
                    self.ended.get(&incident.headline.id).unwrap_or(&incident.headline).clone()
                }));
            }
        }
        for number in 0..self.monitors.len() {
            let role = match self.monitors.len() {
                1 => Role::Alone,
                _ if self.away == Some(number) => Role::Unable,
                _ if self.leader == number => Role::Leader,
                _ => Role::Follower,
            };
            let now = self.fleet.now;
            let changes = self.monitors[number].step(&Step {
                view: &self.fleet,
                settings: &self.settings,
                now: Moment(now * 1_000_000_000),
                time: now * 1_000,
                role,
                peers: &peers,
            });
            for opened in &changes.opened {
                let headline = &opened.headline;
                super::release::assert_words_give_the_facts(headline);
                self.pages.push((headline.rule, headline.count, headline.total));
            }
            for incident in changes.opened.iter().chain(&changes.ended) {
                let Headline { id, rule, ended, .. } = &incident.headline;
                let page = self.page(incident);
                println!("{now}: monitor {number}: {id} {rule:?} {ended:?} {page:?}");
                // As in the shipped rules, one monitor opens an alert, and one ends it.
                if ended.is_some() {
                    self.ended.insert(id.clone(), incident.headline.clone());
                    self.firing.remove(id);
                } else if !self.ended.contains_key(id) {
                    self.firing.entry(id.clone()).or_insert(page);
                }
            }
        }
    }

    fn page(&self, incident: &Incident) -> Page {
        let mut page = Page {
            time: self.fleet.now,
            kind: incident.headline.kind.name(),
            rule: incident.headline.rule.name(),
            is_critical: incident.headline.severity == Severity::Critical,
            owner: incident.headline.labels.get("team").cloned(),
            scope: incident.headline.scope_text(),
            cause: incident.headline.cause.clone(),
            text: incident.summary.clone(),
            hosts: incident
                .keys
                .iter()
                .filter(|_| incident.headline.short_group().is_none())
                .map(|key| self.fleet.keys[key])
                .collect(),
        };
        (self.garble)(&mut page);
        page
    }
}

#[test]
fn contract_holds_in_arbitrary_histories() {
    let number = |name, default: u64| env::var(name).map_or(default, |text| text.parse().unwrap());
    let first = number("HEARTPROBE_FIRST_SEED", 0);
    let faults = (first..first + number("HEARTPROBE_SEEDS", 12))
        .filter_map(|seed| Some(format!("seed {seed}: {}", History::new(seed).play().err()?)));
    let faults: Vec<_> = faults.collect();
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn contract_holds_after_maintenance_and_behind_a_parent_that_has_just_died() {
    for seed in [261, 281] {
        assert_eq!(History::new(seed).play(), Ok(()), "seed {seed}");
    }
}

#[test]
fn contract_holds_with_the_rules_for_100_and_1000_hosts() {
    let mut pages = Vec::new();
    for seed in 0..3 {
        let mut history = History::with_hosts(seed, Some(5_000));
        history.length = 400;
        history.mass_deaths = [(30, 0.13), (150, 0.4)].into();
        assert_eq!(history.play(), Ok(()), "seed {seed}");
        pages.extend(history.pages);
    }
    pages.retain(|&(rule, count, total)| rule == Rule::Half && count >= 100 && 2 * count < total);
    assert!(pages.iter().any(|&(_, count, _)| count < 1_000), "{pages:?}");
    assert!(pages.iter().any(|&(_, count, _)| count >= 1_000), "{pages:?}");
}

#[test]
fn checker_notices_a_breach_of_each_rule() {
    let notices = |rule: &str, breach: fn(&mut History)| {
        let is_noticed = |seed| {
            let mut history = History::new(seed);
            breach(&mut history);
            history.play().is_err_and(|fault| fault.starts_with(rule))
        };
        assert!((0..120).any(is_noticed), "{rule}");
    };
    notices("rule 1", |history| history.fleet.extra_waits = [15, 0]);
    notices("rule 2", |history| history.fleet.extra_waits = [0, 15]);
    notices("rule 3", |history| history.settings.topology.clear());
    notices("rule 4", |history| {
        history.garble = |page| page.text = page.text.replace(", ", ", #");
    });
}
