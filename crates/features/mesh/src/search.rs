//! Finds the suspects that explain failing links: a greedy cover, scored by likelihood.
//!
//! Of the suspects that fail about as badly as the worst one, the most likely takes its links, and the search repeats. Without the first
//! condition, two cut pairs of sites would be blamed on the uplink that they share, although it works for all other sites.
//!
//! The mesh has its own search, because its suspects are pairs of zones, and its hosts have no
//! symptoms.

use std::hash::BuildHasher as _;

use foldhash::{HashMap, HashMapExt as _};
use heartprobe_mesh_agent::PERIOD;

use crate::{
    evidence::Evidence,
    hosts::{HostId, ZoneId},
    links::WINDOW,
    suspect::{Suspect, merge_cells},
};

/// The limit of findings in one search.
const MAX_FINDINGS: usize = 100;

/// A suspect must fail at least this fraction as badly as the worst one; for a known suspect half of that suffices.
const COMPARABLE: f32 = 0.7;

/// The factor on the thresholds of a known suspect.
const LENIENCY: f32 = 0.5;

/// A suspect is clearly narrower than another if it fails so many times as often.
const NARROWER: f32 = 1.5;

/// The standard deviations between the rate of a suspect and its lower bound.
const CONFIDENCE: f32 = 2.5;

/// By how much a suspect must stand out from the rest of the mesh, as a log-likelihood ratio.
const SIGNIFICANCE: f32 = 20.0;

/// The fraction of a suspect's failures that must remain without its worst hosts.
const BREADTH: f32 = 0.15;

/// A failing link, and how many of its trials failed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Failure {
    pub ends: [HostId; 2],
    pub weight: f32,
}

/// The thresholds above which a suspect is blamed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Thresholds {
    /// Whether each ping of the window is a trial, or else each current link.
    pub counts_pings: bool,
    /// The least fraction of failed trials on one side, and their least number on both.
    pub rate: f32,
    pub failures: f32,
    /// From this rate on, a suspect claims its links even without an incident. Otherwise, on a path just below `rate`, the parts
    /// that exceed it by chance would be blamed.
    pub contending_rate: f32,
    /// The fraction that fails without a cause.
    pub noise: f32,
}

/// A guilty suspect.
#[derive(Clone, Debug)]
pub(crate) struct Culprit {
    pub suspect: Suspect,
    /// Failed and all trials, by side.
    pub failed: [f32; 2],
    pub trials: [f32; 2],
    /// The failures that it explains, by their numbers, with their sides.
    pub failures: Vec<(u32, u8)>,
    /// The sum of the squares of their weights: the pings of one link often fail together.
    squares: [f32; 2],
    /// Whether it has an incident or was found before, which halves the thresholds.
    is_known: bool,
}

/// Returns the log-likelihood ratio of `failed` in `trials` against a `usual` rate.
fn gain(failed: f32, trials: f32, usual: f32) -> f64 {
    let trials = f64::from(trials.max(failed));
    let failed = f64::from(failed);
    let usual = f64::from(usual);
    if failed <= trials * usual {
        return 0.0;
    }
    let rate = failed / trials;
    let passed =
        if rate < 1.0 { (trials - failed) * ((1.0 - rate) / (1.0 - usual)).ln() } else { 0.0 };
    failed * (rate / usual).ln() + passed
}

impl Culprit {
    pub fn total(&self) -> f32 {
        self.failed[0] + self.failed[1]
    }

    /// Returns the fraction of failed trials on each side.
    pub fn rates(&self) -> [f32; 2] {
        [0, 1].map(|side| self.failed[side] / self.trials[side].max(self.failed[side]).max(1.0))
    }

    /// Returns the rate of the worse side. A side with few links has none: all of them may fail for another cause.
    fn rate(&self) -> f32 {
        let all = self.trials[0] + self.trials[1];
        let sides = [0, 1].into_iter().filter(|&side| 8.0 * self.trials[side] >= all && all > 0.0);
        sides.map(|side| self.rates()[side]).fold(0.0, f32::max)
    }

    /// Returns whether it fails badly enough for an incident.
    pub fn exceeds(&self, thresholds: &Thresholds) -> bool {
        self.rate() >= thresholds.rate * self.leniency()
    }

    fn lower_bound(&self) -> f32 {
        let deviation = (self.squares[0] + self.squares[1]).sqrt();
        self.rate() * (1.0 - CONFIDENCE * deviation / self.total())
    }

    fn gain(&self, usual: f32) -> f64 {
        (0..2).map(|side| gain(self.failed[side], self.trials[side], usual)).sum()
    }

    const fn leniency(&self) -> f32 {
        if self.is_known { LENIENCY } else { 1.0 }
    }
}

/// One search.
pub(crate) struct Search<'a> {
    evidence: &'a Evidence,
    failures: &'a [Failure],
    thresholds: Thresholds,
    is_open: Vec<bool>,
    candidates: Vec<Culprit>,
    numbers: HashMap<Suspect, usize>,
    /// The suspects whose links are explained.
    taken: Vec<Suspect>,
    /// All trials of the other links.
    trials: f32,
}

impl<'a> Search<'a> {
    /// Returns what explains `failures`. The links of `taken` are left out, and the suspects in `known` have precedence.
    pub fn run(
        evidence: &'a Evidence,
        failures: &'a [Failure],
        thresholds: Thresholds,
        taken: &[Suspect],
        known: &[Suspect],
    ) -> Vec<Culprit> {
        let mut search = Self {
            evidence,
            failures,
            thresholds,
            is_open: vec![true; failures.len()],
            candidates: Vec::new(),
            numbers: HashMap::new(),
            taken: taken.to_vec(),
            trials: 0.0,
        };
        search.nominate(known);
        if search.candidates.is_empty() {
            return Vec::new();
        }
        let cells = search.merged_cells();
        search.count_trials(&cells, None);
        let mut findings = Vec::new();
        // A host that only reports failures costs a step, too.
        for _ in 0..2 * MAX_FINDINGS {
            let Some((at, is_confirmed)) = search.best().filter(|_| findings.len() < MAX_FINDINGS)
            else {
                break;
            };
            let finding = search.candidates[at].clone();
            for &(number, side) in &finding.failures {
                search.is_open[number as usize] &= !is_confirmed && side == 1;
            }
            if is_confirmed {
                search.count_trials(&cells, Some(finding.suspect));
                findings.push(finding);
            }
        }
        findings
    }

    fn each_suspect(&self, failure: &Failure, mut each: impl FnMut(Suspect, usize)) {
        let Evidence { zones, hosts, .. } = self.evidence;
        each(Suspect::Host(failure.ends[0]), 0);
        each(Suspect::Host(failure.ends[1]), 1);
        Suspect::of_cell(zones, failure.ends.map(|host| hosts[host].zone), each);
    }

    /// Collects the suspects with enough failures. Most have only a stray one, so a sketch sorts them out first.
    fn nominate(&mut self, known: &[Suspect]) {
        let mut sketch = vec![0.0_f32; (8 * self.failures.len()).next_power_of_two()];
        let mask = sketch.len() - 1;
        let slot =
            |suspect| foldhash::fast::FixedState::default().hash_one(suspect) as usize & mask;
        for failure in self.failures {
            self.each_suspect(failure, |suspect, _| {
                sketch[slot(suspect)] += failure.weight;
            });
        }
        let least = self.thresholds.failures * if known.is_empty() { 1.0 } else { LENIENCY };
        let mut candidates = Vec::new();
        let mut numbers = HashMap::new();
        for (number, failure) in (0..).zip(self.failures) {
            self.each_suspect(failure, |suspect, side| {
                if sketch[slot(suspect)] < least {
                    return;
                }
                let at = *numbers.entry(suspect).or_insert_with(|| {
                    candidates.push(Culprit {
                        suspect,
                        failed: [0.0; 2],
                        trials: [0.0; 2],
                        failures: Vec::new(),
                        squares: [0.0; 2],
                        is_known: known.contains(&suspect.canonical()),
                    });
                    candidates.len() - 1
                });
                candidates[at].failures.push((number, side as u8));
            });
        }
        for candidate in &mut candidates {
            if let Suspect::Host(host) = candidate.suspect {
                let links = self.evidence.hosts[host].links(self.evidence.round);
                let each = if self.thresholds.counts_pings { WINDOW as u32 * PERIOD } else { 1 };
                candidate.trials = links.map(|links| links * each as f32);
            }
        }
        self.candidates = candidates;
        self.numbers = numbers;
    }

    /// Returns the trials between leaves, merged as far as the suspects allow.
    fn merged_cells(&self) -> Vec<([ZoneId; 2], f32)> {
        let cells = self.evidence.cells.iter().map(|(from, cell)| {
            let trials = if self.thresholds.counts_pings {
                cell.history().iter().sum::<f32>() * PERIOD as f32
            } else {
                cell.links()
            };
            ([from, cell.to], trials)
        });
        let suspects = self.numbers.keys().chain(&self.taken).copied();
        merge_cells(&self.evidence.zones, suspects, cells)
    }

    /// Adds the trials of all unexplained cells to their suspects, or subtracts those that a new finding explains.
    fn count_trials(&mut self, cells: &[([ZoneId; 2], f32)], found: Option<Suspect>) {
        let zones = &self.evidence.zones;
        if matches!(found, Some(Suspect::Host(_))) {
            return;
        }
        for &(ends, trials) in cells {
            let covers = |suspect: &Suspect| suspect.side(zones, ends).is_some();
            if found.is_some_and(|found| !covers(&found)) || self.taken.iter().any(covers) {
                continue;
            }
            let trials = if found.is_some() { -trials } else { trials };
            self.trials += trials;
            Suspect::of_cell(zones, ends, |suspect, side| {
                if let Some(&at) = self.numbers.get(&suspect) {
                    self.candidates[at].trials[side] += trials;
                }
            });
        }
        self.taken.extend(found);
    }

    /// Returns the best candidate, and whether it is confirmed. An unconfirmed one is a host whose reports nobody else supports.
    fn best(&mut self) -> Option<(usize, bool)> {
        for candidate in &mut self.candidates {
            candidate.failures.retain(|&(number, _)| self.is_open[number as usize]);
            candidate.failed = [0.0; 2];
            candidate.squares = [0.0; 2];
            for &(number, side) in &candidate.failures {
                let weight = self.failures[number as usize].weight;
                candidate.failed[side as usize] += weight;
                candidate.squares[side as usize] += weight * weight;
            }
        }
        let open = self.failures.iter().zip(&self.is_open).filter(|(_, is_open)| **is_open);
        let failed: f32 = open.map(|(failure, _)| failure.weight).sum();
        let mut guilty: Vec<_> = (0..self.candidates.len())
            .filter(|&at| self.is_guilty(&self.candidates[at], failed))
            .collect();
        loop {
            let candidates = || guilty.iter().map(|&at| (at, &self.candidates[at]));
            let worst = candidates().map(|(_, one)| one.lower_bound()).fold(0.0, f32::max);
            let comparable =
                candidates().filter(|(_, one)| one.rate() >= worst * COMPARABLE * one.leniency());
            let gain = |one: &Culprit| one.gain(self.thresholds.noise);
            let likeliest = comparable
                .clone()
                .map(|(_, one)| one)
                .max_by(|a, b| gain(a).total_cmp(&gain(b)))?;
            let (at, best) = comparable.max_by_key(|(_, one)| {
                // A known suspect must not keep the links of a narrower one that explains them clearly better.
                let is_outdone =
                    likeliest.rate() > NARROWER * one.rate() && gain(likeliest) > gain(one);
                // Rounded, so that equal sets of links tie.
                let gain = (gain(one) * 16.0).round() as i64;
                (one.is_known && !is_outdone, gain, std::cmp::Reverse(one.suspect))
            })?;
            let is_confirmed = self.is_confirmed(best);
            if is_confirmed
                || matches!(best.suspect, Suspect::Host(_)) && best.failed[0] > best.failed[1]
            {
                return Some((at, is_confirmed));
            }
            guilty.retain(|&other| other != at);
        }
    }

    /// Returns whether a candidate exceeds the thresholds. `failed` is the weight of all unexplained failures.
    fn is_guilty(&self, candidate: &Culprit, failed: f32) -> bool {
        let Thresholds { rate, contending_rate, failures, noise, .. } = self.thresholds;
        let leniency = candidate.leniency();
        if candidate.total() < failures * leniency || candidate.rate() < contending_rate * leniency
        {
            return false;
        }
        let others = self.trials - candidate.trials[0] - candidate.trials[1];
        let elsewhere = (failed - candidate.total()) / others.max(1.0);
        candidate.gain(elsewhere.clamp(noise, (10.0 * noise).min(rate)))
            >= f64::from(SIGNIFICANCE * leniency * leniency)
    }

    /// Returns whether enough remains of a candidate's failures without its worst hosts, which may be broken or lying. For a host
    /// only the reports of others count.
    fn is_confirmed(&self, candidate: &Culprit) -> bool {
        let is_host = matches!(candidate.suspect, Suspect::Host(_));
        let mut rest: Vec<_> = candidate
            .failures
            .iter()
            .filter(|(_, side)| !is_host || *side == 1)
            .map(|&(number, _)| self.failures[number as usize])
            .collect();
        let ends = candidate.suspect.ends(&self.evidence.zones);
        let is_small = ends.iter().any(|hosts| hosts.len() <= 2);
        for _ in 0..if is_small { 1 } else { 2 } {
            let mut weights: HashMap<HostId, f32> = HashMap::new();
            for failure in &rest {
                for &host in &failure.ends[..if is_host { 1 } else { 2 }] {
                    *weights.entry(host).or_default() += failure.weight;
                }
            }
            let worst = weights.into_iter().max_by(|a, b| a.1.total_cmp(&b.1).then(a.0.cmp(&b.0)));
            rest.retain(|failure| worst.is_none_or(|(host, _)| !failure.ends.contains(&host)));
        }
        let remains: f32 = rest.iter().map(|failure| failure.weight).sum();
        let least = (self.thresholds.failures / 2.0 * candidate.leniency())
            .max(BREADTH * candidate.total());
        remains >= least
            && (!is_host || candidate.rates()[1] >= self.thresholds.rate * candidate.leniency())
    }
}
