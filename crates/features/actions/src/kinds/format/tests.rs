use heartprobe_live::{incidents::report::IncidentReport, testing::incident};

use super::*;
use crate::incident_event;

fn event(action: ActionPhase, summary: &str) -> ActionEvent {
    let report = IncidentReport { summary: summary.to_owned(), ..(&incident("a1")).into() };
    incident_event("tell", action, report, false)
}

fn json(format: &MessageFormat, action: ActionPhase, summary: &str) -> Value {
    let body = format.body(&[event(action, summary)], SystemTime::now());
    serde_json::from_str(&body.unwrap()).unwrap()
}

#[test]
fn label_values_are_neither_markup_nor_mentions() {
    let summary = "rack=<!channel> @everyone [a](b) \"&\"";
    let body = |format| json(&format, ActionPhase::Start, summary);
    let link = "\n<http://mon-1:9862/incidents/a1>";
    assert_eq!(
        body(MessageFormat::Slack)["text"],
        format!("CRITICAL rack=&lt;!channel&gt; @everyone [a](b) \"&amp;\"{link}")
    );
    let discord = body(MessageFormat::Discord);
    assert_eq!(
        discord["content"],
        format!("CRITICAL rack=\\<!channel> @everyone \\[a](b) \"&\"{link}")
    );
    assert_eq!(discord["allowed_mentions"], json!({"parse": []}));
    let card = &body(MessageFormat::Teams)["attachments"][0]["content"];
    assert_eq!(
        ["type", "text"].map(|key| &card["body"][0]["inlines"][0][key]),
        ["TextRun", &format!("CRITICAL {summary}")]
    );
}

#[test]
fn every_format_has_the_end_of_the_output_within_its_limit() {
    let mut event = event(ActionPhase::Start, "backup failed");
    event.incident.as_mut().unwrap().output = Some(format!("{}\nä disk full", "*".repeat(1_000)));
    let body = |format: &MessageFormat| {
        let events = std::slice::from_ref(&event);
        format.body(events, SystemTime::now()).unwrap()
    };
    for format in [
        MessageFormat::Slack,
        MessageFormat::Teams,
        MessageFormat::Discord,
        MessageFormat::Ntfy,
        MessageFormat::PagerDuty(RoutingKey("key".into())),
        MessageFormat::Alertmanager,
    ] {
        assert!(body(&format).contains("ä disk full"), "{format:?}");
    }
    let text = body(&MessageFormat::Ntfy);
    assert!(
        text.starts_with("backup failed\n> …*") && text.ends_with("*\n> ä disk full"),
        "{text}"
    );
    assert!(MessageFormat::Discord.size(&event) <= MessageFormat::Discord.capacity());
}

#[test]
fn long_summary_fits_the_limit_of_each_service() {
    let length = |text: &Value| text.as_str().unwrap().chars().count();
    assert!(
        length(&json(&MessageFormat::Discord, ActionPhase::Start, &"*".repeat(5_000))["content"])
            <= 2_000
    );
    let wide = "😀".repeat(5_000);
    let pagerduty = MessageFormat::PagerDuty(RoutingKey("k".into()));
    assert!(length(&json(&pagerduty, ActionPhase::Start, &wide)["payload"]["summary"]) <= 1_024);
    assert!(
        MessageFormat::Ntfy
            .body(&[event(ActionPhase::Start, &wide)], SystemTime::now())
            .unwrap()
            .len()
            <= 4_096
    );
}

#[test]
fn end_resolves_what_the_start_has_triggered() {
    let phases = [ActionPhase::Start, ActionPhase::End];
    let [start, end] =
        phases.map(|phase| json(&MessageFormat::PagerDuty(RoutingKey("k".into())), phase, "down"));
    assert_eq!([&start["event_action"], &end["event_action"]], ["trigger", "resolve"]);
    assert_eq!([&start["dedup_key"], &end["dedup_key"]], ["heartprobe-a1"; 2]);
    assert_eq!(
        [&start["routing_key"], &start["payload"]["severity"], &start["payload"]["source"]],
        ["k", "critical", "rack=r7"]
    );
    let [start, end] = phases.map(|phase| json(&MessageFormat::Alertmanager, phase, "down"));
    assert_eq!(start[0]["labels"], end[0]["labels"]);
}

#[test]
fn second_outage_of_a_rack_is_a_new_page() {
    let bodies = |format: MessageFormat| {
        [("a1", 0), ("b2", 1)].map(|(id, wave)| {
            let mut incident = incident(id);
            incident.headline.wave = wave;
            let event = incident_event("tell", ActionPhase::Start, (&incident).into(), false);
            serde_json::from_str::<Value>(&format.body(&[event], SystemTime::now()).unwrap())
                .unwrap()
        })
    };
    let waves =
        bodies(MessageFormat::Alertmanager).map(|body| body[0]["labels"]["incident_wave"].clone());
    assert_eq!(waves, [Value::Null, json!("1")]);
    let [first, second] = bodies(MessageFormat::PagerDuty(RoutingKey("k".into())));
    assert_ne!(first["dedup_key"], second["dedup_key"]);
}

#[test]
fn only_a_recovery_is_called_resolved() {
    let closing = |change: fn(&mut heartprobe_incidents::Incident)| {
        let mut incident = incident("a1");
        incident.recovered = Some(1);
        incident.summary = "r7".to_owned();
        change(&mut incident);
        let event = incident_event("tell", ActionPhase::End, (&incident).into(), false);
        format!("{}: {}", event.to.name(), Entry::of(&event).unwrap().text())
    };
    assert_eq!(closing(|_| {}), "up: RESOLVED r7");
    assert_eq!(closing(|incident| incident.withdrawn = 1), "unknown: CLOSED r7");
    assert_eq!(
        closing(|incident| {
            incident.successors =
                serde_json::from_value(json!([{"id": "b2", "scope": "fleet"}])).unwrap();
        }),
        "unknown: CLOSED r7"
    );
    assert_eq!(
        closing(|incident| incident.recovered = None),
        "unknown: CLOSED r7; no longer reported here, although no recovery was seen"
    );
}

#[test]
fn only_a_new_critical_incident_is_urgent_in_ntfy() {
    let priority = |phase| {
        let headers = MessageFormat::Ntfy.headers(&[event(phase, "down")]);
        headers.into_iter().find(|(name, _)| name == "x-priority").unwrap().1
    };
    assert_eq!([ActionPhase::Start, ActionPhase::End].map(priority), ["5", "3"]);
}

#[test]
fn alert_fires_for_a_day_and_ends_in_the_past() {
    let time = |time: &str| format!("2027-01-01T{time}.000Z");
    let now = humantime::parse_rfc3339(&time("12:00:00")).unwrap();
    let times = |action, since, until: Option<&str>| {
        let report = IncidentReport {
            since: time(since),
            until: until.map(time),
            ..(&incident("a1")).into()
        };
        let alert = alertmanager::alert(
            action,
            &IncidentNotice { report, update: false, output: None },
            now,
        );
        ["startsAt", "endsAt"].map(|key| alert[key].as_str().unwrap().to_owned())
    };
    assert_eq!(
        times(ActionPhase::Start, "11:00:00", None),
        [&time("11:00:00"), "2027-01-02T12:00:00.000Z"]
    );
    for (since, until, expected) in [
        ("11:00:00", Some("11:30:00"), ["11:00:00", "11:30:00"]),
        ("11:00:00", None, ["11:00:00", "11:59:56"]),
        // The clock of another monitor is ahead.
        ("12:10:00", Some("12:20:00"), ["11:59:56", "11:59:56"]),
    ] {
        assert_eq!(times(ActionPhase::End, since, until), expected.map(time));
    }
}

#[test]
fn discord_gets_version_10_and_confirms_each_message() {
    for (configured, expected) in [
        ("/api/webhooks/1/t", "/api/v10/webhooks/1/t?wait=true"),
        (
            "/api/v6/webhooks/1/t?wait=false&thread_id=7",
            "/api/v10/webhooks/1/t?thread_id=7&wait=true",
        ),
        ("/api/v11/webhooks/1/t", "/api/v11/webhooks/1/t?wait=true"),
        ("/relay?", "/relay?wait=true"),
    ] {
        let url = format!("https://api.example.org{configured}");
        let endpoint = |format: MessageFormat| format.endpoint(&url.parse().unwrap());
        assert_eq!(endpoint(MessageFormat::Discord), format!("https://api.example.org{expected}"));
        assert_eq!(endpoint(MessageFormat::Slack), url);
    }
}
