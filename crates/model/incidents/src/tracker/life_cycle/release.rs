//! An incident covers only what it has announced. A member that has worked again is released: its
//! next failure is unannounced, unless most members fail again, which is a relapse.
//!
//! Hosts get their verdicts seconds apart. So while most members are only silent, the incident
//! covers them for the time being, and they stay released.

use std::time::Duration;

use probe_common::index::TargetIndex;

use super::recovery;
use crate::{
    IncidentKind, Pattern,
    tracker::{
        thresholds::{MAX_VERDICT_WAIT, MIN_SHARED_HOSTS, RELAPSE_SPREAD},
        values::{Claim, Clock, Member, MemberId, OpenIncident, Status},
    },
};

#[derive(Default)]
pub struct Refreshed {
    /// The hosts whose claim has changed.
    pub touched: Vec<TargetIndex>,
    /// The members that have just been released. Their clocks must start at zero.
    pub released: Vec<MemberId>,
}

/// Like [`recovery::refresh`], for an incident of hosts or groups. `verdict_age` returns for how
/// long a failing member has had its verdict; `None` if it is only silent or unknown.
pub fn refresh(
    open: &mut OpenIncident,
    now: (Clock, u64),
    linger: Duration,
    verdict_age: impl Fn(MemberId) -> Option<Duration>,
    mut status: impl FnMut(MemberId, &Member) -> Status,
) -> Refreshed {
    let (clock, _) = now;
    let mut statuses: Vec<_> =
        open.members.iter().map(|(&subject, member)| status(subject, member)).collect();
    let members = || open.members.iter().zip(&statuses);
    let failing = || members().filter(|(_, status)| **status == Status::Failing);
    let is_most =
        |count: usize| open.headline().is_single() || 2 * count > open.incident.peak as usize;
    let may_relapse = is_most(failing().count());
    // The first test saves looking up each host of a dead site.
    let is_relapse = failing().any(|((_, member), _)| member.is_released)
        && is_most(failing().filter(|((subject, _), _)| verdict_age(**subject).is_some()).count());
    // Pings that were lost in the old fault can make a few hosts lossy once more.
    let is_echo = open.headline().kind == IncidentKind::Loss
        && failing().filter(|((_, member), _)| member.is_released).count()
            < MIN_SHARED_HOSTS as usize;
    open.cover_end =
        if may_relapse { Clock::MAX } else { open.cover_end.min(clock + MAX_VERDICT_WAIT) };
    let is_ticket = open.headline().pattern != Pattern::Outage;
    let has_several_groups = open.has_several_groups();
    let mut released = Vec::new();
    for ((&subject, member), status) in open.members.iter_mut().zip(&mut statuses) {
        // A host that the fleet lacks can get no other incident here.
        if is_ticket || matches!(subject, MemberId::Key(_)) && !has_several_groups {
            continue;
        }
        // No step may have come between its expiry and its failure.
        let is_expired = member.well_since.is_some_and(|since| since + linger < clock);
        match *status {
            Status::Well | Status::LessSevere { is_affected: false } if !member.is_released => {
                member.is_released = true;
                released.push(subject);
            }
            Status::Failing if is_expired && !member.is_affected => *status = Status::Well,
            Status::Failing if member.is_released => {
                let has_failed_alone =
                    member.claim == Claim::Leaving && verdict_age(subject) > Some(RELAPSE_SPREAD);
                let is_covered =
                    may_relapse || is_echo || member.is_affected && clock < open.cover_end;
                if has_failed_alone || !is_covered {
                    *status = Status::Unannounced;
                    open.is_changed |= std::mem::take(&mut member.is_affected);
                } else {
                    member.is_released = !is_relapse;
                }
            }
            // Another kind of outage is never a relapse.
            Status::LessSevere { is_affected: true } if member.is_released => {
                *status = Status::Well;
            }
            _ => {}
        }
    }
    let mut statuses = statuses.into_iter();
    let next = |_, _: &Member| statuses.next().expect("each member has a status");
    let touched = recovery::refresh(open, now, linger, next);
    let is_undecided = |member: &Member| member.is_released && member.was_failing;
    if !may_relapse && !is_echo && open.members.values().any(is_undecided) {
        open.review_at(open.cover_end);
    }
    Refreshed { touched, released }
}
