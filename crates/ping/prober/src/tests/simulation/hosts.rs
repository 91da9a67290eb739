//! The truth about each host: what is done to it at the moment, and what became of its last pings.

use super::scenario::{Draws, SECOND, Trouble};

/// What became of a ping outside of the monitor's box.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrueOutcome {
    /// Answered in time.
    Good,
    /// Answered in time, with a load above the policy's.
    Loaded,
    /// Answered within the timeout, but after `late_after`.
    Late,
    /// No answer within the timeout.
    Lost,
    /// The monitor may hold it for anything: its target was changed, or it was lost while the monitor could not have heard.
    Any,
}

/// One ping that left the monitor's box and did not get lost on it.
#[derive(Clone, Copy, Debug)]
pub struct SentPing {
    /// When it was sent, ns.
    pub at: u64,
    /// When its timeout ends, ns.
    pub end: u64,
    pub outcome: TrueOutcome,
}

/// So many of a host's last pings are known.
const KNOWN: usize = 256;

#[derive(Clone, Debug)]
pub struct SimulatedHost {
    /// How many causes have an effect on it now; of most hosts there are none.
    pub troubles: u16,
    pub off: u16,
    pub blocked: u16,
    pub cut: u16,
    pub delay: u64,
    pub loss: u64,
    /// The mean lengths of bursts of loss and of the time between them, ns, and the shortest time between two answers.
    bursts: Option<[u64; 2]>,
    rate_limit: u64,
    /// Whether a burst lasts, and until when that stays so; when the rate limit allows the next answer, ns.
    burst: (bool, u64),
    next_answer: u64,
    /// Whether it has ever left a ping unanswered.
    pub has_missed: bool,
    pub twice: u16,
    pub load: u16,
    pub moved: u16,
    /// Its boot, and when that began, ns: the clock in its beats counts from then.
    pub boot: u32,
    pub booted: u64,
    pub draws: Draws,
    /// Since when the monitor's own outages may hide its messages, and until when, ns.
    pub hidden_since: u64,
    pub hidden_until: u64,
    /// When the interface that its messages come by was down last: from, until (ns).
    pub cut_off: [u64; 2],
    /// When the last ping left that it answered, ns.
    pub answered: u64,
    /// When the monitor last asked a witness that reached the host, and when the report came; and when it forgot all that, ns.
    pub reached: [u64; 2],
    pub forgotten: u64,
    pings: [SentPing; KNOWN],
    sent: usize,
}

impl SimulatedHost {
    pub fn new(seed: u64, number: u32) -> Self {
        let mut draws = Draws(seed ^ u64::from(number) << 32);
        Self {
            troubles: 0,
            off: 0,
            blocked: 0,
            cut: 0,
            delay: 0,
            loss: 0,
            bursts: None,
            rate_limit: 0,
            burst: (true, 0),
            next_answer: 0,
            has_missed: false,
            twice: 0,
            load: 0,
            moved: 0,
            boot: draws.next() as u32 | 1,
            booted: 0,
            draws,
            hidden_since: 0,
            hidden_until: 0,
            cut_off: [0; 2],
            answered: 0,
            reached: [0; 2],
            forgotten: 0,
            pings: [SentPing { at: 0, end: 0, outcome: TrueOutcome::Any }; KNOWN],
            sent: 0,
        }
    }

    /// Something begins or ends for it at `now` (ns).
    pub fn change(&mut self, cause: Trouble, begins: bool, now: u64) {
        let change = |count: &mut u16| {
            *count = if begins { *count + 1 } else { *count - 1 };
        };
        let add = |sum: &mut u64, share: u64| {
            *sum = if begins { *sum + share } else { *sum - share };
        };
        match cause {
            Trouble::Off(_) => {
                change(&mut self.off);
                self.boot = self.draws.next() as u32 | 1;
                self.booted = now;
            }
            Trouble::Blocked(_) => change(&mut self.blocked),
            Trouble::Cut(_) => change(&mut self.cut),
            Trouble::Delay(_, delay) => add(&mut self.delay, delay),
            Trouble::Loss(_, percent) => add(&mut self.loss, percent),
            Trouble::Bursts(_, percent, length) => {
                self.bursts = begins.then_some([length * (100 - percent) / percent, length]);
            }
            Trouble::RateLimit(_, time) => {
                self.rate_limit = if begins { time } else { 0 };
                self.next_answer = 0;
            }
            Trouble::Twice(_) => change(&mut self.twice),
            Trouble::Load(_) => change(&mut self.load),
            Trouble::Absent(_) | Trouble::Moved(_) => {
                if let Trouble::Moved(_) = cause {
                    change(&mut self.moved);
                }
                // By which interface it answers is found out again.
                self.answered = 0;
                return self.forget(now);
            }
            _ => return,
        }
        change(&mut self.troubles);
    }

    /// Returns whether some of its pings are lost by chance.
    pub const fn is_lossy(&self) -> bool {
        self.loss > 0 || self.bursts.is_some() || self.rate_limit > 0
    }

    /// Returns whether a ping at `now` (ns) escapes bursts of loss and the rate limit.
    pub fn admits(&mut self, now: u64) -> bool {
        while let Some(means) = self.bursts.filter(|_| self.burst.1 <= now) {
            let uniform = (self.draws.below(1 << 53) + 1) as f64 / (1_u64 << 53) as f64;
            let length = -uniform.ln() * means[usize::from(!self.burst.0)] as f64;
            self.burst = (!self.burst.0, self.burst.1 + length as u64);
        }
        let is_admitted = !(self.bursts.is_some() && self.burst.0) && now >= self.next_answer;
        if is_admitted {
            self.next_answer = now + self.rate_limit;
        }
        is_admitted
    }

    /// CPU load and memory used as its messages tell them.
    pub fn health(&self) -> u32 {
        let cpu = if self.load > 0 { 9_000 } else { 1_000 };
        cpu << 16
    }

    /// Returns how long after a message between it and the monitor was sent it has come to the other side and an answer back, ns;
    /// `None`: not at all.
    pub fn round_trip(&mut self) -> Option<u64> {
        let trip = self.round_trip_of_others();
        trip.filter(|_| self.cut == 0)
    }

    /// Returns the same between it and another host.
    pub fn round_trip_of_others(&mut self) -> Option<u64> {
        let usual = 200_000 + (self.draws.next() & 0x1_ffff);
        if self.troubles == 0 {
            return Some(usual);
        }
        let is_lost = self.off > 0 || self.draws.below(100) < self.loss;
        (!is_lost).then_some(usual + self.delay)
    }

    pub fn note(&mut self, ping: SentPing) {
        self.pings[self.sent % KNOWN] = ping;
        self.sent += 1;
    }

    /// Its last pings, the newest first.
    pub fn pings(&self) -> impl Iterator<Item = SentPing> {
        (1..=self.sent.min(KNOWN)).map(|back| self.pings[(self.sent - back) % KNOWN])
    }

    /// The monitor may not hear it from `now` on until then (ns).
    pub fn hide(&mut self, now: u64, until: u64) {
        if now > self.hidden_until {
            self.hidden_since = now;
        }
        self.hidden_until = self.hidden_until.max(until);
        for ping in &mut self.pings {
            if ping.end + SECOND > now && ping.outcome == TrueOutcome::Lost {
                ping.outcome = TrueOutcome::Any;
            }
        }
    }

    /// It was not pinged for a while, and is from now on: what its pings were before may count or not.
    pub fn forget_pings(&mut self) {
        for ping in &mut self.pings {
            ping.outcome = TrueOutcome::Any;
        }
    }

    /// It is configured again: what its pings were before may count or not.
    pub fn forget(&mut self, now: u64) {
        self.reached = [0; 2];
        self.forgotten = now;
        for ping in &mut self.pings {
            if ping.end > now {
                ping.outcome = TrueOutcome::Any;
            }
        }
    }
}
