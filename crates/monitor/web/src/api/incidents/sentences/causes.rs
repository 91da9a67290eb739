//! An example of every cause.

use std::{net::IpAddr, sync::Arc};

use heartprobe_verdicts::{
    cause::{Cause, DeadService},
    check_failure::{CheckFailure, CheckFailureKind, FailedCheck},
    connection::{FailedProbe, Failure, FailureDetail},
    rejection::RejectionReason,
    trace::PathEnd,
};

use super::every;

/// Returns the examples below, and a plain one for each further row of the table.
pub fn all() -> Vec<Cause> {
    let mut causes = released();
    let mut others = Cause::examples();
    others.retain(|other| causes.iter().all(|cause| cause.kind() != other.kind()));
    causes.append(&mut others);
    causes
}

/// Returns examples of the kinds that a record can have as words alone.
pub fn released() -> Vec<Cause> {
    let router = IpAddr::from([10, 0, 0, 1]);
    let dead = |services: &[(&str, bool)]| {
        let services = services
            .iter()
            .map(|&(name, has_failed)| DeadService { name: name.into(), has_failed });
        Cause::ServicesDead(services.collect())
    };
    let redirected = FailedProbe {
        failure: Failure::Status(503),
        detail: Some(FailureDetail::RedirectedTo("https://login.example.org".into())),
    };
    let checked = |kind, number, output: &str| {
        Cause::ServiceSilent("app".into()).with_checks(vec![FailedCheck {
            service: "app".into(),
            failure: CheckFailure::new(kind, number, b"pg_isready", output.as_bytes()),
        }])
    };
    let mut causes = vec![
        checked(CheckFailureKind::HttpStatus, 503, "disk is full"),
        Cause::NoResult,
        Cause::Renamed,
        Cause::Answers,
        Cause::AnotherHost,
        Cause::PortClosed,
        Cause::PingsUnsent,
        Cause::NameUnresolved,
        Cause::Beats,
        Cause::BeatsOverdue,
        Cause::SessionEnded,
        Cause::BeatsUnheard,
        Cause::RestartAnnounced,
        Cause::KnownAlive,
        Cause::Removed,
        Cause::Discovered,
        Cause::Late(1_200),
        Cause::CpuLoad(9_510),
        Cause::MemoryUsed(9_730),
        Cause::Missed(1),
        Cause::Missed(3),
        Cause::Rejected(3, RejectionReason::Port, None),
        Cause::NoNeighbour(3),
        Cause::RepliesOverdue(3),
        Cause::Failed(redirected),
        Cause::Failed(Failure::Status(404).into()),
        Cause::PingsBlocked(3, "app".into()),
        Cause::ServiceSilent("postgres".into()),
        dead(&[("app", false), ("cron", false), ("postgres", false)]),
        dead(&[("nginx", true), ("app", false)]),
        Cause::HostSilent("postgres".into()),
        Cause::ReachableFrom(1, 3),
        Cause::TooFewHeard(1, 3),
        Cause::TooFewJudge(1, 3),
        Cause::FailureReported("postgres".into()),
        Cause::ReachedFrom(["db-1", "web-7"].map(Arc::from).into()),
        Cause::ReachedFrom(Arc::default()),
        Cause::Behind("tor-r7".into()),
        Cause::Behind("".into()),
        Cause::MassFailure("".into()),
        Cause::MaintenanceBegins((None, "until each host is up: a new disk".into()).into()),
        Cause::MaintenanceEnds("a new disk".into()),
        Cause::FleetChanged("1 target added, 2 removed".into()),
        Cause::WrongKey(Cause::Missed(3).into()),
        Cause::Traced((Cause::Missed(3), PathEnd::Host(router)).into()),
    ];
    let traced = |end| Cause::Traced((Cause::Missed(3), end).into());
    causes.extend(path_ends(router).into_iter().map(traced));
    causes.extend(RejectionReason::ALL.map(|reason| Cause::Rejected(3, reason, Some(router))));
    let failures = (0..100).map_while(Failure::from_number);
    causes.extend(failures.map(|failure| Cause::Failed(failure.into())));
    let kinds = (1..).map(CheckFailureKind::from_number);
    causes.extend(kinds.take_while(|&kind| kind != CheckFailureKind::Other).map(|kind| {
        let number = match kind {
            CheckFailureKind::TimedOut | CheckFailureKind::OldFile => 60_000,
            CheckFailureKind::HttpStatus => 503,
            _ => 2,
        };
        checked(kind, number, "")
    }));
    causes
}

fn path_ends(router: IpAddr) -> Vec<PathEnd> {
    let next = IpAddr::from([10, 0, 1, 1]);
    every! {
        PathEnd::Start(_) => [PathEnd::Start(router)],
        PathEnd::After { .. } => [
            PathEnd::After { router, hop: 3, before: None },
            PathEnd::After { router, hop: 3, before: Some((5, next)) },
        ],
        PathEnd::Rejected(..) => [PathEnd::Rejected(router, RejectionReason::Network)],
        PathEnd::Loop { .. } => [PathEnd::Loop { router, hop: 3, through: next }],
        PathEnd::Host(_) => [PathEnd::Host(next)],
    }
}
