//! Reads the orders that release 0.10.0 sends as a [carried](heartprobe_cluster::topic::carry)
//! field. It sends all orders for `unwatched` incidents that way.

use heartprobe_cluster::topic::TopicMessage;
use serde::Deserialize;

use super::shared_orders::{SharedOrders, TargetOrders};

#[derive(Deserialize)]
struct Carried {
    orders: TargetOrders,
}

impl SharedOrders {
    pub(super) fn hear_carried(&self, message: &TopicMessage<'_>) {
        if let Some(Carried { orders }) = message.carried() {
            self.merge(orders);
        }
    }
}
