//! Finds the jobs that need an incident.

use heartprobe_incident_types::{
    Finding, FleetView, Headline, HostCondition, IncidentFacts, IncidentKind, IncidentScope,
};

use crate::{
    JobState,
    board::{JobBoard, JobReading},
};

/// Returns the jobs that have a fault at `time`, ms since the Unix epoch.
pub(super) fn failing(board: &JobBoard, view: &dyn FleetView, time: u64) -> Vec<Finding> {
    let fleet = view.fleet();
    let explains = |host| match view.condition(host) {
        HostCondition::Maintenance | HostCondition::Silent => true,
        HostCondition::Symptom(symptom) => symptom.kind == IncidentKind::Down,
        _ => false,
    };
    let survey = board.survey(time);
    let failing = survey.faulty().filter_map(|reading| {
        let job = &reading.job;
        let fault = reading.status.fault.as_ref()?;
        let hosts = job.targets(fleet);
        let target = hosts.first().and_then(|&host| fleet.target(host));
        Some(Finding {
            kind: IncidentKind::Job,
            id: job.id(),
            name: job.name.clone(),
            hosts: survey.namesakes[&job.name],
            fault: match reading.status.state {
                JobState::Missed => "did not start",
                JobState::Overrun => "runs too long",
                _ => "failed",
            },
            summary: format!("{job} {}", fault.text),
            since: fault.since,
            severity: job.severity,
            labels: job.all_labels(fleet, target),
            targets: Vec::new(),
            facts: IncidentFacts { time: fault.time.clone(), ..IncidentFacts::default() },
            reasons: None,
            is_explained: reading.record.is_in_maintenance(time)
                || reading.record.awaits_output(time)
                || hosts.into_iter().any(explains),
        })
    });
    failing.collect()
}

/// Returns the output of the failed run behind an incident at `time`. Of many hosts, it is that of one, after the host's name.
pub(super) fn output(board: &JobBoard, incident: &Headline, time: u64) -> Option<String> {
    let IncidentScope::Job(id) = &incident.scope else {
        return None;
    };
    let output = |JobReading { job, record, status, .. }: &JobReading| {
        let has_failed = matches!(status.state, JobState::Failed | JobState::Running);
        let output = record.output_of(record.latest().0.filter(|_| has_failed)?)?;
        match id.strip_prefix("*/") {
            None => (job.id() == *id).then(|| output.to_owned()),
            Some(name) => (job.name == name && job.severity <= incident.severity)
                .then(|| format!("{job}:\n{output}")),
        }
    };
    board.survey(time).faulty().find_map(output)
}
