//! Finds the scopes that explain a set of bad hosts: a greedy cover, scored by likelihood.
//!
//! A candidate has n hosts, k of them bad, and the rest of the fleet has N and K. Its gain is how much more likely that is with two
//! failure rates than with one. The best candidate is taken if its gain beats a penalty, its hosts are removed, and the search repeats.
//!
//! The gain is `L(k,n) + L(K,N) - L(k+K,n+N)`, where `L(k,n) = k ln(k/n) + (n-k) ln(1-k/n)`.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::{HashMap, HashMapExt as _};
use probe_common::index::TargetIndex;

use crate::{
    Domains, IncidentScope,
    domains::{CohortRun, Domain},
};

/// Fewer bad hosts than this are a coincidence.
const MIN_BAD: u32 = 3;

/// The gain that a finding needs, beyond the logarithm of the number of domains.
const PENALTY: f64 = 5.0;

/// The further gain that a pair of labels needs: there are many more pairs than labels.
const PAIR_PENALTY: f64 = 4.0;

/// How many of the best labels are tried in a pair with each other label.
const ANCHORS: usize = 3;

/// A candidate whose majority is bad is compared with a fleet that has this many more healthy hosts. Otherwise nothing would stand
/// out in a small fleet, or in one that is down as a whole.
const IMAGINED_HOSTS: u32 = 1_000;

/// A finding is split into at most this many smaller ones: three racks are three causes, twelve are their site.
const MAX_PARTS: usize = 3;

/// What to explain.
pub struct Question<'a> {
    /// The hosts to explain.
    pub bad: &'a [TargetIndex],
    /// Hosts that are explained already, and count neither as bad nor as healthy.
    pub explained: &'a [TargetIndex],
    /// The labels to prefer, from coarse to fine.
    pub topology: &'a [String],
    /// Whether only single labels and networks are candidates.
    pub is_plain: bool,
    /// Whether the wider of two scopes with the same bad hosts wins, because the outage may have grown out of an explained one.
    pub prefers_wider: bool,
    /// The limit of findings.
    pub most: usize,
}

/// A scope with the bad hosts that it explains.
#[derive(Debug)]
pub struct FailedScope {
    /// The scope.
    pub scope: IncidentScope,
    /// Its bad hosts, and dead parents that lead to them.
    pub hosts: Vec<TargetIndex>,
    /// The number of hosts in the scope.
    pub size: u32,
    /// The bad hosts outside it, and all hosts there.
    pub elsewhere: [u32; 2],
}

/// Returns the findings, the most significant first, and the hosts that none explains.
pub fn search(domains: &Domains, question: &Question<'_>) -> (Vec<FailedScope>, Vec<TargetIndex>) {
    if question.bad.len() < 2 {
        return (Vec::new(), question.bad.to_vec());
    }
    let mut search = Search::new(domains, question);
    let mut findings = Vec::new();
    while findings.len() < question.most
        && let Some(best) = search.best().or_else(|| search.dead_parent())
    {
        for part in search.split(best) {
            findings.extend(search.take(part));
        }
    }
    (findings, search.bad_hosts().collect())
}

#[derive(Clone, Copy, Debug)]
struct Candidate {
    /// A pair of labels, or one domain twice.
    domains: [Domain; 2],
    bad: u32,
    size: u32,
    gain: f64,
}

impl Candidate {
    fn contains(&self, domains: &[Domain]) -> bool {
        self.domains.iter().all(|domain| domains.contains(domain))
    }
}

struct Search<'a> {
    domains: &'a Domains,
    question: &'a Question<'a>,
    /// The bad hosts that are left, in ascending order, with their domains.
    bad: Vec<(TargetIndex, &'a [Domain])>,
    /// By domain: its bad hosts, and all its hosts, without the explained ones.
    counts: Vec<[u32; 2]>,
    /// The domains that had a bad host at the start.
    candidates: Vec<Domain>,
    hosts: u32,
    /// A bit for each target.
    is_explained: Vec<u64>,
    /// The explained hosts of the question, and those of each finding.
    explained: Vec<Vec<CohortRun<'a>>>,
    /// For each label that was an anchor: how many explained hosts it shares with each other domain.
    explained_pairs: HashMap<Domain, HashMap<Domain, u32>>,
}

/// Returns the log-likelihood of k bad hosts among n, at their own rate.
#[doc(hidden)]
pub fn likelihood(k: u32, n: u32) -> f64 {
    let term = |count: u32| match count {
        0 => 0.0,
        _ => f64::from(count) * (f64::from(count) / f64::from(n)).ln(),
    };
    term(k) + term(n.saturating_sub(k))
}

impl<'a> Search<'a> {
    fn new(domains: &'a Domains, question: &'a Question<'a>) -> Self {
        let bad = question.bad.iter().map(|&host| (host, domains.of(host)));
        let mut bad: Vec<_> = bad.collect();
        bad.sort_unstable_by_key(|entry| entry.0);
        bad.dedup_by_key(|entry| entry.0);
        let mut search = Self {
            domains,
            question,
            bad,
            counts: domains.all.iter().map(|domain| [0, domain.size]).collect(),
            candidates: Vec::new(),
            hosts: domains.hosts,
            is_explained: vec![0; domains.fleet().targets.len().div_ceil(64)],
            explained: Vec::new(),
            explained_pairs: HashMap::new(),
        };
        for (domain, hosts) in search.count(&search.bad_in(|_| true)) {
            search.counts[domain][0] = hosts;
        }
        search.exclude_explained();
        let is_candidate = |&domain: &Domain| {
            let info = &domains.all[domain];
            let is_plain =
                matches!(info.scope, IncidentScope::Labels(_) | IncidentScope::Network(_));
            let is_down =
                |parent: TargetIndex| search.is_bad(parent) || search.is_explained(parent);
            (is_plain || !question.is_plain) && info.parent.is_none_or(is_down)
        };
        let with_bad = domains.numbers().filter(|&domain| search.counts[domain][0] > 0);
        search.candidates = with_bad.filter(is_candidate).collect();
        search
    }

    fn bad_hosts(&self) -> impl Iterator<Item = TargetIndex> {
        self.bad.iter().map(|entry| entry.0)
    }

    /// Returns the domains of each bad host whose domains are `wanted`.
    fn bad_in(&self, wanted: impl Fn(&[Domain]) -> bool) -> Vec<&'a [Domain]> {
        let domains = self.bad.iter().map(|entry| entry.1);
        domains.filter(|of_host| wanted(of_host)).collect()
    }

    fn is_bad(&self, host: TargetIndex) -> bool {
        self.bad.binary_search_by_key(&host, |entry| entry.0).is_ok()
    }

    fn is_explained(&self, host: TargetIndex) -> bool {
        self.is_explained[host.get() / 64] >> (host.0 % 64) & 1 == 1
    }

    /// Removes the explained hosts of the question from the counts, unless they are bad.
    fn exclude_explained(&mut self) {
        // Marking the bad hosts meanwhile spares a lookup for each explained one.
        let flip = |search: &mut Self| {
            for &(host, _) in &search.bad {
                search.is_explained[host.get() / 64] ^= 1 << (host.0 % 64);
            }
        };
        flip(self);
        self.explain(self.question.explained);
        flip(self);
    }

    /// Returns whether the host was unexplained before.
    fn mark_explained(&mut self, host: TargetIndex) -> bool {
        let is_new = !self.is_explained(host);
        self.is_explained[host.get() / 64] |= 1 << (host.0 % 64);
        is_new
    }

    /// Returns each domain of these hosts with their number in it, in ascending order.
    fn count(&self, hosts: &[&[Domain]]) -> Vec<(Domain, u32)> {
        let runs = hosts.chunk_by(|one, next| std::ptr::eq(*one, *next));
        self.domains.tally(runs.map(|same| (same[0], same.len() as u32)))
    }

    /// Removes hosts from the sizes of their domains, and appends them to `explained`.
    fn explain(&mut self, hosts: &[TargetIndex]) {
        let mut hosts = hosts.to_vec();
        hosts.retain(|&host| self.mark_explained(host));
        self.hosts -= hosts.len() as u32;
        let runs = self.domains.runs(&hosts);
        for &(domains, hosts) in &runs {
            for &domain in domains {
                self.counts[domain][1] -= hosts;
            }
        }
        self.explained.push(runs);
    }

    fn penalty(&self) -> f64 {
        (self.domains.all.len() as f64).ln() + PENALTY
    }

    /// Scores some hosts; `None` if they are too few, or no worse than the rest.
    fn candidate(&self, domains: [Domain; 2], [bad, size]: [u32; 2]) -> Option<Candidate> {
        let imagined = if 2 * bad >= size { IMAGINED_HOSTS } else { 0 };
        let all_bad = self.bad.len() as u32;
        let all = self.hosts + imagined;
        let is_worse = u64::from(bad) * u64::from(all) > u64::from(all_bad) * u64::from(size);
        (bad >= MIN_BAD && is_worse).then(|| {
            let gain = likelihood(bad, size) + likelihood(all_bad - bad, all - size)
                - likelihood(all_bad, all);
            let penalty = if domains[0] == domains[1] { 0.0 } else { PAIR_PENALTY };
            Candidate { domains, bad, size, gain: gain - penalty }
        })
    }

    /// Orders domains with the same hosts, the preferred one first.
    fn preference(&self, domain: Domain) -> impl Ord + use<> {
        let info = &self.domains.all[domain];
        let (class, level) = match &info.scope {
            IncidentScope::Labels(labels) => {
                let name = &labels[0].0;
                match self.question.topology.iter().position(|level| level == name) {
                    Some(level) => (0, level),
                    None if name == "group" => (3, 0),
                    None => (1, 0),
                }
            }
            IncidentScope::Parent(_) => (2, 0),
            // Hosts that answer show that their gateway works.
            IncidentScope::Gateway(_)
                if 10 * self.counts[domain][0] < 9 * self.counts[domain][1] =>
            {
                (7, 0)
            }
            IncidentScope::Gateway(_) => (4, 0),
            IncidentScope::Network(prefix) => {
                (5, usize::from(!prefix.ends_with("/24") && !prefix.ends_with("/64")))
            }
            _ => (6, 0),
        };
        // The name decides last, so that all monitors agree.
        let size = i64::from(info.size);
        (
            class,
            if self.question.prefers_wider { -size } else { size },
            level,
            info.scope.to_string(),
        )
    }

    fn is_label(&self, domain: Domain) -> bool {
        matches!(self.domains.all[domain].scope, IncidentScope::Labels(_))
    }

    /// Returns the best candidate, if it is significant.
    fn best(&mut self) -> Option<Candidate> {
        let singles = self
            .candidates
            .iter()
            .filter_map(|&domain| self.candidate([domain; 2], self.counts[domain]));
        let mut singles: Vec<_> = singles.collect();
        singles.sort_by(|one, other| other.gain.total_cmp(&one.gain));
        let top = singles.first()?.gain;
        let tied = singles.iter().take_while(|single| single.gain >= top);
        let mut best = *tied.min_by_key(|single| self.preference(single.domains[0]))?;
        if best.bad < best.size && !self.question.is_plain {
            let anchors = singles
                .iter()
                .map(|single| single.domains[0])
                .filter(|&domain| self.is_label(domain));
            for anchor in anchors.take(ANCHORS).collect::<Vec<_>>() {
                for pair in self.pairs(anchor) {
                    if pair.gain > best.gain {
                        best = pair;
                    }
                }
            }
        }
        (best.gain > self.penalty()).then_some(best)
    }

    /// Scores a label together with each other label of its bad hosts.
    fn pairs(&mut self, anchor: Domain) -> Vec<Candidate> {
        let mut others = self.count(&self.bad_in(|of_host| of_host.contains(&anchor)));
        others.retain(|&(other, bad)| bad >= MIN_BAD && other != anchor && self.is_label(other));
        if others.is_empty() {
            return Vec::new();
        }
        self.explained_pairs.entry(anchor).or_insert_with(|| {
            let runs = self.explained.iter().flatten().copied();
            self.domains.overlaps_among(anchor, runs)
        });
        let sizes = self.domains.overlaps(anchor);
        let explained = &self.explained_pairs[&anchor];
        others
            .into_iter()
            .filter_map(|(other, bad)| {
                let size = sizes[&other] - explained.get(&other).unwrap_or(&0);
                self.candidate([anchor, other], [bad, size])
            })
            .collect()
    }

    /// Returns the bad parent with the most bad hosts behind it. That needs no significance: the configuration says that they
    /// depend on it.
    fn dead_parent(&self) -> Option<Candidate> {
        let is_bad = |&&domain: &&Domain| {
            self.domains.all[domain].parent.is_some_and(|parent| self.is_bad(parent))
        };
        let &domain =
            self.candidates.iter().filter(is_bad).max_by_key(|&&domain| self.counts[domain][0])?;
        let [bad, size] = self.counts[domain];
        (bad > 1).then_some(Candidate { domains: [domain; 2], bad, size, gain: 0.0 })
    }

    /// Returns the few domains that are down as a whole and explain a candidate's hosts better than it does; otherwise the
    /// candidate. The greedy choice alone would blame a row for three of its five racks.
    fn split(&self, whole: Candidate) -> Vec<Candidate> {
        let mut left = self.bad_in(|of_host| whole.contains(of_host));
        let mut parts: Vec<Candidate> = Vec::new();
        while whole.bad < whole.size && parts.len() < MAX_PARTS {
            let mut inside = self.count(&left);
            inside.retain(|(domain, bad)| {
                *bad >= MIN_BAD
                    && 10 * *bad >= 9 * self.counts[*domain][1]
                    && self.candidates.binary_search(domain).is_ok()
            });
            let most = inside.iter().map(|&(_, bad)| bad).max();
            let largest = inside.iter().filter(|(_, bad)| Some(*bad) == most);
            let Some(&(domain, bad)) = largest.min_by_key(|(domain, _)| self.preference(*domain))
            else {
                break;
            };
            parts.push(Candidate {
                domains: [domain; 2],
                bad,
                size: self.counts[domain][1],
                gain: whole.gain,
            });
            left.retain(|of_host| !of_host.contains(&domain));
            let rest = whole
                .size
                .saturating_sub(parts.iter().map(|part| part.size).sum())
                .max(left.len() as u32);
            let of_parts: f64 = parts.iter().map(|part| likelihood(part.bad, part.size)).sum();
            let gain =
                of_parts + likelihood(left.len() as u32, rest) - likelihood(whole.bad, whole.size);
            if (left.len() < MIN_BAD as usize || 10 * left.len() <= whole.bad as usize)
                && gain > (parts.len() - 1) as f64 * self.penalty() + PAIR_PENALTY
            {
                return parts;
            }
        }
        vec![whole]
    }

    /// Removes the bad hosts of a candidate, their bad parents, and the bad hosts behind those.
    fn take(&mut self, candidate: Candidate) -> Option<FailedScope> {
        let inside = self.bad.iter().filter(|(_, of_host)| candidate.contains(of_host));
        let mut hosts: Vec<_> = inside.map(|entry| entry.0).collect();
        let others = self.hosts.saturating_sub(candidate.size);
        let other_bad = self.bad.len() - hosts.len();
        let mut above: BTreeMap<_, usize> = BTreeMap::new();
        for parent in hosts.iter().flat_map(|&host| self.domains.ancestors(host)) {
            *above.entry(parent).or_default() += 1;
        }
        // A switch that ignores pings has not caused an outage that lies mostly elsewhere.
        above.retain(|&parent, behind| {
            2 * *behind >= hosts.len()
                || self
                    .domains
                    .as_parent(parent)
                    .is_some_and(|domain| 2 * self.counts[domain][0] >= self.counts[domain][1])
        });
        let is_cause = |parent: &TargetIndex| {
            !self.question.is_plain
                && self.is_bad(*parent)
                && self.domains.serves_mostly(*parent, hosts.len())
        };
        let causes: BTreeSet<_> = above.into_keys().filter(is_cause).collect();
        if !causes.is_empty() {
            let is_behind = |host: &TargetIndex| {
                self.domains.ancestors(*host).any(|parent| causes.contains(&parent))
            };
            hosts.extend(self.bad_hosts().filter(is_behind).chain(causes.iter().copied()));
            hosts.sort_unstable();
            hosts.dedup();
        }
        self.explain(&hosts);
        for &(domains, hosts) in self.explained.last().into_iter().flatten() {
            for &domain in domains {
                self.counts[domain][0] -= hosts;
                self.explained_pairs.remove(&domain);
            }
        }
        let mut taken = hosts.iter().peekable();
        self.bad.retain(|(host, _)| taken.next_if_eq(&host).is_none());
        let [first, second] = candidate.domains.map(|domain| &self.domains.all[domain].scope);
        let scope = match (first, second) {
            (IncidentScope::Labels(one), IncidentScope::Labels(other)) if one != other => {
                let mut labels = [&one[..], other].concat();
                labels.sort();
                IncidentScope::Labels(labels)
            }
            _ => first.clone(),
        };
        (!hosts.is_empty()).then_some(FailedScope {
            scope,
            hosts,
            size: candidate.size,
            elsewhere: [other_bad as u32, others],
        })
    }
}
