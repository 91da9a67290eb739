//! The sessions that are saved between two saves of all counters.

use heartprobe_fleet::UnreadList;
use heartprobe_verdicts::session::CarriedSilence;

use super::*;
use crate::saved::counters::SessionSaver;

fn counters(folder: &Path) -> Vec<u8> {
    fs::read(folder.join("counters.gz")).unwrap()
}

/// Returns the number of each service's newest beat, as the next run knows it.
async fn restored(folder: &Path, names: &[&str]) -> Vec<u32> {
    let run = Run::after(folder, &fleet(names)).await;
    let observed = &run.live().observed;
    let row = |service| observed.sessions.row(observed.table.rows(), ServiceIndex(service));
    let services = 0..names.len() as u32;
    services.map(|index| row(index).newest_beat().seq).collect()
}

#[tokio::test]
async fn routine_beats_survive_a_kill_without_a_new_file_of_counters() {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path();
    let run = Run::new(&fleet(&["a", "b", "c"]));
    let mut saver = SessionSaver::default();
    run.beat(0, 1, clock::monotonic());
    saver.save(&run.exporter, None, folder).unwrap();
    let before = counters(folder);
    for seq in 2..6 {
        run.beat(0, seq, clock::monotonic());
        run.beat(2, seq + 10, clock::monotonic());
        saver.save(&run.exporter, None, folder).unwrap();
        let expected = [seq + 10, seq, 0, 0];
        assert_eq!(restored(folder, &["c", "a", "b", "new"]).await, expected);
    }
    assert_eq!(counters(folder), before);

    // New counters outdate the sessions.
    run.beat(0, 6, clock::monotonic());
    SavedCounters::save(&run.exporter, None, folder).unwrap();
    assert_eq!(restored(folder, &["a"]).await, [6]);
    SavedCounters::save_complete(&run.exporter, None, folder).unwrap();
    assert_eq!(fs::read_dir(folder).unwrap().count(), 1);
}

#[tokio::test]
async fn sessions_follow_a_new_order_of_the_targets() {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path();
    let run = Run::new(&fleet(&["a", "b"]));
    let mut saver = SessionSaver::default();
    saver.save(&run.exporter, None, folder).unwrap();
    run.live().fleet.store(fleet(&["b", "a"]).into());
    for seq in 1..3 {
        run.beat(0, seq, clock::monotonic());
        saver.save(&run.exporter, None, folder).unwrap();
        assert_eq!(restored(folder, &["a", "b"]).await, [0, seq]);
    }
}

#[tokio::test]
async fn sessions_of_an_unread_list_are_carried_over() {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path();
    let first = Run::new(&fleet(&["a", "z"]));
    first.beat(1, 7, clock::monotonic());
    first.save(folder);
    let (earlier, _) = SavedState::read(folder).await;
    let mut without_z = fleet(&["a"]);
    without_z.unread =
        Arc::new([UnreadList { group: "b".into(), source: "b.json".into(), is_loading: true }]);
    let run = Run::new(&without_z);
    let mut saver = SessionSaver::default();
    for seq in 1..3 {
        run.beat(0, seq, clock::monotonic());
        saver.save(&run.exporter, Some(&earlier), folder).unwrap();
        assert_eq!(restored(folder, &["a", "z"]).await, [seq, 7]);
    }
}

#[tokio::test]
async fn daily_beats_silences_and_restarts_survive_a_kill_without_a_new_file_of_counters() {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path();
    let mut fleet = fleet(&["often", "daily"]);
    let daily = SessionPolicy {
        timeout: 26 * 3_600 * SECOND,
        interval: 24 * 3_600 * SECOND,
        critical_after: 2,
    };
    let services = [
        fleet.services[0].clone().unwrap(),
        Service::new(TargetIndex(1), "daily".into(), [1, 7], daily),
    ];
    fleet.services = services.into_iter().map(Some).collect();
    let run = Run::new(&fleet);
    let mut saver = SessionSaver::default();
    saver.save(&run.exporter, None, folder).unwrap();
    let before = counters(folder);
    let mut save_and_kill = async || {
        SavedVerdicts::save(&run.exporter, None, folder).unwrap();
        saver.save(&run.exporter, None, folder).unwrap();
        assert_eq!(counters(folder), before);
        Run::after(folder, &fleet).await
    };
    let sessions = &run.live().observed.sessions;
    let often = ServiceIndex(0);
    let is_silent = |run: &Run| {
        let observed = &run.live().observed;
        observed.sessions.silence(observed.table.rows(), often, clock::monotonic()).is_some()
    };

    run.beat(0, 1, clock::monotonic());
    run.beat(1, 7, clock::monotonic());
    let next = save_and_kill().await;
    let observed = &next.live().observed;
    assert_eq!(observed.sessions.row(observed.table.rows(), ServiceIndex(1)).newest_beat().seq, 7);

    sessions.set_state(often, State::Critical);
    sessions.set_silence(often, Some(CarriedSilence(SECOND)), clock::monotonic());
    assert!(is_silent(&save_and_kill().await));
    run.beat(0, 2, clock::monotonic());
    assert!(!is_silent(&save_and_kill().await));

    let mut details = sessions.details(often);
    details.edit().restart.announce_for_other(600_000, clock::monotonic());
    sessions.remember(often, sessions.epoch(often), &details);
    let next = save_and_kill().await;
    assert!(next.live().observed.sessions.details(often).restart.until(2) > clock::monotonic());
}

#[tokio::test]
async fn silence_counts_after_a_kill_only_if_the_sessions_show_that_it_lasts() {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path();
    let fleet = fleet(&["a"]);
    let run = Run::new(&fleet);
    let service = ServiceIndex(0);
    let silence = Some(CarriedSilence(SECOND));
    run.live().observed.sessions.set_silence(service, silence, clock::monotonic());
    SessionSaver::default().save(&run.exporter, None, folder).unwrap();
    let is_silent = async || {
        let next = Run::after(folder, &fleet).await;
        let observed = &next.live().observed;
        observed.sessions.silence(observed.table.rows(), service, clock::monotonic()).is_some()
    };
    assert!(is_silent().await);
    let sessions = folder.join("sessions.0");
    fs::write(&sessions, "damaged").unwrap();
    assert!(!is_silent().await);
    fs::remove_file(&sessions).unwrap();
    assert!(!is_silent().await);
}

#[tokio::test]
async fn fatal_silence_is_over_if_later_verdicts_lack_the_death() {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path();
    let fleet = fleet(&["a"]);
    let run = Run::new(&fleet);
    let service = ServiceIndex(0);
    let silence = CarriedSilence(fleet.service(service).unwrap().policy.timeout);
    run.live().observed.sessions.set_silence(service, Some(silence), clock::monotonic());
    SavedCounters::save_complete(&run.exporter, None, folder).unwrap();
    // The disk then has space only for the verdicts.
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    SavedVerdicts::save(&run.exporter, None, folder).unwrap();
    let next = Run::after(folder, &fleet).await;
    let observed = &next.live().observed;
    assert!(
        observed.sessions.silence(observed.table.rows(), service, clock::monotonic()).is_none()
    );
}
