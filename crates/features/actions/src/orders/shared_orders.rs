//! The delivered and pending orders, replicated to all monitors of a cluster so that a new leader can continue them. A single
//! monitor uses them to continue after a restart.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use heartprobe_incidents::IncidentKind;
use heartprobe_live::events::Subject;
use heartprobe_os::{clock, random};
use heartprobe_time::Moment;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::orders::{
    continued::ContinuedIncidents,
    event::{ActionEvent, ActionPhase},
};

/// The maximum number of finished entries that are kept. They stop a monitor that was away from bringing back old orders.
const MAX_DONE: usize = 1_000;

/// The orders of a rule for one target or service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetOrders {
    /// The newest order, which defines the desired state.
    pub newest: ActionEvent,
    /// The orders that have not been delivered yet, the oldest first.
    pub waiting: VecDeque<ActionEvent>,
    /// When they were changed or last carried out, ms since the Unix epoch.
    #[serde(default)]
    pub at: u64,
    /// The time of the last change by another monitor that the writer knew of; 0: none.
    #[serde(default)]
    pub seen: u64,
    /// The monitor that changed them, by the random id that it chose at its start.
    #[serde(default)]
    pub by: u64,
    /// The state in which an operator has put the server in HAProxy. The end of the action restores it.
    #[serde(default, skip_serializing_if = "AdminState::is_ready")]
    pub operator_state: AdminState,
    /// Who has accepted the start; `None` if an older version wrote these orders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted_by: Option<ReceiverId>,
    /// Whether a waiting message about an incident has failed, so that other monitors should try.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_failed: bool,
}

/// A hash of a webhook's URL and routing key, which are secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReceiverId(pub u64);

impl ReceiverId {
    /// Stands for a start that has not been accepted.
    pub const NOBODY: Self = Self(0);
    /// Stands for a start that was only logged.
    pub const DRY_RUN: Self = Self(1);
    /// Stands for whomever a command pages. Its arguments may differ between monitors.
    pub const COMMAND: Self = Self(2);

    /// Returns whether it names a receiver.
    pub const fn is_real(self) -> bool {
        !matches!(self, Self::NOBODY | Self::DRY_RUN)
    }
}

/// The administrative state of a server in HAProxy, from the least to the most restrictive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AdminState {
    /// It gets requests.
    #[default]
    Ready,
    /// It only finishes its sessions.
    Drain,
    /// It gets nothing.
    Maint,
}

impl AdminState {
    /// Returns HAProxy's word for it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Drain => "drain",
            Self::Maint => "maint",
        }
    }

    /// Returns whether the server gets requests.
    pub const fn is_ready(&self) -> bool {
        matches!(self, Self::Ready)
    }
}

impl TargetOrders {
    /// Returns whether nothing is to be done any more.
    pub fn is_done(&self) -> bool {
        self.waiting.is_empty() && self.newest.action == ActionPhase::End
    }

    /// Returns whether the action has started, and no order waits.
    pub fn is_in_effect(&self) -> bool {
        self.waiting.is_empty() && self.newest.action == ActionPhase::Start
    }

    /// Returns how long before `now` they were changed or carried out; zero if by a clock that is ahead.
    pub fn age(&self, now: Moment) -> Duration {
        Duration::from_millis(unix_millis(now).saturating_sub(self.at))
    }

    /// Returns whether they are about an incident that has ended. An incident never opens again.
    pub fn is_final(&self) -> bool {
        self.newest.is_final()
    }

    fn kind(&self) -> Option<IncidentKind> {
        Some(self.newest.incident.as_ref()?.report.kind)
    }

    /// Returns whether these orders replace `others` for the same target. They do if they are a later version from the same
    /// monitor, or if their monitor knew `others`. If neither monitor knew the other's version, both have led at once; then
    /// unfinished orders win, since ending an action twice does no harm. The end of an incident beats any start, and a delivered
    /// end beats a pending one.
    fn supersede(&self, others: &Self) -> bool {
        let finality = |orders: &Self| orders.is_final().then(|| orders.is_done());
        if finality(self) != finality(others) {
            return finality(self) > finality(others);
        }
        if self.by == others.by {
            return self.at > others.at;
        }
        let rank = |orders: &Self| (!orders.is_done(), orders.at);
        let is_known = others.seen >= self.at;
        self.seen >= others.at || !is_known && rank(self) > rank(others)
    }

    fn key(&self) -> (String, Subject) {
        (self.newest.rule.clone(), self.newest.subject())
    }
}

fn unix_millis(moment: Moment) -> u64 {
    moment.0.wrapping_add(clock::offset()) / 1_000_000
}

/// The orders of all rules.
#[derive(Debug)]
pub struct SharedOrders {
    /// See [`TargetOrders::by`].
    id: u64,
    known: Mutex<KnownOrders>,
    /// The number of the last change.
    last: watch::Sender<u64>,
    pub(crate) continued: ContinuedIncidents,
}

#[derive(Debug, Default)]
struct KnownOrders {
    /// By the number of the last change of each.
    changes: BTreeMap<u64, OrdersChange>,
    /// The numbers, by rule and target.
    numbers: HashMap<(String, Subject), u64>,
    /// For each monitor, until when its orders count as fully received.
    heard: Vec<Moment>,
    /// See [`SharedOrders::wait_for_silence`].
    least_wait: Duration,
}

/// A change of the orders for a target.
#[derive(Clone, Debug)]
pub struct OrdersChange {
    /// Whether it is this monitor's own, made since its start.
    pub is_own: bool,
    /// When another monitor changed them last, as far as this one has heard; 0: never.
    heard: u64,
    /// The orders from then on.
    pub orders: Arc<TargetOrders>,
}

impl Default for SharedOrders {
    fn default() -> Self {
        Self {
            // Without random numbers the later change counts.
            id: random::bytes().map_or(0, u64::from_ne_bytes),
            known: Mutex::default(),
            last: watch::Sender::default(),
            continued: ContinuedIncidents::default(),
        }
    }
}

impl SharedOrders {
    fn known(&self) -> MutexGuard<'_, KnownOrders> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records what this monitor has decided or done at `now`, also if it has only done the same again. Returns whether it is
    /// new.
    pub fn record(&self, orders: TargetOrders, now: Moment) -> bool {
        self.record_as(orders, false, now)
    }

    /// Works like [`Self::record`]. With `is_news`, unchanged orders also count as a change, so
    /// that the time of a repetition is saved and sent to the other monitors.
    pub fn record_as(&self, mut orders: TargetOrders, is_news: bool, now: Moment) -> bool {
        let mut known = self.known();
        orders.at = unix_millis(now);
        orders.by = self.id;
        let mut heard = 0;
        if let Some(change) = known.find(&orders) {
            let before = Arc::make_mut(&mut change.orders);
            // It is later than what was known, also if that was told by a clock that is ahead.
            orders.at = orders.at.max(before.at.saturating_add(1));
            heard = change.heard;
            orders.seen = heard;
            if !is_news
                && before.newest == orders.newest
                && before.waiting == orders.waiting
                && before.operator_state == orders.operator_state
                && before.accepted_by == orders.accepted_by
                && before.has_failed == orders.has_failed
            {
                // This is no new change: only a monitor that reconnects needs it.
                *before = orders;
                return false;
            }
        }
        let change = OrdersChange { is_own: true, heard, orders: Arc::new(orders) };
        self.change(&mut known, change);
        true
    }

    /// Merges what another monitor knows, or what this one knew before its restart.
    pub fn merge(&self, orders: TargetOrders) {
        // This monitor never has such an incident, and would announce that it has ended.
        if orders.kind() == Some(IncidentKind::Unknown) {
            return;
        }
        let mut known = self.known();
        let (heard, before) = match known.find(&orders) {
            Some(change) => {
                change.heard = change.heard.max(orders.at);
                (change.heard, Some(change.clone()))
            }
            None => (orders.at, None),
        };
        match before {
            Some(mut before) if !orders.supersede(&before.orders) => {
                if before.orders.newest.action != orders.newest.action {
                    // The sender may not know it.
                    Arc::make_mut(&mut before.orders).seen = heard;
                    self.change(&mut known, before);
                }
            }
            _ => {
                let change = OrdersChange { is_own: false, heard, orders: Arc::new(orders) };
                self.change(&mut known, change);
            }
        }
    }

    fn change(&self, known: &mut KnownOrders, change: OrdersChange) {
        let number = *self.last.borrow() + 1;
        if let Some(before) = known.numbers.insert(change.orders.key(), number) {
            known.changes.remove(&before);
        }
        let is_done = change.orders.is_done();
        known.changes.insert(number, change);
        if is_done {
            known.evict_done();
        }
        self.last.send_replace(number);
    }

    /// Marks all orders of a rule as done, because the rule was changed or removed.
    pub fn forget(&self, rule: &str, now: Moment) {
        for mut orders in self.of(rule) {
            orders.waiting.clear();
            orders.newest.action = ActionPhase::End;
            self.record(orders, now);
        }
    }

    /// Returns the orders of a rule, also those that are done: after a restart no other monitor may bring them back.
    pub fn of(&self, rule: &str) -> Vec<TargetOrders> {
        let known = self.known();
        let all = known.changes.values().map(|change| &change.orders);
        let of_rule = all.filter(|orders| orders.newest.rule == rule);
        of_rule.map(|orders| (**orders).clone()).collect()
    }

    /// Returns whether any monitor has seen the end of the incident that a rule knows as `subject`.
    pub fn is_final(&self, rule: &str, subject: Subject) -> bool {
        self.get(rule, subject).is_some_and(|orders| orders.is_final())
    }

    /// Returns the orders of a rule for one subject.
    pub fn get(&self, rule: &str, subject: Subject) -> Option<Arc<TargetOrders>> {
        let known = self.known();
        let number = known.numbers.get(&(rule.to_owned(), subject))?;
        Some(known.changes.get(number)?.orders.clone())
    }

    /// Returns what has changed since the change with the number `seen`, and sets that to the last one.
    pub fn changes(&self, seen: &mut u64) -> Vec<OrdersChange> {
        let known = self.known();
        let new = known.changes.range(*seen + 1..);
        let new = new.map(|(_, change)| change.clone()).collect();
        *seen = *self.last.borrow();
        new
    }

    /// Follows the number of the last change.
    pub fn follow(&self) -> watch::Receiver<u64> {
        self.last.subscribe()
    }

    /// Sets the number of monitors in the cluster, including this one.
    pub fn share_among(&self, monitors: usize) {
        self.known().heard = vec![Moment(0); monitors];
    }

    /// Returns whether other monitors know them, too.
    pub fn are_shared(&self) -> bool {
        self.known().heard.len() > 1
    }

    /// Sets a minimum wait for all actions. If one monitor alone can declare a host dead, it needs this time to notice that it is
    /// cut off itself.
    pub fn wait_for_silence(&self, time: Duration) {
        self.known().least_wait = time;
    }

    /// Returns how long a state has to last at least before an action begins.
    pub fn least_wait(&self) -> Duration {
        self.known().least_wait
    }

    /// Records that all orders of another monitor were received. They count as current `until` then.
    pub fn set_heard(&self, monitor: usize, until: Moment) {
        self.known().heard[monitor] = until;
    }

    /// Returns whether this monitor has the current orders of a majority. While it was suspended, others may have acted.
    pub fn are_current(&self, now: Moment) -> bool {
        let heard = &self.known().heard;
        let others = heard.iter().filter(|&&until| now <= until).count();
        others + 1 > heard.len() / 2
    }
}

impl KnownOrders {
    /// Returns what is known of the same rule and target.
    fn find(&mut self, orders: &TargetOrders) -> Option<&mut OrdersChange> {
        let number = self.numbers.get(&orders.key())?;
        self.changes.get_mut(number)
    }

    /// Evicts the oldest finished entries beyond [`MAX_DONE`].
    fn evict_done(&mut self) {
        let done = self.changes.iter();
        let done = done.filter(|(_, change)| change.orders.is_done());
        let done: Vec<u64> = done.map(|(number, _)| *number).collect();
        for number in &done[..done.len().saturating_sub(MAX_DONE)] {
            if let Some(change) = self.changes.remove(number) {
                self.numbers.remove(&change.orders.key());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use heartprobe_fleet::TargetId;

    use super::*;

    fn orders(target: &str, action: ActionPhase, at: u64) -> TargetOrders {
        let id = TargetId { group: "web".into(), target: target.into() };
        TargetOrders {
            newest: ActionEvent::new("drain", action, &Subject::Target(id), SystemTime::now()),
            waiting: VecDeque::new(),
            at,
            seen: 0,
            by: 0,
            operator_state: AdminState::Ready,
            accepted_by: None,
            has_failed: false,
        }
    }

    fn active(orders: &SharedOrders) -> Vec<String> {
        let all = orders.of("drain").into_iter();
        let active = all.filter(|orders| !orders.is_done());
        active.map(|orders| orders.newest.target).collect()
    }

    #[test]
    fn later_change_counts_on_all_monitors() {
        let [one, other] = [SharedOrders::default(), SharedOrders::default()];
        let mut told = 0;
        let mut seen = 0;
        one.merge(orders("a", ActionPhase::Start, u64::MAX - 9));
        one.record(orders("b", ActionPhase::Start, 0), Moment(0));
        let is_own: Vec<bool> = one.changes(&mut seen).iter().map(|change| change.is_own).collect();
        assert_eq!(is_own, [false, true]);
        let pass_on = |told: &mut u64| {
            let changes = one.changes(told);
            for change in &changes {
                other.merge((*change.orders).clone());
            }
            changes.len()
        };
        assert_eq!(pass_on(&mut told), 2);
        assert_eq!(active(&other), ["a", "b"]);

        // Somebody decides later by a clock that is behind.
        one.record(orders("a", ActionPhase::End, 0), Moment(0));
        assert_eq!((pass_on(&mut told), pass_on(&mut told)), (1, 0));
        assert_eq!(active(&other), ["b"]);
        other.merge(orders("a", ActionPhase::Start, 1));
        assert_eq!(active(&other), ["b"], "a monitor that was away knows less");
        one.forget("drain", Moment(0));
        pass_on(&mut told);
        assert!(active(&other).is_empty());
    }

    #[test]
    fn action_that_two_leaders_start_and_end_side_by_side_goes_on() {
        let [one, other, third] = [(); 3].map(|()| SharedOrders::default());
        let tell = |from: &SharedOrders, to: &SharedOrders| {
            for change in from.changes(&mut 0) {
                to.merge((*change.orders).clone());
            }
        };
        one.record(orders("a", ActionPhase::Start, 0), Moment(0));
        tell(&one, &other);
        // Neither knows yet what the other one does.
        other.record(orders("a", ActionPhase::Start, 0), Moment(5_000_000));
        one.record(orders("a", ActionPhase::End, 0), Moment(6_000_000));
        tell(&one, &third);
        assert!(active(&third).is_empty());
        tell(&one, &other);
        tell(&other, &one);
        tell(&other, &third);
        let all = [&one, &other, &third];
        assert!(all.iter().all(|known| active(known) == ["a"]));
        one.record(orders("a", ActionPhase::End, 0), Moment(7_000_000));
        tell(&one, &other);
        tell(&other, &third);
        assert!(all.iter().all(|known| active(known).is_empty()));
    }

    #[test]
    fn monitor_with_old_orders_brings_none_back_after_a_restart_of_all() {
        let restart = |known: &SharedOrders| {
            let restarted = SharedOrders::default();
            let orders = known.of("drain").into_iter();
            orders.for_each(|orders| restarted.merge(orders));
            restarted
        };
        let one = SharedOrders::default();
        one.record(orders("a", ActionPhase::Start, 0), Moment(0));
        let old = restart(&one);
        one.record(orders("a", ActionPhase::End, 0), Moment(5_000_000));
        let one = restart(&one);
        let told = old.of("drain").into_iter();
        told.for_each(|orders| one.merge(orders));
        assert!(active(&one).is_empty());
    }

    #[test]
    fn finished_orders_are_bounded() {
        let known = SharedOrders::default();
        known.record(orders("active", ActionPhase::Start, 0), Moment(0));
        for target in 0..MAX_DONE + 5 {
            known.record(orders(&target.to_string(), ActionPhase::End, 0), Moment(0));
        }
        assert_eq!(known.changes(&mut 0).len(), MAX_DONE + 1);
        assert_eq!(active(&known), ["active"]);
    }

    #[test]
    fn monitor_is_current_while_it_hears_a_majority() {
        let known = SharedOrders::default();
        assert!(known.are_current(Moment(9)), "it is alone");
        known.share_among(5);
        known.set_heard(1, Moment(10));
        assert!(!known.are_current(Moment(9)));
        known.set_heard(2, Moment(12));
        assert!(known.are_current(Moment(10)));
        assert!(!known.are_current(Moment(11)));
    }
}
