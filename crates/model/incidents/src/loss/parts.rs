//! Loss in several parts of a domain, such as four of a group's 15 sites. Together they are
//! significant sooner than each alone, so the group is found first, with a diluted loss.

use std::collections::BTreeMap;

use probe_common::index::TargetIndex;

use super::{MIN_HOSTS, RECENT};
use crate::{Domains, IncidentScope, domains::Domain, search::likelihood};

/// The log-likelihood ratio from which parts do not differ by chance.
const MIN_CONTRAST: f64 = 12.0;

/// Sites have their own links and fail separately, so they need a lower ratio. That holds only in a
/// new scope, because a known one is tested in every search.
const MIN_CONTRAST_OF_SITES: f64 = 4.0;

/// The lossy parts lose at least this many times as much as the rest.
const MIN_FACTOR: f64 = 3.0;

/// The recent loss of some hosts.
#[derive(Clone, Copy, Default)]
struct Sum {
    hosts: u32,
    lost: u32,
    /// The sum of the squares of each host's lost pings.
    squares: f64,
}

impl Sum {
    fn add(&mut self, other: Self) {
        self.hosts += other.hosts;
        self.lost += other.lost;
        self.squares += other.squares;
    }

    fn without(self, part: Self) -> Self {
        Self {
            hosts: self.hosts.saturating_sub(part.hosts),
            lost: self.lost.saturating_sub(part.lost),
            squares: self.squares - part.squares,
        }
    }

    fn mean(self) -> f64 {
        f64::from(self.lost) / f64::from(self.hosts.max(1))
    }

    /// Estimates the variance of `lost` from the differences between the hosts.
    fn variance(self) -> f64 {
        let hosts = f64::from(self.hosts);
        (self.squares - f64::from(self.lost) * self.mean()) * hosts / (hosts - 1.0)
    }

    fn likelihood(self) -> f64 {
        likelihood(self.lost, self.hosts * RECENT)
    }
}

/// Returns what disjoint domains have in common: the names of their labels, or a prefix length.
fn family(scope: &IncidentScope) -> Option<Vec<&str>> {
    match scope {
        IncidentScope::Labels(labels) => Some(labels.iter().map(|label| &*label.0).collect()),
        IncidentScope::Network(prefix) => Some(vec![prefix.rsplit_once('/')?.1]),
        _ => None,
    }
}

/// Returns the domains in which `hosts` lose far more than elsewhere, each with its part of the
/// hosts; none if the loss is even.
pub fn lossiest(
    domains: &Domains,
    hosts: &[TargetIndex],
    pings: &BTreeMap<TargetIndex, u64>,
    site_label: Option<&str>,
    is_known: bool,
) -> BTreeMap<Domain, Vec<TargetIndex>> {
    let mut whole = Sum::default();
    let mut sums = BTreeMap::<_, Sum>::new();
    for same in hosts.chunk_by(|&one, &next| domains.cohort(one) == domains.cohort(next)) {
        let mut sum = Sum::default();
        for host in same {
            let lost =
                pings.get(host).map_or(0, |misses| (misses & ((1 << RECENT) - 1)).count_ones());
            sum.add(Sum { hosts: 1, lost, squares: f64::from(lost * lost) });
        }
        whole.add(sum);
        for &domain in domains.of(same[0]) {
            sums.entry(domain).or_default().add(sum);
        }
    }
    sums.retain(|_, sum| (MIN_HOSTS..whole.hosts).contains(&sum.hosts));
    let mut families = BTreeMap::<_, Vec<_>>::new();
    for (domain, sum) in sums {
        if let Some(family) = family(&domains.all[domain].scope) {
            families.entry(family).or_default().push((domain, sum));
        }
    }
    let cuts = families.into_iter().filter_map(|(family, parts)| {
        let needed = if !is_known && site_label.is_some_and(|label| family == [label]) {
            MIN_CONTRAST_OF_SITES
        } else {
            MIN_CONTRAST
        };
        best_cut(parts, whole).filter(|cut| cut.0 > needed)
    });
    let best = cuts.max_by(|one, other| one.0.total_cmp(&other.0));
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    if let Some((_, lossy)) = best {
        for &host in hosts {
            if let Some(&part) =
                domains.of(host).iter().find(|domain| lossy.binary_search(domain).is_ok())
            {
                parts.entry(part).or_default().push(host);
            }
        }
    }
    parts
}

/// Returns the highest contrast between the worst parts and the rest, and those parts, sorted.
fn best_cut(mut parts: Vec<(Domain, Sum)>, whole: Sum) -> Option<(f64, Vec<Domain>)> {
    parts.sort_by(|one, other| other.1.mean().total_cmp(&one.1.mean()));
    // By chance, one rack has more of its hosts on a bad member of a bundle than the next.
    let variance: f64 = parts.iter().map(|part| part.1.variance()).sum();
    let lost: u32 = parts.iter().map(|part| part.1.lost).sum();
    let dispersion = (variance / f64::from(lost.max(1))).max(1.0);
    let mut worst = Sum::default();
    let cuts = parts.iter().zip(1..).filter_map(|(part, count)| {
        worst.add(part.1);
        let rest = whole.without(worst);
        let gain = (worst.likelihood() + rest.likelihood() - whole.likelihood()) / dispersion;
        // The second term is the penalty for choosing so many of the parts.
        let contrast = gain + likelihood(count, parts.len() as u32);
        (rest.hosts >= MIN_HOSTS && worst.mean() > MIN_FACTOR * rest.mean())
            .then_some((contrast, count))
    });
    let (contrast, count) = cuts.max_by(|one, other| one.0.total_cmp(&other.0))?;
    let mut lossy: Vec<_> = parts[..count as usize].iter().map(|part| part.0).collect();
    lossy.sort_unstable();
    Some((contrast, lossy))
}
