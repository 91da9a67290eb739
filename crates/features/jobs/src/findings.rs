//! Finds the jobs that need an incident.

use std::collections::HashMap;

use heartprobe_fleet::label_texts;
use heartprobe_incidents::{Finding, FleetView, HostCondition, IncidentKind};

use crate::{JobState, board::JobBoard};

/// Returns the jobs that have a fault at `time`, ms since the Unix epoch.
pub(super) fn failing(board: &JobBoard, view: &dyn FleetView, time: u64) -> Vec<Finding> {
    let fleet = view.fleet();
    let explains = |host| match view.condition(host) {
        HostCondition::Maintenance | HostCondition::Silent => true,
        HostCondition::Symptom(symptom) => symptom.kind == IncidentKind::Down,
        _ => false,
    };
    let readings = board.readings(time);
    let mut counts: HashMap<&str, u32> = HashMap::new();
    for reading in &readings {
        *counts.entry(&reading.job.name).or_default() += 1;
    }
    let failing = readings.iter().filter_map(|reading| {
        let (job, fault) = (&reading.job, reading.status.fault.as_ref()?);
        let hosts = job
            .host
            .as_ref()
            .map(|host| fleet.named(host))
            .unwrap_or_default();
        let mut labels: Vec<(String, String)> = Vec::new();
        if let Some(target) = hosts.first().and_then(|&host| fleet.target(host)) {
            labels = label_texts(fleet.all_labels_of(target));
            labels.push(("group".to_owned(), fleet.group_of(target).name.to_string()));
        }
        labels.extend(job.host.clone().map(|host| ("target".to_owned(), host)));
        labels.extend(label_texts::<Vec<_>>(job.labels.iter()));
        labels.push(("job_name".to_owned(), job.name.clone()));
        Some(Finding {
            kind: IncidentKind::Job,
            id: job.id(),
            name: job.name.clone(),
            hosts: counts[&*job.name],
            fault: match reading.status.state {
                JobState::Missed => "did not start",
                JobState::Overrun => "runs too long",
                _ => "failed",
            },
            summary: format!("{job} {}", fault.text),
            since: fault.since,
            severity: job.severity,
            labels: labels.into_iter().collect(),
            is_explained: hosts.into_iter().any(explains),
        })
    });
    failing.collect()
}
