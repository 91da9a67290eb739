//! Decides when a follower sends a message about an incident in place of the leader. Pure.
//!
//! The leader may lack the incident's hosts, or its way to the receiver. A message that only waits
//! for a slow receiver stays with the leader, so a healthy cluster sends it once.

use std::{collections::HashMap, time::Duration};

use heartprobe_incidents::Severity;
use heartprobe_time::Moment;

use crate::{
    ActionEvent, ActionPhase, Orders,
    orders::{delivery::FailureKind, shared_orders::TargetOrders},
};

/// How long a message is left to the leader.
const DELAY: Duration = Duration::from_secs(15);
/// Followers step in one after the other, so that usually only one of them has to. They can take
/// three seconds to agree on an incident.
const STAGGER: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct Backup {
    /// This monitor's place among the followers; `None` if it backs up nobody.
    pub place: Option<u32>,
    /// Since when the start or end of each incident has been undelivered.
    undelivered: HashMap<(String, ActionPhase), Moment>,
    /// By incident, the id of the message that this monitor has written.
    written: HashMap<String, String>,
}

impl Backup {
    /// Takes the messages that are `due` and that no monitor has written, and returns those that
    /// this monitor is to write at `now`.
    pub fn take(
        &mut self,
        mut due: Vec<ActionEvent>,
        orders: &Orders,
        first_heard: impl Fn(&str) -> Option<Moment>,
        now: Moment,
    ) -> Vec<ActionEvent> {
        due.retain(|event| event.is_final() || self.is_first_page(event, orders));
        let before = std::mem::take(&mut self.undelivered);
        for message in due.iter().chain(orders.next_waiting()).map(key) {
            // Followers can adopt an incident a ping apart, which would cancel their stagger.
            let heard = || {
                first_heard(&message.0)
                    .filter(|&at| message.1 == ActionPhase::Start && now < at + 2 * STAGGER)
            };
            let since = before.get(&message).copied().or_else(heard).unwrap_or(now);
            self.undelivered.insert(message, since);
        }
        self.written.retain(|incident, _| {
            orders.started().chain(orders.next_waiting()).any(|started| started.target == *incident)
        });
        due.retain(|event| self.is_overdue(event, now));
        self.written.extend(due.iter().map(|event| (event.target.clone(), event.id.clone())));
        due
    }

    /// Returns whether this monitor may send the next of these orders at `now`.
    pub fn may_send(&self, orders: &TargetOrders, now: Moment) -> bool {
        orders.waiting.front().is_some_and(|next| {
            let is_own = self.written.get(&next.target) == Some(&next.id);
            (is_own || orders.has_failed) && self.is_overdue(next, now)
        })
    }

    /// A receiver may refuse only this follower, so its message must stay queued for the others.
    pub fn classify(&self, failure: FailureKind) -> FailureKind {
        if self.place.is_some() && !failure.is_retryable() {
            FailureKind::Transient
        } else {
            failure
        }
    }

    fn is_first_page(&self, event: &ActionEvent, orders: &Orders) -> bool {
        let notice = event.incident.as_ref();
        event.action == ActionPhase::Start
            && notice.is_some_and(|notice| {
                notice.report.severity == Severity::Critical && !notice.update
            })
            && !orders.is_accepted(&event.subject())
            // A receiver that refuses every monitor would otherwise be asked for ever.
            && !self.written.contains_key(&event.target)
    }

    fn is_overdue(&self, event: &ActionEvent, now: Moment) -> bool {
        let since = self.undelivered.get(&key(event)).zip(self.place);
        since.is_some_and(|(&since, place)| now >= since + DELAY + STAGGER * place)
    }
}

fn key(event: &ActionEvent) -> (String, ActionPhase) {
    (event.target.clone(), event.action)
}
