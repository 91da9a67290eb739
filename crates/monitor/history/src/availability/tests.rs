//! Compares reports with the truth of a simulated fleet, which is counted second by second.

use std::{
    fs,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_fleet::{Fleet, LabelSet, LabelSets, Name, Target, TargetId};
use heartprobe_live::{
    events::Subject,
    maintenance::{HostList, MaintenanceWindow},
    mass_failures::{FailureScope, MassFailure},
    snapshot::Live,
    verdicts::Verdict,
};
use heartprobe_rows::table::Table;
use heartprobe_time::Moment;
use heartprobe_verdicts::cause::Cause;
use proptest::prelude::*;

use super::*;

const START: u64 = 1_767_225_600_000;

/// Host 0 is the switch of the others.
const HOSTS: usize = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Host {
    is_broken: bool,
    is_in_maintenance: bool,
    is_removed: bool,
    rack: u8,
}

/// What is true for one second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Truth {
    hosts: [Host; HOSTS],
    is_monitor_stopped: bool,
    /// Whether maintenance lasts until each host is up.
    is_until_up: bool,
}

impl Truth {
    fn after(mut self, (what, host): (u8, usize)) -> Self {
        match what {
            0..4 => self.hosts[host].is_broken ^= true,
            4..6 => self.hosts[host].is_in_maintenance ^= true,
            6 if host > 0 => self.hosts[host].is_removed ^= true,
            7 => self.hosts[host].rack ^= 1,
            8 => self.is_monitor_stopped ^= true,
            _ => {}
        }
        self
    }

    fn verdict(&self, host: usize) -> Option<(State, Cause)> {
        (!self.hosts[host].is_removed).then(|| {
            match (host > 0 && self.hosts[0].is_broken, self.hosts[host].is_broken) {
                (true, _) => (State::Unknown, Cause::Behind("0".into())),
                (_, true) => (State::Dead, Cause::Missed(3)),
                _ => (State::Up, Cause::Answers),
            }
        })
    }

    /// Has a monitor show it.
    fn show(&self, live: &Live) {
        let mut labels = LabelSets::default();
        let targets = self.hosts.iter().enumerate().map(|(number, host)| {
            let labels =
                labels.number(&LabelSet::from([("rack".into(), host.rack.to_string().into())]));
            (!host.is_removed).then(|| Target {
                name: Name::Given(number.to_string().into()),
                labels,
                ..Target::default()
            })
        });
        let fleet = Fleet::of_group("web", targets.collect());
        let fleet = Arc::new(Fleet { labels: labels.into_sets(), ..fleet });
        for (index, _) in fleet.iter() {
            let (state, cause) = self.verdict(index.get()).unwrap();
            live.published.verdicts.set(index, Verdict::new(state, &cause, Moment(1)));
        }
        live.fleet.store(fleet);
        let window = |number: usize| MaintenanceWindow {
            id: number.to_string(),
            labels: [("target".to_owned(), number.to_string())].into(),
            reason: String::new(),
            since: UNIX_EPOCH,
            until: UNIX_EPOCH + Duration::from_secs(1 << 35),
            ended: false,
            plan: None,
            author: None,
            list: self.is_until_up.then(|| {
                let id = TargetId { group: "web".into(), target: number.to_string().into() };
                Box::new(HostList {
                    were_silent: false,
                    service: None,
                    hosts: number.to_string(),
                    keys: vec![id.key()],
                    until_up: true,
                })
            }),
        };
        live.maintenance.configure(
            (0..HOSTS)
                .filter(|&host| self.hosts[host].is_in_maintenance)
                .map(|host| window(host).into())
                .collect(),
        );
    }
}

/// Writes what a monitor would record, and returns that monitor.
fn record(seconds: &[Truth], folder: &Path) -> Live {
    let live = Live::new(Table::in_memory(HOSTS as u32).unwrap().into(), HOSTS, 1);
    let mut records = Vec::new();
    let mut before = None::<Truth>;
    let mut known_until = 0;
    for (truth, time) in seconds.iter().zip((START..).step_by(1_000)) {
        if truth.is_monitor_stopped {
            before = None;
            continue;
        }
        if before.is_none() {
            records.push(Record::Start { at: time, known_until });
        }
        for host in 0..HOSTS {
            let (to, cause) = truth.verdict(host).unzip();
            let from = before.map_or(to.map(|_| State::Pending), |before| {
                before.verdict(host).map(|(state, _)| state)
            });
            if from != to && (from, to) != (Some(State::Pending), Some(State::Up)) {
                let subject = Subject::Target(TargetId {
                    group: "web".into(),
                    target: host.to_string().into(),
                });
                records.push(Record::Event(PastEvent::with_text(
                    1,
                    time,
                    &subject,
                    [from, to],
                    &cause.unwrap_or(Cause::Removed).to_string(),
                )));
            }
        }
        truth.show(&live);
        let snapshot = live.snapshot();
        let planned = PlannedWork::default().targets(&live.maintenance, &snapshot.fleet);
        let [members, _] = Listing::of(&snapshot.fleet, &planned)
            .map(|present| present.record(&roster::folder(folder), 1 << 20, time).unwrap());
        live.extensions.board::<crate::HistoryBoard>().membership.store(members.into());
        before = Some(*truth);
        known_until = time + 1_000;
    }
    live.extensions.board::<crate::HistoryBoard>().has_begun.store(true, Relaxed);
    fs::create_dir_all(folder).unwrap();
    let file = folder.join(format!("{START}.events"));
    fs::write(
        &file,
        records.iter().flat_map(|record| record.encode().unwrap()).collect::<Vec<_>>(),
    )
    .unwrap();
    fs::File::open(file)
        .unwrap()
        .set_modified(UNIX_EPOCH + Duration::from_millis(known_until))
        .unwrap();
    live
}

/// The seconds up, down and in maintenance, by host and rack.
type Counts = BTreeMap<(String, String), [u64; 3]>;

fn report(live: &Live, folder: &Path, window: Range<usize>, seconds: usize) -> Counts {
    let [since, until, now] =
        [window.start, window.end, seconds].map(|second| START + 1_000 * second as u64);
    let snapshot = live.snapshot();
    let read = |host: Option<&str>| {
        let scope = HistoryScope { host, ..HistoryScope::default() };
        let window = since..until;
        let history =
            FleetHistory::read_with_labels(folder, &snapshot, &window, now, &scope, |_| true);
        count(&history.unwrap(), &snapshot)
    };
    let all = read(None);
    for host in (0..HOSTS).map(|host| host.to_string()) {
        let [mut alone, mut expected] = [read(Some(&host)), all.clone()];
        alone.retain(|(name, _), _| *name == host);
        expected.retain(|(name, _), _| *name == host);
        assert_eq!(alone, expected, "the report of one host differs");
    }
    all
}

fn count(history: &FleetHistory, snapshot: &Snapshot<'_>) -> Counts {
    let mut counts = Counts::new();
    for Cohort { targets, periods } in history.cohorts(snapshot) {
        for TargetPeriod { labels, availability: of } in periods {
            assert_eq!(of.unknown, 0);
            for &number in &targets {
                let name = history.numbers().id(number).target.to_string();
                let rack = labels.get("rack").unwrap_or_default().to_owned();
                let sums = counts.entry((name, rack)).or_default();
                for (sum, time) in sums.iter_mut().zip([of.up, of.down, of.maintenance]) {
                    *sum += time / 1_000;
                }
            }
        }
    }
    counts.retain(|_, sums| *sums != [0; 3]);
    counts
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn report_equals_the_truth(steps in prop::collection::vec((0_u8..10, 0..HOSTS), 40), since in 0_usize..20, until in 21_usize..=42) {
        let mut seconds = vec![Truth::default()];
        for step in steps {
            seconds.push(seconds[seconds.len() - 1].after(step));
        }
        seconds.push(Truth { is_monitor_stopped: false, ..seconds[40] });
        let mut expected = Counts::new();
        for truth in seconds[since..until].iter().filter(|truth| !truth.is_monitor_stopped) {
            let switch = truth.hosts[0];
            for (number, host) in truth.hosts.iter().enumerate().filter(|(_, host)| !host.is_removed) {
                let is_planned = host.is_in_maintenance || switch.is_broken && switch.is_in_maintenance;
                let column = if is_planned { 2 } else { usize::from(host.is_broken || switch.is_broken) };
                expected.entry((number.to_string(), host.rack.to_string())).or_default()[column] += 1;
            }
        }
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("events");
        let live = record(&seconds, &folder);
        prop_assert_eq!(&report(&live, &folder, since..until, seconds.len()), &expected);
        // As in the moment after a reload.
        live.extensions.board::<crate::HistoryBoard>().membership.store(Arc::default());
        prop_assert_eq!(report(&live, &folder, since..until, seconds.len()), expected);
    }
}

#[test]
fn known_dead_switch_excuses_neither_itself_nor_its_hosts() {
    for (is_until_up, expected) in [(false, [1, 0, 2]), (true, [1, 2, 0])] {
        let well = Truth { is_until_up, ..Truth::default() };
        let broken = well.after((0, 0)).after((4, 0));
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("events");
        let live = record(&[well, broken, broken], &folder);
        let counts = report(&live, &folder, 0..3, 3);
        let of = |host: &str| counts[&(host.to_owned(), "0".to_owned())];
        assert_eq!([of("0"), of("1")], [expected; 2]);
    }
}

#[test]
fn removed_host_keeps_its_outage_in_a_history_without_a_roster() {
    let broken = Truth::default().after((0, 1));
    for last in [broken.after((6, 1)), broken.after((8, 0))] {
        let seconds = [Truth::default(), broken, broken, last, broken.after((6, 1))];
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("events");
        let live = record(&seconds, &folder);
        fs::remove_dir_all(roster::folder(&folder)).unwrap();
        live.extensions.board::<crate::HistoryBoard>().membership.store(Arc::default());
        assert_eq!(report(&live, &folder, 0..5, 5)[&("1".to_owned(), String::new())], [1, 2, 0]);
    }
}

#[test]
fn hosts_without_events_are_counted_together_and_their_names_are_not_read() {
    let broken = Truth::default().after((0, 1));
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path().join("events");
    let live = record(&[Truth::default(), broken], &folder);
    // A folder cannot be read as a file.
    let names = roster::folder(&folder).join("members.1");
    fs::remove_file(&names).unwrap();
    fs::create_dir(&names).unwrap();
    let snapshot = live.snapshot();
    let now = START + 2_000;
    let history = FleetHistory::read(&folder, &snapshot, &(START..now), now).unwrap();
    let cohorts: Vec<_> = history.cohorts(&snapshot).map(|cohort| cohort.targets).collect();
    assert_eq!(cohorts, [vec![1], vec![0, 2, 3]]);
}

#[test]
fn report_of_one_host_reads_others_only_behind_a_parent_in_maintenance() {
    let broken = Truth::default().after((0, 0));
    for (last, hosts_with_events) in [(broken, 1), (broken.after((4, 0)), HOSTS)] {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("events");
        let live = record(&[Truth::default(), last], &folder);
        let scope = HistoryScope { host: Some("1"), ..HistoryScope::default() };
        let now = START + 2_000;
        let snapshot = live.snapshot();
        let history =
            FleetHistory::read_with_labels(&folder, &snapshot, &(START..now), now, &scope, |_| {
                true
            });
        assert_eq!(history.unwrap().timelines.numbers().len(), hosts_with_events);
    }
}

/// Returns what a report from this second on says about damage.
fn damage_since(live: &Live, folder: &Path, second: u64) -> Option<String> {
    let window = START + 1_000 * second..START + 6_000;
    let now = START + 6_000;
    let history = FleetHistory::read(folder, &live.snapshot(), &window, now).unwrap();
    Damage::describe(history.damage())
}

#[test]
fn report_names_the_damaged_files_that_affect_it() {
    let without = |host| Truth::default().after((6, host));
    let all = Truth::default();
    // Spans end at the seconds 1 and 3.
    let seconds = [all, without(1), all, without(2), all, all];
    let harms: [fn(&mut Vec<u8>); 2] = [|bytes| bytes[8] ^= 0x55, |bytes| bytes[..12].fill(0)];
    let events = format!("events/{START}.events");
    for (name, affects_the_end) in
        [("roster/newer.1", false), ("roster/maintenance.1", true), (&events, true)]
    {
        for harm in harms {
            let storage = tempfile::tempdir().unwrap();
            let folder = storage.path().join("events");
            let file = storage.path().join(name);
            let live = record(&seconds, &folder);
            assert_eq!(damage_since(&live, &folder, 0), None);
            let mut bytes = fs::read(&file).unwrap();
            harm(&mut bytes);
            fs::write(&file, bytes).unwrap();
            let damage = damage_since(&live, &folder, 0).unwrap_or_default();
            assert!(damage.contains(&format!("{name} is damaged")), "{name}: {damage}");
            assert_eq!(damage_since(&live, &folder, 4).is_some(), affects_the_end, "{name}");
        }
    }
}

#[test]
fn report_remembers_a_book_that_was_set_aside() {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path().join("events");
    let live = record(&[Truth::default(); 6], &folder);
    let roster = roster::folder(&folder);
    let snapshot = live.snapshot();
    fs::write(roster.join("members.1"), "junk").unwrap();
    let [members, _] = Listing::of(&snapshot.fleet, &snapshot.maintenance);
    members.record(&roster, 1 << 20, START + 3_000).unwrap();
    let damage = damage_since(&live, &folder, 0).unwrap_or_default();
    assert!(damage.contains("members.unusable is damaged"), "{damage}");
    assert_eq!(damage_since(&live, &folder, 4), None);
}

#[test]
fn time_of_a_deleted_file_is_not_observed() {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path().join("events");
    let live = record(&[Truth::default(); 6], &folder);
    let at = START + 100_000;
    let now = START + 110_000;
    let start = Record::Start { at, known_until: at };
    fs::write(folder.join(format!("{at}.events")), start.encode().unwrap()).unwrap();
    let later = fs::File::open(folder.join(format!("{at}.events"))).unwrap();
    later.set_modified(UNIX_EPOCH + Duration::from_millis(now)).unwrap();
    let history = FleetHistory::read(&folder, &live.snapshot(), &(START..now), now).unwrap();
    let observed: Vec<_> = history.observed().within(0..now).collect();
    assert_eq!(observed, [START..START + 6_000, at..now]);
}

#[test]
fn causes_that_cut_hosts_off_are_recognised() {
    let failures =
        [FailureScope::Interface, FailureScope::Gateway, FailureScope::Group].map(|scope| {
            Cause::MassFailure(
                MassFailure {
                    scope,
                    name: "a".into(),
                    hosts: 9,
                    silent: Vec::new(),
                    since: Moment(0),
                }
                .to_string()
                .into(),
            )
        });
    let others =
        [Cause::Behind("tor-1".into()), Cause::Behind("".into()), Cause::MassFailure("".into())];
    assert!(failures.iter().chain(&others).all(|cause| {
        crate::compat::complete(CauseKind::Other.into(), &cause.words()).kind.is_cut_off()
    }));
    assert!([Cause::PingsUnsent, Cause::NameUnresolved, Cause::TooFewHeard(1, 3)].iter().all(
        |cause| !crate::compat::complete(CauseKind::Other.into(), &cause.words()).kind.is_cut_off()
    ));
}
