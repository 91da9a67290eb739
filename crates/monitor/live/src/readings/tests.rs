use heartprobe_fleet::{Fleet, Group};
use heartprobe_rows::table::Table;

use super::*;
use crate::snapshot::{Live, RealtimeClock};

#[test]
fn zombie_names_the_service_that_is_dead_now() {
    let verdict = |state, cause, since: u64| Verdict::new(state, &cause, Moment(since * 1_000_000));
    let reported = |name: &str| Cause::FailureReported(name.into());
    let silent = |name: &str| Cause::ServiceSilent(name.into());
    let up = verdict(State::Up, Cause::Beats, 9);
    let failed = verdict(State::Dead, reported(""), 5);
    let ended = verdict(State::Dead, Cause::SessionEnded, 6);
    for (backup, db, expected) in
        [(failed, up, reported("backup")), (up, ended, silent("db")), (up, failed, reported("db"))]
    {
        for cause in [reported("backup"), silent("backup")] {
            let zombie = verdict(State::Zombie, cause, 5);
            let services = [(backup, "backup".into()), (db, "db".into())];
            assert_eq!(
                cause_with_service(zombie, Probe::Heartprobe, services.into_iter()),
                expected
            );
        }
    }
    let zombie = verdict(State::Zombie, silent(""), 5);
    assert_eq!(
        [Probe::Tcp, Probe::Http].map(|probe| cause_with_service(zombie, probe, [].into_iter())),
        [Cause::PortClosed, Cause::Failed(Failure::Elsewhere.into())]
    );
}

#[test]
fn zombie_names_all_its_dead_services() {
    let verdict = |state, cause, since: u64| Verdict::new(state, &cause, Moment(since * 1_000_000));
    let silent = |since| verdict(State::Dead, Cause::SessionEnded, since);
    let failed = |since| verdict(State::Dead, Cause::FailureReported("".into()), since);
    let zombie = verdict(State::Zombie, Cause::ServiceSilent("".into()), 5);
    let up = verdict(State::Up, Cause::Beats, 1);
    for (services, expected) in [
        (
            [up, silent(9), silent(5)],
            "the host is reachable, but logship and app send no heartbeats",
        ),
        ([failed(5), failed(6), failed(7)], "agent, app and logship reported failure"),
        (
            [up, failed(5), silent(9)],
            "the host is reachable, but logship sends no heartbeats; app reported failure",
        ),
    ] {
        let services = services.into_iter().zip(["agent", "app", "logship"].map(Arc::from));
        let cause = cause_with_service(zombie, Probe::Heartprobe, services);
        assert_eq!(cause.to_string(), expected);
    }
}

#[test]
fn one_way_delays_require_two_correct_clocks_and_recent_times() {
    let group = Group { name: "a".into(), labels: [].into(), gone: false, min_up: None };
    let live = Live::new(Arc::new(Table::in_memory(1).unwrap()), 1, 1);
    live.fleet.store(Arc::new(Fleet {
        groups: vec![group],
        classes: vec![Class::default()],
        targets: vec![Some(Target::default())].into(),
        ..Fleet::default()
    }));
    let read = |is_synchronised| {
        let mut snapshot = live.snapshot();
        snapshot.wall = RealtimeClock { offset: 1_000_000, is_synchronised };
        let reading = TargetReading::new(&snapshot, TargetIndex(0)).unwrap();
        (reading.clock_offset(), reading.one_way_delays())
    };
    assert_eq!(read(true), (None, None), "nothing was told");

    let row = &live.observed.table.rows()[0];
    let clock = &live.observed.table.clocks()[0];
    let pong = |received| {
        let seq = row.open();
        row.record(seq, 900, false, u32::MAX, 0);
        if let Some(exchange) = Exchange::new(seq, 50, received, received, 900) {
            clock.set(exchange);
        }
    };
    pong(1_000_050 + 300);
    let one_way_delays =
        OneWayDelays { forward: Duration::from_nanos(300), back: Duration::from_nanos(600) };
    assert_eq!(read(true), (Some(-150), Some(one_way_delays)));
    assert_eq!(read(false), (Some(-150), None), "this machine's clock is free");
    pong(1_000_050 + 1_000);
    assert_eq!(read(true), (Some(550), None), "the way back is negative");
    pong(0);
    pong(0);
    assert_eq!(read(true), (None, None), "it tells none any more");
}
