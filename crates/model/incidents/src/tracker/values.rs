//! The plain values that the stages pass to each other. Lists of hosts are in ascending order.

mod decision;
mod downtime;
mod history;
mod open;
mod row;
mod services;
mod sites;
mod step;
mod topic;

use std::time::Duration;

use heartprobe_fleet::{Class, Fleet};
use probe_common::index::TargetIndex;

pub use self::{
    decision::{Audience, Decision, Recipient, RemovedHost, ShortGroup},
    downtime::Downtime,
    history::{History, Past},
    open::{Cover, OpenIncident, REFERENCES, SEVERAL_GROUPS, count_subjects, recent},
    row::{Check, Debt, FaultId, Reading, Relapse, Review, Row, State, Subject},
    services::{ServiceClock, ServiceClocks},
    sites::{Site, Sites},
    step::{Changes, Clock, Role, START, Step, Times},
    topic::Topic,
};

pub fn class_of(fleet: &Fleet, host: TargetIndex) -> Option<&Class> {
    Some(fleet.class_of(fleet.target(host)?))
}

pub fn group_of(fleet: &Fleet, host: TargetIndex) -> &str {
    let target = fleet.target(host);
    target.map_or("", |target| &fleet.group_of(target).name)
}

pub fn interval_of(fleet: &Fleet, host: TargetIndex) -> Duration {
    class_of(fleet, host).map_or(Duration::ZERO, |class| class.interval)
}

pub fn sort(hosts: &mut Vec<TargetIndex>) {
    // The stable sort merges sorted runs in linear time.
    hosts.sort();
    hosts.dedup();
}

/// Returns whether a sorted list has a host.
pub fn has(hosts: &[TargetIndex], host: TargetIndex) -> bool {
    hosts.binary_search(&host).is_ok()
}
