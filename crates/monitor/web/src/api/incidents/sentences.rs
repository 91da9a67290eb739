//! Every cause, summary, paging state and first step in one snapshot, to be read as a whole.
//!
//! The words after `stored:` and `label:` are a format that other programs match, and never change.
//! Accept other changes with `INSTA_UPDATE=always cargo xtask test all_sentences`.

mod causes;
mod summaries;

use std::collections::BTreeSet;

use heartprobe_fleet::{Probe, ShownTarget, TargetId};
use heartprobe_incident_types::{
    CrashLoop, Incident, IncidentKind, IncidentScope, MeshScope, PagingIndex, Pattern, Rule,
    Severity,
    paging::{Entry, Wait},
};
use heartprobe_live::testing::{incident, sample};
use heartprobe_verdicts::cause::{Cause, CauseFacts, CauseKind};
use probe_common::index::TargetIndex;

use heartprobe_history::{
    PastEvent,
    record::{Record, decode},
};
use heartprobe_live::events::Subject;

use super::{check_step, first_step};
use crate::api::paging::PagingReport;

/// Returns examples of an enum, and does not compile while a variant has none.
macro_rules! every {
    ($($variant:pat => [$($example:expr),+ $(,)?]),+ $(,)?) => {{
        let examples = Vec::from([$($($example),+),+]);
        for example in &examples {
            match example {
                $($variant)|+ => {}
            }
        }
        examples
    }};
}
use every;

fn target(group: &str, name: &str) -> TargetId {
    TargetId { group: group.into(), target: name.into() }
}

fn cause_lines() -> Vec<String> {
    let lines = causes::all().into_iter().map(|cause| {
        let plain = cause.to_string();
        let stored = cause.words();
        if plain == stored {
            format!("{plain}\n    stored: the same")
        } else {
            format!("{plain}\n    stored: {stored}")
        }
    });
    lines.collect()
}

fn paging_lines() -> Vec<String> {
    let waits = every! {
        Wait::Gathering => [Wait::Gathering],
        Wait::Deadline => [Wait::Deadline],
        Wait::Backoff => [Wait::Backoff],
        Wait::Shared => [Wait::Shared],
        Wait::Allowance => [Wait::Allowance],
        Wait::Relapse => [Wait::Relapse],
        Wait::Spreading => [Wait::Spreading],
    };
    let others = every! {
        Entry::Waiting(..) => [
            Entry::Waiting(Wait::Deadline, 0, Severity::Warning),
            Entry::Waiting(Wait::Deadline, 0, Severity::Info),
        ],
        Entry::Maintenance => [Entry::Maintenance],
        Entry::Booting => [Entry::Booting],
        Entry::Elastic => [Entry::Elastic],
        Entry::Silent => [Entry::Silent],
    };
    let mut fleet = (*sample().live.fleet.load_full()).clone();
    for class in &mut fleet.classes {
        class.incident_after = std::time::Duration::from_mins(2);
        class.shared_incident_after = std::time::Duration::from_secs(30);
    }
    let fleet = std::sync::Arc::new(fleet);
    let host = TargetIndex(0);
    let key = fleet.key_of(fleet.target(host).unwrap());
    let waits = waits.into_iter().map(|wait| Entry::Waiting(wait, 0, Severity::Critical));
    let lines = waits.chain(others).map(|entry| {
        let index = PagingIndex {
            fleet: fleet.clone(),
            entries: [(host, entry)].into_iter().collect(),
            ..PagingIndex::default()
        };
        let report = index.get(key).map_or_else(PagingReport::undecided, PagingReport::from);
        report.sentence(|_| "22:07".to_owned())
    });
    lines.collect()
}

fn rule_lines() -> Vec<String> {
    let rules = every! {
        Rule::Deadline => [Rule::Deadline],
        Rule::SharedCause => [Rule::SharedCause],
        Rule::Backoff => [Rule::Backoff],
        Rule::Half => [Rule::Half],
        Rule::HalfUnanswered => [Rule::HalfUnanswered],
        Rule::Spreading => [Rule::Spreading],
        Rule::ColdStart => [Rule::ColdStart],
        Rule::NoneUp => [Rule::NoneUp],
        Rule::MinUp => [Rule::MinUp],
        Rule::LastHost => [Rule::LastHost],
        Rule::NeverAnswered => [Rule::NeverAnswered],
        Rule::StillDown => [Rule::StillDown],
        Rule::Restarts => [Rule::Restarts],
        Rule::Immediate => [Rule::Immediate],
        Rule::Unknown => [Rule::Unknown],
    };
    let lines = rules.iter().map(|rule| format!("{}: {}", rule.name(), rule.explanation()));
    lines.collect()
}

/// Returns incidents of every kind, in each scope and with each fact that a first step depends on.
fn incidents() -> Vec<Incident> {
    let changes: [fn(&mut Incident); 13] = [
        |_| {},
        |incident| incident.headline.scope = IncidentScope::Target(target("web", "web-1")),
        |incident| incident.headline.scope = IncidentScope::Parent(target("core", "tor-r7")),
        |incident| incident.headline.scope = IncidentScope::Gateway([192, 0, 2, 1].into()),
        |incident| incident.headline.scope = IncidentScope::Fleet,
        |incident| incident.headline.scope = IncidentScope::Job("*/dump".into()),
        |incident| {
            incident.headline.scope = IncidentScope::Mesh(MeshScope::Backbone("site".into()));
        },
        |incident| incident.headline.pattern = Pattern::NeverAnswered,
        |incident| incident.headline.pattern = Pattern::Restarts,
        |incident| incident.headline.facts.wrong_key = true,
        |incident| (incident.headline.rule, incident.headline.total) = (Rule::MinUp, 0),
        |incident| incident.is_of_requests = true,
        |incident| incident.crash_loop = Some(crash_loop()),
    ];
    let kinds = IncidentKind::ALL.into_iter().chain([IncidentKind::Unknown]);
    let incidents = kinds.flat_map(|kind| {
        changes.map(|change| {
            let mut incident = incident("a1");
            incident.headline.kind = kind;
            change(&mut incident);
            incident
        })
    });
    incidents.collect()
}

fn crash_loop() -> CrashLoop {
    CrashLoop { service: "api".into(), failures: 13, millis: 240_000 }
}

fn first_step_lines() -> Vec<String> {
    let probes = [Probe::Heartprobe, Probe::Icmp, Probe::Stamp, Probe::Http, Probe::Dns];
    let causes = causes::all();
    let mut steps = BTreeSet::new();
    for incident in incidents() {
        let parent = first_step::parent(&incident)
            .map(|id| ShownTarget { id: id.clone(), ambiguous: false });
        let parent = parent.as_ref();
        // The advice for a member follows that for the scope, so one scope shows it all.
        if incident.headline.scope == IncidentScope::Target(target("web", "web-1")) {
            let members = probes
                .iter()
                .flat_map(|&probe| causes.iter().map(move |cause| (probe, cause.clone())));
            steps.extend(
                members.map(|member| first_step::choose(&incident, parent, [member].into_iter())),
            );
        }
        steps.insert(first_step::choose(&incident, parent, std::iter::empty()));
    }
    let checks = causes.iter().flat_map(Cause::checks);
    steps.extend(checks.filter_map(|check| check_step::choose(&check.failure).map(str::to_owned)));
    steps.into_iter().collect()
}

#[test]
fn all_sentences_read_as_approved() {
    let sections = [
        ("Causes", cause_lines()),
        ("Summaries", summaries::lines()),
        ("Whether a host has paged", paging_lines()),
        ("Why an incident opened", rule_lines()),
        ("First steps", first_step_lines()),
    ];
    let sections = sections.map(|(title, lines)| format!("# {title}\n\n{}\n", lines.join("\n")));
    insta::assert_snapshot!(sections.join("\n"));
}

fn event(cause: &Cause) -> PastEvent {
    let host = Subject::Target(target("web", "web-1"));
    PastEvent::new(1, 0, &host, [None; 2], cause)
}

fn after_disk(event: PastEvent) -> PastEvent {
    match decode(&mut Record::Event(event).encode().unwrap()).0.pop() {
        Some(Record::Event(event)) => event,
        other => panic!("{other:?}"),
    }
}

#[test]
fn stored_causes_read_like_current_ones() {
    for cause in causes::all() {
        // With other words, nothing can come from parsing them.
        let words = "other words".into();
        let stored = after_disk(PastEvent { cause: words, ..event(&cause) });
        assert_eq!(stored.facts, cause.facts());
        assert_eq!(stored.explanation(), cause.to_string());

        let json = serde_json::to_string(&cause.facts()).unwrap();
        let sent: CauseFacts = serde_json::from_str(&json).unwrap();
        assert_eq!(sent, cause.facts(), "{json}");
    }
}

#[test]
fn facts_are_restored_from_the_stored_words() {
    for cause in causes::released() {
        let cause = cause.without_checks();
        let stored = after_disk(PastEvent { facts: CauseKind::Other.into(), ..event(&cause) });
        // The words do not say which service died first.
        let [read, expected] = [stored.facts, cause.facts()].map(|mut facts| {
            facts.names.sort();
            facts
        });
        assert_eq!(read, expected);
    }
}
