//! The summaries of incidents of hosts: each cause, each kind, and each turn that one can take.

use heartprobe_incident_types::{
    FlapOutages, Headline, Incident, IncidentKind, IncidentScope, Measurement, Milestone, Owner,
    Pattern, Reference, Severity, Timing,
    explanation::{self, Explanation, Opening},
    text::Locale,
};
use heartprobe_verdicts::{
    cause::{Cause, CauseFacts},
    check_failure::{CheckFailure, CheckFailureKind, FailedCheck},
    connection::Failure,
};
use jiff::tz::TimeZone;

use super::{crash_loop, every, target};

/// 22:05 and 22:13.
const START: u64 = (22 * 60 + 5) * 60_000;
const END: u64 = START + 8 * 60_000;

const NAMES: &str = "web-1, web-2 and 14 more";

fn locale() -> Locale {
    Locale { zone: TimeZone::UTC, url: String::new() }
}

/// Returns an incident of 16 hosts of a site, as it opens.
fn site(kind: IncidentKind, opening: Opening, dead_services: &[&str]) -> Incident {
    let explanation = Explanation {
        opening,
        dead_services: dead_services.iter().map(|&name| name.to_owned()).collect(),
        further_services: Vec::new(),
        wrong_key: false,
        no_heartbeats: false,
    };
    let (cause, facts) = explanation.write(8);
    let scope = IncidentScope::label("site", "fra");
    let headline = Headline {
        cause,
        facts,
        service: (kind == IncidentKind::Service).then(|| "app".to_owned()),
        count: 16,
        total: 337,
        ..Headline::draft(kind, scope, Severity::Critical, START, START)
    };
    with_sizes(Incident::new(locale().complete(headline)), &[16])
}

fn host(kind: IncidentKind, opening: Opening, dead_services: &[&str]) -> Incident {
    let mut headline = site(kind, opening, dead_services).headline;
    headline.scope = IncidentScope::Target(target("web", "web-5"));
    headline.count = 1;
    headline.total = 1;
    with_sizes(Incident::new(headline), &[1])
}

/// Lets an incident have each of these sizes in turn.
fn with_sizes(mut incident: Incident, sizes: &[u32]) -> Incident {
    for &affected in sizes {
        incident.timeline.push(Milestone { time: END, affected, has_withdrawn: false });
        incident.affected = affected;
        incident.peak = incident.peak.max(affected);
    }
    incident.eased = (2 * incident.affected <= incident.peak).then_some(END);
    incident.recovered = incident.eased.filter(|_| incident.affected == 0);
    incident
}

fn changed(mut incident: Incident, change: impl FnOnce(&mut Incident)) -> Incident {
    change(&mut incident);
    incident
}

fn of_each_cause() -> Vec<Incident> {
    use IncidentKind::{Down, Service, Slow, Zombie};
    let openings = every! {
        Opening::None => [Opening::None],
        Opening::Verdict(_) => [Opening::Verdict(Cause::Missed(3))],
        Opening::Names(_) => [Opening::Names(NAMES.into())],
        Opening::OverdueNames(_) => [Opening::OverdueNames(NAMES.into())],
        Opening::RemovedNames(..) => [Opening::RemovedNames(NAMES.into(), 3)],
        Opening::Newest(_) => [Opening::Newest(NAMES.into())],
        Opening::Behind(_) => [Opening::Behind("tor-r7".into())],
        Opening::BehindOverdue(_) => [Opening::BehindOverdue("tor-r7".into())],
        Opening::OneOverdue => [Opening::OneOverdue],
        Opening::AllOverdue => [Opening::AllOverdue],
        Opening::NeverAnswered(_) => [
            Opening::NeverAnswered(Some(NAMES.into())),
            Opening::NeverAnswered(None),
        ],
        Opening::NoneUp => [Opening::NoneUp],
    };
    let down = openings.into_iter().map(|opening| match opening {
        Opening::Verdict(_) | Opening::OneOverdue => host(Down, opening, &[]),
        _ => site(Down, opening, &[]),
    });
    let lone = |kind, cause, dead: &[&str]| host(kind, Opening::Verdict(cause), dead);
    let others = [
        lone(Zombie, Cause::PortClosed, &["agent"]),
        lone(Zombie, Cause::PortClosed, &["app", "postgres"]),
        lone(Zombie, Cause::Failed(Failure::Refused.into()), &[]),
        lone(Zombie, Cause::ServiceSilent("app".into()), &["app"]),
        lone(Service, Cause::ServiceSilent("app".into()), &[]),
        lone(Down, Cause::WrongKey(Cause::Missed(3).into()), &[]),
        lone(Slow, Cause::CpuLoad(9_500), &[]),
        host(Zombie, Opening::None, &["app", "postgres"]),
        site(Zombie, Opening::Names(NAMES.into()), &["app"]),
    ];
    down.chain(others).collect()
}

/// The summaries of the other kinds are the words of the feature that found the fault.
fn of_each_kind() -> Vec<Incident> {
    use IncidentKind::{Certificate, Cluster, Job, Partition, Unwatched};
    let kinds = IncidentKind::ALL.into_iter();
    let kinds = kinds.filter(|kind| ![Job, Partition, Cluster, Certificate].contains(kind));
    let incidents = kinds.map(|kind| {
        changed(site(kind, Opening::None, &[]), |incident| {
            if kind == Unwatched {
                let headline = &mut incident.headline;
                (headline.cause, headline.facts) = explanation::unwatched(
                    "site=fra",
                    "unreachable",
                    Some(&CauseFacts::of_text("tun0 is down")),
                );
            }
        })
    });
    incidents.collect()
}

fn of_each_measurement() -> Vec<Incident> {
    let loss =
        |one_path_of, source_port| Measurement::Loss { permille: 250, one_path_of, source_port };
    let measurements = every! {
        Measurement::Loss { .. } => [loss(None, None), loss(Some(4), Some(40_001))],
        Measurement::Slow { .. } => [Measurement::Slow { micros: 48_000, usual_micros: 9_000 }],
        Measurement::Mtu { .. } => [Measurement::Mtu { passes: 1_400, wanted: 1_500 }],
    };
    let measured = |measurement: Measurement| {
        changed(site(IncidentKind::Loss, Opening::None, &[]), |incident| {
            incident.headline.cause = measurement.to_string();
            incident.measurement = Some(measurement);
        })
    };
    let lossy = measured(measurements[0]);
    let slow = measured(measurements[2]);
    let later = [
        changed(lossy.clone(), |incident| incident.is_of_requests = true),
        changed(lossy.clone(), |incident| incident.has_dead_paths = true),
        changed(lossy.clone(), |incident| {
            incident.onset = Some(Timing::Noticed);
        }),
        changed(lossy.clone(), |incident| {
            incident.peak_delay = Some(measurements[2]);
        }),
        changed(with_sizes(lossy.clone(), &[0]), |incident| {
            incident.repeats = 2;
        }),
        with_sizes(lossy.clone(), &[2]),
        with_sizes(lossy.clone(), &[0]),
        changed(with_sizes(lossy, &[0]), |incident| {
            incident.ending = Some(Timing::Noticed);
        }),
        changed(with_sizes(slow, &[0]), |incident| {
            incident.ending = Some(Timing::Usual);
        }),
    ];
    measurements.into_iter().map(measured).chain(later).collect()
}

fn of_each_turn() -> Vec<Incident> {
    let outage = || site(IncidentKind::Down, Opening::Names(NAMES.into()), &[]);
    let lone = || host(IncidentKind::Down, Opening::Verdict(Cause::Missed(3)), &[]);
    let straggler = Reference {
        id: String::new(),
        scope: "target=web/web-5".into(),
        kind: None,
        ambiguous: false,
    };
    let flapping = |services: &[&str]| {
        let mut incident = host(IncidentKind::Flapping, Opening::None, &[]);
        incident.flap_outages = Some(FlapOutages {
            count: 3,
            millis: 840_000,
            services: services.iter().map(|&name| name.to_owned()).collect(),
        });
        incident
    };
    let service = host(IncidentKind::Service, Opening::None, &[]);
    let check = |kind, number| FailedCheck {
        service: "app".into(),
        failure: CheckFailure::new(kind, number, b"", b""),
    };
    vec![
        changed(lone(), |incident| incident.headline.add_total(1, 800)),
        changed(outage(), |incident| incident.headline.add_total(70, 337)),
        changed(outage(), |Incident { headline, .. }| {
            let label = "team".to_owned();
            let value = Some("db".to_owned());
            headline.down = 70;
            headline.facts.owner = Some(Owner { label, value });
            headline.add_total(70, 337);
        }),
        with_sizes(lone(), &[0]),
        with_sizes(outage(), &[20]),
        with_sizes(outage(), &[1]),
        with_sizes(outage(), &[0]),
        with_sizes(outage(), &[0, 1]),
        changed(with_sizes(outage(), &[0]), |incident| {
            incident.withdrawn = 3;
        }),
        changed(with_sizes(outage(), &[0]), |incident| {
            incident.successors.push(straggler);
        }),
        changed(outage(), |incident| {
            incident.repeats = 7;
            incident.repeated = END;
        }),
        changed(site(IncidentKind::Down, Opening::None, &[]), |incident| {
            incident.headline.pattern = Pattern::Restarts;
            incident.repeats = 45;
            incident.repeated = END;
        }),
        changed(host(IncidentKind::Flapping, Opening::None, &[]), |incident| {
            incident.crash_loop = Some(crash_loop());
        }),
        flapping(&[]),
        flapping(&["api", "db"]),
        changed(lone(), |incident| incident.became_unknown = true),
        changed(with_sizes(service, &[0]), |incident| {
            incident.repeats = 1;
            incident.repeated = END;
            incident.first_check = Some(check(CheckFailureKind::TimedOut, 1_000));
            incident.check = Some(check(CheckFailureKind::HttpStatus, 503));
        }),
    ]
}

pub fn lines() -> Vec<String> {
    let incidents = [of_each_cause(), of_each_kind(), of_each_measurement(), of_each_turn()];
    let lines = incidents.into_iter().flatten().map(|mut incident| {
        locale().describe(&mut incident, "", END);
        match &*incident.headline.cause {
            "" => incident.summary,
            label => format!("{}\n    label: {label}", incident.summary),
        }
    });
    lines.collect()
}
