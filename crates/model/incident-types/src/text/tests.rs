use super::*;
use crate::{Milestone, Severity};

/// Returns the sentence of an outage in a site, after it had each of these sizes.
fn sentence(cause: &str, tally: &str, sizes: &[u32]) -> String {
    let locale = Locale { zone: TimeZone::UTC, url: String::new() };
    let scope = IncidentScope::label("site", "fra");
    let mut incident = Incident::new(locale.complete(Headline {
        total: 337,
        down: 337,
        count: sizes[0],
        cause: format!("{cause}{tally}"),
        cause_before_tally: Some(cause.to_owned()),
        tally: tally.to_owned(),
        facts: crate::compat::facts(IncidentKind::Down, cause, tally, false),
        ..Headline::draft(IncidentKind::Down, scope, Severity::Critical, 0, 0)
    }));
    for &affected in sizes {
        incident.timeline.push(Milestone { time: 0, affected, has_withdrawn: false });
        incident.affected = affected;
        incident.peak = incident.peak.max(affected);
    }
    incident.eased = (2 * incident.affected <= incident.peak).then_some(60_000);
    incident.recovered = incident.eased.filter(|_| incident.affected == 0);
    locale.describe(&mut incident, "", 60_000);
    let mut stored = incident.times.clone();
    stored.retain(|time| incident.summary.contains(&time.text));
    let known = [Some(0), incident.written_end()];
    assert_eq!(stored, crate::compat::times(IncidentKind::Down, &incident.summary, known));
    incident.summary.replace(" UTC", "").replace("site=fra: ", "")
}

#[test]
fn names_never_contradict_the_count() {
    let after = |size| sentence("namely a and 15 more", "", &[16, size]);
    assert_eq!(
        [20, 1, 0].map(after),
        [
            "20 of 337 hosts down since 00:00; it began with a and 15 more",
            "1 of 337 hosts down since 00:00; 15 of the 16 affected hosts had recovered by 00:01",
            "16 of 337 hosts were down from 00:00 to 00:01; affected: a and 15 more",
        ]
    );
}

#[test]
fn part_of_an_owner_is_never_given_as_the_whole() {
    let tally = "now 337 of 337 down, including 84 with team=db";
    assert_eq!(
        [&[84][..], &[84, 85], &[84, 80], &[84, 0]].map(|sizes| sentence("", tally, sizes)),
        [
            "337 of 337 hosts down since 00:00, including 84 with team=db",
            "337 of 337 hosts down since 00:00, including 85 with team=db",
            "80 hosts with team=db down since 00:00",
            "84 hosts with team=db were down from 00:00 to 00:01",
        ]
    );
}

#[test]
fn relapse_is_not_called_a_partial_recovery() {
    assert_eq!(
        [&[16, 0, 1][..], &[16, 0, 16, 1]].map(|sizes| sentence("behind tor-1", "", sizes)),
        [
            "1 of 337 hosts down again after a full recovery; the incident began at 00:00 and affected up to 16 hosts",
            "1 of 337 hosts down since 00:00, behind tor-1; 15 of the 16 affected hosts had recovered by 00:01",
        ]
    );
}

#[test]
fn subject_names_the_host_and_the_service() {
    let scopes =
        ["target=web/web-5", "service=web/web-5/app", "target=web/a/b", "service=app", "rack=r7"];
    assert_eq!(
        scopes.map(|scope| subject(scope, false)),
        ["web-5", "app on web-5", "a/b", "service=app", "rack=r7"]
    );
    assert_eq!(
        scopes.map(|scope| subject(scope, true)),
        ["web/web-5", "app on web/web-5", "web/a/b", "service=app", "rack=r7"]
    );
}

#[test]
fn total_names_the_service_only_within_a_group() {
    let total = |label| {
        let scope = IncidentScope::label(label, "a");
        let mut headline = Headline::draft(IncidentKind::Service, scope, Severity::Critical, 0, 0);
        headline.service = Some("app".into());
        headline.add_total(5, 20);
        tally(&headline).unwrap()
    };
    assert_eq!(total("group"), "in total, app is down on 5 of 20 hosts now");
    assert_eq!(total("rack"), "in total, 5 of 20 hosts are affected now");
}
