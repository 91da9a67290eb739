//! What the tracker does for monitors of older releases, and for the incidents that they opened.

use crate::{FleetView, Headline, Incident, Rule};

/// Stands for the hosts of elastic groups among the shared members. Release 0.5.0 drops those
/// hosts, and would end their page with the others. It keeps this key as a host that it lacks,
/// and also saves it as a member.
pub const ELASTIC_HOSTS: u64 = 1;

/// Returns whether a follower may give up its incident for the leader's twin. Releases up to 0.4.0
/// keep the earlier twin. If monitors chose differently, both twins would end.
pub fn may_yield(view: &dyn FleetView) -> bool {
    !view.has_older_peer()
}

/// Returns whether an offer about hosts that never answered is a finding without a pattern, as
/// release 0.4.0 announces it.
pub fn is_ticket_as_finding(offer: &Headline) -> bool {
    offer.rule == Rule::Immediate
}

/// Returns for how many hosts an incident has paged. Release 0.2.0 did not record that, and the
/// incident's past growth must not page now.
pub fn paged_hosts(incident: &Incident) -> u32 {
    match incident.headline.count {
        0 => incident.peak,
        count => count,
    }
}
