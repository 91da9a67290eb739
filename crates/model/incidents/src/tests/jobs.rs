//! The incidents of jobs and certificates, on one monitor and on two.

use std::{collections::BTreeMap, sync::Arc};

use heartprobe_fleet::Fleet;
use heartprobe_time::{Moment, calendar::TimeZone};
use heartprobe_verdicts::cause::Cause;
use probe_common::index::TargetIndex;

use crate::{text::Locale, *};

/// No hosts, and some jobs with a fault.
struct Jobs {
    fleet: Arc<Fleet>,
    failing: Vec<Finding>,
    silences: BTreeMap<String, Silence>,
}

impl FleetView for Jobs {
    fn fleet(&self) -> &Arc<Fleet> {
        &self.fleet
    }

    fn domains(&self) -> Arc<Domains> {
        Domains::new(&self.fleet, |_| None).into()
    }

    fn unwell(&self) -> Vec<TargetIndex> {
        Vec::new()
    }

    fn condition(&self, _: TargetIndex) -> HostCondition {
        HostCondition::Well
    }

    fn service_faults(&self, _: TargetIndex) -> Vec<crate::ServiceFault> {
        Vec::new()
    }

    fn cause(&self, _: TargetIndex) -> Option<Cause> {
        None
    }

    fn measure(&self, _: IncidentKind, _: &[TargetIndex]) -> Option<Measurement> {
        None
    }

    fn findings(&self) -> Vec<Finding> {
        self.failing.clone()
    }

    fn silences(&self) -> Option<&BTreeMap<String, Silence>> {
        Some(&self.silences)
    }
}

fn tracker() -> Tracker {
    Tracker::new(Locale { zone: TimeZone::UTC, url: String::new() }, None, [].into())
}

/// Makes a step at a second, and returns the open incidents.
fn step(
    tracker: &mut Tracker,
    second: u64,
    role: Role,
    fault: Option<(&str, bool)>,
    peers: &[Arc<Incident>],
) -> Vec<Arc<Incident>> {
    let failing = fault.map(|(summary, is_explained)| Finding {
        kind: IncidentKind::Job,
        id: "backup".into(),
        name: "backup".into(),
        hosts: 1,
        fault: "failed",
        summary: summary.into(),
        since: 0,
        severity: Severity::Critical,
        labels: [].into(),
        targets: Vec::new(),
        reasons: None,
        is_explained,
        facts: IncidentFacts::default(),
    });
    step_with(tracker, second, role, failing.into_iter().collect(), peers)
}

fn step_with(
    tracker: &mut Tracker,
    second: u64,
    role: Role,
    failing: Vec<Finding>,
    peers: &[Arc<Incident>],
) -> Vec<Arc<Incident>> {
    let view = Jobs { fleet: Arc::default(), failing, silences: BTreeMap::new() };
    step_in(&view, tracker, second, role, peers)
}

fn step_in(
    view: &Jobs,
    tracker: &mut Tracker,
    second: u64,
    role: Role,
    peers: &[Arc<Incident>],
) -> Vec<Arc<Incident>> {
    tracker.step(&Step {
        view,
        settings: &IncidentSettings::default(),
        now: Moment(second * 1_000_000_000),
        time: second * 1_000,
        role,
        peers: &peers.iter().map(|peer| peer.headline.clone()).collect::<Vec<_>>(),
    });
    tracker.open()
}

#[test]
fn job_has_one_incident_until_it_is_well() {
    let mut tracker = tracker();
    let mut step = |second, fault| step(&mut tracker, second, Role::Alone, fault, &[]);
    assert!(step(1, Some(("hangs", true))).is_empty(), "its host is down");
    let first = step(2, Some(("hangs", false))).remove(0);
    let later = step(3, Some(("failed", true))).remove(0);
    assert_eq!((&later.headline, &*later.summary), (&first.headline, "failed"));
    assert!(step(4, None).is_empty());
    assert_ne!(step(5, Some(("hangs", false)))[0].headline.id, first.headline.id);
}

#[test]
fn silenced_jobs_hide_no_further_host_and_page_again_when_the_silence_ends() {
    let mut tracker = tracker();
    let mut seconds = 0..;
    let mut run = |failing, silenced: Option<&str>| {
        let silence = Silence { author: None, reason: String::new(), since: 0, until: None };
        let silences = silenced.map(|id| (id.to_owned(), silence)).into_iter().collect();
        let view = Jobs { fleet: Arc::default(), failing: dumps(failing), silences };
        for second in seconds.by_ref().take(20) {
            step_in(&view, &mut tracker, second, Role::Alone, &[]);
        }
        tracker.open()
    };
    let describe = |open: &[Arc<Incident>]| -> Vec<_> {
        open.iter().map(|one| (one.affected, one.silenced().is_some())).collect()
    };
    let id = run(5, None)[0].headline.id.clone();
    assert_eq!(describe(&run(5, Some(&id))), [(5, true)]);
    assert_eq!(describe(&run(6, Some(&id))), [(5, true), (1, false)]);
    let open = run(6, None);
    assert!(open.iter().all(|one| one.headline.id != id && !one.is_muted()), "{open:?}");
    assert_eq!(open.last().unwrap().affected, 6);
}

#[test]
fn monitors_that_both_opened_an_incident_keep_the_first() {
    let mut one = tracker();
    let mut other = tracker();
    let fault = Some(("failed", false));
    for second in 1..10 {
        step(&mut one, second, Role::Leader, fault, &[]);
        step(&mut other, second, Role::Follower, fault.filter(|_| second > 4), &[]);
    }
    let first = one.open();
    let second = other.open();
    assert_ne!(first, second);
    assert_eq!(step(&mut one, 10, Role::Leader, fault, &second), first);
    assert_eq!(step(&mut other, 10, Role::Follower, fault, &first), first);
}

#[test]
fn earlier_twin_of_a_follower_yields() {
    let mut leader = tracker();
    let mut follower = tracker();
    for second in 1..25 {
        step_with(&mut follower, second, Role::Follower, dumps(1), &[]);
        step_with(&mut leader, second, Role::Leader, dumps((second > 12).into()), &[]);
    }
    let earlier = follower.open();
    let later = leader.open();
    assert!(earlier[0].headline.opened < later[0].headline.opened);
    assert_eq!(step_with(&mut follower, 25, Role::Follower, dumps(1), &later), later);
}

#[test]
fn resumed_follower_adopts_the_incident_that_opened_during_its_pause() {
    let mut leader = tracker();
    let mut follower = tracker();
    let fault = Some(("failed", false));
    for second in 1..=10 {
        let fault = fault.filter(|_| second == 10);
        step(&mut leader, second, Role::Leader, fault, &[]);
        step(&mut follower, second, Role::Follower, fault, &[]);
    }
    let opened = leader.open();
    assert_eq!(opened.len(), 1);
    // It steps before its streams from the other monitors are open again.
    for second in [20, 21] {
        assert_eq!(step(&mut follower, second, Role::Follower, fault, &[]), []);
    }
    assert_eq!(step(&mut follower, 22, Role::Follower, fault, &opened), opened);
}

#[test]
fn leader_whose_steps_are_all_slow_still_opens_an_incident() {
    let mut leader = tracker();
    for second in [0, 4, 8, 12] {
        step(&mut leader, second, Role::Leader, None, &[]);
    }
    for second in [16, 20] {
        step(&mut leader, second, Role::Leader, Some(("failed", false)), &[]);
    }
    assert_eq!(leader.open().len(), 1);
}

/// Returns the job `dump` as failed on the first `count` of 20 hosts.
fn dumps(count: u64) -> Vec<Finding> {
    let job = |host| Finding {
        kind: IncidentKind::Job,
        id: format!("db-{host}/dump"),
        name: "dump".into(),
        hosts: 20,
        fault: "failed",
        summary: format!("dump on db-{host} failed"),
        since: 0,
        severity: Severity::Critical,
        labels: [("target".into(), format!("db-{host}")), ("group".into(), "db".into())].into(),
        targets: Vec::new(),
        reasons: None,
        is_explained: false,
        facts: IncidentFacts::default(),
    };
    (0..count).map(job).collect()
}

#[test]
fn job_that_fails_on_many_hosts_is_one_incident_on_all_monitors() {
    let mut leader = tracker();
    let mut follower = tracker();
    for second in 1..600_u64 {
        let failing = dumps((second * 4).saturating_sub(40).min(20));
        let open = step_with(&mut leader, second, Role::Leader, failing.clone(), &follower.open());
        step_with(&mut follower, second, Role::Follower, failing, &open);
    }
    let [open] = &leader.open()[..] else { panic!("{:?}", leader.open()) };
    assert_eq!(open.headline.cause, "dump failed on 20 of 20 hosts");
    assert_eq!(open.headline.labels.keys().collect::<Vec<_>>(), ["group"]);
    assert_eq!(open.members.len(), 20);
    assert_eq!(follower.open(), leader.open());
    assert_eq!(step_with(&mut leader, 600, Role::Leader, dumps(1), &[])[0].affected, 1);
    assert_eq!(step_with(&mut leader, 601, Role::Leader, dumps(0), &[]), []);
}

#[test]
fn page_of_a_job_that_has_mostly_recovered_covers_only_a_relapse() {
    for (again, expected) in [(2, &["job=*/dump", "job=db-1/dump"][..]), (11, &["job=*/dump"])] {
        let mut tracker = tracker();
        for (seconds, failing) in [(1..60, 20), (60..120, 1), (120..130, again)] {
            for second in seconds {
                step_with(&mut tracker, second, Role::Alone, dumps(failing), &[]);
            }
        }
        let open = tracker.open();
        let scopes: Vec<_> = open.iter().map(|open| open.headline.scope_text()).collect();
        assert_eq!(scopes, expected);
    }
}

#[test]
fn job_that_keeps_failing_on_many_hosts_after_a_relapse_pages_again() {
    let mut tracker = tracker();
    let mut ids = std::collections::BTreeMap::new();
    for (seconds, failing) in [(1..60, 20), (60..120, 1), (120..500, 20)] {
        for second in seconds {
            for open in step_with(&mut tracker, second, Role::Alone, dumps(failing), &[]) {
                ids.entry(open.headline.id.clone()).or_insert(second);
            }
        }
    }
    let mut opened: Vec<_> = ids.into_values().collect();
    opened.sort_unstable();
    assert!(matches!(opened[..], [..60, 420..450]), "{opened:?}");
}

#[test]
fn job_that_fails_on_one_host_after_another_pages_a_few_times() {
    let mut tracker = tracker();
    for second in 1..900 {
        step_with(&mut tracker, second, Role::Alone, dumps((second / 20).min(20)), &[]);
    }
    let open = tracker.open();
    assert_eq!(
        open.iter().map(|open| &open.headline.cause).collect::<Vec<_>>(),
        [
            "dump on db-0 failed",
            "dump on db-1 failed",
            "dump failed on 3 of 20 hosts",
            "dump failed on 13 of 20 hosts, was 3"
        ]
    );
    assert_eq!(open[3].summary, "dump failed on 20 of 20 hosts");
}

#[test]
fn job_incident_of_release_0_2_continues() {
    let fault = Some(("failed", false));
    let open = step(&mut tracker(), 1, Role::Alone, fault, &[]);
    let saved = serde_json::json!({"open": [], "jobs": [&*open[0]]});
    let locale = Locale { zone: TimeZone::UTC, url: String::new() };
    let mut next = Tracker::new(locale, serde_json::from_value(saved).ok(), [].into());
    assert_eq!(step(&mut next, 100, Role::Alone, fault, &[]), open);
}

fn certificate(severity: Severity, targets: u32) -> Vec<Finding> {
    vec![Finding {
        kind: IncidentKind::Certificate,
        id: "*/1a2b".into(),
        name: "*/1a2b".into(),
        hosts: 1,
        fault: "expires",
        summary: "it expires".into(),
        since: 0,
        severity,
        labels: [].into(),
        targets: (0..targets).map(TargetIndex).collect(),
        reasons: None,
        is_explained: false,
        facts: IncidentFacts::default(),
    }]
}

#[test]
fn certificate_has_an_incident_for_each_severity_that_it_reaches() {
    use Severity::{Critical, Info, Warning};
    let mut tracker = tracker();
    let mut ids = std::collections::HashSet::new();
    for (second, (failing, expected)) in (1..).zip([
        (certificate(Info, 200), &[(Info, 200)][..]),
        (certificate(Warning, 200), &[(Info, 200), (Warning, 200)]),
        (certificate(Critical, 200), &[(Info, 200), (Warning, 200), (Critical, 200)]),
        (certificate(Critical, 3), &[(Info, 3), (Warning, 3), (Critical, 3)]),
        (certificate(Warning, 3), &[(Info, 3), (Warning, 3)]),
        (Vec::new(), &[]),
    ]) {
        let open = step_with(&mut tracker, second, Role::Alone, failing, &[]);
        let shown: Vec<_> = open.iter().map(|one| (one.headline.severity, one.affected)).collect();
        assert_eq!(shown, expected, "second {second}");
        assert!(open.iter().all(|one| one.headline.total == 200 && one.summary == "it expires"));
        ids.extend(open.iter().map(|one| one.headline.id.clone()));
    }
    assert_eq!(ids.len(), 3);
}

#[test]
fn follower_with_a_late_clock_adopts_the_critical_incident_of_a_certificate_when_it_is_due() {
    let mut leader = tracker();
    let mut follower = tracker();
    let severity = |is_due| {
        if is_due { Severity::Critical } else { Severity::Warning }
    };
    for second in 1..=20 {
        let failing = certificate(severity(second >= 10), 5);
        let led = step_with(&mut leader, second, Role::Leader, failing, &[]);
        let failing = certificate(severity(second >= 15), 5);
        let followed = step_with(&mut follower, second, Role::Follower, failing, &led);
        let count = if second >= 15 { 2 } else { led.len().min(1) };
        assert_eq!(followed, led[..count], "second {second}");
    }
}
