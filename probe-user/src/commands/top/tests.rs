//! Presses keys, and reads the screen.

use std::time::{Duration, SystemTime};

use anyhow::anyhow;
use ratatui::{
    Terminal,
    backend::TestBackend,
    crossterm::event::{KeyCode, KeyEvent, KeyModifiers},
};
use serde_json::{Value, json};

use super::{
    answer::{TopAnswer, TopQuery},
    screen,
    view::{TopMode, TopView},
};
use crate::commands::samples::{fleet_summary, group_summary};

const NOW: SystemTime = SystemTime::UNIX_EPOCH;

/// Returns a target as the API describes it.
fn target(name: &str, state: &str, missed: u32) -> Value {
    json!({
        "group": "web", "target": name, "labels": {"rack": "r7"}, "address": "192.0.2.1:4862",
        "state": state, "since": "2026-01-31T03:00:00.000Z", "age_seconds": 75.5, "cause": "3 missed in a row",
        "missed": missed, "pings": {"sent": 100 + missed, "answered": 97, "late": 1}, "rtt_seconds": 0.0005,
        "rtt_quantiles": {"0.5": 0.0004, "0.99": 0.002}, "interval_seconds": 5, "late_after_seconds": 0.5,
        "recent_rtt_seconds": [0.0001, 0.0005, 0.0004, null, null],
        "services": [{"service": "nginx", "state": "up", "since": "", "age_seconds": 5, "cause": "a beat", "facts": {}, "flapping": false}],
        "facts": {}, "behind": false, "flapping": false, "lossy": false, "elsewhere": false,
        "opinion": "", "votes": [], "paths": [], "events": [],
    })
}

/// Returns what the monitor answers to the query, with these targets.
fn answer(query: &TopQuery, targets: &[Value]) -> TopAnswer {
    let opened = query.opened.as_ref();
    let opened =
        opened.map(|id| targets.iter().find(|target| target["target"] == *id.target).unwrap());
    let opened = opened.map(|target| serde_json::from_value(target.clone()).unwrap());
    let event = json!({
        "id": 7, "time": "1970-01-01T00:00:00Z", "group": "web", "target": "web-2", "service": null,
        "from": "critical", "to": "dead", "cause": "3 missed in a row",
    });
    TopAnswer {
        query: query.clone(),
        at: NOW,
        summary: fleet_summary(json!({
            "mass_failures": ["most hosts of group web are silent"],
            "groups": [group_summary(json!({"targets": {"up": 2, "dead": 1}}))],
        })),
        states: serde_json::from_value(
            json!({"fleet": 1, "groups": [{"group": "web", "states": "141", "known_dead": 0}]}),
        )
        .unwrap(),
        targets: serde_json::from_value(json!({"fleet": 1, "targets": targets, "next": null}))
            .unwrap(),
        events: serde_json::from_value(json!([event])).unwrap(),
        opened,
        lists_outliers: false,
        delays: None,
    }
}

fn screen(view: &TopView, width: u16, height: u16, now: SystemTime) -> String {
    let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
    terminal.draw(|frame| screen::draw(frame, view, now)).unwrap();
    terminal.backend().to_string()
}

fn press(view: &mut TopView, keys: &[KeyCode]) {
    for &key in keys {
        assert!(view.press(KeyEvent::new(key, KeyModifiers::NONE)).is_continue());
    }
}

fn view(targets: &[Value]) -> TopView {
    let mut view = TopView::new("http://192.0.2.9:9862", "");
    view.update(Ok(answer(&view.query, targets)));
    view
}

#[test]
fn fleet_fits_on_the_smallest_terminal() {
    let view = view(&[target("web-2", "dead", 3), target("web-3", "critical", 2)]);
    insta::assert_snapshot!(screen(&view, 80, 24, NOW));
    for (width, height) in [(1, 1), (3, 2), (20, 5), (300, 100)] {
        screen(&view, width, height, NOW);
    }
}

#[test]
fn hosts_of_a_slow_incident_are_called_slow() {
    let hosts = [("rerouted", "r7", 0.128), ("spared", "r7", 0.088), ("elsewhere", "r8", 0.128)];
    let targets = hosts.map(|(name, rack, rtt)| {
        let mut target = target(name, "up", 0);
        target["labels"]["rack"] = rack.into();
        target["rtt_seconds"] = rtt.into();
        target["usual_rtt_seconds"] = 0.087.into();
        target
    });
    let mut incident = heartprobe_live::testing::incident("a");
    incident.headline.kind = heartprobe_incidents::IncidentKind::Slow;
    incident.headline.labels.retain(|name, _| name == "rack");
    let mut view = view(&[]);
    let mut answer = answer(&view.query, &targets);
    answer.summary.incidents.push((&incident).into());
    answer.lists_outliers = true;
    view.update(Ok(answer));
    let screen = screen(&view, 120, 30, NOW);
    let slow: Vec<_> = screen.lines().filter(|line| line.starts_with("\" slow ")).collect();
    assert!(
        matches!(slow[..], [line] if line.contains("rerouted") && line.contains("ms, usually 87")),
        "{screen}"
    );
    assert!(screen.contains("no host is down; the lossiest"), "{screen}");
}

#[test]
fn unannounced_hosts_and_wholly_dead_groups_come_first() {
    let dead = |name, age: u32, state: &str| {
        let mut target = target(name, "dead", 3);
        target["age_seconds"] = age.into();
        target["paging"] = json!({"state": state, "reason": "why", "deliveries": []});
        target
    };
    let targets =
        [dead("stale", 4_000, "paged"), dead("fresh", 60, "paged"), dead("late", 4_000, "waiting")];
    let mut view = view(&[]);
    let mut answer = answer(&view.query, &targets);
    answer.summary.groups = vec![
        group_summary(json!({"group": "web", "targets": {"up": 715, "dead": 26}})),
        group_summary(json!({"group": "ldap", "targets": {"dead": 3}})),
    ];
    answer.states.groups[0].states = "1M4E".to_owned();
    view.update(Ok(answer));
    let screen = screen(&view, 100, 24, NOW);
    let parts = ["\" ldap", "\" web", "●x✖!", "!dead", "late", "No alert yet", "fresh", "stale"];
    assert!(parts.map(|part| screen.find(part).expect(part)).is_sorted(), "{screen}");
}

#[test]
fn hosts_behind_a_dead_parent_are_drawn_and_counted_as_down() {
    let mut behind = target("web-3", "unknown", 0);
    behind["behind"] = true.into();
    let mut view = view(&[]);
    let mut answer = answer(&view.query, &[behind]);
    let group = &mut answer.summary.groups[0];
    group.targets.insert("unknown".to_owned(), 1);
    group.behind = 1;
    answer.states.groups[0].states.push('7');
    view.update(Ok(answer));
    let screen = screen(&view, 80, 24, NOW);
    let words = screen.split_whitespace().collect::<Vec<_>>().join(" ");
    for expected in
        ["1 dead 1 down behind a dead parent", "web 2 - - 1 - - - 1", "●✖●✖", "down web web-3"]
    {
        assert!(words.contains(expected), "{expected}\n{screen}");
    }
}

#[test]
fn enter_opens_a_target_and_escape_closes_it() {
    let [up, dead] = [target("web-1", "up", 0), target("web-2", "dead", 3)];
    let mut view = view(&[up.clone(), dead.clone()]);
    press(&mut view, &[KeyCode::Down, KeyCode::Enter]);
    assert_eq!(&*view.query.opened.as_ref().unwrap().target, "web-2");
    view.update(Ok(answer(&view.query, &[up, dead])));
    insta::assert_snapshot!(screen(&view, 80, 24, NOW));
    press(&mut view, &[KeyCode::Esc]);
    assert_eq!(view.query, TopQuery::default());
    assert!(screen(&view, 80, 24, NOW).contains("hosts in trouble"));
}

#[test]
fn cursor_stays_on_its_target_unless_it_is_in_the_first_line() {
    let [one, two, new] = ["one", "two", "new"].map(|name| target(name, "dead", 3));
    let opened = |keys: &[KeyCode]| {
        let mut view = view(&[one.clone(), two.clone()]);
        press(&mut view, keys);
        let targets = [new.clone(), one.clone(), two.clone()];
        view.update(Ok(answer(&view.query, &targets)));
        press(&mut view, &[KeyCode::Enter]);
        view.query.opened.unwrap().target
    };
    assert_eq!(&*opened(&[]), "new");
    assert_eq!(&*opened(&[KeyCode::Down]), "two");
    assert_eq!(&*opened(&[KeyCode::End, KeyCode::Home]), "new");
}

#[test]
fn search_leads_to_the_first_host_that_it_finds() {
    let [one, two] = ["web-1", "web-2"].map(|name| target(name, "dead", 3));
    let mut view = view(&[one, two.clone()]);
    press(&mut view, &[KeyCode::Down, KeyCode::Tab]);
    press(&mut view, &"/web-2".chars().map(KeyCode::Char).collect::<Vec<_>>());
    press(&mut view, &[KeyCode::Enter, KeyCode::Enter]);
    assert_eq!(view.query.opened, None, "the answer is still to come");
    view.update(Ok(answer(&view.query, &[two])));
    press(&mut view, &[KeyCode::Enter]);
    assert_eq!(&*view.query.opened.unwrap().target, "web-2");
}

#[test]
fn long_reasons_end_with_an_ellipsis_and_begin_with_the_maintenance() {
    let mut host = target(&"long-name".repeat(5), "dead", 3);
    host["cause"] = "3 missed in a row; the path ends after the router gate.example.org".into();
    host["maintenance"] = "a disk".into();
    let mut view = view(std::slice::from_ref(&host));
    let seen = screen(&view, 80, 24, NOW);
    let line = seen.lines().find(|line| line.contains("long-name"));
    let line = line.unwrap();
    assert!(line.contains("long-namelong-namelon…  "), "{line}");
    assert!(line.contains(" in maintenance: a disk; ") && line.ends_with("…\""), "{line}");
    press(&mut view, &[KeyCode::Enter]);
    view.update(Ok(answer(&view.query, &[host])));
    let seen = screen(&view, 80, 24, NOW);
    assert!(seen.contains("…\""), "{seen}");
}

#[test]
fn typed_text_is_searched_for_and_commands_nothing() {
    let mut view = view(&[]);
    press(
        &mut view,
        &[KeyCode::Char('/'), KeyCode::Char('q'), KeyCode::Char('1'), KeyCode::Backspace],
    );
    assert!(screen(&view, 80, 24, NOW).contains("/q_"));
    press(&mut view, &[KeyCode::Enter]);
    assert_eq!(view.query.text, "q");
    let quit = KeyEvent::new(KeyCode::Char('q'), KeyModifiers::NONE);
    assert!(view.press(quit).is_break());
}

#[test]
fn held_screen_changes_only_when_something_else_is_asked() {
    let mut view = view(&[target("web-2", "dead", 3)]);
    press(&mut view, &[KeyCode::Char('f')]);
    let other = [target("web-3", "dead", 3)];
    view.update(Ok(answer(&view.query, &other)));
    let seen = screen(&view, 80, 24, NOW + Duration::from_secs(9));
    assert!(
        seen.contains("held for 9s") && seen.contains("web-2 ") && !seen.contains("web-3"),
        "{seen}"
    );
    press(&mut view, &[KeyCode::Char('a')]);
    view.update(Ok(answer(&view.query, &other)));
    assert!(screen(&view, 80, 24, NOW).contains("web-3"));
}

#[test]
fn silent_monitor_is_named_with_the_age_of_what_is_shown() {
    let mut view = TopView::new("http://192.0.2.9:9862", "");
    view.update(Err(anyhow!("no answer: connection refused")));
    let seen = screen(&view, 80, 24, NOW);
    assert!(seen.contains("connection refused") && seen.contains("Trying again"), "{seen}");
    view.update(Ok(answer(&view.query, &[target("web-2", "dead", 3)])));
    assert!(!screen(&view, 80, 24, NOW).contains("refused"));
    view.update(Err(anyhow!("connection refused")));
    let seen = screen(&view, 80, 24, NOW + Duration::from_secs(70));
    assert!(seen.contains("1m 10s old: connection refused") && seen.contains("web-2"), "{seen}");
}

#[test]
fn hosts_in_maintenance_are_counted_apart() {
    let mut view = TopView::new("http://192.0.2.9:9862", "");
    let mut answer = answer(&view.query, &[]);
    let group = &mut answer.summary.groups[0];
    group.targets.insert("dead".to_owned(), 3);
    group.maintenance.insert("dead".to_owned(), 2);
    view.update(Ok(answer));
    let screen = screen(&view, 80, 24, NOW);
    let lines = screen.lines().map(|line| line.trim_matches('"'));
    let mut lines = lines.map(|line| line.split_whitespace().collect::<Vec<_>>());
    let mut line = |first| lines.find(|words| words.first() == Some(&first)).unwrap();
    assert!(line("group").contains(&"maint."), "{screen}");
    let counts = ["web", "2", "-", "-", "1", "-", "-", "-", "2"];
    assert_eq!(line("web"), counts, "{screen}");
}

#[test]
fn groups_that_do_not_fit_are_counted_and_can_be_reached() {
    let with_groups = |count: usize| {
        let mut view = TopView::new("http://192.0.2.9:9862", "");
        let mut answer = answer(&view.query, &[]);
        let group = |n| group_summary(json!({"group": format!("rack-{n}"), "targets": {"up": 1}}));
        answer.summary.groups = (1..=count).map(group).collect();
        view.update(Ok(answer));
        view
    };
    assert!(!screen(&with_groups(6), 80, 24, NOW).contains(" groups, "));
    let mut view = with_groups(9);
    let seen = screen(&view, 80, 24, NOW);
    assert!(seen.contains("6 of 9 groups") && !seen.contains("rack-9"), "{seen}");
    press(&mut view, &[KeyCode::BackTab, KeyCode::End]);
    assert!(screen(&view, 80, 24, NOW).contains("rack-9"));
}

/// Returns the view of a monitor that reports delays, with a healthy, an overloaded and a dead host.
fn timed_view(mode: TopMode) -> TopView {
    let mut targets = [("web-1", "up"), ("web-2", "overloaded"), ("web-3", "dead")]
        .map(|(name, state)| target(name, state, 0));
    for (target, cause) in
        targets.iter_mut().zip(["answers in time", "its CPU is 99 % busy, above the limit"])
    {
        target["cause"] = cause.into();
        target["sparkline"] = json!([0.0005, 0.001, null, 0.002, 0.0005]);
        target["jitter_seconds"] = 0.001.into();
        target["loss"] = 0.05.into();
    }
    targets[2]["rtt_seconds"] = Value::Null;
    targets[2]["paging"] = json!({"state": "waiting", "reason": "why", "deliveries": []});
    let mut view = TopView::new("http://192.0.2.9:9862", "").in_mode(mode);
    for _ in 0..2 {
        let mut answer = answer(&view.query, &targets);
        let group = json!({"group": "web", "answering": 2, "rtt_median_seconds": 0.0005, "rtt_p99_seconds": 0.12, "loss": 0.0004});
        answer.delays.get_or_insert_default().groups =
            serde_json::from_value(json!([group])).unwrap();
        view.update(Ok(answer));
    }
    view
}

#[test]
fn small_fleet_lists_all_hosts_with_their_times() {
    insta::assert_snapshot!(screen(&timed_view(TopMode::Fleet), 80, 24, NOW));
}

#[test]
fn one_liner_has_a_chart_and_says_nothing_of_paging() {
    let view = timed_view(TopMode::Pings);
    insta::assert_snapshot!(screen(&view, 80, 24, NOW));
    for (width, height) in [(1, 1), (3, 2), (20, 5), (40, 12), (300, 100)] {
        screen(&view, width, height, NOW);
    }
}

#[test]
fn one_liner_shows_and_sorts_by_the_loss_of_the_sparkline() {
    let mut view = timed_view(TopMode::Pings);
    let mut answer = view.answer.take().unwrap();
    answer.query.order = super::answer::TopOrder::Loss;
    let returned = &mut answer.targets.targets[1];
    returned.loss = Some(0.0);
    returned.sparkline = vec![None, None, None, Some(0.001)];
    view.update(Ok(answer));
    let seen = screen(&view, 80, 24, NOW);
    assert!(seen.find("75.0%").unwrap() < seen.find("20.0%").unwrap(), "{seen}");
}

#[test]
fn one_liner_counts_unsent_pings_as_lost_and_overdue_ones_as_answered() {
    let mut view = timed_view(TopMode::Pings);
    let mut answer = view.answer.take().unwrap();
    let host = &mut answer.targets.targets[0];
    host.sparkline = vec![Some(0.001), None, Some(0.001)];
    let results = json!(["answered", "unsent", "unsent", "overdue", "answered"]);
    host.ping_results = serde_json::from_value(results).unwrap();
    view.update(Ok(answer));
    let seen = screen(&view, 80, 24, NOW);
    for part in ["▁··^▁", "█··^█", "40.0%", "· unsent"] {
        assert!(seen.contains(part), "{seen}");
    }
}

#[test]
fn times_that_are_cut_have_no_heading() {
    assert!(!screen(&timed_view(TopMode::Pings), 36, 12, NOW).contains("jitter"));
}

#[test]
fn times_displace_no_count_of_a_group() {
    let mut view = timed_view(TopMode::Fleet);
    let group = &mut view.answer.as_mut().unwrap().summary.groups[0];
    for state in ["up", "overloaded", "critical", "dead", "zombie", "unknown", "pending"] {
        group.targets.insert(state.to_owned(), 123_456);
    }
    let seen = screen(&view, 80, 24, NOW);
    let row = seen.lines().find(|line| line.starts_with("\" web ")).unwrap();
    assert_eq!(row.matches("123456").count(), 7, "{seen}");
}

#[test]
fn warning_leaves_the_screen_until_another_comes() {
    let mut view = timed_view(TopMode::Pings);
    for (text, seconds, is_shown) in [("one", 0, true), ("one", 60, false), ("two", 61, true)] {
        let now = NOW + Duration::from_secs(seconds);
        view.set_warning(Some(text.to_owned()), now);
        assert_eq!(screen(&view, 80, 24, now).contains(&format!("warning: {text}")), is_shown);
    }
}

#[test]
fn dead_host_gets_advice_once_overdue_replies_come() {
    for (results, has_advice) in [(["missed", "missed"], false), (["overdue", "missed"], true)] {
        let mut host = target("web-1", "dead", 3);
        host["facts"] = json!({"kind": "missed"});
        host["ping_results"] = json!(results);
        let mut answer = answer(&TopQuery::default(), &[host]);
        super::pings::adapt(&mut answer);
        let cause = &answer.targets.targets[0].verdict.cause;
        assert_eq!(cause == super::OVERDUE_ADVICE, has_advice, "{cause}");
    }
}
