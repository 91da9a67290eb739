use std::collections::BTreeSet;

use super::*;
use crate::connection::Failure;

#[test]
fn cause_and_figure_round_trip() {
    let service = |comes| if comes { "web" } else { "db" }.into();
    for cause in [
        Cause::NoResult,
        Cause::Renamed,
        Cause::Answers,
        Cause::Late(4000),
        Cause::CpuLoad(10_000),
        Cause::MemoryUsed(9_001),
        Cause::Missed(65_535),
        Cause::PingsBlocked(2, "web".into()),
        Cause::ServiceSilent("db".into()),
        Cause::HostSilent("db".into()),
        Cause::PingsUnsent,
        Cause::NameUnresolved,
        Cause::Beats,
        Cause::BeatsOverdue,
        Cause::SessionEnded,
        Cause::BeatsUnheard,
        Cause::ReachableFrom(1, 50),
        Cause::FailureReported("db".into()),
        Cause::ReachedFrom(Arc::default()),
        Cause::KnownAlive,
        Cause::RestartAnnounced,
        Cause::PortClosed,
        Cause::Failed(Failure::Refused.into()),
        Cause::Failed(Failure::Status(999).into()),
        Cause::Behind(Arc::default()),
        Cause::MassFailure(Arc::default()),
        Cause::Rejected(8_191, RejectionReason::Other, None),
        Cause::Rejected(3, RejectionReason::Port, None),
        Cause::NoNeighbour(3),
        Cause::AnotherHost,
        Cause::RepliesOverdue(3),
        Cause::TooFewHeard(1, 3),
        Cause::TooFewJudge(2, 5),
    ] {
        let bits = cause.to_bits();
        assert!(bits < 1 << Cause::BITS);
        assert_eq!(Cause::from_bits(bits, service), cause);
    }
    let many = Cause::Missed(u32::MAX).to_bits();
    assert_eq!(Cause::from_bits(many, service), Cause::Missed(65_535));
}

#[test]
fn rejecting_host_is_named() {
    let router = [10, 0, 0, 1].into();
    assert_eq!(
        Cause::Rejected(3, RejectionReason::Host, Some(router)).to_string(),
        "no reply to 3 probes in a row; ICMP error from 10.0.0.1: host unreachable"
    );
}

#[test]
fn hosts_are_listed_in_plain_english() {
    let told = |hosts: &[&str]| {
        let hosts = hosts.iter().map(|&host| host.into()).collect();
        Cause::ReachedFrom(hosts).to_string()
    };
    assert_eq!(told(&["db-1"]), "this monitor cannot reach the host, but db-1 can");
    assert_eq!(
        told(&["db-1", "web-7"]),
        "this monitor cannot reach the host, but db-1 and web-7 can"
    );
    assert_eq!(told(&["a", "b", "c"]), "this monitor cannot reach the host, but a, b and c can");
}

#[test]
fn released_kinds_keep_their_positions_and_codes() {
    let released = "no_result 0, renamed 26, answers 1, late 2, cpu_load 3, memory_used 4, missed 5, \
        rejected 22, no_neighbour 23, replies_overdue 30, another_host 29, port_closed 20, \
        probe_failed 28, pings_blocked 6, service_silent 7, services_dead 7, host_silent 8, \
        pings_unsent 9, name_unresolved 10, beats 11, beats_overdue 12, session_ended 13, \
        beats_unheard 14, reachable_from 15, too_few_heard 24, too_few_judge 25, \
        failure_reported 16, restart_announced 19, reached_from 17, known_alive 18, behind 21, \
        mass_failure 27, removed 0, discovered 0, maintenance_begins 0, maintenance_ends 0";
    let rows = Cause::examples().into_iter().map(|cause| {
        let code = cause.to_bits() & 31;
        format!("{} {code}", cause.kind().name())
    });
    assert_eq!(rows.take(36).collect::<Vec<_>>().join(", "), released);
}

#[test]
fn further_kinds_have_codes_and_names_of_their_own() {
    let causes = Cause::examples();
    for cause in &causes[36..] {
        let decoded = Cause::from_bits(cause.to_bits(), |_| Arc::default());
        assert_eq!(decoded.kind(), cause.kind());
    }
    let names: BTreeSet<_> = causes.iter().map(|cause| cause.kind().name()).collect();
    assert_eq!(names.len(), causes.len());
}

#[test]
fn manual_lists_every_kind() {
    let page = include_str!("../../../../../docs/reference/api.md");
    let (_, table) = page.split_once("| `kind` | the host or service |").unwrap();
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let cells = rows.map(|row| row.split('|').nth(1).unwrap());
    let listed: BTreeSet<_> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    let kinds: BTreeSet<_> = Cause::examples().iter().map(|cause| cause.kind().name()).collect();
    assert_eq!(listed, kinds);
}
