//! The schedule: when each target is due.
//!
//! Each interval has a wheel of slots that covers it once. A target keeps its slot for as long as it is configured, also over
//! reloads. New targets get slots in a mixed order, which spreads them evenly over the interval, and separates neighbours (a
//! rack, a network) in time, except for short runs in a large fleet.
//!
//! In a small fleet several slots are due together, because a wake-up costs more than a few pings.
//!
//! A monitor that cannot keep up delays the rest of its schedule. So every target is still pinged in turn and evenly, but less
//! often, and no burst follows a stall.
//!
//! Even pacing comes before CPU time. Slots become due together only until they hold 32 pings or
//! span 32 ms. Longer ticks would save wake-ups, but their bursts overflow the queues of slow
//! links. A ping that cannot change an opinion is judged in the next of these turns.

use std::{ops::RangeInclusive, time::Duration};

use heartprobe_time::{Moment, nanos};
use probe_common::index::TargetIndex;

/// The minimum length of a slot.
const MIN_SLOT: Duration = Duration::from_millis(1);

/// Slots are due together until they have this many pings, or span [`MAX_TICK`]. The pings of a
/// tick leave back to back, so they and their replies must fit into the queue of a slow link.
const TICK_PINGS: usize = 32;

/// The longest time between the first and the last of the slots that are due together.
const MAX_TICK: Duration = Duration::from_millis(32);

/// The maximum number of slots of a wheel. A million targets then have [`TICK_PINGS`] in each.
const MAX_SLOTS: u64 = 1 << 15;

/// How far pings may fall behind before the rest of the schedule is delayed.
const MAX_LAG: Duration = Duration::from_millis(200);

/// After this many pings the others wait for the next call: a monitor that is behind must not send more in one turn than its
/// sockets hold, or they overflow and it never recovers.
const MAX_PINGS: usize = 4096;

/// When the slots of a wheel have `DENSE` targets each, further targets join them in runs of `RUN`. The rows of so many targets
/// do not fit into the CPU's caches, and consecutive rows share pages and cache lines.
const DENSE: usize = 16;
const RUN: usize = 16;

/// The schedule of all targets.
#[derive(Debug, Default)]
pub struct Schedule {
    wheels: Vec<Wheel>,
    /// The place of each target, by its number; [`NOWHERE`] if it is not scheduled.
    places: Vec<WheelPlace>,
    /// How much the schedule has been delayed so far, ns. The wheels' own time is behind by this.
    delay: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct WheelPlace {
    wheel: u16,
    slot: u16,
}

const NOWHERE: WheelPlace = WheelPlace { wheel: u16::MAX, slot: 0 };

#[derive(Debug)]
struct Wheel {
    interval: u64,
    slots: Vec<Vec<TargetIndex>>,
    /// Slots are filled in steps of this size. It is coprime to their number, so each slot gets its turn.
    stride: usize,
    /// The slot for the next new target.
    next_fill: usize,
    /// Slots that lost a removed target.
    holes: Vec<u16>,
    /// How many slots have been due since time 0: slot `turn % slots` begins at `turn * interval / slots`.
    turn: u64,
    /// The first turn from that one on whose slot has a target, if there is any target.
    next: u64,
    targets: usize,
    /// How many slots are due together, at the beginning of the last one.
    tick: u64,
}

impl Schedule {
    /// Creates an empty schedule.
    pub fn new() -> Self {
        Self::default()
    }

    /// Schedules `target` once every `interval` (ns, not 0) from `now` on. If it is already scheduled with this interval, it
    /// keeps its slot.
    pub fn set(&mut self, target: TargetIndex, interval: u64, now: Moment) {
        let index = target.get();
        if self.places.len() <= index {
            self.places.resize(index + 1, NOWHERE);
        }
        let place = self.places[index];
        if self.wheels.get(usize::from(place.wheel)).is_some_and(|w| w.interval == interval) {
            return;
        }
        self.remove(target);
        let wheel = self.wheels.iter().position(|w| w.interval == interval).unwrap_or_else(|| {
            self.wheels.push(Wheel::new(interval, now.0 - self.delay));
            self.wheels.len() - 1
        });
        let slot = self.wheels[wheel].insert(target);
        self.places[index] = WheelPlace { wheel: wheel as u16, slot };
    }

    /// Returns how many pings a second are scheduled.
    pub fn rate(&self) -> f64 {
        let wheels = self.wheels.iter();
        wheels.map(|wheel| wheel.targets as f64 * 1e9 / wheel.interval as f64).sum()
    }

    /// Returns whether `target` is scheduled.
    pub fn has(&self, target: TargetIndex) -> bool {
        let place = self.places.get(target.get());
        place.is_some_and(|place| *place != NOWHERE)
    }

    /// Removes `target`, if it is scheduled.
    pub fn remove(&mut self, target: TargetIndex) {
        let Some(place) = self.places.get_mut(target.get()) else {
            return;
        };
        let place = std::mem::replace(place, NOWHERE);
        if let Some(wheel) = self.wheels.get_mut(usize::from(place.wheel)) {
            wheel.remove(target, place.slot);
        }
    }

    /// Calls `ping` with every target that is due at `now` and the time at which it was due: in order within an interval, and
    /// each target at most once. If pings are behind by more than [`MAX_LAG`], the rest of the schedule is delayed. Each
    /// interval hands out about [`MAX_PINGS`] targets; further ones are due at the next call.
    pub fn due(&mut self, now: Moment, mut ping: impl FnMut(TargetIndex, Moment)) {
        let lag = self.next_due().map_or(0, |at| now.since(at));
        self.delay += lag.saturating_sub(nanos(MAX_LAG));
        let delay = self.delay;
        for wheel in &mut self.wheels {
            wheel.due(now.0 - delay, &mut |target, at| {
                ping(target, Moment(at + delay));
            });
        }
    }

    /// Returns when the next target is due; `None` without targets.
    pub fn next_due(&self) -> Option<Moment> {
        let next = self.wheels.iter().filter_map(Wheel::next_due).min();
        next.map(|at| Moment(at + self.delay))
    }

    /// Returns how much the schedule has been delayed so far, ns, because the monitor could not keep up.
    pub const fn delay(&self) -> u64 {
        self.delay
    }
}

impl Wheel {
    fn new(interval: u64, now: u64) -> Self {
        let slots = (interval / nanos(MIN_SLOT)).clamp(1, MAX_SLOTS) as usize;
        let mut wheel = Self {
            interval,
            slots: vec![Vec::new(); slots],
            stride: coprime_near_golden(slots),
            next_fill: 0,
            holes: Vec::new(),
            turn: 0,
            next: 0,
            targets: 0,
            tick: 1,
        };
        wheel.turn = wheel.turn_after(now);
        wheel
    }

    fn insert(&mut self, target: TargetIndex) -> u16 {
        let slot = self.holes.pop().map_or_else(
            || {
                let slot = self.next_fill;
                let is_dense = self.targets >= DENSE * self.slots.len();
                if !is_dense || (self.targets + 1).is_multiple_of(RUN) {
                    self.next_fill = (slot + self.stride) % self.slots.len();
                }
                slot
            },
            usize::from,
        );
        self.slots[slot].push(target);
        let slots = self.slots.len() as u64;
        let turn = self.turn + (slot as u64 + slots - self.turn % slots) % slots;
        self.next = if self.targets == 0 { turn } else { self.next.min(turn) };
        self.targets += 1;
        self.set_tick();
        slot as u16
    }

    fn remove(&mut self, target: TargetIndex, slot: u16) {
        let targets = &mut self.slots[usize::from(slot)];
        if let Some(at) = targets.iter().position(|&t| t == target) {
            targets.swap_remove(at);
            // A new prober takes over a large part of the targets.
            if 2 * targets.len() < targets.capacity() {
                targets.shrink_to_fit();
            }
            self.holes.push(slot);
            self.targets -= 1;
            self.seek(self.next);
            self.set_tick();
        }
    }

    /// Finds the next turn from `turn` on whose slot has a target.
    fn seek(&mut self, turn: u64) {
        let first = (turn % self.slots.len() as u64) as usize;
        let (before, after) = self.slots.split_at(first);
        let mut slots = after.iter().chain(before);
        let ahead = slots.position(|targets| !targets.is_empty());
        self.next = turn + ahead.unwrap_or(0) as u64;
    }

    fn set_tick(&mut self) {
        let enough = TICK_PINGS * self.slots.len() / self.targets.max(1);
        let most = nanos(MAX_TICK) * self.slots.len() as u64 / self.interval;
        self.tick = (enough as u64).min(most).max(1);
    }

    /// Returns when the slot of a turn begins, ns.
    fn begin(&self, turn: u64) -> u64 {
        let slots = self.slots.len() as u64;
        turn / slots * self.interval + turn % slots * self.interval / slots
    }

    /// Returns the turns that are due together with `turn`. They end at the latest where the wheel ends.
    fn tick_of(&self, turn: u64) -> RangeInclusive<u64> {
        let slots = self.slots.len() as u64;
        let slot = turn % slots;
        let first = slot - slot % self.tick;
        let last = (first + self.tick - 1).min(slots - 1);
        turn - slot + first..=turn - slot + last
    }

    /// Returns the first turn that begins after `now`.
    fn turn_after(&self, now: u64) -> u64 {
        let slots = self.slots.len() as u64;
        let within = (now % self.interval) as u128 * u128::from(slots) / u128::from(self.interval);
        let turn = now / self.interval * slots + within as u64;
        // The division rounds down: the result may begin at `now` or before, and so may the next turn.
        (turn..turn + 3).find(|&turn| self.begin(turn) > now).unwrap_or(turn + 3)
    }

    fn due(&mut self, now: u64, ping: &mut impl FnMut(TargetIndex, u64)) {
        let slots = self.slots.len() as u64;
        let end = *self.tick_of(self.turn_after(now)).start();
        self.turn = self.turn.max(end.saturating_sub(slots));
        if self.next < self.turn {
            self.seek(self.turn);
        }
        let mut pings = 0;
        while self.targets > 0 && self.next < end && pings < MAX_PINGS {
            let due_at = self.begin(*self.tick_of(self.next).end());
            let slot = &self.slots[(self.next % slots) as usize];
            for &target in slot {
                ping(target, due_at);
            }
            pings += slot.len();
            self.turn = self.next + 1;
            self.seek(self.turn);
        }
        if pings < MAX_PINGS {
            self.turn = self.turn.max(end);
        }
    }

    fn next_due(&self) -> Option<u64> {
        (self.targets > 0).then(|| self.begin(*self.tick_of(self.next).end()))
    }
}

/// Returns the number nearest to the golden section of `n` that is coprime to `n`. Steps of the golden section spread any number
/// of points most evenly over a circle (Knuth, TAOCP 3, §6.4, theorem S).
fn coprime_near_golden(n: usize) -> usize {
    let golden = (n as f64 * 0.618_033_988_749_895) as usize;
    (0..n)
        .flat_map(|off| [golden + off, golden.saturating_sub(off)])
        .find(|&step| step > 0 && greatest_common_divisor(step, n) == 1)
        .unwrap_or(1)
}

fn greatest_common_divisor(a: usize, b: usize) -> usize {
    if b == 0 { a } else { greatest_common_divisor(b, a % b) }
}

#[cfg(test)]
mod tests;
