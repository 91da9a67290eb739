//! How monitors tell each other what the leader's actions have done: by messages of the byte 253 and JSON.
//!
//! With `observers: 1`, actions start 3 s later, so that a monitor can first notice its own
//! isolation.

use futures_util::future::BoxFuture;
use heartprobe_cluster::{
    Membership, SILENCE,
    ballot::Ballot,
    json_message,
    topic::{Announcer, Topic, TopicMessage},
};
use heartprobe_time::Moment;
use tokio::sync::watch;

use crate::orders::shared_orders::SharedOrders;

/// The first byte of such a message. No ballot begins with it.
const ORDERS: u8 = 0xfd;

/// What one stream has been told.
struct AnnouncedOrders<'a> {
    orders: &'a SharedOrders,
    changes: watch::Receiver<u64>,
    /// The number of the last change that was sent.
    sent: u64,
}

impl Announcer for AnnouncedOrders<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        self.changes.mark_unchanged();
        let changes = self.orders.changes(&mut self.sent);
        let messages = changes.iter().map(|change| json_message::encode(ORDERS, &*change.orders));
        // Orders for a host with very many labels stay with their monitor.
        messages.filter(|message| message.len() <= Ballot::MOST_BYTES).collect()
    }

    fn changed(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(self.changes.changed().await) })
    }
}

impl Topic for SharedOrders {
    fn join(&self, Membership { members, rules, .. }: &Membership) {
        self.share_among(members.len());
        if members.len() > 1 && rules.quorum.size(rules.observers) == 1 {
            self.wait_for_silence(SILENCE);
        }
    }

    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(AnnouncedOrders { orders: self, changes: self.follow(), sent: 0 })
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        let heard = json_message::decode(ORDERS, message.bytes).transpose()?;
        Ok(heard.map(|heard| self.merge(heard)).is_some())
    }

    fn set_heard(&self, from: usize, until: Moment) {
        Self::set_heard(self, from, until);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use heartprobe_incidents::IncidentKind::{self, Certificate, Down, Unwatched};
    use heartprobe_live::testing::incident;
    use serde_json::json;

    use super::*;
    use crate::{
        ActionPhase, decision::notices::incident_event, orders::shared_orders::TargetOrders,
    };

    /// Returns the orders of the rule `page` for an incident.
    pub fn orders(kind: IncidentKind) -> TargetOrders {
        let mut incident = incident(kind.name());
        incident.headline.kind = kind;
        let newest = incident_event("page", ActionPhase::Start, (&incident).into(), false);
        serde_json::from_value(json!({"newest": newest, "waiting": []})).unwrap()
    }

    #[test]
    fn orders_of_every_known_kind_reach_the_other_monitors() {
        let own = SharedOrders::default();
        let other = SharedOrders::default();
        for kind in [Down, Certificate, Unwatched, IncidentKind::Unknown] {
            own.merge(orders(kind));
        }
        for message in own.announcer(1).news() {
            assert!(other.hear(&TopicMessage::parse(0, &message).unwrap()).unwrap());
        }
        assert_eq!(other.of("page").len(), 3);
    }
}
