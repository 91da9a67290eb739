//! Slow and lossy days in virtual time, from the results of pings to the sentences of incidents.

mod contract;

use std::{collections::VecDeque, net::Ipv4Addr};

use heartprobe_fleet::{LabelSets, Name, Probe, Target, mix};
use heartprobe_incidents::{Role, Severity, Step, Tracker, text::Locale};
use heartprobe_live::verdicts::Verdict;
use heartprobe_metrics::MonitorMetrics;
use heartprobe_rows::table::Table;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, loss::LossPolicy};
use jiff::tz::TimeZone;
use probe_common::wire::HEALTH_UNKNOWN;

use super::*;
use crate::{incidents::view::LiveView, unwatched::Unwatched};

/// There are two sites with the same names of racks, and faults hit the first site.
const RACK: u32 = 20;
const SITE: u32 = 10 * RACK;
const HOSTS: u32 = 2 * SITE;

const MINUTE: u64 = 60;

#[derive(Clone, Copy)]
enum Fault {
    None,
    /// The site goes from 86 to 127 ms.
    Reroute,
    /// The first rack loses this percentage.
    Rack(u64),
    /// One of the site's four links loses this percentage.
    Member(u64),
    /// The hosts of one role in the site lose this percentage.
    Role(u64),
    /// The site loses this percentage, and its round trips take so many ms.
    Site(u64, u32),
}

struct Monitor {
    live: Live,
    unwatched: Unwatched,
    gray: GrayFailures,
    tracker: Tracker,
    settings: IncidentSettings,
    paths: u8,
    seed: u64,
    started: Instant,
    seconds: u64,
    opened: Vec<Arc<Incident>>,
}

fn fleet(probe: Probe) -> Arc<Fleet> {
    let mut sets = LabelSets::default();
    let target = |host: u32| {
        let labels = [("rack", host % SITE / RACK), ("role", host % 4), ("site", host / SITE)];
        let labels = labels.map(|(name, value)| (name.into(), value.to_string().into()));
        Some(Target {
            name: Name::Given(host.to_string().into()),
            address: Some((Ipv4Addr::from_bits(0x0a00_0000 + (host << 8)), 4862).into()),
            labels: sets.number(&labels.into()),
            ..Target::default()
        })
    };
    let mut fleet = Fleet::of_group("all", (0..HOSTS).map(target).collect());
    fleet.labels = sets.into_sets();
    fleet.classes[0].probe = probe;
    Arc::new(fleet.succeed(&Fleet::default(), &[]))
}

fn live(fleet: Arc<Fleet>, paths: u8) -> Live {
    let hosts = fleet.len();
    let live = Live::new(Table::in_memory(hosts as u32).unwrap().into(), hosts, paths);
    live.fleet.store(fleet);
    for host in (0..hosts as u32).map(TargetIndex) {
        live.published.verdicts.set(host, Verdict::new(State::Up, &Cause::Beats, Moment(0)));
    }
    live
}

fn locale() -> Locale {
    Locale { zone: TimeZone::UTC, url: String::new() }
}

impl Monitor {
    /// Returns a monitor that has seen a healthy fleet until 00:06:20.
    fn new(probe: Probe, paths: u8, seed: u64) -> Self {
        let mut monitor = Self::of_fleet(fleet(probe), paths, seed);
        monitor.pass(6 * MINUTE + 20, Fault::None);
        monitor
    }

    fn of_fleet(fleet: Arc<Fleet>, paths: u8, seed: u64) -> Self {
        let mut settings = IncidentSettings {
            topology: vec!["site".into(), "rack".into()],
            ..IncidentSettings::default()
        };
        settings.slow.rise = Some(Duration::from_millis(20));
        Self {
            live: live(fleet, paths),
            unwatched: Unwatched::new(MonitorMetrics::new().into(), None),
            gray: GrayFailures::default(),
            tracker: Tracker::new(locale(), None, VecDeque::new()),
            settings,
            paths,
            seed,
            started: Instant::now(),
            seconds: 0,
            opened: Vec::new(),
        }
    }

    fn ping(&self, host: u32, fault: Fault) {
        let observed = &self.live.observed;
        let index = TargetIndex(host);
        let row = &observed.table.rows()[index];
        let seq = row.open();
        let path = seq % u32::from(self.paths);
        let flow = mix(mix(self.seed << 32 | u64::from(host) << 8 | u64::from(path)));
        let (percent, millis) = match fault {
            Fault::Reroute if host < SITE => (0, 127),
            Fault::Rack(percent) if host < RACK => (percent, 86),
            Fault::Member(percent) if host < SITE && flow % 4 == 1 => (percent, 86),
            Fault::Role(percent) if host < SITE && host % 4 == 1 => (percent, 86),
            Fault::Site(percent, millis) if host < SITE => (percent, millis),
            _ => (0, 86),
        };
        let random = mix(mix(flow ^ self.seconds));
        // All hosts lose 0.1 %.
        let is_lost = random % 1_000 < (10 * percent).max(1);
        observed.target_states.record_loss(index, is_lost.into(), !is_lost, LossPolicy::default());
        if is_lost {
            observed.paths.record_miss(index, path);
        } else {
            observed.paths.record_answer(index, path);
            let rtt = millis * 1_000_000 + (random % 100_000) as u32;
            row.record(seq, rtt, false, HEALTH_UNKNOWN, 0);
        }
    }

    fn pass(&mut self, seconds: u64, fault: Fault) -> &mut Self {
        for _ in 0..seconds / 5 {
            self.seconds += 5;
            (0..HOSTS).for_each(|host| self.ping(host, fault));
            self.step();
        }
        self
    }

    fn step(&mut self) {
        let uptime = Duration::from_secs(self.seconds);
        let time = self.seconds * 1_000;
        let live = &self.live;
        let settings = &self.settings;
        let overview = live.overview();
        self.gray.refresh(live, &overview, settings, self.started + uptime, time);
        let changes = self.tracker.step(&Step {
            view: &LiveView::new(overview, live, &self.gray, &self.unwatched, time, uptime),
            settings,
            now: Moment(time * 1_000_000),
            time,
            role: Role::Alone,
            peers: &[],
        });
        self.opened.extend(changes.opened);
    }

    fn restart(&mut self, has_crashed: bool) -> &mut Self {
        let save = if has_crashed { GrayFailures::save } else { GrayFailures::save_last };
        let time = self.seconds * 1_000;
        let json = serde_json::to_string(&save(&self.gray, &self.live, time)).unwrap();
        self.live = live(self.live.fleet.load_full(), self.paths);
        self.tracker = Tracker::new(locale(), Some(self.tracker.save()), VecDeque::new());
        let paths = serde_json::from_str(&json).unwrap();
        self.gray = GrayFailures::new(paths, &self.tracker.open(), &self.live, time);
        self
    }

    /// Returns the only incident that has ever opened.
    #[track_caller]
    fn incident(&self) -> Arc<Incident> {
        let opened: Vec<_> = self.opened.iter().map(|incident| &incident.summary).collect();
        assert_eq!(opened.len(), 1, "seed {}: {opened:?}", self.seed);
        self.tracker.open().remove(0)
    }

    /// Lets a fault go on, and checks each minute that its incident does too.
    #[track_caller]
    fn hold(&mut self, minutes: u64, fault: Fault) -> Arc<Incident> {
        for _ in 0..minutes {
            let incident = self.pass(MINUTE, fault).incident();
            assert_eq!(incident.eased, None, "seed {}: {}", self.seed, incident.summary);
        }
        self.incident()
    }
}

#[track_caller]
fn assert_near(time: u64, seconds: u64) {
    assert!(time.abs_diff(seconds * 1_000) < 60_000, "{time} ms is not near {seconds} s");
}

const REROUTE: &str = "site=0: round trips take 127 ms instead of the usual 86 ms, since 00:06 UTC (200 of 200 hosts)";

#[test]
fn reroute_is_a_warning_with_its_true_start_and_end() {
    let mut monitor = Monitor::new(Probe::Icmp, 1, 0);
    let incident = monitor.pass(10 * MINUTE, Fault::Reroute).incident();
    assert_eq!((&*incident.summary, incident.headline.severity), (REROUTE, Severity::Warning));
    let incident = monitor.pass(7 * MINUTE, Fault::None).incident();
    assert_eq!(
        incident.summary,
        REROUTE.replace("since 00:06", "from 00:06 UTC to 00:16").replace("take", "took")
    );
    assert_eq!(incident.note, "recovered at 00:16 UTC");
}

#[test]
fn loss_incident_names_its_breaks_and_a_delay_far_above_the_usual_one() {
    let mut monitor = Monitor::new(Probe::Icmp, 1, 0);
    let unbroken = monitor.pass(7 * MINUTE, Fault::Site(5, 86)).incident();
    assert_eq!(unbroken.summary, "site=0 loses 5 % of pings, since 00:06 UTC (200 of 200 hosts)");
    monitor
        .pass(6 * MINUTE, Fault::None)
        .pass(7 * MINUTE, Fault::Site(4, 86))
        .pass(2 * MINUTE, Fault::None)
        .pass(6 * MINUTE + 30, Fault::Site(3, 340));
    assert_eq!(
        monitor.pass(6 * MINUTE, Fault::None).incident().summary,
        "site=0 lost 3 % of pings, intermittently from 00:06 UTC to 00:34 UTC (200 of 200 hosts); \
         recovered 2 times in between; the figure is that of the last period; \
         round trips rose to 340 ms from the usual 86 ms"
    );
}

#[test]
fn rise_during_learning_is_not_dated() {
    let mut monitor = Monitor::new(Probe::Icmp, 1, 0);
    for host in (0..HOSTS).map(TargetIndex) {
        monitor.live.observed.quality.clear(host);
    }
    monitor.pass(4 * MINUTE, Fault::None);
    let incident = monitor.pass(10 * MINUTE, Fault::Reroute).incident();
    assert_eq!(incident.onset, Some(Timing::Noticed));
}

#[test]
fn slow_rise_is_off_by_default_and_ignores_connections() {
    let mut default = Monitor::new(Probe::Icmp, 1, 0);
    default.settings = IncidentSettings::default();
    for mut monitor in [default, Monitor::new(Probe::Http, 1, 0)] {
        assert_eq!(monitor.pass(7 * MINUTE, Fault::Reroute).opened, []);
    }
}

#[test]
fn restart_does_not_learn_a_rise_as_usual() {
    for (seconds, has_crashed) in [(MINUTE, true), (MINUTE, false), (0, false)] {
        let mut monitor = Monitor::new(Probe::Icmp, 1, 0);
        monitor.pass(seconds, Fault::Reroute).restart(has_crashed);
        assert_eq!(monitor.pass(6 * MINUTE, Fault::Reroute).incident().summary, REROUTE);
    }
}

#[test]
fn delay_that_stays_becomes_usual_and_never_recovers() {
    let mut monitor = Monitor::new(Probe::Icmp, 1, 0);
    monitor.pass(60 * MINUTE, Fault::Reroute);
    for _ in 0..18 {
        let incident = monitor.pass(30, Fault::Reroute).incident();
        assert!(!incident.note.contains("recover"), "{}", incident.note);
    }
    assert_eq!(monitor.incident().summary, format!("{REROUTE}; the new delay now counts as usual"));
}

#[test]
fn delay_that_ends_just_before_it_would_be_usual_recovers() {
    let mut monitor = Monitor::new(Probe::Icmp, 1, 0);
    monitor.pass(63 * MINUTE, Fault::Reroute).pass(7 * MINUTE, Fault::None);
    assert_eq!(monitor.incident().note, "recovered at 01:09 UTC");
}

#[test]
fn bad_member_of_a_bundle_is_one_incident_with_its_true_start_and_end() {
    for seed in 0..2 {
        for (paths, percent) in [(1, 20), (4, 20), (4, 100)] {
            let mut monitor = Monitor::new(Probe::Heartprobe, paths, seed);
            let fault = Fault::Member(percent);
            let start = monitor.seconds;
            let incident = monitor.pass(2 * MINUTE, fault).hold(20, fault);
            let summary = &incident.summary;
            assert!(summary.starts_with("site=0 loses "), "{summary}");
            assert_eq!(
                summary.ends_with("; some paths lose everything"),
                percent == 100,
                "{summary}"
            );
            assert_near(incident.headline.since, start);
            let end = monitor.seconds;
            let incident = monitor.pass(6 * MINUTE, Fault::None).incident();
            assert_near(incident.until().unwrap(), end);
        }
    }
}

#[test]
fn heavy_loss_of_a_part_of_a_site_is_not_diluted() {
    for (fault, hosts) in [(Fault::Rack(25), RACK), (Fault::Role(18), SITE / 4)] {
        let mut monitor = Monitor::new(Probe::Heartprobe, 1, 0);
        let incident = monitor.pass(2 * MINUTE, fault).hold(5, fault);
        let found = (incident.peak, incident.headline.total, incident.headline.severity);
        assert_eq!(found, (hosts, hosts, Severity::Critical), "{}", incident.summary);
    }
}

#[test]
fn web_servers_fail_requests_under_the_usual_labels() {
    for (probe, words) in [
        (Probe::Http, ["fails", "requests,"]),
        (Probe::Tls, ["fails", "requests,"]),
        (Probe::Tcp, ["loses", "pings,"]),
    ] {
        let incident = Monitor::new(probe, 1, 0).pass(2 * MINUTE, Fault::Rack(25)).incident();
        let summary: Vec<_> = incident.summary.split(' ').collect();
        assert_eq!([summary[1], summary[5]], words, "{summary:?}");
        assert!(incident.headline.cause.ends_with("% of pings"));
    }
}

#[test]
fn steady_loss_of_a_rack_is_one_warning_that_outlasts_a_restart() {
    for seed in 0..3 {
        let mut monitor = Monitor::new(Probe::Heartprobe, 1, seed);
        let fault = Fault::Rack(3);
        let start = monitor.seconds;
        let incident = monitor.pass(15 * MINUTE, fault).restart(false).hold(30, fault);
        assert_eq!(incident.headline.severity, Severity::Warning);
        assert!(incident.summary.starts_with("rack=0,site=0 loses "), "{}", incident.summary);
        if !incident.summary.contains("pings, noticed at ") {
            assert_near(incident.headline.since, start);
        }
        let end = monitor.seconds;
        let incident = monitor.pass(5 * MINUTE, Fault::None).incident();
        if !incident.summary.contains("recovery noticed at ") {
            assert_near(incident.until().unwrap(), end);
        }
    }
}
