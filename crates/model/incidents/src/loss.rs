//! Finds scopes that lose pings. A loss of 5 % is invisible in a minute of one host's pings, but visible in a minute of a rack's.
//!
//! The pings of a scope are counted by their age in intervals. All its hosts then have the symptom, and the tracker names the scope.
//!
//! A scope is lossy if its live hosts together exceed `loss_threshold`, the loss is spread over
//! several hosts, and chance does not explain it. It recovers at half the threshold. Loss that is
//! too light to show in the recent pings shows in the scope's trend.

mod episode;
mod gaps;
mod pairs;
mod parts;
mod tally;
mod trend;

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    time::Duration,
};

use heartprobe_verdicts::loss::{LossHistory, WINDOW};
use probe_common::index::TargetIndex;

pub use self::{
    episode::{age_of, episode_rate},
    pairs::with_zones,
};
use self::{
    tally::{Candidate, Tallies, Tally},
    trend::Trends,
};
use crate::{Domains, HostCondition, IncidentKind, IncidentScope, Symptom, domains::Domain};

/// How many of each host's latest pings count as evidence.
pub const RECENT: u32 = 24;

/// A lossy host has the symptom while it has lost two of this many latest pings; one is background loss. The window is short, so that
/// the symptom ends before the scope recovers.
const ONGOING: u32 = 16;

/// Loss has ended if the run of answered pings since the last loss has a lower probability than this at the loss rate.
const CHANCE: f64 = 1e-3;

/// An interruption that is too short for a death spans at most this many intervals. The worst such span is ignored.
const BLIP: usize = 4;

/// Fewer hosts with loss are a coincidence.
const MIN_HOSTS: u32 = 3;

/// The log-likelihood ratio that a finding needs over a loss of a third of the threshold, in addition to the logarithm of the number
/// of domains. A month has e^13 intervals.
const PENALTY: f64 = 16.0;

/// The same for steady loss, over half the threshold. A month has e^11 samples of a trend.
const STEADY_PENALTY: f64 = 12.0;

/// The most scopes that one search finds.
const MAX_SCOPES: usize = 1_000;

/// A host with the [pings](heartprobe_verdicts::loss::LossHistory::pings) that it lost.
pub type LostPings = (TargetIndex, u64);

/// Returns whether some of the recent pings were lost.
pub const fn has_recent_loss(pings: u64) -> bool {
    pings & ((1 << RECENT) - 1) != 0
}

/// Returns what loss means for a host at `time`; `None` if neither it nor a scope of it is lossy.
pub fn condition(history: LossHistory, is_in_scope: bool, time: u64) -> Option<HostCondition> {
    let pings = history.pings();
    if is_in_scope || history.is_lossy() && (pings & ((1 << ONGOING) - 1)).count_ones() >= 2 {
        return Some(HostCondition::Symptom(Symptom {
            kind: IncidentKind::Loss,
            service: None,
            since: time,
        }));
    }
    // The hosts of a scope recover one by one, and the last ones must not get incidents of their own.
    (history.is_lossy() && !has_ended(pings)).then_some(HostCondition::Improving)
}

fn has_ended(pings: u64) -> bool {
    let answered = pings.trailing_zeros().min(WINDOW - 1);
    let rate = f64::from(pings.count_ones()) / f64::from(WINDOW - answered);
    answered >= RECENT && (1.0 - rate).powi(answered as i32) < CHANCE
}

/// Finds the scopes that lose pings, and remembers them: they recover only at half the threshold.
#[derive(Debug, Default)]
pub struct LossFinder {
    known: HashSet<IncidentScope>,
    /// The hosts that the last search found, sorted.
    hosts: Vec<TargetIndex>,
    /// The hosts with fewer than [`RECENT`] pings since their window, sorted.
    returning: Vec<TargetIndex>,
    site_label: Option<String>,
    trends: Trends,
}

impl LossFinder {
    /// Sets the time of the next search, counted from any fixed moment.
    pub const fn set_time(&mut self, now: Duration) {
        self.trends.now = now;
    }

    /// Sets the hosts that have had fewer than [`RECENT`] pings since their maintenance.
    pub fn set_returning(&mut self, hosts: Vec<TargetIndex>) {
        self.returning = hosts;
        self.returning.sort_unstable();
    }

    /// Sets the labels of the zones, from coarse to fine. The first one names the sites.
    pub fn set_topology(&mut self, topology: &[String]) {
        self.site_label = topology.first().cloned();
    }

    /// Continues with scopes that were lossy in the last run.
    pub fn resume(&mut self, scopes: &[IncidentScope]) {
        self.known.extend(scopes.iter().cloned());
    }

    /// Returns whether `losing` hosts with lost pings justify indexing the fleet for a search.
    pub fn is_needed(&mut self, losing: usize) -> bool {
        let is_needed = losing >= MIN_HOSTS as usize;
        if !is_needed {
            for scope in self.known.drain() {
                self.trends.note_recovery(&scope);
            }
            self.hosts = Vec::new();
            self.trends.sample([]);
        }
        is_needed
    }

    /// Returns the hosts of each scope that loses more than `threshold` percent. `losing` are the hosts with recent loss, and
    /// `excluded` those whose pings say nothing, such as dead ones.
    pub fn find(
        &mut self,
        domains: &Domains,
        losing: &[LostPings],
        excluded: &[TargetIndex],
        threshold: impl Into<f64>,
    ) -> Vec<Vec<TargetIndex>> {
        let threshold = threshold.into() / 100.0;
        let mut tallies = Tallies::new(domains, losing, threshold);
        for (of_run, hosts) in domains.runs(excluded) {
            tallies.exclude(of_run, hosts);
        }

        let known = std::mem::take(&mut self.known);
        let scope = |domain: Domain| &domains.all[domain].scope;
        for (domain, tally) in &mut tallies.all {
            tally.is_known = known.contains(scope(*domain));
        }
        let trends = &self.trends;
        let choices = (domains.all.len() as f64).ln();
        let candidate = |&(domain, ref tally): &(Domain, Tally)| {
            let steady = || tally.steady(domain, trends.get(scope(domain))?, threshold);
            if tally.is_known {
                return tally
                    .candidate(domain, threshold / 2.0, threshold / 3.0)
                    .or_else(steady)
                    .or_else(|| tally.between_gaps(domain, threshold / 2.0))
                    .or_else(|| tally.newest(domain));
            }
            tally
                .candidate(domain, threshold, threshold / 3.0)
                .filter(|found| found.gain > choices + PENALTY)
                .or_else(|| steady().filter(|found| found.gain > choices + STEADY_PENALTY))
        };
        let mut choice = ScopeChoice { domains, known: &known, members: BTreeMap::new() };
        let mut found = Vec::new();
        let mut samples = Vec::new();
        if !self.hosts.is_empty() || tallies.all.iter().any(|tally| candidate(tally).is_some()) {
            let losing: BTreeMap<_, _> = losing.iter().copied().collect();
            let mut done: BTreeSet<_> = excluded.iter().copied().collect();
            let mut released = None;
            for _ in 0..MAX_SCOPES {
                let mut candidates: Vec<_> = tallies.all.iter().filter_map(candidate).collect();
                if candidates.is_empty() {
                    let released = released.get_or_insert_with(|| self.released(domains, &done));
                    candidates = remainders(domains, &tallies, released, choices);
                }
                let is_losing = |host| losing.contains_key(&host) && !done.contains(&host);
                let Some((best, mut hosts)) = choice.take(&candidates, is_losing) else {
                    break;
                };
                hosts.retain(|host| !done.contains(host));
                let is_known = known.contains(scope(best));
                let has_rest = is_known && self.drop_returning(&mut hosts);
                pairs::narrow(domains, &mut hosts, &losing, threshold / 2.0);
                let site_label = self.site_label.as_deref();
                let mut parts = parts::lossiest(domains, &hosts, &losing, site_label, is_known);
                if parts.is_empty() {
                    parts.insert(best, hosts);
                    if has_rest {
                        tallies.forget(best);
                    }
                }
                for (part, hosts) in parts {
                    // A label that reaches far beyond the lossy hosts would not be found again.
                    let is_inside = 2 * hosts.len() as u32 > domains.all[part].size;
                    let domain = if is_inside { part } else { best };
                    let sample = tallies.get(domain).and_then(Tally::sample);
                    samples.extend(sample.map(|sample| (scope(domain), sample)));
                    done.extend(hosts.iter().copied());
                    for &host in &hosts {
                        tallies.remove(domains, host, losing.get(&host).copied().unwrap_or(0));
                    }
                    found.push(hosts);
                    self.known.insert(scope(domain).clone());
                }
            }
        }
        for recovered in known.difference(&self.known) {
            self.trends.note_recovery(recovered);
        }
        // The other domains are left with the loss that no scope explains.
        let others = tallies
            .all
            .iter()
            .filter_map(|(domain, tally)| Some((scope(*domain), tally.sample()?)));
        self.trends.noticeable = threshold / 2.0;
        self.trends.sample(samples.into_iter().chain(others));
        self.hosts = found.concat();
        self.hosts.sort_unstable();
        found
    }

    /// Keeps hosts with short histories from joining a known scope in which they are a minority, and
    /// returns whether there were any. They would look healthier than it, and seem to recover.
    fn drop_returning(&self, hosts: &mut Vec<TargetIndex>) -> bool {
        let is_returning = |host: &TargetIndex| self.returning.binary_search(host).is_ok();
        let all = hosts.len();
        if 2 * hosts.iter().copied().filter(is_returning).count() <= all {
            hosts.retain(|host| !is_returning(host) || self.hosts.binary_search(host).is_ok());
        }
        hosts.len() < all
    }

    /// Returns the domains in which most hosts were lossy in the last search, and are not `done`.
    fn released(&self, domains: &Domains, done: &BTreeSet<TargetIndex>) -> Vec<Domain> {
        let mut hosts = self.hosts.clone();
        hosts.retain(|&host| !done.contains(&host) && domains.fleet().target(host).is_some());
        let counts = domains.tally(domains.runs(&hosts).into_iter()).into_iter();
        counts
            .filter(|&(domain, hosts)| 2 * hosts > domains.all[domain].size)
            .map(|entry| entry.0)
            .collect()
    }
}

/// Returns the domains that go on losing pings, although most of their hosts are about to be
/// `released` by a wider scope. This is asked only once, so [`PENALTY`] does not apply.
fn remainders(
    domains: &Domains,
    tallies: &Tallies,
    released: &[Domain],
    choices: f64,
) -> Vec<Candidate> {
    released
        .iter()
        .filter_map(|&domain| Some((domain, tallies.get(domain)?)))
        .filter(|&(domain, tally)| 2 * tally.hosts > domains.all[domain].size)
        .filter_map(|(domain, tally)| tally.ongoing(domain))
        .filter(|found| found.gain > choices)
        .collect()
}

/// Returns the most significant of the domains that may have the highest rate. If three racks certainly lose more than their site, the
/// racks are the cause.
fn best(domains: &Domains, candidates: &[Candidate]) -> Option<Domain> {
    let highest = candidates.iter().map(|one| one.at_least).fold(0.0, f64::max);
    let plausible = candidates.iter().filter(|one| one.rate >= highest);
    // Without its other sites, a group ties with the last one.
    let size = |one: &Candidate| domains.all[one.domain].size;
    Some(
        plausible
            .max_by(|one, other| one.gain.total_cmp(&other.gain).then(size(other).cmp(&size(one))))?
            .domain,
    )
}

/// Chooses the scopes of one search from its candidates.
struct ScopeChoice<'a> {
    domains: &'a Domains,
    /// The scopes of the last search.
    known: &'a HashSet<IncidentScope>,
    members: BTreeMap<Domain, Vec<TargetIndex>>,
}

impl ScopeChoice<'_> {
    /// Returns the candidate that explains the loss best, and its hosts.
    fn take(
        &mut self,
        candidates: &[Candidate],
        is_losing: impl Fn(TargetIndex) -> bool,
    ) -> Option<(Domain, Vec<TargetIndex>)> {
        let best = best(self.domains, candidates)?;
        self.scan_for(best, candidates);
        let chosen = self.narrower(best, candidates, is_losing).unwrap_or(best);
        self.scan_for(chosen, candidates);
        // A domain is chosen again for the rest of its hosts, which must not cost another scan.
        Some((chosen, self.members.get(&chosen)?.clone()))
    }

    /// One scan of the fleet serves all candidates, and only a later one needs another.
    fn scan_for(&mut self, domain: Domain, candidates: &[Candidate]) {
        if !self.members.contains_key(&domain) {
            self.members = members_of(self.domains, candidates);
        }
    }

    /// Returns a known scope that is no larger than `wider`, and loses as much or has nearly all its
    /// losing hosts. A wider scope must prove its loss without it: a site of one lossy rack and a
    /// healthy router could otherwise outscore the rack by chance.
    fn narrower(
        &self,
        wider: Domain,
        candidates: &[Candidate],
        is_losing: impl Fn(TargetIndex) -> bool,
    ) -> Option<Domain> {
        let domains = self.domains;
        let at_least = candidates.iter().find(|one| one.domain == wider)?.at_least;
        let others = candidates.iter().filter(|one| one.domain != wider);
        let found = others.copied().find(|&Candidate { domain, rate, .. }| {
            let is_outside = |host| !domains.of(host).contains(&domain);
            let members = self.members[&wider].iter();
            let mut outside = members.filter(|&&host| is_losing(host) && is_outside(host));
            self.known.contains(&domains.all[domain].scope)
                && domains.all[domain].size <= domains.all[wider].size
                && (rate >= at_least || outside.nth(MIN_HOSTS as usize - 1).is_none())
        });
        Some(found?.domain)
    }
}

fn members_of(domains: &Domains, candidates: &[Candidate]) -> BTreeMap<Domain, Vec<TargetIndex>> {
    let mut members: BTreeMap<_, _> =
        candidates.iter().map(|one| (one.domain, Vec::new())).collect();
    for host in
        domains.hosts_in(&|of_host| of_host.iter().any(|domain| members.contains_key(domain)))
    {
        for &domain in domains.of(host) {
            members.entry(domain).and_modify(|hosts: &mut Vec<_>| hosts.push(host));
        }
    }
    members
}
