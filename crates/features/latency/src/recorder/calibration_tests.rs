//! Holds the sampler's delay and loss against known links at the default interval, in virtual time.

use std::{collections::HashMap, sync::Arc, time::UNIX_EPOCH};

use heartprobe_fleet::{Class, Fleet, Probe, Target, TargetId};
use heartprobe_live::{maintenance::HostList, snapshot::Live, verdicts::Verdict};
use heartprobe_rows::recent_pings::PingResult;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use heartprobe_web::testing::labelled;
use probe_common::index::{ClassIndex, TargetIndex};

use super::{PERIOD, sampler::Sampler};
use crate::{Series, Summary, board::LatencyBoard};

/// The resolution of the virtual clock, ms.
const TICK: u64 = 20;

/// Returns the delay of a host's n-th ping, ms; `None` if the ping is lost.
type Link = fn(u32, u32) -> Option<u64>;

fn id(host: u32) -> TargetId {
    TargetId { group: "web".into(), target: host.to_string().into() }
}

/// The hosts of the group `web` in the site `fra`. Their pings leave 100 ms apart.
struct Site {
    live: Arc<Live>,
    sampler: Sampler,
    /// In ms.
    now: u64,
    last_minute: HashMap<u64, Summary>,
}

impl Site {
    fn new(hosts: u32) -> Self {
        let live = labelled((0..hosts).map(|_| ("site", "fra".to_owned()))).live;
        let mut settings = (**live.incidents.settings.load()).clone();
        settings.topology = vec!["site".to_owned()];
        live.incidents.settings.store(settings.into());
        for host in (0..hosts).map(TargetIndex) {
            let up = Verdict::new(State::Up, &Cause::Answers, Moment(0));
            live.published.verdicts.set(host, up);
        }
        Self {
            sampler: Sampler::new(live.extensions.board::<LatencyBoard>(), usize::MAX),
            live,
            now: 0,
            last_minute: HashMap::new(),
        }
    }

    /// Gives the first `count` hosts one class, and the rest another.
    fn set_classes(&self, count: u32, classes: [Class; 2]) {
        let old = self.live.fleet.load_full();
        let targets = old.iter().map(|(host, target)| {
            Some(Target { class: ClassIndex((host.0 >= count).into()), ..target.clone() })
        });
        self.live.fleet.store(Arc::new(Fleet {
            classes: classes.into(),
            labels: old.labels.clone(),
            ..Fleet::of_group("web", targets.collect())
        }));
    }

    fn play(&mut self, seconds: u64, link: Link) {
        for _ in 0..seconds * 1_000 / TICK {
            let fleet = self.live.fleet.load_full();
            for (host, target) in fleet.iter().filter(|(_, target)| fleet.class_of(target).pinged) {
                self.ping(host, fleet.class_of(target), link);
            }
            self.now += TICK;
            if self.now.is_multiple_of(PERIOD.as_millis() as u64) {
                self.sampler.sample(&self.live, self.now);
            }
            if self.now.is_multiple_of(60_000) {
                self.last_minute = self.sampler.take(1.0).into_iter().collect();
            }
        }
    }

    /// Records a reply when it arrives, and a result at the timeout, as engine and prober do.
    fn ping(&self, host: TargetIndex, class: &Class, link: Link) {
        let Some(elapsed) = self.now.checked_sub(100 * u64::from(host.0)) else {
            return;
        };
        let age = elapsed % class.interval.as_millis() as u64;
        let observed = &self.live.observed;
        let row = &observed.table.rows()[host];
        let seq = if age == 0 { row.open() } else { row.sent() };
        let delay = link(host.0, seq);
        if delay == Some(age) {
            row.record(seq, age as u32 * 1_000_000, false, 0, 0);
        }
        if age == class.timeout.as_millis() as u64 {
            let result =
                delay.map_or(PingResult::Missed, |ms| PingResult::Answered(ms * 1_000_000));
            observed.recent_pings.add(host, seq, result);
            let states = &observed.target_states;
            states.record_loss(host, delay.is_none().into(), delay.is_some(), class.loss);
        }
    }

    /// Returns the last minute's median and p95 in ms, and its loss in percent.
    fn figures(&self, series: &Series) -> Option<[u32; 3]> {
        let minute = self.last_minute[&series.key()];
        let [_, _, median, _, p95] = minute.rtts?.map(|nanos| f64::from(nanos) / 1e6);
        Some([median, p95, 100.0 * minute.loss?].map(|figure| figure.round() as u32))
    }
}

fn fra() -> Series {
    Series::zone(&[("site", "fra")])
}

#[test]
fn spikes_show_whenever_a_ping_leaves() {
    assert_eq!(Class::default().interval, PERIOD);
    let mut site = Site::new(50);
    site.play(120, |_, ping| Some(if ping % 4 == 0 { 600 } else { 20 }));
    for series in (0..50).map(|host| Series::host(&id(host))).chain([fra()]) {
        assert_eq!(site.figures(&series), Some([20, 600, 0]), "{series:?}");
    }
}

#[test]
fn fleet_without_recent_pings_has_figures() {
    let mut site = Site::new(4);
    site.live.observed.recent_pings.set_fleet_size(1_000_000);
    site.play(60, |_, ping| (ping % 4 > 0).then_some(40));
    assert_eq!(site.figures(&fra()), Some([40, 40, 25]));
}

#[test]
fn hosts_in_a_window_count_only_in_their_own_graphs() {
    let link: Link = |host, ping| {
        if host < 3 { (ping % 4 != 1).then_some(200) } else { Some(20) }
    };
    for (in_window, expected) in [(3, Some([20, 20, 0])), (10, None)] {
        let mut site = Site::new(10);
        let list = HostList {
            were_silent: false,
            hosts: "some".into(),
            keys: (0..in_window).map(|host| id(host).key()).collect(),
            until_up: false,
            service: None,
        };
        let mut windows = list.into_windows("a", "", UNIX_EPOCH, None);
        assert!(site.live.maintenance.add_all(windows.clone()));
        site.play(63, link);
        assert_eq!(site.figures(&fra()), expected);
        assert_eq!(site.figures(&Series::group("web")), expected);
        assert_eq!(site.figures(&Series::host(&id(0))), Some([200, 200, 25]));

        windows[0].ended = true;
        assert!(site.live.maintenance.add_all(windows));
        site.play(57, |_, _| Some(20));
        assert_eq!(site.figures(&fra()), Some([20, 20, 0]));
        site.play(60, link);
        assert_eq!(site.figures(&fra()), Some([20, 200, 8]));
    }
}

#[test]
fn web_servers_count_only_in_a_zone_without_pings() {
    let link: Link = |host, ping| {
        if host < 8 { (ping % 4 > 0).then_some(160) } else { Some(20) }
    };
    let class = |probe, pinged| Class { probe, pinged, ..Class::default() };
    for probe in [Probe::Http, Probe::Tls] {
        let mut site = Site::new(28);
        let board = site.live.extensions.board::<LatencyBoard>();
        site.set_classes(8, [class(probe, true), class(Probe::Icmp, true)]);
        site.play(60, link);
        assert_eq!(site.figures(&fra()), Some([20, 20, 0]));
        assert_eq!(site.figures(&Series::group("web")), Some([20, 160, 7]));
        assert!(!board.has_requests(&fra()) && board.has_requests(&Series::group("web")));

        let dead = Verdict::new(State::Dead, &Cause::Missed(3), Moment(0));
        site.live.published.verdicts.set(TargetIndex(0), dead);
        site.play(60, link);
        assert!((site.last_minute[&fra().key()].down - 1.0 / 28.0).abs() < 1e-6);

        site.set_classes(8, [class(probe, true), class(Probe::Icmp, false)]);
        site.play(60, link);
        assert_eq!(site.figures(&fra()), Some([160, 160, 25]));
        assert!(board.has_requests(&fra()));
    }
}

#[test]
fn large_fleet_notices_that_a_zone_has_lost_its_last_pinged_host() {
    let link: Link = |host, _| Some(if host < 2 { 160 } else { 20 });
    let mut site = Site::new(3);
    site.sampler = Sampler::new(Arc::default(), 0);
    site.set_classes(2, [Probe::Http, Probe::Tcp].map(|probe| Class { probe, ..Class::default() }));
    site.play(60, link);
    assert_eq!(site.figures(&fra()), Some([20, 20, 0]));
    let mut fleet = Fleet::clone(&site.live.fleet.load());
    fleet.targets[2] = None;
    assert!(fleet.changes_since(&site.live.fleet.load()).is_some());
    site.live.fleet.store(fleet.into());
    site.play(60, link);
    assert_eq!(site.figures(&fra()), Some([160, 160, 0]));
}
