//! What is to be done for each target: retried until it succeeds or is refused, and in order for
//! each target. The page for an open incident is retried even after a refusal. Pure.
//!
//! The first success at a receiver makes all its waiting messages due. New incidents go first, the
//! most severe and largest of them before the others.
//!
//! If a reload changes `repeat`, the new value applies from the next run of an action. So an action
//! that began without `repeat` is not repeated until the monitor restarts.

mod continued;
pub mod delivery;
pub mod event;
pub mod pace;
pub mod sample;
mod scheduled;
pub mod shared_orders;
pub mod storage;
pub mod topic;

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use heartprobe_live::events::Subject;
use heartprobe_time::Moment;
use probe_common::siphash::identity;

use self::scheduled::ScheduledOrders;
pub use self::scheduled::Urgency;
use crate::{
    ActionEvent, ActionPhase, MessageFormat,
    orders::{
        delivery::{Failure, FailureKind},
        shared_orders::{AdminState, ReceiverId, TargetOrders},
    },
};

/// The delay before the first retry. It doubles with each further one.
const FIRST_RETRY: Duration = Duration::from_secs(1);

/// The longest time between two attempts.
const MAX_RETRY: Duration = Duration::from_mins(5);

/// After so many attempts, which take some six hours, an order is given up. The start of a
/// webhook or a pager is retried for as long as the outage lasts.
const MAX_ATTEMPTS: u32 = 100;

/// The maximum number of attempts while another rule waits for these orders.
const MAX_HURRIED_ATTEMPTS: u32 = 5;

/// A rule keeps orders for so many targets at a time, which bounds memory and disk.
const MAX_TARGETS: usize = 10_000;

/// For how long an end is repeated, where that is needed. Prometheus does the same.
const END_REPEATED: Duration = Duration::from_mins(15);

/// How long the news of a delivery can take to reach the other monitors.
const REPLICATION: Duration = Duration::from_secs(5);

/// When an order is due that is not to be tried again.
const NEVER: Moment = Moment(u64::MAX);

/// The orders of one rule.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Orders {
    all: BTreeMap<Subject, ScheduledOrders>,
    /// The maximum number of pending orders per target; older ones are dropped. With 0, only the newest order matters.
    depth: usize,
    /// Whether every change is delivered. Otherwise a newer order supersedes a pending start.
    delivers_all: bool,
    /// After so many attempts an order is given up.
    most_attempts: u32,
    /// The receiver of a webhook or a pager.
    receiver: Option<ReceiverId>,
    /// Whether ends are repeated, too.
    repeats_ends: bool,
    /// Whether another monitor has delivered a message that failed here.
    is_rescued: bool,
    /// How many messages have not reached the receiver since the last success.
    failures: u32,
    /// Whether an action has been decided that is not saved yet.
    has_new_start: bool,
}

/// A receiver that throttles this monitor has been reached.
const fn is_unreached(result: Result<(), FailureKind>) -> bool {
    matches!(result, Err(FailureKind::Transient | FailureKind::Gateway))
}

/// What became of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderFate {
    /// It succeeded.
    Done,
    /// It failed, and is tried again.
    Failed,
    /// It failed too often.
    GivenUp,
    /// It failed, and is not tried again because newer ones wait.
    Dropped,
    /// It failed, and no retry can help.
    Refused,
}

impl OrderFate {
    /// The value of the `result` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Failed => "failed",
            Self::GivenUp => "given-up",
            Self::Dropped => "dropped",
            Self::Refused => "refused",
        }
    }
}

impl Orders {
    /// Creates a list in which up to `depth` orders wait for each target, also outdated ones if it `delivers_all`.
    pub const fn new(depth: usize, delivers_all: bool) -> Self {
        Self {
            all: BTreeMap::new(),
            depth,
            delivers_all,
            most_attempts: MAX_ATTEMPTS,
            receiver: None,
            repeats_ends: false,
            is_rescued: false,
            failures: 0,
            has_new_start: false,
        }
    }

    /// Continues at `now` with the receiver of a new configuration, which may have corrected a key or token: failed orders are
    /// tried at once, and refused starts again.
    pub fn configure(&mut self, receiver: ReceiverId, repeats_ends: bool, now: Moment) {
        self.receiver = Some(receiver);
        self.repeats_ends = repeats_ends;
        for scheduled in self.all.values_mut() {
            if !scheduled.orders.waiting.is_empty() {
                scheduled.due = scheduled.due.min(now);
            }
            if scheduled.is_unheard(self.receiver) {
                scheduled.owe(now);
            }
        }
    }

    /// Limits retries to about 15 seconds, because another rule waits for these orders.
    pub const fn hurry(&mut self) {
        self.most_attempts = MAX_HURRIED_ATTEMPTS;
    }

    /// Returns whether the orders of another rule wait for these.
    pub const fn is_hurried(&self) -> bool {
        self.most_attempts == MAX_HURRIED_ATTEMPTS
    }

    /// Derives the id of an end from that of its start, which is on disk. An end that is decided
    /// again after a kill, or by the next leader, then has the same id.
    pub fn identify_end(&self, event: &mut ActionEvent) {
        if event.action == ActionPhase::End
            && let Some(scheduled) = self.all.get(&event.subject())
            && scheduled.orders.newest.action == ActionPhase::Start
        {
            let id = identity(&format!("end of {}", scheduled.orders.newest.id));
            event.id = format!("{id:016x}");
        }
    }

    /// Adds an order at `now`. Returns how many were dropped for it.
    pub fn add(&mut self, event: ActionEvent, now: Moment) -> usize {
        let subject = event.subject();
        if self.all.len() >= MAX_TARGETS && !self.all.contains_key(&subject) {
            return 1;
        }
        self.has_new_start |= event.action == ActionPhase::Start;
        let scheduled = self.all.entry(subject).or_insert_with(|| {
            let orders = TargetOrders {
                newest: event.clone(),
                waiting: VecDeque::new(),
                at: 0,
                seen: 0,
                by: 0,
                operator_state: AdminState::Ready,
                accepted_by: (self.receiver.is_some() || event.incident.is_some())
                    .then_some(ReceiverId::NOBODY),
                has_failed: false,
            };
            ScheduledOrders {
                has_begun: event.action == ActionPhase::End,
                ..ScheduledOrders::new(orders, now)
            }
        });
        scheduled.is_owed = false;
        if self.repeats_ends {
            scheduled.kept_until = now + END_REPEATED.as_nanos() as u64;
        }
        // A new order does not inherit the backoff of an older one.
        scheduled.due = now;
        scheduled.reset_attempts();
        scheduled.has_changed = true;
        let orders = &mut scheduled.orders;
        orders.newest = event.clone();
        orders.waiting.push_back(event);
        let count = orders.waiting.len();
        let running = orders.waiting.pop_front_if(|_| scheduled.is_running);
        if !self.delivers_all {
            drop_outdated(orders, scheduled.has_begun);
        }
        let excess = orders.waiting.len().saturating_sub(self.depth);
        orders.waiting.drain(..excess);
        if let Some(running) = running {
            orders.waiting.push_front(running);
        }
        let dropped = count - orders.waiting.len();
        if self.depth == 0 { 0 } else { dropped }
    }

    /// Continues at `now` with what another monitor has done for a target, or this one before its restart. An order that still
    /// holds is repeated after `repeat_in`. Returns `false` if they were not adopted, because an order for the target is being
    /// carried out here.
    pub fn take_over(
        &mut self,
        mut orders: TargetOrders,
        repeat_in: Option<Duration>,
        now: Moment,
    ) -> bool {
        let subject = orders.newest.subject();
        let has_failed = self.all.get(&subject).is_some_and(|known| known.orders.has_failed);
        let is_rescue = has_failed && orders.waiting.is_empty();
        if let Some(known) = self.all.get_mut(&subject).filter(|known| known.is_running) {
            if is_rescue {
                known.rescue = Some(orders.clone().into());
            }
            if orders.is_final() && known.next().action == ActionPhase::Start {
                // The start may still arrive, so an end has to follow it.
                known.orders.waiting.truncate(1);
                known.orders.waiting.push_back(orders.newest.clone());
                known.orders.newest = orders.newest;
                known.is_obsolete = true;
                known.owes_end = true;
                known.orders.has_failed = true;
            }
            return false;
        }
        self.is_rescued |= is_rescue;
        if let Some(known) = self.all.get_mut(&subject)
            && orders.is_final()
            // A failover must not run twice, and would wait until this monitor leads again.
            && self.receiver.is_some()
            && !known.orders.is_done()
            && known
                .started
                .is_some_and(|at| known.owes_end || now < at + REPLICATION)
        {
            known.orders.waiting = [orders.newest.clone()].into();
            known.orders.newest = orders.newest;
            known.due = now;
            known.owes_end = true;
            known.orders.has_failed = true;
            return false;
        }
        if orders.is_done() {
            self.all.remove(&subject);
            return true;
        }
        if !self.delivers_all {
            drop_outdated(&mut orders, true);
        }
        // Otherwise a leader with a wrong URL would have its followers page endlessly.
        let is_settled = is_rescue && orders.accepted_by != Some(ReceiverId::NOBODY);
        let due = if orders.waiting.is_empty() { repetition(repeat_in, now) } else { now };
        let mut scheduled = ScheduledOrders {
            has_begun: true,
            is_inherited: true,
            started: self.all.get(&subject).and_then(|known| known.started),
            ..ScheduledOrders::new(orders, due)
        };
        if !is_settled && scheduled.orders.waiting.is_empty() && scheduled.is_unheard(self.receiver)
        {
            scheduled.owe(now);
        }
        self.all.insert(subject, scheduled);
        true
    }

    /// Returns what has changed since the last time, except by [`Orders::take_over`], and forgets what is done.
    pub fn take_changes(&mut self) -> Vec<TargetOrders> {
        let changed = self.all.values_mut().filter_map(|scheduled| {
            std::mem::take(&mut scheduled.has_changed).then(|| scheduled.orders.clone())
        });
        let changed = changed.collect();
        self.all.retain(|_, scheduled| {
            !scheduled.orders.is_done() || scheduled.due < scheduled.kept_until
        });
        changed
    }

    /// Returns up to `room` messages to be sent at `now`, with the most urgent of the orders that `may_start`. A message has one
    /// order, and as many more as its `format` can join. Each order is to be answered with [`Orders::finish`].
    pub fn start_messages(
        &mut self,
        room: usize,
        may_start: impl Fn(&TargetOrders) -> bool,
        format: Option<&MessageFormat>,
        now: Moment,
    ) -> Vec<Vec<ActionEvent>> {
        if room == 0 {
            return Vec::new();
        }
        let due = self.all.values_mut();
        let mut due: Vec<_> = due.filter(|scheduled| scheduled.is_due(now)).collect();
        due.sort_by_key(|scheduled| scheduled.urgency());
        let capacity = format.map_or(0, MessageFormat::capacity);
        let mut messages = Vec::<Vec<_>>::new();
        let mut used = 0;
        for scheduled in due.into_iter().filter(|due| may_start(&due.orders)) {
            let event = scheduled.next().clone();
            let size = match format {
                Some(format) if !scheduled.is_refused => format.size(&event),
                _ => capacity + 1,
            };
            let is_last = messages.len() == room;
            match messages.last_mut() {
                Some(message) if used + size <= capacity => {
                    message.push(event);
                    used += size;
                }
                _ if is_last => break,
                _ => {
                    messages.push(vec![event]);
                    used = size;
                }
            }
            scheduled.is_running = true;
            scheduled.has_begun = true;
            let orders = &mut scheduled.orders;
            if orders.waiting.is_empty() {
                orders.waiting.push_back(orders.newest.clone());
            }
        }
        messages
    }

    /// Makes the orders that have failed due at `now`, because their receiver has taken another.
    pub fn wake(&mut self, now: Moment) {
        for scheduled in self.all.values_mut() {
            scheduled.wake(now);
        }
    }

    /// Returns the urgency of the first order that is due at `now`.
    pub fn urgency(&self, now: Moment) -> Option<Urgency> {
        let due = self.all.values().filter(|scheduled| scheduled.is_due(now));
        due.map(ScheduledOrders::urgency).min()
    }

    /// Counts the result of a message once, however many orders it joins.
    pub fn count_message(&mut self, result: Result<(), FailureKind>) {
        self.failures = match result {
            Ok(()) | Err(FailureKind::Partial) => 0,
            Err(_) => self.failures.saturating_add(is_unreached(result).into()),
        };
    }

    /// Notes at `now` how the order for a target ended. An order that still holds is repeated after `repeat`. `jitter`, from 0
    /// to 1, spreads attempts, so that a receiver that recovers is not flooded.
    pub fn finish(
        &mut self,
        subject: &Subject,
        result: Result<(), FailureKind>,
        repeat: Option<Duration>,
        jitter: f64,
        now: Moment,
    ) -> OrderFate {
        let may_page = self.receiver.is_some() && !self.is_hurried();
        let Some(scheduled) = self.all.get_mut(subject) else {
            return OrderFate::Done;
        };
        let after = |wait: Duration| Moment(now.0.saturating_add(wait.as_nanos() as u64));
        scheduled.is_running = false;
        let rescue = scheduled.rescue.take().filter(|_| result.is_err());
        if let Some(delivered) = rescue {
            if delivered.newest.id == scheduled.orders.newest.id {
                self.take_over(*delivered, repeat, now);
                return OrderFate::Failed;
            }
            scheduled.is_obsolete |= delivered.newest.id == scheduled.next().id;
        }
        let is_start = scheduled.next().action == ActionPhase::Start;
        // Repetitions bring a start to the other instances. An end is retried until each has it, or the alert would go on there.
        let result = match result {
            Err(FailureKind::Partial) if is_start => Ok(()),
            result => result,
        };
        let waiting = &mut scheduled.orders.waiting;
        let is_open_page =
            may_page && waiting.iter().all(|order| order.action == ActionPhase::Start);
        let is_outdated = std::mem::take(&mut scheduled.is_obsolete)
            || waiting.len() > self.depth
            || !self.delivers_all && waiting.len() > 1 && waiting[0].action == ActionPhase::Start;
        // A proxy may refuse everything for a while. A newer message takes the place of this one.
        let is_refused_page = result.is_err_and(|kind| !kind.is_retryable())
            && is_open_page
            && waiting.len() == 1
            && waiting[0].incident.is_some();
        if (is_refused_page || result.is_err_and(FailureKind::is_retryable))
            && !is_outdated
            && (scheduled.attempts + 1 < self.most_attempts || is_open_page)
        {
            let doubled = FIRST_RETRY * (1 << scheduled.attempts.min(16));
            let longest = repeat.unwrap_or(MAX_RETRY).min(MAX_RETRY);
            scheduled.attempts += 1;
            scheduled.due = after(doubled.min(longest).mul_f64(0.5 + jitter / 2.0));
            scheduled.is_refused = is_refused_page;
            if is_refused_page {
                scheduled.mark_failed();
            } else if is_unreached(result) && scheduled.orders.newest.incident.is_some() {
                scheduled.mark_failed();
                // The messages in the queue would otherwise fail one timeout after the other.
                if self.receiver.is_some() && self.failures > 1 {
                    self.all.values_mut().for_each(ScheduledOrders::mark_failed);
                }
            }
            return OrderFate::Failed;
        }
        waiting.pop_front();
        scheduled.due = if waiting.is_empty() { repetition(repeat, now) } else { now };
        scheduled.reset_attempts();
        scheduled.failed = None;
        scheduled.has_changed = true;
        if is_start && result.is_err() {
            scheduled.promote_update();
        }
        scheduled.orders.has_failed &= !scheduled.orders.waiting.is_empty();
        if !is_start {
            scheduled.orders.accepted_by = self.receiver.map(|_| ReceiverId::NOBODY);
        } else if result.is_ok() {
            scheduled.started = Some(now);
            scheduled.orders.accepted_by = self.receiver;
        }
        match result {
            Ok(()) => OrderFate::Done,
            Err(kind) if !kind.is_retryable() => OrderFate::Refused,
            Err(_) if is_outdated => OrderFate::Dropped,
            Err(_) => OrderFate::GivenUp,
        }
    }

    /// Returns the operator's state of a target's server as another monitor or an earlier run recorded it, until an order
    /// succeeds here.
    pub fn inherited(&self, subject: &Subject) -> Option<AdminState> {
        let scheduled = self.all.get(subject)?;
        scheduled.is_inherited.then_some(scheduled.orders.operator_state)
    }

    /// Records the operator's state that a successful order has found. Call it before [`Orders::finish`].
    pub fn set_operator_state(&mut self, subject: &Subject, state: AdminState) {
        if let Some(scheduled) = self.all.get_mut(subject) {
            scheduled.is_inherited = false;
            scheduled.orders.operator_state = state;
        }
    }

    /// Records why the running order has reached nobody, or that it has reached somebody. Call it
    /// before [`Orders::finish`].
    pub(crate) fn set_failure(&mut self, subject: &Subject, failure: Option<&Failure>) {
        if let Some(scheduled) = self.all.get_mut(subject) {
            scheduled.failed =
                failure.map(|failure| (scheduled.next().id.clone(), failure.clone()));
        }
    }

    /// Returns the orders that wait after a failed attempt, each with its own failure.
    pub(crate) fn failures(&self) -> impl Iterator<Item = (&ActionEvent, &Failure)> {
        self.all.values().filter_map(|scheduled| Some((scheduled.next(), scheduled.failure()?)))
    }

    /// Returns the newest order for a target.
    pub fn newest(&self, subject: &Subject) -> Option<&ActionEvent> {
        Some(&self.all.get(subject)?.orders.newest)
    }

    /// Returns whether the receiver has not accepted the start for a subject, and no further attempt is planned.
    pub fn is_unheard(&self, subject: &Subject) -> bool {
        self.all.get(subject).is_some_and(|scheduled| {
            scheduled.orders.waiting.is_empty() && scheduled.is_unheard(self.receiver)
        })
    }

    /// Returns whether such a start gets another chance, after a reload, a restart or a change of the leader.
    pub fn is_owed(&self, subject: &Subject) -> bool {
        self.is_unheard(subject) && self.all[subject].is_owed
    }

    /// Returns whether an order for a subject waits, and none is being carried out.
    pub fn is_queued(&self, subject: &Subject) -> bool {
        self.all
            .get(subject)
            .is_some_and(|queue| !queue.is_running && !queue.orders.waiting.is_empty())
    }

    /// Returns whether any receiver has accepted the start for a subject.
    pub fn is_accepted(&self, subject: &Subject) -> bool {
        self.all
            .get(subject)
            .is_some_and(|queue| queue.orders.accepted_by.is_none_or(ReceiverId::is_real))
    }

    /// Drops the waiting starts of a subject if they `are_needless`. A running one is not retried.
    pub(crate) fn cancel_starts(
        &mut self,
        subject: &Subject,
        are_needless: impl Fn(&TargetOrders) -> bool,
    ) {
        if let Some(queue) = self.all.get_mut(subject).filter(|queue| are_needless(&queue.orders)) {
            queue.orders.waiting.truncate(queue.is_running.into());
            queue.is_obsolete |= queue.is_running;
        }
    }

    /// Keeps a new order from the other monitors until its first attempt has ended.
    pub fn withhold(&mut self, subject: &Subject) {
        if let Some(scheduled) = self.all.get_mut(subject) {
            scheduled.has_changed = false;
        }
    }

    /// Returns whether another monitor has delivered a failed message since the last call.
    pub fn take_rescued(&mut self) -> bool {
        std::mem::take(&mut self.is_rescued)
    }

    /// Returns whether a start has been added since the last call.
    pub fn take_new_start(&mut self) -> bool {
        std::mem::take(&mut self.has_new_start)
    }

    /// Returns the starts that no end has followed.
    pub fn started(&self) -> impl Iterator<Item = &ActionEvent> {
        let newest = self.all.values().map(|scheduled| &scheduled.orders.newest);
        newest.filter(|event| event.action == ActionPhase::Start)
    }

    /// Returns the orders with something left to do, or to end.
    pub fn left(&self) -> Vec<TargetOrders> {
        let all = self.all.values().map(|scheduled| &scheduled.orders);
        all.filter(|orders| !orders.is_done()).cloned().collect()
    }

    /// Returns the first waiting order of each target.
    pub fn next_waiting(&self) -> impl Iterator<Item = &ActionEvent> {
        self.all.values().filter_map(|scheduled| scheduled.orders.waiting.front())
    }

    /// Returns the targets with orders that have not succeeded yet.
    pub fn waiting(&self) -> impl Iterator<Item = &Subject> {
        let all = self.all.iter();
        let waiting = all.filter(|(_, scheduled)| !scheduled.orders.waiting.is_empty());
        waiting.map(|(subject, _)| subject)
    }
}

/// Returns when an order is due that is repeated after `wait`, if at all.
fn repetition(wait: Option<Duration>, now: Moment) -> Moment {
    wait.map_or(NEVER, |wait| Moment(now.0.saturating_add(wait.as_nanos() as u64)))
}

/// Returns whether the next of these orders may be carried out. A start waits until it `still_holds`; an end never waits.
pub fn may_start(orders: &TargetOrders, still_holds: impl Fn(&ActionEvent) -> bool) -> bool {
    let is_end = |event: &ActionEvent| event.action == ActionPhase::End;
    is_end(&orders.newest)
        || orders.waiting.front().is_some_and(is_end)
        || still_holds(&orders.newest)
}

/// Drops the starts that the newest order supersedes. Unless the action `has_begun`, it also drops every end.
fn drop_outdated(orders: &mut TargetOrders, has_begun: bool) {
    let newest = &orders.newest;
    orders.waiting.retain(|order| match order.action {
        ActionPhase::Start => order.id == newest.id,
        ActionPhase::End => has_begun,
    });
}

#[cfg(test)]
mod tests;
