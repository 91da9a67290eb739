//! Counts the recent pings of each domain, and judges whether the domain loses too many.

use std::time::Duration;

use heartprobe_verdicts::loss::WINDOW;
use probe_common::index::TargetIndex;

use super::{
    BLIP, LostPings, MIN_HOSTS, RECENT, gaps, has_recent_loss,
    trend::{Sample, Trend},
};
use crate::{Domains, domains::Domain, search::likelihood};

/// The shorter spans detect heavy loss sooner.
const SPANS: [usize; 3] = [9, 14, RECENT as usize];

/// Loss that this many hosts share evenly is that of their domain, if they are a tenth of it. A bad
/// member of a link bundle spares the other hosts. A known scope needs two thirds as many.
const MIN_SHARING_HOSTS: f64 = 12.0;

/// Half as many are enough if each loses less than this. Such hosts turn lossy minutes apart, and
/// would get one incident each. Worse hosts turn lossy together, and the tracker finds their scope.
const MODERATE_LOSS: f64 = 0.4;

/// Steady loss has ended when the recent pings contradict it by this log-likelihood ratio.
const CONTRADICTION: f64 = 8.0;

/// The recent pings of one domain.
#[derive(Clone, Copy, Debug)]
pub struct Tally {
    /// Lost pings by age.
    lost: [u32; WINDOW as usize],
    /// For each span: the hosts with loss, and the sum of the squares of their lost pings.
    losing: [u32; SPANS.len()],
    squares: [u32; SPANS.len()],
    /// The pings per second to all hosts with loss.
    ping_rate: f64,
    /// The hosts that are neither excluded nor in a scope of this search.
    pub hosts: u32,
    /// The loss from which a domain that is not known counts as lossy.
    full_threshold: f64,
    /// Whether the last search found the domain lossy.
    pub is_known: bool,
}

/// The loss of a domain within one span.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    pub domain: Domain,
    pub rate: f64,
    /// The lower bound of the rate, at three standard errors.
    pub at_least: f64,
    pub gain: f64,
}

/// Returns the log-likelihood ratio of a `rate` that was seen in so many pings, over `baseline`.
fn gain(rate: f64, pings: u32, baseline: f64) -> f64 {
    let lost = ((rate * f64::from(pings)).round() as u32).min(pings);
    likelihood(lost, pings)
        - f64::from(lost) * baseline.ln()
        - f64::from(pings - lost) * (1.0 - baseline).ln()
}

impl Tally {
    const fn new(hosts: u32, full_threshold: f64) -> Self {
        Self {
            lost: [0; WINDOW as usize],
            losing: [0; SPANS.len()],
            squares: [0; SPANS.len()],
            ping_rate: 0.0,
            hosts,
            full_threshold,
            is_known: false,
        }
    }

    /// Adds the pings of a host, or removes them with -1.
    fn count(&mut self, pings: u64, ping_rate: f64, sign: i32) {
        if !has_recent_loss(pings) {
            return;
        }
        let mut left = pings & ((1 << WINDOW) - 1);
        while left != 0 {
            let lost = &mut self.lost[left.trailing_zeros() as usize];
            *lost = lost.saturating_add_signed(sign);
            left &= left - 1;
        }
        for (at, span) in SPANS.into_iter().enumerate() {
            let lost = (pings & ((1 << span) - 1)).count_ones() as i32;
            self.losing[at] = self.losing[at].saturating_add_signed(sign * lost.min(1));
            self.squares[at] = self.squares[at].saturating_add_signed(sign * lost * lost);
        }
        self.ping_rate += f64::from(sign) * ping_rate;
    }

    /// Returns the lost pings of a span, and those of its worst few intervals.
    fn lost_and_blip(&self, span: usize) -> (u32, u32) {
        let recent = &self.lost[..span];
        let blip = recent.windows(BLIP).map(|ages| ages.iter().sum()).max();
        (recent.iter().sum(), blip.unwrap_or(0))
    }

    fn rate(&self, lost: u32, intervals: usize) -> f64 {
        f64::from(lost) / f64::from((self.hosts * intervals as u32).max(lost).max(1))
    }

    /// Returns whether the loss in a span is not that of a few bad hosts, which have incidents of
    /// their own.
    fn is_spread(&self, at: usize, lost: u32, rate: f64) -> bool {
        let hosts = f64::from(self.hosts);
        let losing = self.losing[at];
        let expected = hosts * (1.0 - (1.0 - rate).powi(SPANS[at] as i32));
        let sharing = f64::from(lost).powi(2) / f64::from(self.squares[at].max(1));
        let leeway = if self.is_known { 1.5 } else { 1.0 };
        let (_, worst) = self.lost_and_blip(SPANS[at]);
        let is_moderate = f64::from(worst) < MODERATE_LOSS * f64::from(losing) * BLIP as f64;
        // A few hosts that always lose pings must not keep a repaired scope lossy.
        let needed = MIN_SHARING_HOSTS
            / if rate > self.full_threshold && (is_moderate || self.is_known) { 2.0 } else { 1.0 };
        losing >= MIN_HOSTS && f64::from(losing) >= 0.75 * expected
            || sharing * leeway >= needed.max(hosts / 10.0)
    }

    /// Returns its most significant loss above `threshold`, if that is spread over its hosts.
    pub fn candidate(&self, domain: Domain, threshold: f64, baseline: f64) -> Option<Candidate> {
        let in_span = |(at, span): (usize, usize)| {
            let (lost, blip) = self.lost_and_blip(span);
            let rate = self.rate(lost - blip, span - BLIP);
            if rate <= threshold || !self.is_spread(at, lost, rate) {
                return None;
            }
            let hosts = f64::from(self.hosts);
            let pings = self.hosts * (span - BLIP) as u32;
            // By chance, one rack has more of its hosts on a bad path than the next.
            let of_hosts = f64::from(self.squares[at]) / hosts - (f64::from(lost) / hosts).powi(2);
            let of_pings = rate * (1.0 - rate) / f64::from(pings);
            let variance = of_pings.max(of_hosts / hosts / (span * span) as f64);
            Some(Candidate {
                domain,
                rate,
                at_least: rate - 3.0 * variance.sqrt(),
                gain: gain(rate, pings, baseline),
            })
        };
        let spans = SPANS.into_iter().enumerate().filter_map(in_span);
        spans.max_by(|one, other| one.gain.total_cmp(&other.gain))
    }

    /// Returns its loss above the full threshold, unless only the older pings show that.
    pub fn ongoing(&self, domain: Domain) -> Option<Candidate> {
        let span = SPANS[1];
        let threshold = self.full_threshold;
        self.candidate(domain, threshold, threshold / 3.0)
            .filter(|_| self.rate(self.lost[..span].iter().sum(), span) > threshold)
    }

    /// Returns the loss of its newest pings. That is too short to make it lossy, but no recovery.
    pub fn newest(&self, domain: Domain) -> Option<Candidate> {
        let [lost, in_span] = [BLIP, SPANS[0]].map(|span| self.lost[..span].iter().sum());
        let rate = self.rate(lost, BLIP);
        let is_spread = self.is_spread(0, in_span, self.rate(in_span, SPANS[0]));
        (rate > self.full_threshold && is_spread).then(|| Candidate {
            domain,
            rate,
            at_least: 0.0,
            gain: gain(rate, self.hosts * BLIP as u32, self.full_threshold),
        })
    }

    /// Returns the loss of gaps that recur, although only one of them may be recent.
    pub fn between_gaps(&self, domain: Domain, threshold: f64) -> Option<Candidate> {
        let rate = gaps::rate(&self.lost, self.hosts).filter(|&rate| rate > threshold)?;
        Some(Candidate {
            domain,
            rate,
            at_least: 0.0,
            gain: gain(rate, self.hosts * RECENT, threshold),
        })
    }

    /// Returns the recent loss without a short interruption. The worst intervals count unless they
    /// stand out, because leaving them out would turn 3 % into 2.4 %.
    fn recent_rate(&self) -> f64 {
        let span = RECENT as usize;
        let (lost, blip) = self.lost_and_blip(span);
        let expected = f64::from(lost - blip) * BLIP as f64 / (span - BLIP) as f64;
        if f64::from(blip) > 2.0 * expected + 7.0 {
            self.rate(lost - blip, span - BLIP)
        } else {
            self.rate(lost, span)
        }
    }

    /// Returns the recent loss for its trend, if that is spread over its hosts.
    pub fn sample(&self) -> Option<Sample> {
        let at = SPANS.len() - 1;
        let rate = self.recent_rate();
        let interval =
            Duration::try_from_secs_f64(f64::from(self.losing[at]) / self.ping_rate).ok()?;
        self.is_spread(at, self.lost[..SPANS[at]].iter().sum(), rate)
            .then_some(Sample { rate, interval })
    }

    /// Returns the loss of its trend, if that is too high and the recent pings continue it.
    pub fn steady(&self, domain: Domain, trend: &Trend, threshold: f64) -> Option<Candidate> {
        let rate = trend.rate();
        let recent = self.recent_rate();
        let is_high = if self.is_known {
            rate > threshold / 2.0 && recent > 0.0
        } else {
            trend.is_steady() && rate.min(recent) > threshold
        };
        let lasts = || recent >= rate || gain(recent, self.hosts * RECENT, rate) < CONTRADICTION;
        (is_high && lasts()).then(|| Candidate {
            domain,
            rate,
            at_least: 0.0,
            gain: gain(rate, self.hosts.saturating_mul(trend.pings()), threshold / 2.0),
        })
    }
}

fn ping_rate(domains: &Domains, host: TargetIndex) -> f64 {
    let fleet = domains.fleet();
    fleet.target(host).map_or(0.0, |target| fleet.class_of(target).ping_rate())
}

/// The tallies of the domains in which enough hosts have lost pings.
pub struct Tallies {
    /// In ascending order.
    pub all: Vec<(Domain, Tally)>,
    /// By domain: its position in `all`, or a higher number.
    positions: Vec<usize>,
}

impl Tallies {
    pub fn new(domains: &Domains, losing: &[LostPings], threshold: f64) -> Self {
        let mut hosts = vec![0; domains.all.len()];
        for &(host, _) in losing.iter().filter(|(_, pings)| has_recent_loss(*pings)) {
            for &domain in domains.of(host) {
                hosts[domain] += 1;
            }
        }
        let mut all = Vec::new();
        let mut positions = vec![usize::MAX; hosts.len()];
        for domain in domains.numbers().filter(|&domain| hosts[domain] >= MIN_HOSTS) {
            positions[domain] = all.len();
            all.push((domain, Tally::new(domains.all[domain].size, threshold)));
        }
        for &(host, pings) in losing {
            let ping_rate = ping_rate(domains, host);
            for &domain in domains.of(host) {
                if let Some((_, tally)) = all.get_mut(positions[domain]) {
                    tally.count(pings, ping_rate, 1);
                }
            }
        }
        Self { all, positions }
    }

    pub fn get(&self, domain: Domain) -> Option<&Tally> {
        Some(&self.all.get(self.positions[domain])?.1)
    }

    /// Makes the remaining hosts of a known domain prove their loss like those of a new one.
    pub fn forget(&mut self, domain: Domain) {
        if let Some((_, tally)) = self.all.get_mut(self.positions[domain]) {
            tally.is_known = false;
        }
    }

    /// Removes a host with its lost `pings`.
    pub fn remove(&mut self, domains: &Domains, host: TargetIndex, pings: u64) {
        let ping_rate = ping_rate(domains, host);
        for &domain in domains.of(host) {
            if let Some((_, tally)) = self.all.get_mut(self.positions[domain]) {
                tally.count(pings, ping_rate, -1);
            }
        }
        self.exclude(domains.of(host), 1);
    }

    /// Removes so many `hosts` without loss from these domains.
    pub fn exclude(&mut self, domains: &[Domain], hosts: u32) {
        for &domain in domains {
            if let Some((_, tally)) = self.all.get_mut(self.positions[domain]) {
                tally.hosts = tally.hosts.saturating_sub(hosts);
            }
        }
    }
}
