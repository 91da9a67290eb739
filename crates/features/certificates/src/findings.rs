//! Finds the certificates that need an incident.
//!
//! The critical incident is a separate incident with a new id, because an update of an existing
//! alert would page nobody. The warning stays open beside it. A certificate that is first seen
//! within its last 2 days gets only the critical incident.

use std::{collections::BTreeMap, time::Duration};

use heartprobe_fleet::{Fleet, Target, label_texts};
use heartprobe_incident_types::{
    Finding, FleetView, HostCondition, IncidentFacts, IncidentKind, IncidentSettings, Severity,
    WrittenTime, text::number,
};
use heartprobe_time::calendar::TimeZone;

use crate::{
    inventory::ServedCertificate,
    settings::{CertificateSettings, Urgency},
};

/// So many certificates can open an incident, in the order of their expiry. More would use up the room for those of dead hosts.
const MAX_REPORTED: usize = 500;

/// A certificate that expired longer ago opens no incident. Only `insecure_skip_verify` accepts it, and no outage is ahead.
const LONG_EXPIRED: Duration = Duration::from_hours(14 * 24);

/// Returns the certificates that expire soon after `time`, ms since the Unix epoch.
pub fn expiring(
    list: &[ServedCertificate],
    settings: &CertificateSettings,
    rules: &IncidentSettings,
    view: &dyn FleetView,
    time: u64,
) -> Vec<Finding> {
    let urgencies = list.iter().map(|served| (served, settings.urgency(&served.certificate, time)));
    let due = urgencies.filter(|(_, urgency)| *urgency != Urgency::Valid);
    let mut findings: Vec<_> =
        due.map(|(served, urgency)| finding(served, urgency, rules, view, time)).collect();
    let reported = findings.iter_mut().filter(|finding| !finding.is_explained);
    reported.skip(MAX_REPORTED).for_each(|finding| finding.is_explained = true);
    findings
}

fn finding(
    served: &ServedCertificate,
    urgency: Urgency,
    rules: &IncidentSettings,
    view: &dyn FleetView,
    time: u64,
) -> Finding {
    let fleet = view.fleet();
    let certificate = &served.certificate;
    let kind = IncidentKind::Certificate;
    let targets: Vec<_> = served.targets_in(fleet).collect();
    let named: Vec<_> = targets.iter().filter_map(|&target| fleet.target(target)).collect();
    let severity = if urgency == Urgency::Warning { Severity::Warning } else { Severity::Critical };
    // Rules only lower it: one that makes a group critical must not page two weeks early.
    let limits =
        targets.iter().map(|&target| rules.severity(fleet, target, kind, Severity::Critical));
    let id = format!("{}/{:08x}", certificate.subject, certificate.fingerprint >> 32);
    // Only people get the group, because silences match the label `cause`.
    let summary = sentence(served, urgency, &named, |target| target.label().to_string());
    let explanation =
        sentence(served, urgency, &named, |target| fleet.shown(fleet.id_of(target)).to_string());
    let facts = IncidentFacts {
        explanation: (explanation != summary).then_some(explanation),
        ..IncidentFacts::with_time(expiry(served))
    };
    Finding {
        kind,
        name: id.clone(),
        id,
        hosts: 1,
        fault: "expires",
        summary,
        since: time,
        severity: limits.max().map_or(severity, |limit| limit.min(severity)),
        labels: shared_labels(fleet, &named),
        reasons: None,
        is_explained: !served.is_confirmed
            || Duration::from_secs(certificate.expiry) + LONG_EXPIRED < Duration::from_millis(time)
            || targets.iter().all(|&target| view.condition(target) == HostCondition::Maintenance),
        targets,
        facts,
    }
}

fn expiry(served: &ServedCertificate) -> WrittenTime {
    WrittenTime::new(served.certificate.expiry * 1_000, &TimeZone::UTC, true)
}

/// Returns `certificate shop.example.org, issued by R11, expires 2027-01-31 12:00 UTC, on web-1 and 199 more`.
fn sentence(
    served: &ServedCertificate,
    urgency: Urgency,
    targets: &[&Target],
    name_of: impl Fn(&Target) -> String,
) -> String {
    let certificate = &served.certificate;
    let place = match targets {
        [] => String::new(),
        [only] => format!(", on {}", name_of(only)),
        [first, others @ ..] => {
            format!(", on {} and {} more", name_of(first), number(others.len() as u32))
        }
    };
    format!(
        "{}certificate {}, issued by {}, {} {}{place}",
        if certificate.is_root {
            "root "
        } else if certificate.is_intermediate {
            "intermediate "
        } else {
            ""
        },
        certificate.subject,
        certificate.issuer,
        if urgency == Urgency::Expired { "expired" } else { "expires" },
        expiry(served).text,
    )
}

/// Returns the labels that all these targets have, so that alerts can be routed by them.
fn shared_labels(fleet: &Fleet, targets: &[&Target]) -> BTreeMap<String, String> {
    let Some((first, others)) = targets.split_first() else {
        return BTreeMap::new();
    };
    let mut labels: BTreeMap<_, _> = label_texts(fleet.all_labels_of(first));
    labels.insert("group".to_owned(), fleet.group_of(first).name.to_string());
    labels.retain(|name, value| {
        others.iter().all(|other| fleet.label_of(other, name) == Some(value))
    });
    if others.is_empty() {
        labels.insert("target".to_owned(), first.label().to_string());
    }
    labels
}
