//! What must be true in a simulated cluster.

use heartprobe_verdicts::verdict::State;

use super::{AGAIN, ClusterWorld, HOSTS, INTERVAL, LATENCY, PLAN, SILENT, TIMEOUT};

/// A host that is reached for this long is not dead to anybody who hears of it, ms: an interval until each knows, and as long as
/// an old vote counts.
const REACHED: u64 = INTERVAL + TIMEOUT + SILENT + 2 * LATENCY;
/// A host that is gone for this long is dead to everybody who hears a majority, ms: three intervals until each knows, and a new
/// connection.
const FOUND: u64 = 4 * INTERVAL + TIMEOUT + SILENT + AGAIN + 2 * LATENCY;
/// For how long monitors may not agree who observes a host after one of them came or went, ms: it is noticed, is so for a second,
/// and two fleets are planned, one of which was begun before.
const SHARED: u64 = SILENT + 1_000 + 2 * PLAN + AGAIN + 3 * LATENCY;

/// Since when something is so, ms.
type Since = Option<u64>;

/// What is so, and since when.
pub struct SituationHistory {
    /// Whether each monitor or its witnesses reach each host.
    reaches: Vec<[Since; HOSTS]>,
    /// Whether each monitor observes each host.
    observes: Vec<[Since; HOSTS]>,
    /// Whether each host is gone.
    gone: [Since; HOSTS],
    /// Whether all monitors have it in their configuration.
    configured: [Since; HOSTS],
    /// Whether each monitor hears each other, or works itself, and since when that is so.
    hears: Vec<Vec<(bool, u64)>>,
    /// What happened.
    pub text: String,
}

impl SituationHistory {
    pub(super) fn new(monitors: usize) -> Self {
        Self {
            reaches: vec![[None; HOSTS]; monitors],
            observes: vec![[None; HOSTS]; monitors],
            gone: [None; HOSTS],
            configured: [None; HOSTS],
            hears: vec![vec![(false, 0); monitors]; monitors],
            text: String::new(),
        }
    }
}

impl ClusterWorld {
    /// Notes what is so.
    pub(super) fn look(&mut self) {
        let now = self.now;
        let note = |since: &mut Since, is_so: bool| *since = is_so.then(|| since.unwrap_or(now));
        for host in 0..HOSTS {
            note(&mut self.history.gone[host], !self.lives[host]);
            let is_configured = self.configured.iter().all(|hosts| hosts[host]);
            note(&mut self.history.configured[host], is_configured);
        }
        for monitor in 0..self.monitors.len() {
            let runs = self.runs(monitor);
            for host in 0..HOSTS {
                let has_path = self.paths[monitor][host] || self.witnesses[monitor][host];
                let reaches = runs && self.lives[host] && has_path;
                note(&mut self.history.reaches[monitor][host], reaches);
                let observes = runs && self.monitors[monitor].observes(host);
                note(&mut self.history.observes[monitor][host], observes);
            }
            for other in 0..self.monitors.len() {
                let wires = self.wires[monitor][other] && self.wires[other][monitor];
                let hears = runs && self.runs(other) && wires;
                let before = &mut self.history.hears[monitor][other];
                if before.0 != hears {
                    *before = (hears, now);
                }
            }
        }
    }

    /// Checks that a monitor may hold a host dead: no observer reaches it that this monitor hears, and no majority of all.
    pub(super) fn check_death(&self, monitor: usize, host: usize) {
        let Some(long_ago) = self.now.checked_sub(REACHED) else {
            return;
        };
        let is_long = |since: Since| since.is_some_and(|since| since <= long_ago);
        let history = &self.history;
        let reaches = |&other: &usize| {
            // It may have been told in this moment to observe the host no longer.
            let observes = self.monitors[other].observes(host);
            observes
                && is_long(history.reaches[other][host])
                && is_long(history.observes[other][host])
        };
        let reaching: Vec<usize> = (0..self.monitors.len()).filter(reaches).collect();
        let is_heard = |&&other: &&usize| {
            let (is_heard, since) = history.hears[monitor][other];
            is_heard && since <= long_ago
        };
        let is_shared = self.rules.observers < self.rules.monitors;
        let is_wrong = reaching.iter().filter(is_heard).count() > 0
            || !is_shared && reaching.len() > self.monitors.len() / 2;
        assert!(!is_wrong, "{}", self.report(monitor, host, &format!("{reaching:?} reach it")));
    }

    /// Checks that every death is found and every host observed, by each monitor that has heard the same majority for long.
    pub(super) fn check(&mut self) {
        let is_shared = self.rules.observers < self.rules.monitors;
        let shared = if is_shared { SHARED } else { 0 };
        let Some(long_ago) = self.now.checked_sub(FOUND + shared) else {
            return;
        };
        let is_long = |since: Since| since.is_some_and(|since| since <= long_ago);
        for monitor in 0..self.monitors.len() {
            let hears = &self.history.hears[monitor];
            let heard: Vec<usize> = (0..hears.len()).filter(|&other| hears[other].0).collect();
            if heard.len() <= hears.len() / 2 || hears.iter().any(|&(_, since)| since > long_ago) {
                continue;
            }
            for host in (0..HOSTS).filter(|&host| is_long(self.history.configured[host])) {
                let observing = heard.iter().filter(|&&other| self.monitors[other].observes(host));
                let needed = heard.len().min(self.rules.observers.into());
                let what = "is observed by too few";
                assert!(observing.count() >= needed, "{}", self.report(monitor, host, what));
                let verdict = self.monitors[monitor].verdicts[host];
                let is_found = verdict.is_none_or(|state| state == State::Dead);
                let is_gone = is_long(self.history.gone[host]);
                assert!(!is_gone || is_found, "{}", self.report(monitor, host, "is gone"));
            }
        }
    }

    fn report(&self, monitor: usize, host: usize, what: &str) -> String {
        let verdicts: Vec<_> = self.monitors.iter().map(|monitor| monitor.verdicts[host]).collect();
        let shares: Vec<_> =
            self.monitors.iter().map(|monitor| monitor.agreement.wanted_share()).collect();
        format!(
            "seed {}, {:?}, {} ms: to monitor {monitor}, host {host}: {what}; verdicts {verdicts:?}\n{shares:?}\n{}",
            self.seed, self.rules, self.now, self.history.text
        )
    }
}
