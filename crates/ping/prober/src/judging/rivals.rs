//! Tells a renamed host from a rival: another listed host that has taken over a target's address.
//!
//! A monitor forgets that a target has used its own name when the target gets another name, group
//! or address. Across a restart, it remembers that only for the hosts that are down.

use probe_common::{
    host::short_identity,
    index::TargetIndex,
    row::{PingAnswer, Row},
};

use crate::context::Context;

/// Returns the answer to a ping, unless a rival gave it.
///
/// The receiver does not know the inventory, so it records a rival's first pong. This function
/// has it refuse the following ones, for as long as the rival is listed.
#[inline]
pub(super) fn own_answer(
    context: &Context,
    target: TargetIndex,
    row: &Row,
    seq: u32,
) -> PingAnswer {
    let answer = row.answer(seq);
    // The usual case must not cost another cache miss.
    if answer != PingAnswer::None && context.fleet.shared_addresses().is_empty() {
        return answer;
    }
    let check = &context.observed.table.hosts()[target];
    if check.other_name().is_none() {
        return answer;
    }
    let rival = rival_of(context, target);
    check.refuse_only(rival);
    rival.map_or(answer, |_| PingAnswer::None)
}

/// Returns the short identity in a target's last pong, if it is that of a rival.
pub(crate) fn rival_of(context: &Context, index: TargetIndex) -> Option<u32> {
    let other = context.observed.table.hosts()[index].other_name()?;
    let target = context.fleet.target(index)?;
    let hosts = [short_identity(&target.host()), other];
    let shared = context.fleet.shared_addresses();
    shared.are_rivals(target.address?.ip(), hosts).then_some(other)
}
