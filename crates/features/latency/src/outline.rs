//! The largest parts of the fleet, which have a graph on the front screen of the web UI.
//!
//! The sampler lists them while it assigns hosts to series, so no request has to visit every host.

use std::collections::{BTreeSet, HashSet};

use heartprobe_fleet::{Fleet, Target};

use crate::Series;

/// The sites and the groups that have hosts on this monitor.
#[derive(Debug, Default)]
pub struct Outline {
    /// The name and the value of the first label of `topology`.
    pub sites: BTreeSet<[String; 2]>,
    /// The groups that have a host without a site.
    pub groups: BTreeSet<String>,
    /// The groups and zones whose delay and loss include HTTP or TLS targets.
    pub with_requests: HashSet<Series>,
}

impl Outline {
    /// Adds the site of a target, or else its group.
    pub fn add(&mut self, fleet: &Fleet, target: &Target, topology: &[String]) {
        if let Some(name) = topology.first()
            && let Some(value) = fleet.label_of(target, name)
        {
            self.sites.insert([name.clone(), value.to_owned()]);
        } else {
            self.groups.insert(fleet.group_of(target).name.to_string());
        }
    }
}
