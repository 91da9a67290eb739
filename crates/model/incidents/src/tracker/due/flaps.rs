//! Holds back the symptoms that follow from an outage which has repeated.

use std::time::Duration;

use probe_common::index::TargetIndex;

use super::waiting::Waiting;
use crate::{
    IncidentKind,
    tracker::{
        inventory::change::FleetChange,
        thresholds::FLAP_DECAY,
        values::{Clock, has},
    },
};

/// Hosts whose incident has reported that they went down repeatedly. The less severe symptoms that
/// this causes need no incident.
#[derive(Debug)]
struct Flap {
    /// In ascending order.
    hosts: Vec<TargetIndex>,
    last: Clock,
}

#[derive(Debug, Default)]
pub struct Flaps(Vec<Flap>);

impl Flaps {
    /// Notes the hosts of each incident that has just `repeated`, and forgets old ones.
    pub fn update(&mut self, repeated: Vec<Vec<TargetIndex>>, clock: Clock) {
        self.0.retain(|flap| clock < flap.last + FLAP_DECAY);
        for hosts in repeated {
            self.0.retain(|flap| flap.hosts != hosts);
            self.0.push(Flap { hosts, last: clock });
        }
    }

    pub fn follow(&mut self, change: &FleetChange) {
        for flap in &mut self.0 {
            flap.hosts = flap.hosts.iter().filter_map(|&host| change.follow(host)).collect();
            flap.hosts.sort_unstable();
        }
    }

    pub fn hold_back(&self, waiting: &mut Waiting, resolve_after: Duration) {
        for (&host, candidate) in &mut waiting.hosts {
            for flap in self.0.iter().filter(|_| !candidate.topic.kind.is_outage()) {
                let until = match candidate.topic.kind {
                    IncidentKind::Flapping => flap.last + FLAP_DECAY,
                    _ => flap.last + resolve_after,
                };
                if until > candidate.hold && has(&flap.hosts, host) {
                    candidate.hold = until;
                }
            }
        }
    }
}
