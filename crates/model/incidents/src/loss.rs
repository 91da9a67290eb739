//! Finds scopes that lose pings. A loss of 5 % is invisible in a minute of one host's pings, but visible in a minute of a rack's.
//!
//! The pings of a scope are counted by their age in intervals. All its hosts then have the symptom, and the tracker names the scope.
//!
//! A scope is lossy if its live hosts together exceed `loss_threshold`, the loss is spread over
//! several hosts, and chance does not explain it. It recovers at half the threshold.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use heartprobe_verdicts::loss::{LossHistory, WINDOW};
use probe_common::index::TargetIndex;

use crate::{
    Domains, HostCondition, IncidentKind, IncidentScope, Symptom, domains::Domain,
    search::likelihood,
};

/// How many of each host's latest pings count as evidence. The shorter spans detect heavy loss sooner.
pub const RECENT: u32 = 24;
const SPANS: [usize; 3] = [9, 14, RECENT as usize];

/// A lossy host has the symptom while it has lost two of this many latest pings; one is background loss. The window is short, so that
/// the symptom ends before the scope recovers.
const ONGOING: u32 = 16;

/// Loss has ended if the run of answered pings since the last loss has a lower probability than this at the loss rate.
const CHANCE: f64 = 1e-3;

/// With this many hosts, the recent pings alone give a reliable rate.
const MANY_HOSTS: usize = 10;

/// An interruption that is too short for a death spans at most this many intervals. The worst such span is ignored.
const BLIP: usize = 4;

/// Fewer hosts with loss are a coincidence.
const LEAST_HOSTS: u32 = 3;

/// The log-likelihood ratio that a finding needs over a loss of a third of the threshold, in addition to the logarithm of the number
/// of domains. A month has e^13 intervals.
const PENALTY: f64 = 16.0;

/// The most scopes that one search finds.
const MOST_SCOPES: usize = 1_000;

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

/// The recent pings of one domain.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    /// Lost pings by age.
    lost: [u32; RECENT as usize],
    /// Hosts with loss in each span.
    losing: [u32; SPANS.len()],
    hosts: u32,
}

/// The loss of a domain within one span.
#[derive(Clone, Copy, Debug)]
struct Candidate {
    domain: Domain,
    rate: f64,
    /// The lower bound of the rate, at three standard errors.
    at_least: f64,
    gain: f64,
}

impl Tally {
    /// Adds the pings of a host, or removes them with -1.
    fn count(&mut self, pings: u64, sign: i32) {
        let mut recent = pings & ((1 << RECENT) - 1);
        if recent == 0 {
            return;
        }
        while recent != 0 {
            let lost = &mut self.lost[recent.trailing_zeros() as usize];
            *lost = lost.saturating_add_signed(sign);
            recent &= recent - 1;
        }
        for (span, losing) in SPANS.iter().zip(&mut self.losing) {
            *losing =
                losing.saturating_add_signed(sign * i32::from(pings & ((1 << span) - 1) != 0));
        }
    }

    /// Returns its most significant loss above `threshold`, if that is spread over its hosts.
    fn candidate(&self, domain: Domain, threshold: f64, baseline: f64) -> Option<Candidate> {
        let in_span = |(&span, &losing): (&usize, &u32)| {
            let recent = &self.lost[..span];
            let blip: u32 = recent.windows(BLIP).map(|ages| ages.iter().sum()).max()?;
            let lost = recent.iter().sum::<u32>() - blip;
            let pings = (self.hosts * (span - BLIP) as u32).max(lost).max(1);
            let rate = f64::from(lost) / f64::from(pings);
            if rate <= threshold {
                return None;
            }
            // A few bad hosts have incidents of their own.
            let expected = f64::from(self.hosts) * (1.0 - (1.0 - rate).powi(span as i32));
            let is_spread = losing >= LEAST_HOSTS && f64::from(losing) >= 0.75 * expected;
            let at_baseline =
                f64::from(lost) * baseline.ln() + f64::from(pings - lost) * (1.0 - baseline).ln();
            is_spread.then(|| Candidate {
                domain,
                rate,
                at_least: rate - 3.0 * (rate * (1.0 - rate) / f64::from(pings)).sqrt(),
                gain: likelihood(lost, pings) - at_baseline,
            })
        };
        let spans = SPANS.iter().zip(&self.losing).filter_map(in_span);
        spans.max_by(|one, other| one.gain.total_cmp(&other.gain))
    }
}

/// The tallies of the domains in which enough hosts have lost pings.
struct Tallies {
    /// In ascending order.
    all: Vec<(Domain, Tally)>,
    /// By domain: its position in `all`, or a higher number.
    positions: Vec<usize>,
}

impl Tallies {
    fn new(domains: &Domains, losing: &[LostPings]) -> Self {
        let mut hosts = vec![0; domains.all.len()];
        for &(host, _) in losing.iter().filter(|(_, pings)| has_recent_loss(*pings)) {
            for &domain in domains.of(host) {
                hosts[domain] += 1;
            }
        }
        let (mut all, mut positions) = (Vec::new(), vec![usize::MAX; hosts.len()]);
        for domain in domains
            .numbers()
            .filter(|&domain| hosts[domain] >= LEAST_HOSTS)
        {
            positions[domain] = all.len();
            all.push((
                domain,
                Tally {
                    hosts: domains.all[domain].size,
                    ..Tally::default()
                },
            ));
        }
        for &(host, pings) in losing {
            for &domain in domains.of(host) {
                if let Some((_, tally)) = all.get_mut(positions[domain]) {
                    tally.count(pings, 1);
                }
            }
        }
        Self { all, positions }
    }

    /// Removes so many `hosts` from these domains, and the lost `pings` once.
    fn remove(&mut self, domains: &[Domain], hosts: u32, pings: u64) {
        for &domain in domains {
            if let Some((_, tally)) = self.all.get_mut(self.positions[domain]) {
                tally.count(pings, -1);
                tally.hosts = tally.hosts.saturating_sub(hosts);
            }
        }
    }
}

/// Finds the scopes that lose pings, and remembers them: they recover only at half the threshold.
#[derive(Debug, Default)]
pub struct LossFinder {
    known: HashSet<IncidentScope>,
}

impl LossFinder {
    /// Returns whether `losing` hosts with lost pings justify indexing the fleet for a search.
    pub fn is_needed(&mut self, losing: usize) -> bool {
        let is_needed = losing >= LEAST_HOSTS as usize;
        if !is_needed {
            self.known.clear();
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
        threshold: u8,
    ) -> Vec<Vec<TargetIndex>> {
        let threshold = f64::from(threshold) / 100.0;
        let mut tallies = Tallies::new(domains, losing);
        for (own, hosts) in domains.runs(excluded) {
            tallies.remove(own, hosts, 0);
        }

        let known = std::mem::take(&mut self.known);
        let penalty = (domains.all.len() as f64).ln() + PENALTY;
        let candidate = |&(domain, ref tally): &(Domain, Tally)| {
            if known.contains(&domains.all[domain].scope) {
                return tally.candidate(domain, threshold / 2.0, threshold / 2.0);
            }
            tally
                .candidate(domain, threshold, threshold / 3.0)
                .filter(|found| found.gain > penalty)
        };
        let mut choice = ScopeChoice {
            domains,
            known: &known,
            members: BTreeMap::new(),
        };
        let mut found = Vec::new();
        if !tallies.all.iter().any(|tally| candidate(tally).is_some()) {
            return found;
        }
        let losing: BTreeMap<_, _> = losing.iter().copied().collect();
        let mut done: BTreeSet<_> = excluded.iter().copied().collect();
        for _ in 0..MOST_SCOPES {
            let candidates: Vec<_> = tallies.all.iter().filter_map(candidate).collect();
            let is_losing = |host| losing.contains_key(&host) && !done.contains(&host);
            let Some((best, mut hosts)) = choice.take(&candidates, is_losing) else {
                break;
            };
            hosts.retain(|&host| done.insert(host));
            for &host in &hosts {
                tallies.remove(domains.of(host), 1, losing.get(&host).copied().unwrap_or(0));
            }
            found.push(hosts);
            self.known.insert(domains.all[best].scope.clone());
        }
        found
    }
}

/// Returns the most significant of the domains that may have the highest rate. If three racks certainly lose more than their site, the
/// racks are the cause.
fn best(candidates: &[Candidate]) -> Option<Domain> {
    let highest = candidates
        .iter()
        .map(|one| one.at_least)
        .fold(0.0, f64::max);
    let plausible = candidates.iter().filter(|one| one.rate >= highest);
    Some(
        plausible
            .max_by(|one, other| one.gain.total_cmp(&other.gain))?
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
        let best = best(candidates)?;
        self.scan_for(best, candidates);
        let chosen = self.narrower(best, candidates, is_losing).unwrap_or(best);
        self.scan_for(chosen, candidates);
        Some((chosen, self.members.remove(&chosen)?))
    }

    /// One scan of the fleet serves all candidates, and only a later one needs another.
    fn scan_for(&mut self, domain: Domain, candidates: &[Candidate]) {
        if !self.members.contains_key(&domain) {
            self.members = members_of(self.domains, candidates);
        }
    }

    /// Returns a known scope that is no larger than `wider` and has nearly all its losing hosts. Known scopes are scored against a
    /// higher baseline, so a site of one lossy rack and a healthy router would otherwise outscore the rack.
    fn narrower(
        &self,
        wider: Domain,
        candidates: &[Candidate],
        is_losing: impl Fn(TargetIndex) -> bool,
    ) -> Option<Domain> {
        let domains = self.domains;
        candidates.iter().map(|one| one.domain).find(|&domain| {
            let is_outside = |host| !domains.of(host).contains(&domain);
            let members = self.members[&wider].iter();
            let mut outside = members.filter(|&&host| is_losing(host) && is_outside(host));
            self.known.contains(&domains.all[domain].scope)
                && domains.all[domain].size <= domains.all[wider].size
                && outside.nth(LEAST_HOSTS as usize - 1).is_none()
        })
    }
}

fn members_of(domains: &Domains, candidates: &[Candidate]) -> BTreeMap<Domain, Vec<TargetIndex>> {
    let mut members: BTreeMap<_, _> = candidates
        .iter()
        .map(|one| (one.domain, Vec::new()))
        .collect();
    for host in domains.hosts_in(&|own| own.iter().any(|domain| members.contains_key(domain))) {
        for &domain in domains.of(host) {
            members
                .entry(domain)
                .and_modify(|hosts: &mut Vec<_>| hosts.push(host));
        }
    }
    members
}

/// Returns the fraction of pings that hosts lost during their loss, which may be shorter than their history; `None` if it was only
/// a short interruption.
pub fn episode_rate(histories: &[u64]) -> Option<f64> {
    const BACKGROUND: f64 = 0.005;
    let ages = if histories.len() >= MANY_HOSTS {
        RECENT
    } else {
        WINDOW
    };
    let at_age = |age| {
        histories
            .iter()
            .map(|pings| (pings >> age & 1) as u32)
            .sum()
    };
    let mut lost: Vec<u32> = (0..ages).map(at_age).collect();
    let mut sorted = lost.clone();
    sorted.sort_unstable_by(|one, other| other.cmp(one));
    let cap = Some(2 * sorted[BLIP]).filter(|&cap| cap > 0)?;
    for count in &mut lost {
        *count = cap.min(*count);
    }
    let hosts = histories.len() as u32;
    let counts = |ages: &[u32]| (ages.iter().sum::<u32>(), hosts * ages.len() as u32);
    let gain = |ages: &&[u32]| {
        let (lost, pings) = counts(ages);
        let rate = f64::from(lost) / f64::from(pings);
        let gain = likelihood(lost, pings)
            - f64::from(lost) * BACKGROUND.ln()
            - f64::from(pings - lost) * (1.0 - BACKGROUND).ln();
        if rate > BACKGROUND { gain } else { 0.0 }
    };
    // Among stretches of one length, the gain rises with the loss.
    let worst = |length| lost.windows(length).max_by_key(|ages| counts(ages).0);
    let stretches = (BLIP + 1..=lost.len()).filter_map(worst);
    let (_, episode) = stretches
        .map(|ages| (gain(&ages), ages))
        .max_by(|one, other| one.0.total_cmp(&other.0))?;
    // Drop the first and last interval, which were chosen for their loss and may lie only partly within the episode.
    let (lost, pings) = counts(&episode[1..episode.len() - 1]);
    Some(f64::from(lost) / f64::from(pings))
}
