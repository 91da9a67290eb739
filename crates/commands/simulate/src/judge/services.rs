//! Which states a service may have, given the heartbeats that it has really sent.

use std::{ops::Range, sync::Arc};

use heartprobe_rig::agents::{BEAT_INTERVAL, BeatLog};
use heartprobe_time::nanos;
use heartprobe_verdicts::{session::USUAL_TIMEOUT, verdict::State};

use super::GRACE;

/// The silence after which a service is critical by default, ns.
const OVERDUE: u64 = 2 * nanos(BEAT_INTERVAL);

/// The silence after which a service is dead by default, ns.
pub const SESSION: u64 = nanos(USUAL_TIMEOUT);

/// How long a restart may take until silence counts again, ns. A slower start makes verdicts late.
const START_ALLOWANCE: u64 = 8_000_000_000;

/// The truth about all services. The default is a fleet without any.
#[derive(Debug, Default)]
pub struct ServiceTruth {
    /// How many services each host has.
    pub per_host: u32,
    /// Their heartbeats.
    pub log: Arc<BeatLog>,
    /// Earlier heartbeats may have been missed or heard only as repeats: a monitor was starting.
    pub heard_since: u64,
    /// When a monitor was killed to be started again.
    pub killed_at: Option<u64>,
}

impl ServiceTruth {
    fn of(&self, host: u32) -> Range<usize> {
        (host * self.per_host) as usize..((host + 1) * self.per_host) as usize
    }

    /// Returns for each of so many hosts whether all its services send heartbeats at `now`, and are
    /// reported up.
    pub fn well_hosts(&self, hosts: u32, states: &[State], now: u64) -> Vec<bool> {
        let are_up = |host| states[self.of(host)].iter().all(|&state| state == State::Up);
        let mut are_well: Vec<_> = (0..hosts).map(are_up).collect();
        for service in self.log.silent_since(now.saturating_sub(OVERDUE)) {
            let host = service / self.per_host;
            are_well[host as usize] &= self.noticed(service as usize, now) < OVERDUE
                && self.delayed_state(host, states, now).is_none();
        }
        are_well
    }

    /// Returns a reported state of a host's service that was true at no moment between two times.
    pub fn false_state(&self, host: u32, states: &[State], between: [u64; 2]) -> Option<State> {
        self.of(host)
            .find(|&service| !self.is_true(service, states[service], between))
            .map(|service| states[service])
    }

    /// Returns the state of a host's service that would be dead at `now` after a prompt restart.
    pub fn delayed_state(&self, host: u32, states: &[State], now: u64) -> Option<State> {
        let counts_from = self.killed_at? + START_ALLOWANCE;
        let is_delayed = |&service: &usize| {
            let latest = self.log.latest(service);
            states[service] != State::Dead
                && latest < self.heard_since
                && now >= latest.max(counts_from) + SESSION + GRACE
        };
        self.of(host).find(is_delayed).map(|service| states[service])
    }

    /// Returns whether a service of a host may have been dead at some moment between two times.
    pub fn may_be_dead(&self, host: u32, between: [u64; 2]) -> bool {
        self.of(host).any(|service| self.is_true(service, State::Dead, between))
    }

    /// Returns whether the monitor must have noticed so long a silence of a host's service.
    pub fn is_silent_for(&self, host: u32, silence: u64, now: u64) -> bool {
        self.of(host).any(|service| self.noticed(service, now) >= silence)
    }

    /// Returns the silence that the monitor must have noticed at `now`.
    fn noticed(&self, service: usize, now: u64) -> u64 {
        now.saturating_sub(self.log.latest(service).max(self.heard_since) + GRACE)
    }

    fn is_true(&self, service: usize, held: State, [from, until]: [u64; 2]) -> bool {
        let silence_since = |from| self.log.longest_silence(service, [from, until]) + GRACE;
        let recent = silence_since(from.saturating_sub(GRACE));
        let is_unheard = from <= self.heard_since + recent.max(nanos(BEAT_INTERVAL) + GRACE);
        // Until a restarted monitor hears a service, it may hold the state that it had saved.
        let longest = if is_unheard { silence_since(0) } else { recent };
        let noticed = self.noticed(service, from);
        match held {
            State::Dead => longest >= SESSION,
            State::Critical => longest >= OVERDUE && noticed < SESSION,
            // In a large fleet, a pending service has no series and looks up.
            State::Up | State::Pending | State::Unknown if is_unheard => noticed < SESSION,
            State::Up => noticed < OVERDUE,
            _ => false,
        }
    }
}
