//! Which states are right, and by when one of them has to be told.

use std::{fmt, time::Duration};

use heartprobe_fleet::{Class, Probe};
use heartprobe_verdicts::{session::SilenceLimits, verdict::State};

use super::{RECHECK, SLACK, ServiceTruth};
use crate::tests::simulation::{hosts::SimulatedHost, scenario::MILLISECOND, senders::REPORTS};

/// A set of states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct States(u8);

const ANY: States = States(u8::MAX);

impl States {
    const fn of<const N: usize>(states: [State; N]) -> Self {
        let mut bits = 0;
        let mut at = 0;
        while at < N {
            bits |= 1 << states[at] as u8;
            at += 1;
        }
        Self(bits)
    }

    const fn contains(self, state: State) -> bool {
        self.0 & 1 << state as u8 != 0
    }
}

impl fmt::Display for States {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = State::ALL.into_iter().filter(|&state| self.contains(state));
        let names: Vec<_> = names.map(State::name).collect();
        f.write_str(&names.join(" or "))
    }
}

/// What the prober holds a target or a service to be, and what it should.
#[derive(Clone, Copy, Debug)]
pub struct Expectation {
    pub state: State,
    right: States,
    /// From when on, ns.
    by: u64,
}

impl Default for Expectation {
    fn default() -> Self {
        Self { state: State::Pending, right: ANY, by: 0 }
    }
}

impl Expectation {
    /// Looks whether its state was right until `now` (ns).
    pub fn check(&self, now: u64) -> Result<(), String> {
        if now <= self.by || self.right.contains(self.state) {
            return Ok(());
        }
        let by = Duration::from_nanos(self.by);
        Err(format!("is {}, and should be {} since {by:?}", self.state.name(), self.right))
    }

    /// Notes that the prober changes its opinion at `now` (ns).
    pub fn change(&mut self, to: State, now: u64) -> Result<(), String> {
        if to == self.state {
            return Err(format!("is told to be {} twice", to.name()));
        }
        self.check(now)?;
        self.state = to;
        self.check(now)
    }

    /// Returns by when it has to be right, ns.
    pub const fn by(&self) -> u64 {
        self.by
    }

    fn expect(&mut self, right: States, by: u64) {
        self.right = right;
        self.by = by;
    }

    /// What is right for a service from `now` on (ns).
    pub fn expect_service(
        &mut self,
        class: &Class,
        host: &SimulatedHost,
        beating: ServiceTruth,
        now: u64,
    ) {
        let now = now.max(host.hidden_until);
        let Some(service) = class.services.first() else {
            return self.expect(ANY, now);
        };
        let limits = service.policy.limits(0);
        if host.is_lossy() {
            self.expect(ANY, now);
        } else if beating.runs {
            self.expect(
                States::of([State::Up]),
                now + beating.interval.unwrap_or(limits.interval) + host.delay + RECHECK + SLACK,
            );
        } else if beating.is_reporting && host.hidden_until < now {
            self.expect(States::of([State::Dead]), now + limits.interval + host.delay + RECHECK);
        } else {
            self.expect(
                States::of([State::Dead]),
                now + silence(limits, &[beating], now) + host.delay + RECHECK + SLACK,
            );
        }
    }

    /// What is right for a target from `now` on (ns), whose services do this.
    pub fn expect_target(
        &mut self,
        class: &Class,
        host: &SimulatedHost,
        services: &[ServiceTruth],
        now: u64,
    ) {
        use State::{Critical, Dead, Overloaded, Up, Zombie};
        let was_well = now > self.by && self.right == States::of([Up]) && host.hidden_until < now;
        let begin = now.max(host.hidden_until);
        let nanos = |time: Duration| time.as_nanos() as u64;
        let [interval, timeout, late_after] =
            [class.interval, class.timeout, class.late_after].map(nanos);
        let policy = class.policy;
        let in_a_row = |pings: u64| interval * pings + timeout + SLACK;

        let running = services.iter().filter(|service| service.runs).count();
        let are_all_up = running == services.len();
        let limits = class.services.first().map(|service| service.policy.limits(0));
        // Until beats tell all that they have to.
        let beats = limits.map_or(0, |limits| {
            // A zombie answers a ping that was sent after the last beat.
            let is_telling = services.iter().any(|service| service.announced > 0);
            let last = u64::from(is_telling) * REPORTS * limits.interval;
            silence(limits, services, begin).max(last + interval + timeout)
                + host.delay
                + RECHECK
                + SLACK
        });

        if host.is_lossy() && (host.off == 0 || !services.is_empty()) {
            return self.expect(ANY, begin);
        }
        if !class.pinged {
            let load = limits.map_or(0, |limits| {
                limits.timeout * u64::from(policy.critical_after.max(policy.up_after) + 1)
            });
            let right = match running {
                0 => States::of([Dead]),
                _ if !are_all_up => States::of([Zombie]),
                _ if host.load > 0 => States::of([Overloaded]),
                _ => States::of([Up]),
            };
            return self.expect(right, begin + beats + load);
        }

        let is_silent = host.off > 0 || host.blocked > 0 || host.cut > 0 || host.delay > timeout;
        let is_late = host.delay > late_after && host.delay + MILLISECOND < timeout;
        let is_in_time = host.delay + MILLISECOND < late_after;
        let up_after = u64::from(policy.up_after);
        let critical_after = u64::from(policy.critical_after);
        let slow_after = up_after.max(critical_after);
        let (right, after) = if is_silent {
            let documented = nanos(class.time_to_miss(policy.dead_after)) + SLACK;
            let after = match class.confirm_interval {
                // One that a witness reached meanwhile has been confirmed already.
                Some(_) if !was_well && class.witnesses > 0 => in_a_row(policy.dead_after.into()),
                // Of a target that was not well the first sign is a missed ping.
                Some(confirm) if !was_well => {
                    let confirmed = nanos(confirm) * u64::from(policy.dead_after - 2) + timeout;
                    (in_a_row(1) + confirmed + SLACK).min(in_a_row(policy.dead_after.into()))
                }
                _ => documented,
            };
            match limits.filter(|_| running > 0 && host.off == 0) {
                // Others may reach it.
                None if host.cut > 0 && host.off == 0 && class.witnesses > 0 => {
                    (States::of([Critical, Dead]), after)
                }
                None => (States::of([Dead]), after),
                // The next beat shows that the host lives.
                Some(limits) => {
                    (States::of([Critical]), after + limits.interval + host.delay + RECHECK)
                }
            }
        } else if !is_late && !is_in_time {
            (ANY, 0)
        } else if !are_all_up {
            let answers = if is_late { slow_after } else { up_after };
            (States::of([Zombie]), in_a_row(answers))
        } else if is_late {
            (States::of([Overloaded]), in_a_row(slow_after))
        } else if host.load > 0 && class.probe == Probe::Heartprobe {
            (States::of([Overloaded]), in_a_row(up_after + critical_after))
        } else {
            (States::of([Up]), in_a_row(up_after))
        };
        self.expect(right, begin + after.max(beats));
    }
}

/// After which time from `now` on the silence of these services is a death, ns. One that is restarted has some beats to announce
/// how long that takes.
///
/// Behind a switch it can be that of the switch as long as that is not known to live.
fn silence(limits: SilenceLimits, services: &[ServiceTruth], now: u64) -> u64 {
    let switch = services.iter().map(|service| service.switch).max();
    let timeout = match switch {
        None | Some(0) => limits.timeout,
        Some(noticed) => limits.timeout.max(limits.interval + noticed),
    };
    let silences = services.iter().map(|service| {
        let timeout = timeout + service.excused * limits.interval;
        let told = service.may_be_quiet_until.saturating_sub(now);
        let untold = match service.announced {
            0 => timeout,
            announced => timeout.max(announced) + REPORTS * limits.interval,
        };
        told.max(untold)
    });
    silences.max().unwrap_or(timeout)
}
