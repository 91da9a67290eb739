//! Decides when each service is judged next: by a timer, or when the sweep finds a change.

use std::{cmp::Reverse, time::Duration};

use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::session::RECHECK;
use probe_common::index::ServiceIndex;

use super::{Heartbeats, sweep::Expectation};
use crate::context::Context;

/// Polls of silent services are this far apart on average, so a mass failure leaves time for pings.
const POLL_SPACING: Duration = Duration::from_micros(20);

/// The longest time between two polls of one silent service.
const MAX_RECHECK: Duration = Duration::from_secs(5);

/// A placed service is checked after so many timers, so that an overload cannot hide its silence.
const MAX_TIMERS_IN_A_ROW: u8 = 15;

impl Heartbeats {
    /// Schedules the next check of a service for `moment`.
    pub(super) fn schedule_check(&mut self, number: ServiceIndex, moment: Moment) {
        if let Some(known) = self.known.get_mut(number) {
            known.next_check = moment;
            self.checks.push(Reverse((moment, number)));
            self.take_from_sweep(number);
        }
    }

    /// Queues a check of a service that was placed at `now`. Its timer and the sweep still apply.
    pub(super) fn check_placed(&mut self, number: ServiceIndex, now: Moment) {
        if let Some(known) = self.known.get_mut(number) {
            known.is_newly_placed = true;
            self.placed.push_back((now, number));
        }
    }

    fn take_from_sweep(&mut self, number: ServiceIndex) {
        if let Expectation::Regular(beats) = self.sweep.expect(number, Expectation::Nothing)
            && let Some(known) = self.known.get_mut(number)
        {
            known.checked_seq = beats.seq;
        }
    }

    /// Sets what has a service judged again. Regular beats make the timer for `at` unnecessary.
    pub(super) fn plan_check(
        &mut self,
        number: ServiceIndex,
        next: Expectation,
        at: Option<Moment>,
    ) {
        match (next, self.get_mut(number), at) {
            (Expectation::Regular(_), Some(known), _) => known.next_check = Moment(0),
            (_, Some(known), Some(at)) => {
                known.next_check = at;
                self.checks.push(Reverse((at, number)));
            }
            _ => {}
        }
        self.sweep.expect(number, next);
    }

    /// Returns the time between two polls of a silent service, ns. Polls notice the changes of
    /// links and parents. The end of a session has its exact timer, and the sweep finds a recovery.
    pub(super) fn recheck(&self) -> u64 {
        (self.sweep.silent * nanos(POLL_SPACING)).clamp(nanos(RECHECK), nanos(MAX_RECHECK))
    }

    /// Advances the sweep to `now`, and makes the services due that it finds.
    pub(crate) fn sweep(&mut self, context: &Context, now: Moment) {
        for number in self.sweep.advance(context, now) {
            self.schedule_check(number, now);
        }
    }

    /// Frees the memory that the timers of a start or of a mass failure have left.
    pub(crate) fn shrink(&mut self) {
        self.checks.shrink_to(2 * self.checks.len());
        self.placed.shrink_to(2 * self.placed.len());
    }

    /// Returns the next service that is due at `now`.
    pub(crate) fn due(&mut self, now: Moment) -> Option<ServiceIndex> {
        if self.timers_in_a_row < MAX_TIMERS_IN_A_ROW
            && let Some(number) = self.due_by_timer(now)
        {
            self.timers_in_a_row += 1;
            return Some(number);
        }
        self.timers_in_a_row = 0;
        self.due_as_placed(now).or_else(|| self.due_by_timer(now))
    }

    fn due_as_placed(&mut self, now: Moment) -> Option<ServiceIndex> {
        loop {
            let (_, number) = self.placed.pop_front_if(|&mut (at, _)| at <= now)?;
            if let Some(known) = self.get_mut(number)
                && std::mem::take(&mut known.is_newly_placed)
            {
                known.next_check = Moment(0);
                self.take_from_sweep(number);
                return Some(number);
            }
        }
    }

    fn due_by_timer(&mut self, now: Moment) -> Option<ServiceIndex> {
        while let Some(&Reverse((moment, number))) = self.checks.peek() {
            if moment > now {
                return None;
            }
            self.checks.pop();
            // The check may have been rescheduled since, or the service removed.
            if let Some(known) = self.get_mut(number)
                && known.next_check == moment
            {
                known.next_check = Moment(0);
                known.is_newly_placed = false;
                return Some(number);
            }
        }
        None
    }

    /// Returns when the next service is due.
    pub(crate) fn next_check(&self) -> Option<Moment> {
        let timer = self.checks.peek().map(|&Reverse((moment, _))| moment);
        let placed = self.placed.front().map(|&(moment, _)| moment);
        timer.into_iter().chain(placed).min()
    }
}
