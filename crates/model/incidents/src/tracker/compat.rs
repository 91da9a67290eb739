//! Reads what monitors of older releases send, and the incidents that they opened.

use crate::Incident;

/// Monitors of 0.11.0 send this key among the shared members. It stands for no host.
pub const ELASTIC_HOSTS: u64 = 1;

/// Returns for how many hosts an incident has paged. Release 0.2.0 did not record that, and the
/// incident's past growth must not page now.
pub fn paged_hosts(incident: &Incident) -> u32 {
    match incident.headline.count {
        0 => incident.peak,
        count => count,
    }
}
