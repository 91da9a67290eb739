//! An incident has the actions for its own services, up to its recovery.

use heartprobe_incidents::CrashLoop;

use super::*;

const ALL: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Records a step of a drain by a rule with `services: [app]`.
fn drain(board: &ActionBoard, name: &str, second: i64, step: ActionStep) {
    board.log.add(ActionRecord {
        deciding_services: ["app".into()].into(),
        ..record(name, second, Drain, step)
    });
}

fn rows(board: &ActionBoard, incident: &Incident) -> Vec<String> {
    let rows = board.timeline(incident, &Incidents::default(), &Fleet::default());
    rows.into_iter().map(|row| row.text).collect()
}

#[test]
fn open_incident_counts_the_hosts_that_are_drained_now() {
    let board = board(&[]);
    let incident = of_service("app", outage_of(&ALL));
    let drain_all = |names: &[&str], second, step| {
        for name in names {
            drain(&board, name, second, step);
        }
    };
    drain_all(&ALL[..3], 1, Started);
    assert_eq!(tried(&board, &incident), "3 hosts drained at 04:26:41");
    drain_all(&ALL[..1], 2, Ended);
    assert_eq!(tried(&board, &incident), "2 hosts drained at 04:26:41");
    drain_all(&ALL[1..3], 3, Ended);
    assert_eq!(tried(&board, &incident), "all drains were lifted at 04:26:43");

    let held_back = ALL.map(|name| (Subject::Target(host(name)), RuleLimit::NoneUp));
    let rule = RuleEffects::new("drain".into(), Drain, imbl::ordset![], held_back.into());
    board.effects.store(vec![rule.into()].into());
    assert_eq!(
        tried(&board, &incident),
        "rule drain held back, because no host of the group is up; all drains were lifted at 04:26:43"
    );

    drain_all(&ALL[3..], 100, Started);
    assert_eq!(tried(&board, &incident), "3 hosts drained at 04:28:20");
    drain_all(&ALL[3..], 101, Ended);
    assert_eq!(
        tried(&board, &closed(incident, 101)),
        "up to 3 hosts drained; all drains were lifted at 04:28:21"
    );
}

#[test]
fn not_all_drains_are_lifted_while_the_group_has_one() {
    let board = board(&[(1, Drain, Started), (2, Drain, Ended)]);
    let incident = outage_of(&["a", "b"]);
    drains(&board, &["a"]);
    assert_eq!(tried(&board, &incident), "all drains were lifted at 04:26:42");
    drain(&board, "c", 3, Started);
    drains(&board, &["c"]);
    assert_eq!(tried(&board, &incident), "earlier drains were lifted at 04:26:42");
}

#[test]
fn end_of_a_drain_hides_no_failure() {
    let failed = "rule drain failed (exit 255) at 04:26:41";
    let stuck = "rule drain failed to return the host to service (exit 255) at 04:26:43";
    let cases: [(&[_], _); 6] = [
        (&[Started, Failed, Ended], failed),
        (
            &[Started, Failed, Ended, Failed],
            "rule drain failed to return the host to service (exit 255) at 04:26:44",
        ),
        (&[Started, Failed, Started, Ended], "the drain was lifted at 04:26:44"),
        (&[Started, Ended, Failed], stuck),
        (&[Started, Ended, Failed, Ended], "the drain was lifted at 04:26:44"),
        (&[Started, Ended, Failed, Started], "drained at 04:26:44"),
    ];
    for (steps, expected) in cases {
        let board = board(&[]);
        for (second, &step) in (1..).zip(steps) {
            drain(&board, "a", second, step);
        }
        assert_eq!(tried(&board, &outage_of(&["a"])), expected, "{steps:?}");
    }

    let board = board(&[(1, Drain, Started), (2, Drain, Ended), (3, Drain, Failed)]);
    let resolved = closed(outage_of(&["a"]), 2);
    assert_eq!(tried(&board, &resolved), format!("drained; {stuck}"));
    drain(&board, "b", 4, Started);
    drain(&board, "b", 5, Ended);
    assert_eq!(
        tried(&board, &outage_of(&["a", "b"])),
        "rule drain failed to return 1 host to service (exit 255) at 04:26:43"
    );
}

#[test]
fn present_limit_is_not_the_cause_of_an_earlier_end() {
    let board = board(&[(1, Drain, Started), (2, Drain, Ended)]);
    let relapsed = vec![(Subject::Target(host("a")), RuleLimit::AtMost)];
    let rule = RuleEffects::new("drain".into(), Drain, imbl::ordset![], relapsed);
    board.effects.store(vec![rule.into()].into());
    assert_eq!(
        tried(&board, &outage_of(&["a"])),
        "rule drain held back by at_most; the drain was lifted at 04:26:42"
    );
}

#[test]
fn drain_belongs_to_the_services_that_its_rule_names_and_to_the_whole_host() {
    let board = board(&[]);
    drain(&board, "a", 1, Started);
    let zombie = |services: [&str; 2]| {
        let mut incident = outage_of(&["a"]);
        incident.headline.kind = IncidentKind::Zombie;
        incident.services = services.map(str::to_owned).into();
        incident
    };
    for (incident, is_related) in [
        (of_service("app", outage_of(&["a"])), true),
        (of_service("logs", outage_of(&["a"])), false),
        (zombie(["app", "worker"]), true),
        (zombie(["logs", "worker"]), false),
        (outage_of(&["a"]), true),
    ] {
        assert_eq!(tried(&board, &incident).contains("drained"), is_related);
        assert_eq!(rows(&board, &incident).len(), usize::from(is_related));
    }
}

#[test]
fn action_after_the_recovery_does_not_count_but_the_end_of_an_earlier_one_does() {
    let board = board(&[
        (1, Drain, Started),
        (62, Drain, Ended),
        (100, Drain, Started),
        (100, Command, Started),
    ]);
    let mut incident = closed(outage_of(&["a"]), 60);
    assert_eq!(tried(&board, &incident), "drained; the drain was lifted at 04:27:42");
    incident.headline.ended = None;
    assert_eq!(
        rows(&board, &incident),
        ["drained by rule drain", "no longer drained by rule drain"]
    );
}

#[test]
fn dead_host_lacks_the_restarts_of_a_service_that_had_failed_before() {
    let board = board(&[(-70, AgentRestart, Started), (-10, AgentRestart, Started)]);
    let mut incident = outage_of(&["a"]);
    assert_eq!(tried(&board, &incident), "");
    board
        .log
        .add(ActionRecord { service: Some("worker".into()), ..record("a", 60, Command, Started) });
    assert_eq!(rows(&board, &incident), ["worker: rule restart runs its command"]);
    // A host without pings is down whenever its only service is.
    incident.crash_loop = Some(CrashLoop { service: "app".into(), failures: 3, millis: 70_000 });
    assert!(tried(&board, &incident).starts_with("the agent restarted app twice"));
}

#[test]
fn closed_incident_of_another_service_takes_no_restarts_away() {
    let live = sample().live;
    let board = ActionBoard::attach(&live);
    for second in [-90, 60] {
        board.log.add(record("a", second, AgentRestart, Started));
    }
    for (service, times) in [("logs", "twice"), ("app", "once")] {
        let mut earlier = closed(of_service(service, outage_of(&["a"])), -350);
        earlier.headline.since = SINCE - 400_000;
        live.incidents.publish(Vec::new(), vec![earlier.into()]);
        let report = live.incident_report(&of_service("app", outage_of(&["a"])));
        assert_eq!(report.tried.unwrap().text, format!("the agent restarted app {times}"));
    }
}

#[test]
fn page_has_the_last_line_of_the_latest_run() {
    let live = sample().live;
    let incident = outage_of(&["a"]);
    let board = ActionBoard::attach(&live);
    let run = |minute: i64, result, output: Option<&str>| {
        let step = if minute == 1 { Started } else { Repeated };
        board.log.add(record("a", 60 * minute, Command, step));
        board.log.add(ActionRecord {
            output: output.map(Box::from),
            ..record("a", 60 * minute + 1, Command, result)
        });
        live.incident_report(&incident).tried.unwrap().text
    };
    assert_eq!(
        run(1, ActionStep::Finished, Some("not restarted")),
        "rule restart ran once (last output: not restarted)"
    );
    assert_eq!(run(2, ActionStep::Finished, None), "rule restart ran twice");
    assert_eq!(
        run(3, Failed, Some("denied")),
        "rule restart ran 3 times and failed once (exit 255; last output: denied)"
    );
    let rows = rows(&board, &incident);
    assert_eq!(
        [&rows[1], &rows[5]],
        [
            "the command of rule restart has finished (not restarted)",
            "rule restart failed: exit 255 (denied)"
        ]
    );
    let series = |minute, output: &str| {
        run(minute, ActionStep::Finished, Some(output));
        live.alert_text(&incident)
    };
    let texts: Vec<_> = (4..9).map(|at| series(at, &at.to_string())).collect();
    assert_eq!(texts[2], texts[4], "a changing line makes no endless series");
}

#[test]
fn series_keeps_a_line_only_if_all_runs_on_all_hosts_printed_it() {
    let texts = |line: fn(i64) -> String| {
        let live = sample().live;
        let incident = outage_of(&["a", "b"]);
        let board = ActionBoard::attach(&live);
        let texts = (1..10).map(|minute| {
            for name in ["a", "b"] {
                let step = if minute == 1 { Started } else { Repeated };
                board.log.add(record(name, 60 * minute, Command, step));
                board.log.add(ActionRecord {
                    output: Some(line(minute).into()),
                    ..record(name, 60 * minute + 1, Command, ActionStep::Finished)
                });
            }
            live.alert_text(&incident)
        });
        let mut texts: Vec<_> = texts.collect();
        texts.dedup();
        texts
    };
    let changing = texts(|at| at.to_string());
    let constant = texts(|_| "declined".into());
    assert_eq!([changing.len(), constant.len()], [3, 3], "{changing:?}");
    assert!(changing[2].ends_with("more than 5 times on 2 hosts"));
    assert!(constant[2].ends_with("(last output: declined)"));
}
