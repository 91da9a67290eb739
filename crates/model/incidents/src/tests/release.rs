//! Incidents as other releases write them.

use serde_json::{Value, json};

use crate::{
    Headline, Incident, IncidentKind, IncidentScope, Measurement, Pattern, SavedIncidents,
    Severity, Tracker, text::Locale,
};

fn headline(kind: IncidentKind) -> Headline {
    let scope = match kind {
        IncidentKind::Down => IncidentScope::Gateway([192, 0, 2, 1].into()),
        _ => IncidentScope::of_finding(kind, "a: b".into()),
    };
    Headline::draft(kind, scope, Severity::Warning, 1, 2)
}

fn of_later_release() -> Value {
    let mut later = json!(Incident::new(headline(IncidentKind::Down)));
    later["measurement"] = json!({"heat": {"kelvin": 350}});
    later["headline"]["scope"] = json!({"aisle": [1, 2]});
    for field in ["kind", "severity", "pattern", "new_field"] {
        later["headline"][field] = "later".into();
    }
    later
}

#[test]
fn incident_of_a_later_release_is_read() {
    let Incident { headline, measurement, .. } =
        serde_json::from_value(of_later_release()).unwrap();
    assert_eq!((headline.kind, headline.scope), (IncidentKind::Unknown, IncidentScope::Unknown));
    assert_eq!((headline.severity, headline.pattern), (Severity::Critical, Pattern::Outage));
    assert_eq!(measurement, None);
}

#[test]
fn ended_incident_that_was_stored_as_a_job_gets_its_kind_back() {
    for kind in [IncidentKind::Cluster, IncidentKind::Certificate, IncidentKind::Unwatched] {
        let mut stored = headline(IncidentKind::Job);
        stored.scope = IncidentScope::Job(format!("{}: a: b", kind.name()));
        stored.upgrade();
        assert_eq!((stored.kind, stored.scope), (kind, headline(kind).scope));
    }
}

#[test]
fn job_stays_a_job_whatever_its_name() {
    for name in ["certificate: renew", "cluster: backup", "unwatched: hosts"] {
        let mut job = headline(IncidentKind::Job);
        job.scope = IncidentScope::Job(name.into());
        job.labels.insert("job_name".into(), name.into());
        let mut read = job.clone();
        read.upgrade();
        assert_eq!(read, job);
    }
}

#[test]
fn incidents_that_were_kept_apart_are_restored_and_saved_in_one_list() {
    use IncidentKind::{Certificate, Down, Job, Unwatched};
    let kinds = [Down, Job, Certificate, Unwatched];
    let [down, job, certificate, unwatched] =
        kinds.map(|kind| json!(Incident::new(headline(kind))));
    let saved = |incident| json!({"incident": incident, "affected": [], "recovering": []});
    let file = json!({
        "open": [saved(down), saved(of_later_release())],
        "later": [saved(certificate), saved(unwatched)],
        "jobs": [job],
    });
    let saved: SavedIncidents = serde_json::from_value(file).unwrap();
    let locale = Locale { zone: jiff::tz::TimeZone::UTC, url: String::new() };
    let tracker = Tracker::new(locale, Some(saved), [].into());
    let mut restored: Vec<_> = tracker.open().iter().map(|one| one.headline.kind).collect();
    restored.sort();
    assert_eq!(restored, kinds);
    assert_eq!(json!(tracker.save())["open"].as_array().unwrap().len(), kinds.len());
}

/// Returns a headline as it returns from a monitor of a release without facts.
fn passed_on_by_older_release(headline: &Headline) -> Headline {
    let mut stored = json!(headline);
    for field in ["facts", "cause_before_tally"] {
        stored.as_object_mut().unwrap().remove(field);
    }
    serde_json::from_value(stored).unwrap()
}

/// Asserts that the words of a headline say all that code reads from its facts.
pub fn assert_words_give_the_facts(headline: &Headline) {
    // No release without facts has written such a page, or runs beside one that does.
    if headline.facts.only_services {
        return;
    }
    let mut expected = headline.clone();
    expected.facts.explanation = None;
    expected.facts.tally = None;
    expected.facts.kind = None;
    expected.facts.ambiguous = false;
    assert_eq!(passed_on_by_older_release(headline), expected);
}

#[test]
fn unusual_delay_is_recognised() {
    let mut slow = headline(IncidentKind::Slow);
    slow.cause = "answers late, after 900 ms".into();
    assert!(!passed_on_by_older_release(&slow).facts.slower_than_usual);
    slow.cause = Measurement::Slow { micros: 9_000, usual_micros: 300 }.to_string();
    assert!(passed_on_by_older_release(&slow).facts.slower_than_usual);
}

#[test]
fn words_are_read_only_if_the_facts_are_missing() {
    let mut page = headline(IncidentKind::Down);
    page.scope = IncidentScope::label("group", "web");
    page.rule = crate::Rule::NoneUp;
    page.cause = "no host is listed (all left healthy; set min_up: 0 if that is normal)".into();
    page.facts.lack = Some(crate::Lack::NoneWorking);
    assert_eq!(serde_json::from_value::<Headline>(json!(page)).unwrap(), page);
    assert!(passed_on_by_older_release(&page).is_scaled_to_zero());
}
