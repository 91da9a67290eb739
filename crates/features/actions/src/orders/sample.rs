//! Events about nothing, for `actions test` and for trying a template.

use std::time::SystemTime;

use heartprobe_fleet::TargetId;
use heartprobe_incidents::{Evidence, IncidentFacts, IncidentKind, Rule, Severity};
use heartprobe_live::{events::Subject, incidents::report::IncidentReport};

use crate::{ActionEvent, ActionPhase, Trigger, incident_event};

/// Returns a message about an incident that does not exist. Its id is fixed, so that the end
/// resolves the start.
pub fn sample_incident(rule: &str, phase: ActionPhase, url: String) -> ActionEvent {
    let has_ended = phase == ActionPhase::End;
    let now = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
    let ended = has_ended.then(|| now.clone());
    let report = IncidentReport {
        mesh: None,
        notified: None,
        tried: None,
        silenced: None,
        check: None,
        first_check: None,
        measurement: None,
        id: "test".to_owned(),
        kind: IncidentKind::Down,
        scope: "rack=test".to_owned(),
        subject: "rack=test".to_owned(),
        severity: Severity::Critical,
        affected: (!has_ended).into(),
        peak: 1,
        total: 1,
        wave: 0,
        relapses: 0,
        lasting_summary: None,
        times: Vec::new(),
        tally: String::new(),
        facts: IncidentFacts::default(),
        continued: false,
        rule: Rule::Deadline.name().to_owned(),
        reason: Rule::Deadline.explanation().to_owned(),
        withdrawn: 0,
        summary: format!("rack=test: a test of the action {rule}; nothing is down"),
        cause: "a test".to_owned(),
        url,
        labels: [("rack".to_owned(), "test".to_owned())].into(),
        since: now,
        until: ended.clone(),
        onset: None,
        ending: None,
        ended,
        evidence: Evidence::default(),
        follows: Vec::new(),
        successors: Vec::new(),
    };
    incident_event(rule, phase, report, false)
}

/// Returns a start and an end of the kind that a rule with this trigger sends.
pub fn samples(trigger: &Trigger) -> [ActionEvent; 2] {
    let host = Subject::Target(TargetId { group: "test".into(), target: "test".into() });
    [ActionPhase::Start, ActionPhase::End].map(|phase| match trigger {
        Trigger::Verdicts => ActionEvent::new("test", phase, &host, SystemTime::now()),
        Trigger::Incidents(_) => sample_incident("test", phase, String::new()),
    })
}
