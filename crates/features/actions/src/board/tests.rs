mod stories;

use std::sync::Arc;

use heartprobe_fleet::{Class, Fleet, Group, Name, Target, TargetId};
use heartprobe_incidents::{Incident, IncidentKind, IncidentScope, Rule};
use heartprobe_live::{
    action_reports::{
        ActionMethod::{self, AgentRestart, Command, Drain},
        ActionStep::{self, Ended, Failed, Repeated, Started},
    },
    events::Subject,
    incidents::Incidents,
    testing::{incident, sample},
};
use probe_common::index::TargetIndex;

use super::{
    effects::{RuleEffects, RuleLimit},
    log::{MAX_PER_TARGET, MAX_RECORDS},
    record::ActionRecord,
    *,
};

/// The start of [`incident`], 04:26:40.
const SINCE: u64 = 1_798_000_000_000;

fn host(name: &str) -> TargetId {
    TargetId { group: "web".into(), target: name.into() }
}

fn record(name: &str, second: i64, method: ActionMethod, step: ActionStep) -> ActionRecord {
    let rule = match method {
        Drain => "drain",
        AgentRestart => "on_failure",
        _ => "restart",
    };
    ActionRecord {
        id: probe_common::siphash::identity(&format!("{second} {method:?} {step:?}")),
        time: SINCE.saturating_add_signed(1_000 * second),
        target: host(name),
        service: (method == AgentRestart).then(|| "app".to_owned()),
        deciding_services: [].into(),
        rule: rule.into(),
        method,
        step,
        error: (step == Failed && method != AgentRestart).then(|| "exit 255".to_owned()),
        output: None,
    }
}

fn board(steps: &[(i64, ActionMethod, ActionStep)]) -> ActionBoard {
    let board = ActionBoard::default();
    for &(second, method, step) in steps {
        board.log.add(record("a", second, method, step));
    }
    board
}

fn outage_of(names: &[&str]) -> Incident {
    Incident {
        members: names.iter().map(|name| host(name)).collect(),
        peak: names.len() as u32,
        ..incident("i")
    }
}

fn of_service(service: &str, mut incident: Incident) -> Incident {
    incident.headline.kind = IncidentKind::Service;
    incident.headline.service = Some(service.into());
    incident
}

/// Has an incident recover at a second, and close five minutes later.
fn closed(mut incident: Incident, second: i64) -> Incident {
    let recovered = SINCE.saturating_add_signed(1_000 * second);
    incident.recovered = Some(recovered);
    incident.headline.ended = Some(recovered + 300_000);
    incident
}

fn time_of_day(time: &str) -> String {
    time[11..19].to_owned()
}

fn tried(board: &ActionBoard, incident: &Incident) -> String {
    let summary = board.tried(incident, &Incidents::default(), attempts::MAX_EXACT);
    summary.map_or_else(String::new, |summary| summary.tried.sentence(time_of_day))
}

#[test]
fn page_says_what_was_tried_for_its_host() {
    let cases: [(&[_], _); 11] = [
        (&[(1, Drain, Started)], "drained at 04:26:41"),
        (
            &[(1, Drain, Started), (60, Command, Started), (180, Command, Repeated)],
            "drained; rule restart ran twice, last at 04:29:40",
        ),
        (
            &[(60, Command, Started), (61, Command, Failed)],
            "rule restart failed once (exit 255) at 04:27:40",
        ),
        (
            &[(60, Command, Started), (61, Command, Failed), (62, Command, Repeated)],
            "rule restart ran twice and failed once (exit 255), last at 04:27:42",
        ),
        (
            &[(60, Command, Started), (70, Command, Ended), (71, Command, Failed)],
            "rule restart ran once at 04:27:40",
        ),
        (&[(1, Drain, Started), (2, Drain, Failed)], "rule drain failed (exit 255) at 04:26:41"),
        (&[(1, Drain, Started), (2, Drain, Failed), (5, Drain, Started)], "drained at 04:26:45"),
        (
            &[(-5, AgentRestart, Started), (-4, AgentRestart, Ended), (60, AgentRestart, Started)],
            "the agent restarted app twice, last at 04:27:40",
        ),
        (
            &[(0, AgentRestart, Started), (1, AgentRestart, Failed)],
            "the agent's restart of app failed once at 04:26:40",
        ),
        // The service has relapsed twice.
        (
            &[
                (-2_000, Command, Started),
                (-1_990, Command, Ended),
                (-400, Command, Started),
                (-390, Command, Ended),
                (-200, Command, Started),
                (-190, Command, Ended),
            ],
            "rule restart ran twice, last at 04:23:20",
        ),
        // These belong to an earlier outage.
        (&[(-600, AgentRestart, Started), (-500, Command, Started), (-490, Command, Ended)], ""),
    ];
    for (steps, expected) in cases {
        let outage = of_service("app", outage_of(&["a"]));
        assert_eq!(tried(&board(steps), &outage), expected);
        assert_eq!(tried(&board(steps), &outage_of(&["b"])), "");
    }
}

#[test]
fn incident_has_only_the_actions_of_its_time_and_its_service() {
    let board = board(&[(1, AgentRestart, Started), (100, Command, Started)]);
    let mut incident = outage_of(&["a"]);
    incident.headline.ended = Some(SINCE + 50_000);
    assert_eq!(board.timeline(&incident, &Incidents::default(), &Fleet::default()).len(), 1);
    incident.headline.service = Some("logs".into());
    assert_eq!(board.timeline(&incident, &Incidents::default(), &Fleet::default()), []);
}

#[test]
fn restarts_of_an_incident_that_has_closed_are_not_counted_again() {
    let live = sample().live;
    let board = ActionBoard::attach(&live);
    for (second, step) in [(-90, Started), (-80, Repeated), (-70, Ended), (60, Started)] {
        board.log.add(record("a", second, Command, step));
    }
    let text = || live.incident_report(&outage_of(&["a"])).tried.unwrap().text;
    assert_eq!(text(), "rule restart ran 3 times");
    let mut earlier = outage_of(&["a"]);
    earlier.headline.since = SINCE - 100_000;
    earlier.headline.ended = Some(SINCE - 50_000);
    live.incidents.publish(Vec::new(), vec![earlier.into()]);
    assert_eq!(text(), "rule restart ran once");
}

#[test]
fn command_that_repeats_through_two_incidents_counts_for_each_in_its_time() {
    // The earlier incident is still open, or has closed long before, shortly before, or afterwards.
    for ended in [None, Some(-600), Some(-50), Some(100)] {
        let live = sample().live;
        let board = ActionBoard::attach(&live);
        board.log.add(record("a", -1_000, Command, Started));
        for second in [-990, -980, 60, 70] {
            board.log.add(record("a", second, Command, Repeated));
        }
        let mut earlier = closed(outage_of(&["a"]), -900);
        earlier.headline.since = SINCE - 1_010_000;
        earlier.headline.ended = ended.map(|second| SINCE.saturating_add_signed(1_000 * second));
        let earlier = vec![Arc::new(earlier)];
        match ended {
            Some(_) => live.incidents.publish(Vec::new(), earlier),
            None => live.incidents.publish(earlier, Vec::new()),
        }
        let tried = live.incident_report(&outage_of(&["a"])).tried.unwrap();
        assert_eq!(tried.text, "rule restart ran twice", "{ended:?}");
    }
}

#[test]
fn ended_incident_says_when_its_first_message_arrived() {
    let cases: [(&[_], _); 6] = [
        (&[], "opened at 04:26:40, no message recorded"),
        (&[Started, Ended, Failed], "restart at 04:26:41"),
        (&[Started, Started, Failed], "restart at 04:26:41"),
        (&[Started, Failed, Repeated, Ended], "restart at 04:26:43"),
        (&[Started, Repeated, Failed, Ended], "restart failed at 04:26:41"),
        (&[Started, Failed, Repeated, Failed, Ended], "restart failed at 04:26:41"),
    ];
    for (steps, expected) in cases {
        let live = sample().live;
        let board = ActionBoard::attach(&live);
        for (second, &step) in (1..).zip(steps) {
            let target = TargetId { group: "".into(), target: "i".into() };
            board.log.add(ActionRecord { target, ..record("", second, Command, step) });
        }
        let mut incident = closed(outage_of(&["a"]), 60);
        incident.headline.opened = SINCE;
        let notified = live.incident_report(&incident).notified.unwrap();
        assert_eq!(notified.sentence(time_of_day), expected);
    }
}

fn drains(board: &ActionBoard, names: &[&str]) {
    let subjects = names.iter().map(|name| Subject::Target(host(name)));
    let rule = RuleEffects::new("drain".into(), Drain, subjects.collect(), Vec::new());
    board.effects.store(vec![rule.into()].into());
}

#[test]
fn old_drain_counts_only_if_it_lasted_into_the_outage() {
    let board = board(&[(-3_600, Drain, Started)]);
    let outage = outage_of(&["a"]);
    assert_eq!(tried(&board, &outage), "");
    drains(&board, &["a"]);
    assert_eq!(tried(&board, &outage), "drained at 03:26:40");
    drains(&board, &[]);
    board.log.add(record("a", 60, Drain, Ended));
    assert_eq!(tried(&board, &outage), "the drain was lifted at 04:27:40");
    assert_eq!(tried(&board, &closed(outage, 60)), "drained; the drain was lifted at 04:27:40");
}

#[test]
fn host_whose_drain_has_failed_does_not_count_as_drained() {
    let board = board(&[(1, Drain, Started), (2, Drain, Failed)]);
    board.log.add(record("b", 3, Drain, Started));
    assert_eq!(
        tried(&board, &outage_of(&["a", "b"])),
        "1 host drained, but rule drain failed on 1 host (exit 255) at 04:26:43"
    );
    drains(&board, &["a", "b"]);
    let targets =
        ["a", "b"].map(|name| Some(Target { name: Name::Given(name.into()), ..Target::default() }));
    let fleet = Arc::new(Fleet::of_group("web", targets.into()));
    assert_eq!(board.drained(&fleet, |_| true), [TargetIndex(1)]);
}

#[test]
fn page_mentions_the_drains_of_several_rules_once() {
    let board = board(&[(1, Drain, Started)]);
    let add = |name: &str, second: i64, rule: &str, step: ActionStep| {
        board.log.add(ActionRecord { rule: rule.into(), ..record(name, second, Drain, step) });
    };
    add("a", 2, "dns", Started);
    assert_eq!(tried(&board, &outage_of(&["a"])), "drained at 04:26:42");
    add("b", 3, "other-group", Started);
    add("a", 4, "nginx", Started);
    assert_eq!(tried(&board, &outage_of(&["a", "b"])), "2 hosts drained at 04:26:44");
    add("a", 5, "nginx", Failed);
    assert_eq!(
        tried(&board, &outage_of(&["a"])),
        "drained; rule nginx failed (exit 255) at 04:26:44"
    );
}

#[test]
fn page_for_a_group_has_its_hosts_and_a_mild_incident_claims_nothing() {
    let board = board(&[(60, Command, Started)]);
    let mut incident = outage_of(&[]);
    assert_eq!(tried(&board, &incident), "");
    incident.headline.scope = IncidentScope::label("group", "web");
    incident.headline.rule = Rule::NoneUp;
    incident.headline.total = 0;
    assert_eq!(tried(&board, &incident), "rule restart ran once on 1 host at 04:27:40");
    let mut lossy = outage_of(&["a"]);
    lossy.headline.kind = IncidentKind::Loss;
    assert_eq!(tried(&board, &lossy), "");
}

#[test]
fn text_for_prometheus_stops_changing() {
    let live = sample().live;
    let outage = outage_of(&["a"]);
    let board = ActionBoard::attach(&live);
    let texts = (0..50).map(|minute| {
        let step = if minute == 0 { Started } else { Repeated };
        board.log.add(record("a", 60 * minute, Command, step));
        live.alert_text(&outage)
    });
    let mut texts: Vec<_> = texts.collect();
    texts.dedup();
    assert_eq!(texts.len(), 6);
    assert!(texts[5].ends_with("; rule restart ran more than 5 times"));
}

#[test]
fn hosts_of_a_large_incident_are_counted_and_share_rows() {
    let board = board(&[]);
    let names = ["a", "b", "c", "d", "e"];
    for (second, name) in (1..).zip(names) {
        board.log.add(record(name, second, Drain, Started));
    }
    board.log.add(record("e", 60, Command, Started));
    board.log.add(record("e", 61, Command, Repeated));
    board.log.add(record("e", 62, Command, Repeated));
    let mut incident = Incident {
        peak: 5,
        keys: names.map(|name| host(name).key()).into(),
        ..outage_of(&names[..2])
    };
    assert_eq!(
        tried(&board, &incident),
        "5 hosts drained; rule restart ran 3 times on 1 host, last at 04:27:42"
    );
    let rows = board.timeline(&incident, &Incidents::default(), &Fleet::default()).into_iter();
    assert_eq!(
        rows.map(|row| row.text).collect::<Vec<_>>(),
        [
            "a, b, c and 2 more: drained by rule drain",
            "e: rule restart runs its command",
            "e: rule restart runs its command again",
            "e: rule restart runs its command again",
        ]
    );
    incident.keys = Arc::default();
    assert!(tried(&board, &incident).starts_with("at least 2 hosts drained"));
}

#[test]
fn timeline_names_the_group_of_an_ambiguous_host() {
    let board = board(&[(1, Drain, Started)]);
    board.log.add(record("b", 2, Drain, Started));
    let fleet = Fleet {
        groups: vec![Group::named("staging")],
        classes: vec![Class::default()],
        targets: vec![Some(Target { name: Name::Given("a".into()), ..Target::default() })].into(),
        ..Fleet::default()
    };
    let incident = Incident { peak: 2, ..outage_of(&["a", "b"]) };
    let rows = board.timeline(&incident, &Incidents::default(), &fleet);
    assert_eq!(
        rows.iter().map(|row| &row.text).collect::<Vec<_>>(),
        ["web/a: drained by rule drain", "b: drained by rule drain"]
    );
}

#[test]
fn effects_describe_only_the_current_action() {
    let board = board(&[
        (-900, Drain, Started),
        (-890, AgentRestart, Started),
        (-880, Command, Started),
        (-800, Drain, Ended),
        (-800, Command, Ended),
        (1, Drain, Started),
        (10, AgentRestart, Started),
        (60, Command, Started),
    ]);
    let effects = |limit, down_since: Option<u64>| {
        let rule = |name: &str, method, limit| {
            let subject = Subject::Target(host("a"));
            let (active, held_back) = match limit {
                Some(limit) => (imbl::ordset![], vec![(subject, limit)]),
                None => (imbl::ordset![subject], Vec::new()),
            };
            Arc::new(RuleEffects::new(name.into(), method, active, held_back))
        };
        let rules = vec![rule("drain", Drain, None), rule("restart", Command, limit)];
        board.effects.store(rules.into());
        let effects = board.effects_on(&host("a"), |_| down_since).into_iter();
        let sentences = effects.map(|effect| effect.sentence(time_of_day));
        sentences.collect::<Vec<_>>().join("; ")
    };
    assert_eq!(
        effects(None, Some(SINCE)),
        "drained since 04:26:41; rule restart ran once at 04:27:40; \
         the agent restarted app once at 04:26:50"
    );
    assert_eq!(
        effects(Some(RuleLimit::AtMost), None),
        "drained since 04:26:41; rule restart held back by at_most"
    );
    assert_eq!(board.effects_on(&host("b"), |_| Some(SINCE)), []);
}

#[test]
fn drain_that_several_monitors_record_is_listed_once() {
    let own = [(0, Started), (20, Ended), (30, Started)];
    let others = [(1, Started), (19, Ended), (31, Started), (1, Started)];
    let steps = own.into_iter().chain(others).chain([(3_600, Started)]);
    let steps: Vec<_> = steps.map(|(second, step)| (second, Drain, step)).collect();
    let records = board(&steps).log.of_target(&host("a"));
    let seconds = records.iter().map(|record| (record.time - SINCE) / 1_000);
    assert_eq!(seconds.collect::<Vec<_>>(), [0, 20, 30, 3_600]);
}

#[test]
fn full_log_drops_its_oldest_records_and_refuses_their_return() {
    let log = board(&[]).log;
    let all = (0, 0)..(u64::MAX, 0);
    let add = |name: &str, second| log.add(record(name, second as i64, Command, Started));
    add("quiet", 0);
    (1..=2 * MAX_PER_TARGET).for_each(|second| add("looping", second));
    assert_eq!(log.within(all.clone()).len(), 1 + MAX_PER_TARGET);

    let arrivals = log.follow();
    add("looping", 1);
    assert!(!arrivals.has_changed().unwrap());
    (0..MAX_RECORDS).for_each(|name| add(&name.to_string(), 10_000));
    assert_eq!(log.within(all).len(), MAX_RECORDS);
    assert_eq!(log.arrivals(&mut 0, usize::MAX).len(), MAX_RECORDS);
    let arrivals = log.follow();
    add("quiet", 0);
    assert!(!arrivals.has_changed().unwrap());
    assert_eq!(log.of_target(&host("quiet")), []);
}
