//! Monitors record in virtual time, catch up from each other's real files, and are compared with each other and with the truth.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write as _,
    ops::Range,
    path::PathBuf,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_cluster::simulation::{ClusterWorld, HOSTS, STEP};
use heartprobe_fleet::{Fleet, Name, Target, TargetId};
use heartprobe_live::{
    events::Subject,
    incidents::{RECENT, archive},
    maintenance::MaintenanceWindow,
    snapshot::Live,
    testing::incident,
    verdicts::Verdict,
};
use heartprobe_rows::table::Table;
use heartprobe_time::Moment;
use heartprobe_verdicts::{availability::Availability, cause::Cause, verdict::State};
use probe_common::index::TargetIndex;
use tempfile::TempDir;

use super::ledger::Ledger;
use crate::{
    FleetHistory, HistoryBoard, HistoryFolder, PastEvent, add_copied_incidents, copies, find,
    ranks::Ranker,
    record::Record,
    roster::{self, Listing},
};

mod transfer;

const START: u64 = 1_767_225_600_000;
const SECOND: u64 = 1_000;

/// The verdict on each host; `None`: it is not configured.
type States = [Option<State>; HOSTS];

/// Stands in for the recorder, with the real files, ranks and roster.
struct Monitor {
    storage: TempDir,
    live: Live,
    ledger: Ledger,
    ranker: Ranker,
    /// The last recorded states; `None` while it is stopped.
    states: Option<States>,
    known_until: u64,
    last_id: u64,
}

impl Monitor {
    /// Returns a monitor with an empty disk.
    fn new(own: usize, cluster_size: usize) -> Self {
        let storage = tempfile::tempdir().unwrap();
        let live = Live::new(Table::in_memory(HOSTS as u32).unwrap().into(), HOSTS, 1);
        live.extensions.board::<HistoryBoard>().has_begun.store(true, Relaxed);
        Self {
            ledger: Self::ledger(&storage, 0..0),
            storage,
            live,
            ranker: Ranker::new(own, cluster_size),
            states: None,
            known_until: 0,
            last_id: START * 1_000,
        }
    }

    fn ledger(storage: &TempDir, absence: Range<u64>) -> Ledger {
        let path = storage.path().join("events");
        Ledger::open(HistoryFolder { path, most: 100 << 20 }, absence)
    }

    fn events(&self) -> PathBuf {
        self.storage.path().join("events")
    }

    fn file(&self) -> File {
        fs::create_dir_all(self.events()).unwrap();
        let first = fs::read_dir(self.events()).unwrap().next();
        let new = || self.events().join(format!("{}.events", self.known_until));
        let path = first.map_or_else(new, |file| file.unwrap().path());
        File::options().create(true).append(true).open(path).unwrap()
    }

    fn stop(&mut self) {
        self.ledger.extend(self.ranker.take(), 0, 0).unwrap();
        self.ledger.save().unwrap();
        self.states = None;
    }

    /// Records the states at `now`, when it hears the monitors with these bits.
    fn record(&mut self, now: u64, states: States, heard: u64) {
        let known_until = std::mem::replace(&mut self.known_until, now);
        let before = self.states.replace(states);
        if before.is_none() {
            self.ledger = Self::ledger(&self.storage, known_until..now);
            let start = Record::Start { at: now, known_until };
            self.file().write_all(&start.encode().unwrap()).unwrap();
        }
        self.ranker.sample(now, heard);
        if before == Some(states) {
            return;
        }
        for (host, &to) in states.iter().enumerate() {
            let from = before.map_or(to.map(|_| State::Pending), |before| before[host]);
            if from != to && (from, to) != (Some(State::Pending), Some(State::Up)) {
                let subject = Subject::Target(TargetId {
                    group: "web".into(),
                    target: host.to_string().into(),
                });
                self.last_id += 1;
                let event = Record::Event(PastEvent::with_text(
                    self.last_id,
                    now,
                    &subject,
                    [from, to],
                    "",
                ));
                self.file().write_all(&event.encode().unwrap()).unwrap();
            }
            let verdict = Verdict::new(to.unwrap_or_default(), &Cause::Answers, Moment(1));
            self.live.published.verdicts.set(TargetIndex(host as u32), verdict);
        }
        let is_configured = |states: States| states.map(|state| state.is_some());
        if before.map(is_configured) != Some(is_configured(states)) {
            let target = |host: usize| Target {
                name: Name::Given(host.to_string().into()),
                ..Target::default()
            };
            let targets = (0..HOSTS).map(|host| states[host].map(|_| target(host)));
            self.live.fleet.store(Fleet::of_group("web", targets.collect()).into());
            self.record_roster(now);
        }
    }

    fn record_roster(&self, now: u64) {
        let snapshot = self.live.snapshot();
        let folder = roster::folder(&self.events());
        let listings = Listing::of(&snapshot.fleet, &snapshot.maintenance);
        let [members, _] = listings.map(|listing| listing.record(&folder, 1 << 20, now).unwrap());
        self.live.extensions.board::<HistoryBoard>().membership.store(members.into());
    }

    /// Returns the availability of each host.
    fn report(&self, window: &Range<u64>) -> BTreeMap<String, Availability> {
        self.file().set_modified(UNIX_EPOCH + Duration::from_millis(self.known_until)).unwrap();
        let snapshot = self.live.snapshot();
        let mut hosts = BTreeMap::<_, Availability>::new();
        let history =
            FleetHistory::read(&self.events(), &snapshot, window, self.known_until).unwrap();
        for cohort in history.cohorts(&snapshot) {
            for (&host, period) in cohort
                .targets
                .iter()
                .flat_map(|host| cohort.periods.iter().map(move |period| (host, period)))
            {
                let name = history.numbers().id(host).target.to_string();
                *hosts.entry(name).or_default() +=
                    Availability { cause: None, ..period.availability };
            }
        }
        hosts
    }

    fn percent(&self, window: &Range<u64>) -> f64 {
        let mut total = Availability::default();
        self.report(window).into_values().for_each(|host| total += host);
        100.0 * total.share().unwrap()
    }

    /// Returns the time, host and new state of each event in a window, newest first.
    fn list(&self, window: &Range<u64>) -> Vec<(u64, Box<str>, Option<State>)> {
        let found = find(&self.events(), u64::MAX, window.clone(), usize::MAX, PastEvent::is_news);
        let events = found.unwrap().events.into_iter();
        events.map(|event| (event.time, event.target, event.to)).collect()
    }
}

/// Lets each monitor ask each other one until none has anything better.
fn catch_up(monitors: &mut [Monitor]) {
    for monitor in &mut *monitors {
        monitor.ledger.extend(monitor.ranker.take(), 0, 0).unwrap();
        monitor
            .file()
            .set_modified(UNIX_EPOCH + Duration::from_millis(monitor.known_until))
            .unwrap();
    }
    for asking in 0..monitors.len() {
        for asked in (0..monitors.len()).filter(|&asked| asked != asking) {
            for copies in 0.. {
                assert!(copies < 100, "it never ends");
                let (request, _) = monitors[asking].ledger.request(u64::MAX).unwrap();
                let Monitor { ledger, live, .. } = &mut monitors[asked];
                let Some(excerpt) = ledger.answer(&request, live).unwrap() else {
                    break;
                };
                monitors[asking].ledger.store(excerpt).unwrap();
            }
        }
    }
}

fn spread(monitors: &[Monitor], window: &Range<u64>) -> f64 {
    let percents = || monitors.iter().map(|monitor| monitor.percent(window));
    percents().fold(0.0, f64::max) - percents().fold(100.0, f64::min)
}

/// Every ten minutes a monitor is isolated, loses one peer, restarts or loses its disk. Each of these moves shards. Hosts die or
/// return during the fault, and once while all is well.
fn simulate(seed: u64, size: u8, observers: u8) {
    const EPISODE: u64 = 600 * SECOND;
    const FAULT: Range<u64> = 60 * SECOND..150 * SECOND;
    let mut world = ClusterWorld::new(seed, size, observers);
    let size = usize::from(size);
    let mut monitors: Vec<_> = (0..size).map(|number| Monitor::new(number, size)).collect();
    let mut true_downtime = [0; HOSTS];
    let mut deaths = [0; HOSTS];
    let mut spread_before = 0.0_f64;
    for episode in 0..6 {
        let victim = world.draw(size as u64) as usize;
        let changes = [80, 110, 400].map(|second| (second + world.draw(20)) * SECOND);
        for time in (0..EPISODE).step_by(STEP as usize) {
            if time == FAULT.start {
                match (seed + episode) % 4 {
                    0 => (0..size).for_each(|other| world.wires[victim][other] = other == victim),
                    1 => world.wires[victim][(victim + 1) % size] = false,
                    fault => {
                        world.restart(victim, FAULT.end - FAULT.start);
                        monitors[victim].stop();
                        if fault == 3 {
                            monitors[victim] = Monitor::new(victim, size);
                        }
                    }
                }
            } else if time == FAULT.end {
                world.mend();
            } else if changes.contains(&time) {
                let host = world.draw(HOSTS as u64) as usize;
                world.lives[host] ^= true;
                deaths[host] += u64::from(!world.lives[host]);
            }
            world.step();
            for (number, monitor) in
                monitors.iter_mut().enumerate().filter(|&(number, _)| world.runs(number))
            {
                let heard = (0..size).filter(|&other| world.hears(number, other));
                monitor.record(
                    START + world.now,
                    world.verdicts(number),
                    heard.map(|other| 1_u64 << other).sum(),
                );
            }
            for (downtime, lives) in true_downtime.iter_mut().zip(world.lives) {
                *downtime += if lives { 0 } else { STEP };
            }
        }
        spread_before = spread_before.max(spread(&monitors, &(START..START + world.now)));
        catch_up(&mut monitors);
    }
    let hour = START..START + world.now;
    let case = format!("seed {seed}, {observers} of {size}");
    assert!(spread_before > 0.1, "{case}: the faults did no harm");
    let spread = spread(&monitors, &hour);
    assert!(spread <= 0.01, "{case}: reports differ by {spread}");
    for monitor in &monitors {
        for (host, reported) in monitor.report(&hour).values().enumerate() {
            // An outage is found and ended a few pings late.
            let is_true = reported.down.abs_diff(true_downtime[host]) <= deaths[host] * 4 * SECOND;
            assert!(
                is_true && reported.outages == deaths[host] && reported.unobserved < 2 * SECOND,
                "{case}, host {host}: {reported:?}, but {} outages of {} ms",
                deaths[host],
                true_downtime[host]
            );
        }
    }
}

#[test]
fn reports_agree_with_each_other_and_with_the_simulated_truth() {
    let number = |name: &str| std::env::var(name).ok()?.parse().ok();
    let first: u64 = number("HEARTPROBE_FIRST_SEED").unwrap_or(0);
    for seed in first..first + number("HEARTPROBE_SEEDS").unwrap_or(1) {
        for (size, observers) in [(3, 3), (4, 2), (5, 3)] {
            simulate(seed, size, observers);
        }
    }
}

/// Runs two monitors through these seconds, with the second one stopped during `away`. Host 0 is dead from second 50 to 130,
/// host 1 is in maintenance from 70 to 90, host 2 is added at 75, and host 3 is removed at 80.
fn run(monitors: &mut [Monitor; 2], seconds: Range<u64>, away: &Range<u64>) {
    for second in seconds {
        let dead = if (50..130).contains(&second) { State::Dead } else { State::Up };
        let up_if = |is_configured: bool| is_configured.then_some(State::Up);
        let states = [Some(dead), up_if(true), up_if(second >= 75), up_if(second < 80)];
        let window = MaintenanceWindow {
            id: "disk".into(),
            labels: [("target".to_owned(), "1".to_owned())].into(),
            reason: String::new(),
            since: UNIX_EPOCH,
            until: UNIX_EPOCH + Duration::from_secs(1 << 35),
            ended: false,
            plan: None,
            list: None,
            author: None,
        };
        let windows: Arc<[_]> =
            (70..90).contains(&second).then(|| Arc::new(window)).into_iter().collect();
        if second == away.start {
            monitors[1].stop();
        }
        let running = if away.contains(&second) { 1 } else { 2 };
        for monitor in &mut monitors[..running] {
            monitor.live.maintenance.configure(windows.clone());
            monitor.record(START + second * SECOND, states, (1 << running) - 1);
            if second == 70 || second == 90 {
                monitor.record_roster(START + second * SECOND);
            }
        }
    }
}

#[test]
fn returning_monitor_learns_maintenance_and_changes_of_the_fleet() {
    let window = START..START + 200 * SECOND;
    let away = [40..100, 72..140, 85..95];
    for (away, loses_disk) in
        away.into_iter().flat_map(|away| [(away.clone(), false), (away, true)])
    {
        let mut monitors = [0, 1].map(|number| Monitor::new(number, 2));
        run(&mut monitors, 0..away.end, &away);
        if loses_disk {
            monitors[1] = Monitor::new(1, 2);
        }
        run(&mut monitors, away.end..220, &away);
        let report = monitors[0].report(&window);
        let events = monitors[0].list(&window);
        let seconds = report
            .values()
            .map(|host| [host.up, host.down, host.maintenance].map(|time| time / SECOND));
        assert_eq!(
            seconds.collect::<Vec<_>>(),
            [[120, 80, 0], [180, 0, 20], [125, 0, 0], [80, 0, 0]]
        );
        assert_ne!(monitors[1].report(&window), report);
        catch_up(&mut monitors);
        let case = format!("away {away:?}, loses its disk: {loses_disk}");
        for monitor in &monitors {
            assert_eq!(
                (&monitor.report(&window), &monitor.list(&window)),
                (&report, &events),
                "{case}"
            );
        }

        // Now only copies are left of that time, and they are passed on.
        monitors[0] = Monitor::new(0, 2);
        run(&mut monitors, 220..260, &away);
        catch_up(&mut monitors);
        assert_eq!(
            (monitors[0].report(&window), monitors[0].list(&window)),
            (report, events),
            "{case}"
        );
    }
}

#[test]
fn unsaved_time_before_a_crash_of_all_is_copied() {
    let window = START..START + 200 * SECOND;
    let away = 40..100;
    let mut monitors = [0, 1].map(|number| Monitor::new(number, 2));
    run(&mut monitors, 0..60, &away);
    monitors[0].ledger.extend(monitors[0].ranker.take(), 0, 0).unwrap();
    run(&mut monitors, 60..95, &away);
    // The first monitor crashes while the second is away.
    monitors[0].ranker = Ranker::new(0, 2);
    monitors[0].states = None;
    run(&mut monitors, 100..220, &away);
    catch_up(&mut monitors);
    for monitor in &monitors {
        let report = monitor.report(&window);
        let seconds = report
            .values()
            .map(|host| [host.up, host.down, host.maintenance].map(|time| time / SECOND));
        // Nobody has observed the seconds from 94 to 100.
        assert_eq!(
            seconds.collect::<Vec<_>>(),
            [[120, 74, 0], [174, 0, 20], [119, 0, 0], [80, 0, 0]]
        );
    }
}

#[test]
fn damaged_copy_is_fetched_again_with_its_old_incidents() {
    let window = START..START + 200 * SECOND;
    let mut monitors = [0, 1].map(|number| Monitor::new(number, 2));
    let ended = (0..RECENT as u64 + 5).map(|number| {
        let mut incident = incident(&number.to_string());
        incident.headline.ended = Some(START + 50 * SECOND + number);
        Arc::new(incident)
    });
    let ended: Vec<_> = ended.collect();
    let folder = monitors[0].storage.path().join(archive::FOLDER);
    archive::append(&folder, &ended, 0).unwrap();
    monitors[0].live.incidents.folder.set(folder).unwrap();
    monitors[0].live.incidents.publish(Vec::new(), ended.clone());
    run(&mut monitors, 0..220, &(40..100));
    catch_up(&mut monitors);
    let events = monitors[1].events();
    for copy in copies::list(&events).unwrap() {
        fs::write(&copy.path, "junk").unwrap();
    }
    assert!(monitors[1].report(&window)["0"].unobserved >= 60 * SECOND);
    catch_up(&mut monitors);
    assert_eq!(monitors[1].report(&window), monitors[0].report(&window));
    let mut found = vec![ended[4].clone()];
    let is_old =
        |old: &heartprobe_incident_types::Incident| old.headline.ended <= ended[4].headline.ended;
    add_copied_incidents(&events, &mut found, 3, &is_old).unwrap();
    assert_eq!(found, [4, 3, 2].map(|number| ended[number].clone()));
}
