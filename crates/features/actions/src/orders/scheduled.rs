//! The orders for one target or incident: when they are due, and how urgent they are.

use std::cmp::Reverse;

use heartprobe_incidents::Severity;
use heartprobe_time::Moment;

use crate::{
    ActionEvent, ActionPhase,
    orders::{
        delivery::Failure,
        shared_orders::{ReceiverId, TargetOrders},
    },
};

/// The priority of an order; the lowest value is sent first. Ties go to the oldest order, or the repetitions for a few targets
/// could use up the rate limit of a slow receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// The first message about an open incident, by its severity and its number of hosts.
    Opening(Reverse<(Severity, u32)>, Moment),
    /// An update, an end, or any order about a target.
    Change(Moment),
    /// A page that the receiver has refused.
    Refused(Moment),
    /// A message about an incident that the receiver has had before.
    Repetition(Moment),
}

/// The orders for one target or service, and when they are due.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct ScheduledOrders {
    pub orders: TargetOrders,
    /// When the first pending order is tried. Without pending orders, when the newest one is repeated.
    pub due: Moment,
    /// The failed attempts of the first pending order.
    pub attempts: u32,
    /// The id of the order whose last attempt reached nobody, and why.
    pub failed: Option<(String, Failure)>,
    /// Whether the receiver has refused that order. It then goes last and alone, because it may be
    /// to blame, and must block no other.
    pub is_refused: bool,
    /// Whether a success at the receiver has lifted a refusal of it before.
    pub was_pardoned: bool,
    /// Whether it is being carried out.
    pub is_running: bool,
    /// Whether the action may have started, possibly on another monitor or before a restart.
    pub has_begun: bool,
    /// Whether they were taken over, and none has succeeded here since.
    pub is_inherited: bool,
    /// Whether they have changed since [`Orders::take_changes`].
    pub has_changed: bool,
    /// Whether the running order is about an incident that has ended meanwhile on another monitor.
    pub is_obsolete: bool,
    /// Whether the start gets another chance, unless the receiver accepts it first.
    pub is_owed: bool,
    /// Until when a delivered end is repeated.
    pub kept_until: Moment,
    /// When this monitor last delivered a start.
    pub started: Option<Moment>,
    /// Whether that start may have overtaken another monitor's end, which must then be repeated.
    pub owes_end: bool,
    /// What another monitor has delivered while an attempt was running here.
    pub rescue: Option<Box<TargetOrders>>,
}

impl ScheduledOrders {
    /// Schedules orders of which none has been tried here.
    pub const fn new(orders: TargetOrders, due: Moment) -> Self {
        Self {
            orders,
            due,
            attempts: 0,
            failed: None,
            is_refused: false,
            was_pardoned: false,
            is_running: false,
            has_begun: false,
            is_inherited: false,
            has_changed: false,
            is_obsolete: false,
            is_owed: false,
            kept_until: Moment(0),
            rescue: None,
            started: None,
            owes_end: false,
        }
    }

    /// Returns the order that is carried out next.
    pub fn next(&self) -> &ActionEvent {
        self.orders.waiting.front().unwrap_or(&self.orders.newest)
    }

    /// Returns why the first pending order still waits, if an attempt has failed here.
    pub fn failure(&self) -> Option<&Failure> {
        let (id, failure) = self.failed.as_ref()?;
        (self.orders.waiting.front()?.id == *id).then_some(failure)
    }

    /// Forgets the attempts so far, because another order is next or has changed the queue.
    pub const fn reset_attempts(&mut self) {
        self.attempts = 0;
        self.is_refused = false;
        self.was_pardoned = false;
    }

    /// Makes a failed order due at `now`, because its receiver works. An order that is refused
    /// again after that is to blame itself, and keeps its backoff from then on.
    pub fn wake(&mut self, now: Moment) {
        if self.is_running || self.failure().is_none() || self.is_refused && self.was_pardoned {
            return;
        }
        self.was_pardoned |= std::mem::take(&mut self.is_refused);
        self.due = self.due.min(now);
    }

    /// Makes the next message the first about its incident, if the receiver has accepted none.
    pub fn promote_update(&mut self) {
        if self.orders.accepted_by == Some(ReceiverId::NOBODY)
            && let Some(notice) =
                self.orders.waiting.front_mut().and_then(|next| next.incident.as_mut())
        {
            notice.update = false;
        }
    }

    pub fn is_due(&self, now: Moment) -> bool {
        !self.is_running && self.due <= now
    }

    pub fn urgency(&self) -> Urgency {
        let is_open = self.orders.newest.action == ActionPhase::Start;
        match &self.next().incident {
            Some(_) if self.orders.waiting.is_empty() => Urgency::Repetition(self.due),
            Some(_) if self.is_refused => Urgency::Refused(self.due),
            Some(notice) if is_open && !notice.update => {
                let report = &notice.report;
                Urgency::Opening(Reverse((report.severity, report.affected)), self.due)
            }
            _ => Urgency::Change(self.due),
        }
    }

    /// Returns whether the receiver of a webhook is known not to have accepted the start.
    pub fn is_unheard(&self, receiver: Option<ReceiverId>) -> bool {
        let receivers = self.orders.accepted_by.zip(receiver);
        self.orders.newest.action == ActionPhase::Start
            && receivers.is_some_and(|(accepted_by, receiver)| accepted_by != receiver)
    }

    /// Lets other monitors try a message that waits here.
    pub fn mark_failed(&mut self) {
        if !self.is_running && !self.orders.waiting.is_empty() {
            self.has_changed |= !std::mem::replace(&mut self.orders.has_failed, true);
        }
    }

    /// Gives the start another chance at `now`. An incident gets a new message instead, with its present figures.
    pub fn owe(&mut self, now: Moment) {
        if self.orders.newest.incident.is_some() {
            self.is_owed = true;
        } else {
            self.due = now;
        }
    }
}
