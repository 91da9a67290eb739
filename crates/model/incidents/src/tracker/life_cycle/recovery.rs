//! Lets the members of an incident recover and leave.

use std::time::Duration;

use probe_common::index::TargetIndex;

use crate::tracker::values::{Claim, Clock, Member, MemberId, OpenIncident, Status};

/// Applies the status of each member at `time`. Members leave when they have been well for
/// `linger`. Returns the hosts whose claim has changed.
pub fn refresh(
    open: &mut OpenIncident,
    (clock, time): (Clock, u64),
    linger: Duration,
    mut status: impl FnMut(MemberId, &Member) -> Status,
) -> Vec<TargetIndex> {
    let mut touched = Vec::new();
    let mut withdrawn = 0;
    let mut has_recovery = false;
    let mut next_expiry = None::<Clock>;
    let mut is_changed = false;
    open.members.retain(|&subject, member| {
        let status = status(subject, member);
        let before = *member;
        member.was_failing = status == Status::Failing;
        member.well_since = match status {
            Status::Failing | Status::Unannounced | Status::Unclear => None,
            _ => member.well_since.or(Some(clock)),
        };
        let expiry = member.well_since.map(|since| since + linger);
        let is_expired = expiry.is_some_and(|expiry| expiry <= clock);
        (member.is_affected, member.claim) = match status {
            Status::Failing => (true, Claim::Explains),
            Status::Unannounced => (member.is_affected, Claim::Leaving),
            Status::LessSevere { is_affected } if is_expired => (is_affected, Claim::Leaving),
            Status::LessSevere { is_affected } => (is_affected, Claim::Explains),
            Status::Unclear => (member.is_affected, Claim::None),
            Status::Well | Status::Starting | Status::Withdrawn => (false, Claim::None),
        };
        if before.is_affected && !member.is_affected {
            withdrawn += u32::from(status == Status::Withdrawn);
            has_recovery |= status != Status::Withdrawn;
        }
        if let MemberId::Host(host) = subject
            && member.claim != before.claim
        {
            touched.push(host);
        }
        if !is_expired {
            next_expiry = next_expiry.into_iter().chain(expiry).min();
        }
        let stays = !is_expired || member.claim == Claim::Leaving;
        is_changed |= !stays || member.is_affected != before.is_affected;
        stays
    });
    open.next_review = next_expiry;
    open.is_changed |= is_changed;
    withdraw(open, withdrawn);
    note_recovery(open, clock);
    if has_recovery && open.recovered.is_some() {
        open.edit().eased = Some(time);
    }
    touched
}

/// Counts affected members that leave without having recovered.
fn withdraw(open: &mut OpenIncident, members: u32) {
    if members > 0 {
        let incident = open.edit();
        incident.withdrawn = (incident.withdrawn + members).min(incident.peak);
    }
}

pub fn note_recovery(open: &mut OpenIncident, clock: Clock) {
    let is_few = 2 * open.count() <= open.incident.peak;
    open.recovered = is_few.then(|| open.recovered.unwrap_or(clock));
}
