//! The incidents of jobs, on one monitor and on two.

use std::sync::Arc;

use heartprobe_core::{calendar::TimeZone, cause::Cause, fleet::Fleet, time::Moment};
use probe_common::index::TargetIndex;

use crate::{text::Locale, *};

/// No hosts, and at most one job with a fault.
struct Jobs {
    fleet: Arc<Fleet>,
    failing: Option<FailingJob>,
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

    fn cause(&self, _: TargetIndex) -> Option<Cause> {
        None
    }

    fn measure(&self, _: IncidentKind, _: &[TargetIndex]) -> Option<Measurement> {
        None
    }

    fn failing_jobs(&self) -> Vec<FailingJob> {
        self.failing.iter().cloned().collect()
    }
}

fn tracker() -> Tracker {
    Tracker::new(
        Locale {
            zone: TimeZone::UTC,
            url: String::new(),
        },
        Vec::new(),
        [].into(),
    )
}

/// Makes a step at a second, and returns the open incidents.
fn step(
    tracker: &mut Tracker,
    second: u64,
    role: Role,
    fault: Option<(&str, bool)>,
    peers: &[Arc<Incident>],
) -> Vec<Arc<Incident>> {
    let failing = fault.map(|(summary, is_explained)| FailingJob {
        id: "backup".into(),
        summary: summary.into(),
        since: 0,
        severity: Severity::Critical,
        labels: [].into(),
        is_explained,
    });
    tracker.step(&Step {
        view: &Jobs {
            fleet: Arc::default(),
            failing,
        },
        settings: &IncidentSettings::default(),
        now: Moment(second * 1_000_000_000),
        time: second * 1_000,
        role,
        peers: &peers
            .iter()
            .map(|peer| peer.headline.clone())
            .collect::<Vec<_>>(),
    });
    tracker.open()
}

#[test]
fn job_has_one_incident_until_it_is_well() {
    let mut tracker = tracker();
    let mut step = |second, fault| step(&mut tracker, second, Role::Alone, fault, &[]);
    assert!(
        step(1, Some(("hangs", true))).is_empty(),
        "its host is down"
    );
    let first = step(2, Some(("hangs", false))).remove(0);
    let later = step(3, Some(("failed", true))).remove(0);
    assert_eq!(
        (&later.headline, &*later.summary),
        (&first.headline, "failed")
    );
    assert!(step(4, None).is_empty());
    assert_ne!(
        step(5, Some(("hangs", false)))[0].headline.id,
        first.headline.id
    );
}

#[test]
fn monitors_that_both_opened_an_incident_keep_the_first() {
    let (mut one, mut other, fault) = (tracker(), tracker(), Some(("failed", false)));
    for second in 1..10 {
        step(&mut one, second, Role::Leader, fault, &[]);
        step(
            &mut other,
            second,
            Role::Follower,
            fault.filter(|_| second > 4),
            &[],
        );
    }
    let (first, second) = (one.open(), other.open());
    assert_ne!(first, second);
    assert_eq!(step(&mut one, 10, Role::Leader, fault, &second), first);
    assert_eq!(step(&mut other, 10, Role::Follower, fault, &first), first);
}

#[test]
fn resumed_follower_adopts_the_incident_that_opened_during_its_pause() {
    let (mut leader, mut follower, fault) = (tracker(), tracker(), Some(("failed", false)));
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
    assert_eq!(
        step(&mut follower, 22, Role::Follower, fault, &opened),
        opened
    );
}

#[test]
fn leader_whose_steps_are_all_slow_still_opens_an_incident() {
    let mut leader = tracker();
    for second in [0, 4, 8, 12] {
        step(&mut leader, second, Role::Leader, None, &[]);
    }
    for second in [16, 20] {
        step(
            &mut leader,
            second,
            Role::Leader,
            Some(("failed", false)),
            &[],
        );
    }
    assert_eq!(leader.open().len(), 1);
}
