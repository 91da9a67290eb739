//! What the tracker does for monitors of older releases, and for the incidents that they opened.

use crate::Incident;

/// Stands for the hosts of elastic groups among the shared members. Monitors of 0.10.0 send and
/// expect this key.
pub const ELASTIC_HOSTS: u64 = 1;

/// Returns for how many hosts an incident has paged. Release 0.2.0 did not record that, and the
/// incident's past growth must not page now.
pub fn paged_hosts(incident: &Incident) -> u32 {
    match incident.headline.count {
        0 => incident.peak,
        count => count,
    }
}
