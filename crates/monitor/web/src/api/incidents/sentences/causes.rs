//! An example of every cause.

use std::{net::IpAddr, sync::Arc};

use heartprobe_verdicts::{
    cause::{Cause, DeadService},
    check_failure::{CheckFailure, CheckFailureKind, FailedCheck},
    connection::{FailedProbe, Failure},
    rejection::RejectionReason,
    trace::PathEnd,
};

use super::every;

pub fn all() -> Vec<Cause> {
    let router = IpAddr::from([10, 0, 0, 1]);
    let dead = |services: &[(&str, bool)]| {
        let services = services.iter().map(|&(name, has_failed)| DeadService {
            name: name.into(),
            has_failed,
        });
        Cause::ServicesDead(services.collect())
    };
    let redirected = FailedProbe {
        failure: Failure::Status(503),
        redirected_to: Some("https://login.example.org".into()),
    };
    let checked = |kind, number, output: &str| {
        Cause::ServiceSilent("app".into()).with_checks(vec![FailedCheck {
            service: "app".into(),
            failure: CheckFailure::new(kind, number, b"pg_isready", output.as_bytes()),
        }])
    };
    let mut causes = every! {
        Cause::Checked(_) => [checked(CheckFailureKind::HttpStatus, 503, "disk is full")],
        Cause::NoResult => [Cause::NoResult],
        Cause::Renamed => [Cause::Renamed],
        Cause::Answers => [Cause::Answers],
        Cause::AnotherHost => [Cause::AnotherHost],
        Cause::PortClosed => [Cause::PortClosed],
        Cause::PingsUnsent => [Cause::PingsUnsent],
        Cause::NameUnresolved => [Cause::NameUnresolved],
        Cause::Beats => [Cause::Beats],
        Cause::BeatsOverdue => [Cause::BeatsOverdue],
        Cause::SessionEnded => [Cause::SessionEnded],
        Cause::BeatsUnheard => [Cause::BeatsUnheard],
        Cause::RestartAnnounced => [Cause::RestartAnnounced],
        Cause::KnownAlive => [Cause::KnownAlive],
        Cause::Removed => [Cause::Removed],
        Cause::Discovered => [Cause::Discovered],
        Cause::Late(_) => [Cause::Late(1_200)],
        Cause::CpuLoad(_) => [Cause::CpuLoad(9_510)],
        Cause::MemoryUsed(_) => [Cause::MemoryUsed(9_730)],
        Cause::Missed(_) => [Cause::Missed(1), Cause::Missed(3)],
        Cause::Rejected(..) => [Cause::Rejected(3, RejectionReason::Port, None)],
        Cause::NoNeighbour(_) => [Cause::NoNeighbour(3)],
        Cause::RepliesOverdue(_) => [Cause::RepliesOverdue(3)],
        Cause::Failed(_) => [
            Cause::Failed(redirected),
            Cause::Failed(Failure::Status(404).into()),
        ],
        Cause::PingsBlocked(..) => [Cause::PingsBlocked(3, "app".into())],
        Cause::ServiceSilent(_) => [Cause::ServiceSilent("postgres".into())],
        Cause::ServicesDead(_) => [
            dead(&[("app", false), ("cron", false), ("postgres", false)]),
            dead(&[("nginx", true), ("app", false)]),
        ],
        Cause::HostSilent(_) => [Cause::HostSilent("postgres".into())],
        Cause::ReachableFrom(..) => [Cause::ReachableFrom(1, 3)],
        Cause::TooFewHeard(..) => [Cause::TooFewHeard(1, 3)],
        Cause::TooFewJudge(..) => [Cause::TooFewJudge(1, 3)],
        Cause::FailureReported(_) => [Cause::FailureReported("postgres".into())],
        Cause::ReachedFrom(_) => [
            Cause::ReachedFrom(["db-1", "web-7"].map(Arc::from).into()),
            Cause::ReachedFrom(Arc::default()),
        ],
        Cause::Behind(_) => [Cause::Behind("tor-r7".into()), Cause::Behind("".into())],
        Cause::MassFailure(_) => [Cause::MassFailure("".into())],
        Cause::MaintenanceBegins(_) => [
            Cause::MaintenanceBegins((None, "until each host is up: a new disk".into()).into()),
        ],
        Cause::MaintenanceEnds(_) => [Cause::MaintenanceEnds("a new disk".into())],
        Cause::WrongKey(_) => [Cause::WrongKey(Cause::Missed(3).into())],
        Cause::Traced(_) => [Cause::Traced((Cause::Missed(3), PathEnd::Host(router)).into())],
    };
    let traced = |end| Cause::Traced((Cause::Missed(3), end).into());
    causes.extend(path_ends(router).into_iter().map(traced));
    causes.extend(RejectionReason::ALL.map(|reason| Cause::Rejected(3, reason, Some(router))));
    let failures = (0..100).map_while(Failure::from_number);
    causes.extend(failures.map(|failure| Cause::Failed(failure.into())));
    let kinds = (1..).map(CheckFailureKind::from_number);
    causes.extend(
        kinds
            .take_while(|&kind| kind != CheckFailureKind::Other)
            .map(|kind| {
                let number = match kind {
                    CheckFailureKind::TimedOut | CheckFailureKind::OldFile => 60_000,
                    CheckFailureKind::HttpStatus => 503,
                    _ => 2,
                };
                checked(kind, number, "")
            }),
    );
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
