//! Loss of scopes, from single pings to incidents, at the default interval.

use std::{collections::VecDeque, ops::Range, sync::Arc, time::Duration};

use heartprobe_fleet::Fleet;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    loss::{LossHistory, LossPolicy},
};
use jiff::tz::TimeZone;
use probe_common::index::TargetIndex;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use super::fleet::{RACK, ROW, fleet, rack, site};
use crate::{
    Domains, FleetView, HostCondition, Incident, IncidentKind, IncidentSettings, Measurement, Role,
    Severity, Step, Tracker,
    loss::{LossFinder, episode_rate, has_recent_loss},
    text::Locale,
};

const HOSTS: u32 = 4_000;
const INTERVAL: u64 = 5;

/// A row has 100 hosts. Without its last rack it is a scope of 80.
const EIGHTY: Range<u32> = 0..(ROW - 1) * RACK;

struct LossyFleet {
    domains: Arc<Domains>,
    histories: Vec<LossHistory>,
    dead: Vec<TargetIndex>,
    finder: LossFinder,
    scopes: Vec<Vec<TargetIndex>>,
    found: Vec<TargetIndex>,
    random: SmallRng,
}

impl FleetView for LossyFleet {
    fn fleet(&self) -> &Arc<Fleet> {
        self.domains.fleet()
    }

    fn domains(&self) -> Arc<Domains> {
        self.domains.clone()
    }

    fn unwell(&self) -> Vec<TargetIndex> {
        let lossy =
            (0..HOSTS).map(TargetIndex).filter(|host| self.histories[host.get()].is_lossy());
        lossy.chain(self.found.iter().copied()).collect()
    }

    fn condition(&self, host: TargetIndex) -> HostCondition {
        crate::loss::condition(
            self.histories[host.get()],
            self.found.binary_search(&host).is_ok(),
            0,
        )
        .unwrap_or(HostCondition::Well)
    }

    fn lossy_scopes(&self) -> &[Vec<TargetIndex>] {
        &self.scopes
    }

    fn service_faults(&self, _: TargetIndex) -> Vec<crate::ServiceFault> {
        Vec::new()
    }

    fn cause(&self, _: TargetIndex) -> Option<Cause> {
        None
    }

    fn measure(&self, _: IncidentKind, hosts: &[TargetIndex]) -> Option<Measurement> {
        let pings: Vec<_> = hosts.iter().map(|host| self.histories[host.get()].pings()).collect();
        Some(Measurement::Loss {
            permille: (episode_rate(&pings)? * 1e3) as u32,
            one_path_of: None,
            source_port: None,
        })
    }
}

struct Run {
    fleet: LossyFleet,
    tracker: Tracker,
    seconds: u64,
    /// Each with the second at which it opened.
    opened: Vec<(u64, Arc<Incident>)>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut fleet = Fleet::clone(&fleet(HOSTS, false));
        rack(ROW - 1).for_each(|host| fleet.targets[host as usize] = None);
        let locale = Locale { zone: TimeZone::UTC, url: String::new() };
        let mut finder = LossFinder::default();
        finder.set_topology(&["site", "row", "rack"].map(str::to_owned));
        Self {
            fleet: LossyFleet {
                domains: Domains::new(&fleet.into(), |_| None).into(),
                histories: vec![LossHistory::default(); HOSTS as usize],
                dead: Vec::new(),
                finder,
                scopes: Vec::new(),
                found: Vec::new(),
                random: SmallRng::seed_from_u64(seed),
            },
            tracker: Tracker::new(locale, None, VecDeque::new()),
            seconds: 0,
            opened: Vec::new(),
        }
    }

    /// Lets time pass, in steps of so many seconds, while some hosts lose a fraction of their pings and all others 0.1 %.
    fn pass_in_steps(&mut self, seconds: u64, step: u64, lossy: &[(Range<u32>, f64)]) -> &mut Self {
        let settings = IncidentSettings::default();
        for _ in 0..seconds / step {
            let fleet = &mut self.fleet;
            let hosts = (0..HOSTS).filter(|host| !rack(ROW - 1).contains(host));
            for host in hosts
                .filter(|&host| u64::from(host) % INTERVAL / step == self.seconds % INTERVAL / step)
            {
                let loss = lossy
                    .iter()
                    .find(|(hosts, _)| hosts.contains(&host))
                    .map_or(0.001, |(_, loss)| *loss);
                let is_lost = fleet.random.random_bool(loss);
                let history = &mut fleet.histories[host as usize];
                *history = history.after(is_lost.into(), !is_lost, LossPolicy::default());
            }
            let pings =
                (0..).map(TargetIndex).zip(fleet.histories.iter().map(|history| history.pings()));
            let losing: Vec<_> = pings
                .filter(|&(host, pings)| has_recent_loss(pings) && !fleet.dead.contains(&host))
                .collect();
            fleet.finder.set_time(Duration::from_secs(self.seconds));
            fleet.scopes =
                fleet.finder.find(&fleet.domains, &losing, &fleet.dead, settings.loss_threshold);
            fleet.found = fleet.scopes.concat();
            fleet.found.sort_unstable();
            self.seconds += step;
            let changes = self.tracker.step(&Step {
                view: fleet,
                settings: &settings,
                now: Moment(self.seconds * 1_000_000_000),
                time: self.seconds * 1_000,
                role: Role::Alone,
                peers: &[],
            });
            self.opened.extend(changes.opened.into_iter().map(|incident| (self.seconds, incident)));
        }
        self
    }

    fn pass(&mut self, seconds: u64, lossy: &[(Range<u32>, f64)]) -> &mut Self {
        self.pass_in_steps(seconds, 1, lossy)
    }

    fn scopes(&self) -> Vec<(String, Severity)> {
        let headlines = self.opened.iter().map(|(_, incident)| &incident.headline);
        let mut scopes: Vec<_> =
            headlines.map(|headline| (headline.scope_text(), headline.severity)).collect();
        scopes.sort();
        scopes
    }
}

#[test]
fn loss_of_80_hosts_is_one_incident_in_time_and_ends_with_the_loss() {
    for (loss, within, severity) in [(0.05, 120, Severity::Warning), (0.3, 45, Severity::Critical)]
    {
        let mut slowest = 0;
        for seed in 0..4 {
            let mut run = Run::new(seed);
            run.pass(130, &[(EIGHTY, loss)]).pass_in_steps(600, INTERVAL, &[(EIGHTY, loss)]);
            let open = run.tracker.open();
            let Some(Measurement::Loss { permille, .. }) = open[0].measurement else {
                panic!("{open:?}");
            };
            assert!((f64::from(permille) / 1e3 / loss - 1.0).abs() < 0.3, "{}", open[0].summary);
            run.pass_in_steps(620, INTERVAL, &[]);
            assert_eq!(run.scopes(), [("row=0".into(), severity)], "seed {seed}");
            assert_eq!(run.tracker.open(), []);
            slowest = slowest.max(run.opened[0].0);
        }
        // A lost ping is recorded when its retry is judged, two timeouts later.
        assert!(slowest + 2 <= within, "{loss}: {slowest} s");
    }
}

#[test]
fn host_with_moderate_loss_keeps_its_incident_through_lucky_streaks() {
    let mut run = Run::new(1);
    run.pass_in_steps(2 * 3_600, INTERVAL, &[(7..8, 0.18)]);
    assert_eq!(run.scopes(), [("target=all/7".into(), Severity::Warning)]);
}

#[test]
#[ignore = "takes minutes: cargo xtask simulate"]
fn time_to_a_loss_incident() {
    for (loss, within) in [(0.05, 120), (0.3, 45)] {
        let time = |seed| {
            let mut run = Run::new(seed);
            while run.opened.is_empty() {
                run.pass(1, &[(EIGHTY, loss)]);
            }
            assert_eq!(run.scopes()[0].0, "row=0");
            run.seconds + 2
        };
        let mut times: Vec<_> = (0..200).map(time).collect();
        times.sort_unstable();
        eprintln!(
            "{loss} loss on 80 hosts, 200 runs: an incident after {} s, at most {} s",
            times[100], times[199]
        );
        assert!(times[199] <= within);
    }
}

#[test]
fn racks_that_lose_more_by_chance_warn_as_their_row() {
    for seed in [28, 34] {
        let scopes = Run::new(seed).pass(130, &[(EIGHTY, 0.05)]).scopes();
        assert_eq!(scopes, [("row=0".into(), Severity::Warning)], "seed {seed}");
    }
}

#[test]
fn each_cause_has_its_own_scope() {
    let critical = |scope: &str| (scope.to_owned(), Severity::Critical);
    let warning = |scope: &str| (scope.to_owned(), Severity::Warning);
    for (lossy, expected) in [
        (vec![(site(1), 0.05)], vec![warning("site=1")]),
        (vec![(0..HOSTS, 0.3)], vec![critical("fleet")]),
        (
            vec![(rack(10), 0.3), (rack(21), 0.3), (rack(32), 0.3)],
            ["rack=10", "rack=21", "rack=32"].map(critical).into(),
        ),
        (vec![(300..302, 0.6)], ["target=all/300", "target=all/301"].map(warning).into()),
    ] {
        for seed in 0..2 {
            let scopes = Run::new(seed).pass_in_steps(400, INTERVAL, &lossy).scopes();
            // All hosts are in one group.
            let scopes = scopes
                .into_iter()
                .map(|(scope, severity)| (scope.replace("group=all", "fleet"), severity));
            assert_eq!(scopes.collect::<Vec<_>>(), expected, "seed {seed}");
        }
    }
}

/// Returns the seeds for which the loss of a rack spreads to the only other host of its row, such as a router, which loses `pings`.
fn seeds_that_blame_the_neighbour(pings: u64) -> Vec<u64> {
    let domains = Domains::new(&fleet(2 * ROW * RACK, false), |_| None);
    let neighbour = TargetIndex(RACK);
    let excluded: Vec<_> = (RACK + 1..2 * ROW * RACK).map(TargetIndex).collect();
    let is_blamed = |&seed: &u64| {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut finder = LossFinder::default();
        let mut hosts: Vec<_> = rack(0).map(|host| (TargetIndex(host), 0)).collect();
        let mut is_known = false;
        let mut was_found = false;
        let is_blamed = (0..40).any(|_| {
            for (_, pings) in &mut hosts {
                *pings = *pings << 1 | u64::from(random.random_bool(0.3));
            }
            let mut losing = hosts.clone();
            losing.push((neighbour, if is_known { pings } else { 0 }));
            losing.retain(|&(_, pings)| has_recent_loss(pings));
            let found = finder.find(&domains, &losing, &excluded, 2).concat();
            let was_known = std::mem::replace(&mut is_known, found.len() == RACK as usize);
            was_found |= was_known;
            was_known && found.contains(&neighbour)
        });
        assert!(was_found, "the rack is not found with seed {seed}");
        is_blamed
    };
    (0..50).filter(is_blamed).collect()
}

#[test]
fn lossy_rack_does_not_grow_into_a_scope_with_one_more_host() {
    assert_eq!([0, 0b1, 0b10_0001].map(seeds_that_blame_the_neighbour), [[0; 0]; 3]);
}

#[test]
fn few_bad_hosts_do_not_make_their_rack_lossy() {
    let mut run = Run::new(1);
    run.pass_in_steps(200, INTERVAL, &[(300..308, 0.6)]);
    assert_eq!(run.fleet.found, []);
    assert_eq!(run.tracker.open().iter().map(|incident| incident.affected).sum::<u32>(), 8);
}

#[test]
fn few_bad_hosts_do_not_keep_a_repaired_scope_lossy() {
    let domains = Domains::new(&fleet(2 * ROW * RACK, false), |_| None);
    let excluded: Vec<_> = (40..ROW * RACK).map(TargetIndex).collect();
    let mut finder = LossFinder::default();
    let all: Vec<_> = (0..40).map(|host| (TargetIndex(host), 0x11_1111 << (host % 4))).collect();
    assert_eq!(finder.find(&domains, &all, &excluded, 2)[0].len(), 40);
    let six: Vec<_> = (0..6).map(|at| (TargetIndex(7 * at), 0b100_1001 << (14 + at % 3))).collect();
    assert_eq!(finder.find(&domains, &six, &excluded, 2).concat(), []);
}

#[test]
fn loss_that_grows_becomes_critical() {
    let mut run = Run::new(1);
    run.pass_in_steps(400, INTERVAL, &[(EIGHTY, 0.05)]).pass(90, &[(EIGHTY, 0.4)]);
    assert_eq!(
        run.scopes(),
        [Severity::Warning, Severity::Critical].map(|severity| ("row=0".into(), severity))
    );
    let [open] = &run.tracker.open()[..] else {
        panic!("the warning has ended");
    };
    assert!(open.summary.starts_with("row=0 loses "), "{}", open.summary);
    assert!(
        open.summary.ends_with(" % of pings, since 00:00 UTC (80 of 80 hosts)"),
        "{}",
        open.summary
    );
}

#[test]
fn rack_with_heavy_loss_pages_inside_a_lossy_site() {
    for seed in 0..2 {
        let mut run = Run::new(seed);
        run.pass_in_steps(400, INTERVAL, &[(site(1), 0.04)]).pass_in_steps(
            600,
            INTERVAL,
            &[(rack(60), 0.4), (site(1), 0.04)],
        );
        let expected = [("rack=60", Severity::Critical), ("site=1", Severity::Warning)];
        assert_eq!(run.scopes(), expected.map(|(scope, severity)| (scope.into(), severity)));
        assert!(run.opened[1].0 <= 400 + 120, "{} s", run.opened[1].0);
    }
}

#[test]
fn rate_and_recovery_show_within_two_minutes_of_a_repair() {
    let mut run = Run::new(1);
    run.pass_in_steps(400, INTERVAL, &[(EIGHTY, 0.3)]).pass_in_steps(
        125,
        INTERVAL,
        &[(EIGHTY, 0.05)],
    );
    let open = run.tracker.open().remove(0);
    assert!(
        matches!(open.measurement, Some(Measurement::Loss { permille: 30..70, .. })),
        "{}",
        open.summary
    );
    run.pass_in_steps(125, INTERVAL, &[(EIGHTY, 0.0)]);
    assert!(run.tracker.open()[0].affected < 40);
    run.pass_in_steps(180, INTERVAL, &[(EIGHTY, 0.0)]);
    assert!(run.tracker.open().iter().all(|open| open.affected == 0));
    assert_eq!(run.scopes().len(), 1);
}

#[test]
fn rack_is_not_its_row_because_the_other_racks_have_other_symptoms() {
    let run = Run::new(1);
    let hosts = |hosts: Range<u32>| hosts.map(TargetIndex).collect::<Vec<_>>();
    let scope = |prefers_wider| {
        let question = crate::search::Question {
            bad: &hosts(rack(5)),
            explained: &hosts(120..200),
            topology: &[],
            is_plain: false,
            prefers_wider,
            most: 9,
        };
        crate::search::search(&run.fleet.domains, &question).0[0].scope.to_string()
    };
    assert_eq!([false, true].map(scope), ["rack=5", "row=1"]);
}

#[test]
fn short_interruption_is_no_loss_and_escalates_none() {
    let mut run = Run::new(1);
    run.pass(13, &[(site(0), 1.0)]).pass_in_steps(200, INTERVAL, &[]);
    assert_eq!(run.scopes(), []);
    let mut run = Run::new(1);
    run.pass_in_steps(300, INTERVAL, &[(EIGHTY, 0.04)])
        .pass(10, &[(EIGHTY, 1.0)])
        .pass(60, &[(EIGHTY, 0.04)]);
    assert_eq!(run.scopes(), [("row=0".into(), Severity::Warning)]);
}

#[test]
fn dead_hosts_do_not_dilute_the_loss_of_their_scope() {
    let mut run = Run::new(1);
    run.fleet.dead = (0..900).map(|host| TargetIndex(1_000 + host)).collect();
    run.pass_in_steps(200, INTERVAL, &[(1_000..1_900, 0.0), (1_900..2_000, 0.05)]);
    assert_eq!(run.fleet.found, (1_900..2_000).map(TargetIndex).collect::<Vec<_>>());
}

#[test]
fn background_loss_opens_nothing() {
    assert_eq!(Run::new(1).pass_in_steps(4 * 3_600, INTERVAL, &[]).scopes(), []);
}

#[test]
#[ignore = "takes minutes: cargo xtask simulate"]
fn background_loss_opens_nothing_in_a_month() {
    assert_eq!(Run::new(2).pass_in_steps(31 * 86_400, INTERVAL, &[]).scopes(), []);
    eprintln!("0.1 % loss on {HOSTS} hosts for 31 days: no incident");
}
