//! Orders as older releases read and write them.
//!
//! Releases up to 0.3.0 close the stream if a message of orders has a kind of incident that they do
//! not know. Those orders travel as a [carried](carry) field, which these releases ignore.
//!
//! The orders of older releases name no receiver in `accepted_by`.

pub mod peer_releases;

use std::sync::Arc;

use heartprobe_cluster::topic::{TopicMessage, carry};
use heartprobe_incidents::Release;
use heartprobe_live::maintenance::Maintenance;
use serde::{Deserialize, Serialize, de::IgnoredAny};

use super::shared_orders::{OrdersChange, SharedOrders, TargetOrders};

#[derive(Serialize)]
struct Carried<'a> {
    orders: &'a TargetOrders,
}

#[derive(Deserialize)]
struct Heard {
    orders: Option<TargetOrders>,
    /// Monitors do not announce their version, but only 0.3.0 and later send this field.
    page_url: Option<IgnoredAny>,
}

impl TargetOrders {
    /// Returns whether an older release can parse these orders.
    pub fn is_readable_by(&self, release: Release) -> bool {
        self.kind().is_none_or(|kind| release.knows(kind))
    }

    /// Returns a message with these orders that every release accepts.
    pub(super) fn as_carried(&self, maintenance: &Maintenance) -> Vec<u8> {
        carry(maintenance, &Carried { orders: self })
    }
}

impl SharedOrders {
    /// Takes in carried orders, and notes what a message reveals of its sender's release.
    pub(super) fn hear_carried(&self, message: &TopicMessage<'_>) {
        if let Some(Heard { orders, page_url }) = message.carried() {
            if page_url.is_some() {
                self.peers.set(message.from, Release::V0_3);
            }
            if let Some(orders) = orders {
                self.merge(orders);
            }
        }
    }

    /// Assumes the oldest release for a monitor that was away, because it may return with that.
    pub(super) fn forget_release(&self, monitor: usize) {
        self.peers.set(monitor, Release::V0_2);
    }

    /// Returns the orders to send again to a peer that has turned out newer than `assumed`.
    pub(super) fn newly_readable(&self, assumed: Release, known: Release) -> Vec<OrdersChange> {
        let mut changes = Vec::new();
        if (assumed, known) == (Release::V0_2, Release::V0_3) {
            changes = self.changes(&mut 0);
            changes.retain(|change| !change.orders.is_readable_by(Release::V0_2));
        }
        changes
    }
}

/// Returns the name of the file for orders that an older release could not parse, or can do
/// without.
pub(super) fn later(name: &str) -> Arc<str> {
    format!("{name}.later").into()
}
