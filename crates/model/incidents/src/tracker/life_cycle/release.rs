//! An incident covers only what it has announced. A member that has worked again is released: its
//! next failure is unannounced, unless most members fail again, which is a relapse.

use std::time::Duration;

use probe_common::index::TargetIndex;

use super::recovery;
use crate::{
    Pattern,
    tracker::values::{Clock, Member, MemberId, OpenIncident, Status},
};

#[derive(Default)]
pub struct Refreshed {
    /// The hosts whose claim has changed.
    pub touched: Vec<TargetIndex>,
    /// The members that have just been released. Their clocks must start at zero.
    pub released: Vec<MemberId>,
}

/// Like [`recovery::refresh`], for an incident of hosts or groups.
pub fn refresh(
    open: &mut OpenIncident,
    now: (Clock, u64),
    linger: Duration,
    mut status: impl FnMut(MemberId, &Member) -> Status,
) -> Refreshed {
    let (clock, _) = now;
    let mut statuses: Vec<_> =
        open.members.iter().map(|(&subject, member)| status(subject, member)).collect();
    let failing = statuses.iter().filter(|&&status| status == Status::Failing).count();
    let is_relapse = open.headline().is_single() || 2 * failing > open.incident.peak as usize;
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
            Status::Failing if is_relapse => member.is_released = false,
            Status::Failing if member.is_released => *status = Status::Unannounced,
            // Another kind of outage is never a relapse.
            Status::LessSevere { is_affected: true } if member.is_released => {
                *status = Status::Well;
            }
            _ => {}
        }
    }
    let mut statuses = statuses.into_iter();
    let next = |_, _: &Member| statuses.next().expect("each member has a status");
    Refreshed { touched: recovery::refresh(open, now, linger, next), released }
}
