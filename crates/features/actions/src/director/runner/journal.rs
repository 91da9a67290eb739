//! Keeps a rule's orders in step with those on disk and on the other monitors of a cluster.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::{Duration, SystemTime},
};

use heartprobe_live::events::Subject;
use heartprobe_time::Moment;

use crate::{
    ActionEvent, ActionPhase, ActionRule, Orders, Trigger,
    orders::shared_orders::{ReceiverId, SharedOrders, TargetOrders},
};

/// One rule's part of the shared orders.
pub struct Journal {
    shared: Arc<SharedOrders>,
    /// Sequence number of the last shared change that was processed.
    seen: u64,
    /// Whether the orders differ from those on disk.
    is_dirty: bool,
}

impl Journal {
    pub const fn new(shared: Arc<SharedOrders>) -> Self {
        Self { shared, seen: 0, is_dirty: false }
    }

    /// Returns for how long a state must last until the rule acts, ns.
    pub fn wait(&self, rule: &ActionRule) -> u64 {
        rule.wait.max(self.shared.least_wait()).as_nanos() as u64
    }

    /// Adopts the orders of other monitors, and of this one before its restart. `adopted` gets each subject, and the start of its
    /// action unless that has ended.
    pub fn pull(
        &mut self,
        rule: &ActionRule,
        orders: &mut Orders,
        now: Moment,
        mut adopted: impl FnMut(Subject, Option<Moment>),
    ) {
        for change in self.shared.changes(&mut self.seen) {
            let newest = &change.orders.newest;
            if change.is_own || *newest.rule != *rule.name {
                continue;
            }
            let since = (newest.action == ActionPhase::Start).then(|| {
                let decided = humantime::parse_rfc3339(&newest.time).ok();
                let age =
                    decided.and_then(|decided| SystemTime::now().duration_since(decided).ok());
                now.saturating_sub(age.unwrap_or_default().as_nanos() as u64)
            });
            let subject = newest.subject();
            let repeat_in = repeat_in(rule, &change.orders, now);
            let theirs = Arc::unwrap_or_clone(change.orders);
            if orders.take_over(theirs, repeat_in, now) {
                adopted(subject, since);
                self.is_dirty = true;
            }
        }
    }

    /// Merges orders that were read late, and has the result saved even while the rule is held.
    pub fn add_stored(&mut self, stored: Vec<TargetOrders>) {
        for orders in stored {
            self.shared.merge(orders);
        }
        self.is_dirty = true;
    }

    /// Returns whether an order is about an incident whose end some monitor has decided to report.
    pub fn is_final(&self, event: &ActionEvent) -> bool {
        self.shared.is_final(&event.rule, event.subject())
    }

    /// Publishes the orders that have changed. Those of a retired rule stay private, because a new rule may have its name.
    pub fn push(&mut self, rule: &ActionRule, orders: &mut Orders, is_retired: bool, now: Moment) {
        for orders in orders.take_changes() {
            let is_private = is_retired || self.is_only_logged(rule, &orders);
            // A successor needs the time of each repetition, to plan the next one.
            let is_news = rule.repeat.is_some() && !is_idempotent(rule) && orders.is_in_effect();
            self.is_dirty |= is_private || self.shared.record_as(orders, is_news, now);
        }
    }

    /// Followers would take the page of a dry run for delivered. A restart publishes all saved
    /// orders, though, and these need their ends.
    fn is_only_logged(&self, rule: &ActionRule, orders: &TargetOrders) -> bool {
        rule.dry_run
            && rule.is_pager()
            && self
                .shared
                .get(&rule.name, orders.newest.subject())
                .is_none_or(|known| known.accepted_by != Some(ReceiverId::DRY_RUN))
    }

    /// Has a new order saved, but not published before its first attempt has ended.
    pub fn withhold(&mut self, orders: &mut Orders, subject: &Subject) {
        orders.withhold(subject);
        self.is_dirty = true;
    }

    /// Shows the API which incidents the orders of an earlier one stand for.
    pub fn show_continued(&self, rule: &ActionRule, continued: &HashMap<String, String>) {
        self.shared.continued.set(&rule.name, continued.clone());
    }

    /// Withdraws the orders of a rule that was removed.
    pub fn forget(&self, rule: &ActionRule, now: Moment) {
        self.shared.forget(&rule.name, now);
    }

    /// Returns the content of the rule's file, if it has changed since the last call.
    pub fn save(
        &mut self,
        rule: &ActionRule,
        orders: &Orders,
        is_retired: bool,
    ) -> Option<Vec<TargetOrders>> {
        if !std::mem::take(&mut self.is_dirty) {
            return None;
        }
        if is_retired {
            return Some(orders.left());
        }
        let mut saved = self.shared.of(&rule.name);
        if rule.trigger != Trigger::Verdicts {
            let published: HashSet<_> =
                saved.iter().map(|target_orders| target_orders.newest.subject()).collect();
            let is_withheld =
                |target_orders: &TargetOrders| !published.contains(&target_orders.newest.subject());
            saved.extend(orders.left().into_iter().filter(is_withheld));
        }
        Some(saved)
    }
}

/// Returns whether an early repetition does no harm. HAProxy and Alertmanager even need one, in
/// case they have restarted meanwhile, but a command may restart a service that is still starting.
fn is_idempotent(rule: &ActionRule) -> bool {
    rule.action.default_repeat().is_some()
}

/// Returns how long after `now` the rule repeats these orders, if it does.
fn repeat_in(rule: &ActionRule, orders: &TargetOrders, now: Moment) -> Option<Duration> {
    let repeat = rule.repeat?;
    Some(if is_idempotent(rule) { Duration::ZERO } else { repeat.saturating_sub(orders.age(now)) })
}
