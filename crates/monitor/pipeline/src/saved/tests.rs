mod sessions;

use std::{
    fs,
    sync::{Arc, LazyLock},
};

use heartprobe_fleet::{Class, Group, Name, Service, Target};
use heartprobe_history as history;
use heartprobe_history::{PastEvent, record::Record};
use heartprobe_live::{
    exposition::Exporter,
    mass_failures::{FailureScope, MassFailure},
    snapshot::Live,
    verdicts::Verdict,
};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_rows::{
    received::{ReceiveCounters, Source},
    sessions::ServiceCounts,
    table::Table,
    targets::TargetCounts,
};
use heartprobe_verdicts::{
    cause::Cause,
    session::{SessionDetails, SessionPolicy},
    verdict::State,
};
use probe_common::{
    beat::BeatFate,
    index::{ClassIndex, ServiceIndex, TargetIndex},
    maps::Fate,
    row::session::sender_time,
    wire::Message,
};
use proptest::{prelude::*, sample::Index};

use super::*;

const SECOND: u64 = 1_000_000_000;

/// Returns a fleet of these targets, each with a service of the same name, in two groups.
fn fleet(names: &[&str]) -> Fleet {
    let group =
        |name: &str| Group { name: name.into(), labels: Arc::default(), gone: false, min_up: None };
    let class = |group| Class { group, own_histogram: true, ..Class::default() };
    let target = |name: &&str| {
        Some(Target {
            name: Name::Given((**name).into()),
            class: ClassIndex(u16::from(name.ends_with('z'))),
            ..Target::default()
        })
    };
    let service = |(number, name): (u32, &&str)| {
        Some(Service::new(
            TargetIndex(number),
            (**name).into(),
            [number.into(), 7],
            SessionPolicy { timeout: 0, interval: 0, critical_after: 2 },
        ))
    };
    Fleet {
        groups: vec![group("a"), group("b")],
        classes: vec![class(0), class(1)],
        targets: names.iter().map(target).collect(),
        services: (0..).zip(names).map(service).collect(),
        ..Fleet::default()
    }
}

/// A run of a monitor that only counts.
struct Run {
    exporter: Exporter,
    received: Arc<ReceiveCounters>,
}

impl Run {
    fn new(fleet: &Fleet) -> Self {
        let room = fleet.targets.len() + 2;
        let table = Table::in_memory(2 * room as u32).unwrap();
        let live = Arc::new(Live::new(Arc::new(table), room, 1));
        live.fleet.store(Arc::new(fleet.clone()));
        let received = Arc::new(ReceiveCounters::default());
        let metrics = Arc::new(MonitorMetrics::new());
        Self { exporter: Exporter { live, metrics, sources: vec![received.clone()] }, received }
    }

    /// Begins with what another run has left.
    async fn after(folder: &Path, fleet: &Fleet) -> Self {
        let run = Self::new(fleet);
        let Exporter { live, metrics, .. } = &run.exporter;
        let (saved, _) = SavedState::read(folder).await;
        if let Some(verdicts) = &saved.verdicts {
            verdicts.restore_mass_failures(live);
        }
        if let Some(counters) = &saved.counters {
            counters.restore_totals(fleet, metrics, &run.received);
        }
        saved.restore_first_targets(live, fleet);
        metrics.set_groups(&fleet.groups);
        run
    }

    fn live(&self) -> &Live {
        &self.exporter.live
    }

    fn save(&self, folder: &Path) {
        SavedVerdicts::save(&self.exporter, None, folder).unwrap();
        SavedCounters::save_complete(&self.exporter, None, folder).unwrap();
    }

    /// A service hears a beat, as the prober notes it.
    fn beat(&self, service: u32, seq: u32, at: Moment) {
        let live = self.live();
        let index = ServiceIndex(service);
        let beat = Message { boot: 5, ..Message::beat(service.into(), 7, seq, 9, at.0) };
        live.observed.sessions.row(live.observed.table.rows(), index).open_session(&beat, at.0);
        live.observed.sessions.remember(index, 9, &SessionDetails::default().into());
    }

    fn counts(&self, target: u32) -> TargetCounts {
        let target = TargetIndex(target);
        let live = self.live();
        live.observed.target_states.counts(live.observed.table.rows(), target)
    }
}

/// Writes a history of the near future. Each change is of a target, or else of its service.
fn write_events(folder: &Path, changes: &[(&str, bool, State, Cause)]) {
    let mut bytes = Vec::new();
    for (id, (target, is_service, to, cause)) in (1..).zip(changes) {
        let event = PastEvent {
            id,
            time: clock::unix_millis() + id,
            group: "a".into(),
            target: (*target).into(),
            service: is_service.then(|| (*target).into()),
            from: None,
            to: Some(*to),
            cause: cause.words().into(),
            facts: cause.facts(),
        };
        bytes.extend(Record::Event(event).encode().unwrap());
    }
    let history = folder.join(history::FOLDER);
    fs::create_dir(&history).unwrap();
    fs::write(history.join("1.events"), bytes).unwrap();
}

#[tokio::test]
async fn verdicts_survive_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    assert!(SavedVerdicts::read(folder.path()).is_none());
    let before = Run::new(&fleet(&["a", "b", "c", "d", "e"]));
    let since = clock::monotonic().saturating_sub(5 * SECOND);
    let [a, b, c] = [0, 1, 2].map(TargetIndex);
    let dead = Verdict::new(State::Dead, &Cause::Missed(3), since);
    before.live().published.verdicts.set(b, dead);
    let up = Verdict::new(State::Up, &Cause::Answers, since);
    before.live().published.verdicts.set(c, up);
    let mass_failure = Cause::MassFailure(Arc::default());
    for (target, cause) in [(3, mass_failure), (4, Cause::PingsUnsent)] {
        let unknown = Verdict::new(State::Unknown, &cause, since);
        before.live().published.verdicts.set(TargetIndex(target), unknown);
    }
    let failure = MassFailure {
        scope: FailureScope::Group,
        name: "a".to_owned(),
        hosts: 3,
        silent: vec![("a".into(), 1)],
        since,
    };
    before.live().published.mass_failures.store(vec![failure].into());
    before.save(folder.path());

    let after = Run::after(folder.path(), &fleet(&["x", "b", "c", "new", "d", "e"])).await;
    let verdicts = &after.live().published.verdicts;
    let verdict = verdicts.get(b);
    assert_eq!(verdict.state(), State::Dead);
    assert_eq!(verdict.cause(|_| "".into()), Cause::Missed(3));
    assert!(verdict.since().0.abs_diff(since.0) < 100_000_000);
    assert_eq!([a, c].map(|target| verdicts.get(target).state()), [State::Pending; 2]);
    let states = [4, 5].map(|target| verdicts.get(TargetIndex(target)).state());
    assert_eq!(states, [State::Unknown, State::Pending], "d was dead in a mass failure");
    let failures = after.live().published.mass_failures.load();
    assert_eq!(
        failures[0].to_string(),
        "1 of 3 hosts of group a do not answer: suspect what they have in common"
    );
    assert!(failures[0].since.0.abs_diff(since.0) < 100_000_000);
    let new = after.live().last_run.new_targets.get().unwrap();
    assert_eq!(new.iter().map(|id| &*id.target).collect::<Vec<_>>(), ["x", "new"]);
}

#[tokio::test]
async fn changes_are_known_even_if_the_monitor_was_killed_before_it_saved() {
    let folder = tempfile::tempdir().unwrap();
    let fleet = fleet(&["recovered", "critical", "dead", "late"]);
    let before = Run::new(&fleet);
    let dead = Verdict::new(State::Dead, &Cause::Missed(3), clock::monotonic());
    for target in 0..3 {
        before.live().published.verdicts.set(TargetIndex(target), dead);
        let service = ServiceIndex(target);
        before.live().published.service_verdicts.set(service, dead);
    }
    before.beat(3, 7, clock::monotonic());
    before.save(folder.path());
    let failure = Cause::FailureReported("late".into());
    write_events(
        folder.path(),
        &[
            ("recovered", false, State::Up, Cause::Answers),
            ("dead", true, State::Up, Cause::Beats),
            ("critical", false, State::Critical, Cause::Missed(2)),
            ("late", true, State::Dead, failure.clone()),
            ("late", false, State::Zombie, failure),
        ],
    );

    let after = Run::after(folder.path(), &fleet).await;
    let live = after.live();
    let hosts = [0, 1, 2, 3].map(|target| live.published.verdicts.get(TargetIndex(target)).state());
    assert_eq!(hosts, [State::Pending, State::Critical, State::Dead, State::Zombie]);
    let services = [0, 1, 2, 3]
        .map(|service| live.published.service_verdicts.get(ServiceIndex(service)).state());
    assert_eq!(services, [State::Dead, State::Dead, State::Pending, State::Dead]);
    let failed = live.observed.sessions.details(ServiceIndex(3)).failed;
    assert_eq!(failed, 7, "its last good beat must not revive it");
}

#[tokio::test]
async fn failure_that_no_verdict_shows_survives_unless_the_service_has_recovered() {
    let folder = tempfile::tempdir().unwrap();
    let fleet = fleet(&["cut-off", "recovered"]);
    let before = Run::new(&fleet);
    for service in 0..2 {
        before.beat(service, 7, clock::monotonic());
        let details = SessionDetails { failed: 7, ..SessionDetails::default() };
        before.live().observed.sessions.remember(ServiceIndex(service), 9, &details.into());
    }
    before.save(folder.path());
    write_events(folder.path(), &[("cut-off", true, State::Unknown, Cause::BeatsUnheard)]);
    let after = Run::after(folder.path(), &fleet).await;
    let sessions = &after.live().observed.sessions;
    assert_eq!([0, 1].map(|service| sessions.details(ServiceIndex(service)).failed), [7, 0]);
}

#[tokio::test]
async fn slow_host_does_not_pass_for_a_distant_one() {
    let folder = tempfile::tempdir().unwrap();
    let fleet = fleet(&["near", "far", "new"]);
    let class = &fleet.classes[0];
    let before = Run::new(&fleet);
    let slow = Verdict::new(State::Overloaded, &Cause::Late(900), clock::monotonic());
    for (host, millis) in [(TargetIndex(0), 1), (TargetIndex(1), 200)] {
        before.live().observed.distances.note(host, class, millis * 1_000_000);
        before.live().published.verdicts.set(host, slow);
    }
    before.save(folder.path());
    write_events(folder.path(), &[("new", false, State::Overloaded, Cause::Late(900))]);
    let after = Run::after(folder.path(), &fleet).await;
    let distances = &after.live().observed.distances;
    let limits = [0, 1, 2].map(TargetIndex).map(|host| {
        distances.note(host, class, 900_000_000);
        distances.late_after(host, class).as_micros().div_ceil(1_000)
    });
    assert_eq!(limits, [250, 400, 600]);
}

#[tokio::test]
async fn sessions_survive_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let fleet = fleet(&["alive", "failed", "silent"]);
    let before = Run::new(&fleet);
    let now = clock::monotonic();
    let services = [0, 1, 2].map(ServiceIndex);
    for (service, cause) in [(1, Cause::FailureReported("failed".into())), (2, Cause::SessionEnded)]
    {
        let verdict = Verdict::new(State::Dead, &cause, now);
        let verdicts = &before.live().published.service_verdicts;
        verdicts.set(ServiceIndex(service), verdict);
    }
    for service in 0..3 {
        before.beat(service, 40, now);
        before.beat(service, 41, now);
    }
    before.save(folder.path());

    let after = Run::after(folder.path(), &fleet).await;
    let live = after.live();
    let states = services.map(|service| live.observed.sessions.state(service));
    assert_eq!(states, [State::Pending, State::Dead, State::Dead]);
    let failed = services.map(|service| live.observed.sessions.details(service).failed);
    assert_eq!(failed, [0, 41, 0], "as the verdict tells");
    assert_eq!(live.observed.long_stop.get(), None);
    let rows = live.observed.table.rows();
    for service in services {
        let row = live.observed.sessions.row(rows, service);
        let newest = row.newest_beat();
        assert_eq!(newest.seq, 41);
        assert!(newest.at.abs_diff(now.0) < 100_000_000);
        assert_eq!(row.received(), 2);
        assert_eq!((row.boot(), newest.time), (5, sender_time(now.0)), "which refuse a replay");
    }

    // Without verdicts nobody knows who lives, but replays are still refused.
    fs::remove_file(folder.path().join("verdicts.json.gz")).unwrap();
    let after = Run::after(folder.path(), &fleet).await;
    let live = after.live();
    let newest = live.observed.sessions.row(live.observed.table.rows(), services[1]).newest_beat();
    assert_eq!((newest.at, newest.seq), (0, 41));
    let sessions = &live.observed.sessions;
    let boot = sessions.row(live.observed.table.rows(), services[1]).boot();
    assert_eq!((boot, newest.time), (5, sender_time(now.0)));
    assert_eq!(sessions.epoch(services[1]), 9);
}

#[test]
fn file_of_another_version_is_set_aside() {
    let folder = tempfile::tempdir().unwrap();
    let fleet = fleet(&["a"]);
    Run::new(&fleet).save(folder.path());
    let file = folder.path().join("counters.gz");
    // What a killed run has not finished is removed.
    let unfinished = folder.path().join("counters.gz.17.new");
    fs::write(&unfinished, "").unwrap();
    assert!(SavedCounters::read(folder.path()).is_some());
    assert!(!unfinished.exists());
    fs::copy(folder.path().join("verdicts.json.gz"), &file).unwrap();
    assert!(SavedCounters::read(folder.path()).is_none());
    assert!(!file.exists() && file.with_extension("unusable").exists());

    let first = fs::read(file.with_extension("unusable")).unwrap();
    fs::write(&file, "damaged again").unwrap();
    assert!(SavedCounters::read(folder.path()).is_none());
    assert_eq!(fs::read(file.with_extension("unusable")).unwrap(), first);
}

#[test]
fn files_are_as_small_as_documented() {
    const HOSTS: u32 = 10_000;
    let folder = tempfile::tempdir().unwrap();
    let names: Vec<_> = (0..HOSTS).map(|host| format!("web-{host}.example.org")).collect();
    let names: Vec<_> = names.iter().map(|name| &**name).collect();
    let mut fleet = fleet(&names);
    fleet.classes.iter_mut().for_each(|class| class.own_histogram = false);
    let size = |name: &str| fs::metadata(folder.path().join(name)).unwrap().len();
    let run = Run::new(&fleet);
    for host in 0..HOSTS {
        let missed = host.wrapping_mul(2_654_435_761) >> 22;
        let counts = TargetCounts {
            pings: 5_000_000 + missed % 5,
            pongs: 5_000_000 - missed,
            late: missed / 100,
            boots: missed % 3,
            boot: host.wrapping_mul(2_246_822_519),
        };
        let target = TargetIndex(host);
        let live = run.live();
        live.observed.target_states.set_counts(live.observed.table.rows(), target, counts);
        let since = Moment(u64::from(missed) * SECOND);
        let dead = Verdict::new(State::Dead, &Cause::Missed(3), since);
        run.live().published.verdicts.set(target, dead);
    }
    run.save(folder.path());
    let hosts = ["verdicts.json.gz", "counters.gz"].map(|name| size(name) / u64::from(HOSTS));
    for host in 0..HOSTS {
        let sent = u64::from(host.wrapping_mul(2_654_435_761)) * 1_000_000;
        run.beat(host, 5_000_000 + host % 1_000, Moment(sent));
    }
    run.save(folder.path());
    let service = size("counters.gz") / u64::from(HOSTS) - hosts[1];
    let are_small = hosts[0] <= 15 && hosts[1] <= 20 && service <= 40;
    assert!(are_small, "{hosts:?}, {service} bytes: docs/internals/formats.md");
}

/// Both files of a run that has counted something, packed.
static FILES: LazyLock<[Vec<u8>; 2]> = LazyLock::new(|| {
    let folder = tempfile::tempdir().unwrap();
    let run = Run::new(&fleet(&["a", "b"]));
    let dead = Verdict::new(State::Dead, &Cause::Missed(3), Moment(SECOND));
    run.live().published.verdicts.set(TargetIndex(0), dead);
    run.beat(0, 1, Moment(SECOND));
    run.save(folder.path());
    ["verdicts.json.gz", "counters.gz"].map(|name| fs::read(folder.path().join(name)).unwrap())
});

/// Returns what a packed file has, if it is accepted.
fn content(file: usize, packed: &[u8]) -> Option<Vec<u8>> {
    let content = heartprobe_storage::file::unpack(packed, 1 << 20).ok()?;
    let is_valid = match file {
        0 => SavedVerdicts::parse(&content).is_ok(),
        _ => SavedCounters::parse(content.clone()).is_ok(),
    };
    is_valid.then_some(content)
}

proptest! {
    #[test]
    fn damaged_files_are_refused_or_read_as_they_were(
        file in 0..2_usize,
        at: Index,
        change in 1..=u8::MAX,
        end: Index,
    ) {
        let whole = &FILES[file];
        let before = content(file, whole);
        prop_assert!(before.is_some());
        let mut damaged = whole.clone();
        damaged[at.index(whole.len())] ^= change;
        // Some bytes of the header mean nothing, such as the time.
        prop_assert!(content(file, &damaged).is_none_or(|after| Some(after) == before));
        prop_assert_eq!(content(file, &whole[..end.index(whole.len())]), None);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn counters_survive_restarts(
        runs in prop::collection::vec(prop::collection::vec((0..3_u32, 1..u32::MAX, any::<bool>()), 0..20), 1..4),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let folder = tempfile::tempdir().unwrap();
        // The order of the targets changes with each run.
        let names = ["x", "y", "z"];
        let mut expected = [(TargetCounts::default(), 0_u64, 0_u32); 3];
        let mut fates = 0;
        for (run, pongs) in runs.iter().enumerate() {
            let number = |name: usize| (name + run) % 3;
            let mut order = [""; 3];
            for (name, text) in names.iter().enumerate() {
                order[number(name)] = text;
            }
            let now = runtime.block_on(Run::after(folder.path(), &fleet(&order)));
            let live = now.live();
            for &(name, rtt, late) in pongs {
                let target = TargetIndex(number(name as usize) as u32);
                let (counts, sum, beats) = &mut expected[name as usize];
                let row = &live.observed.table.rows()[target];
                let seq = row.open();
                row.record(seq, rtt, late, u32::MAX, 0);
                live.observed.target_states.count_ping(target);
                live.observed.target_states.count_scheduled(target, late);
                live.observed.rtt_histograms.observe(target, live.observed.pong(target));
                live.observed.target_states.see_boot(target, rtt);
                now.beat(target.0, counts.pings + 1, Moment(SECOND));
                now.received.count(Fate::Stale);
                now.received.count_beat(BeatFate::Ok);
                now.exporter.metrics.pings.missed.inc();
                now.exporter.metrics.count_change(0, State::Dead);
                counts.pings += 1;
                counts.pongs += 1;
                if late {
                    live.observed.target_states.count_late(target);
                    counts.late += 1;
                }
                counts.boots += u32::from(counts.boot != 0 && counts.boot != rtt);
                counts.boot = rtt;
                *sum += u64::from(rtt);
                *beats += 1;
                fates += 1;
            }
            now.save(folder.path());
            let last = runtime.block_on(Run::after(folder.path(), &fleet(&names)));
            let live = last.live();
            for (name, &(counts, sum, beats)) in (0..).zip(&expected) {
                prop_assert_eq!(last.counts(name), counts);
                let states = &live.observed.target_states;
                let target = TargetIndex(name);
                prop_assert_eq!(states.scheduled(target), counts.pings);
                prop_assert_eq!(states.scheduled_missed(target), counts.late);
                let rtt = live.observed.rtt_histograms.get(TargetIndex(name));
                prop_assert_eq!((rtt.sum_ns, rtt.buckets.iter().sum()), (sum, counts.pongs));
                let beaten = live.observed.sessions.counts(live.observed.table.rows(), ServiceIndex(name));
                prop_assert_eq!(beaten, ServiceCounts { beats, ..ServiceCounts::default() });
            }
            let received = last.received.received();
            prop_assert_eq!(received.fates[Fate::Stale as usize], fates);
            prop_assert_eq!(received.beats[BeatFate::Ok as usize], fates);
            let groups = last.exporter.metrics.group_counters();
            prop_assert_eq!(groups[0].totals().changes[State::Dead as usize], fates);
            let text = prometheus::TextEncoder::new();
            let text = text.encode_to_string(&last.exporter.metrics.gather()).unwrap();
            let line = format!("heartprobe_pings_missed_total {fates}");
            prop_assert!(text.lines().any(|other| other == line), "{}", text);
        }
    }
}

#[test]
fn saved_moments_keep_their_age_after_the_clock_was_set_back() {
    let ahead = 7_200 * SECOND;
    let before = clock::monotonic();
    let convert = by_this_clock(clock::realtime() + ahead, clock::offset() + ahead);
    let off_by = convert(before).0.abs_diff(before.0);
    assert!(off_by < 60 * SECOND, "{off_by} ns");
}

#[tokio::test]
async fn target_added_after_the_last_save_is_known_after_a_kill() {
    let folder = tempfile::tempdir().unwrap();
    let [old, new] = [fleet(&["x"]), fleet(&["x", "yz"])];
    SavedCounters::save(&Run::new(&old).exporter, None, folder.path()).unwrap();
    let added = added::AddedTargets::default().with([&old, &new]).unwrap();
    added.save(folder.path()).unwrap();
    let run = Run::after(folder.path(), &fleet(&["x", "yz", "w"])).await;
    let new = run.live().last_run.new_targets.get().unwrap();
    assert_eq!(new.iter().map(|id| &*id.target).collect::<Vec<_>>(), ["w"]);
}
