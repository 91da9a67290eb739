//! Remembers the loss of domains for longer than the hosts' own histories do. It takes a quarter of
//! an hour of a rack's pings to tell 3 % from 1 %.
//!
//! Only domains with noticeable loss have a trend, and no host takes any memory.

use std::{collections::VecDeque, time::Duration};

use foldhash::HashMap;

use crate::IncidentScope;

/// The recent loss of a domain is sampled after this many pings of each host.
const PINGS_PER_SAMPLE: u32 = 6;

/// A trend has up to this many samples, 14 minutes by default. Loss is steady from the minimum on.
const MAX_SAMPLES: usize = 28;
const MIN_SAMPLES: usize = 8;

/// The recent loss of a domain.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    pub rate: f64,
    /// The time between two pings of its hosts.
    pub interval: Duration,
}

#[derive(Debug, Default)]
pub struct Trend {
    rates: VecDeque<f32>,
    interval: Duration,
    next_sample: Duration,
}

impl Trend {
    pub fn rate(&self) -> f64 {
        f64::from(self.rates.iter().sum::<f32>()) / self.rates.len().max(1) as f64
    }

    /// Returns how many pings of each host the rate stands for.
    pub fn pings(&self) -> u32 {
        self.rates.len() as u32 * PINGS_PER_SAMPLE
    }

    pub fn is_steady(&self) -> bool {
        self.rates.len() >= MIN_SAMPLES
    }

    fn add(&mut self, rate: f64, now: Duration) {
        if now >= self.next_sample {
            if self.rates.len() == MAX_SAMPLES {
                self.rates.pop_front();
            }
            self.rates.push_back(rate as f32);
            let period = self.interval * PINGS_PER_SAMPLE;
            self.next_sample = (self.next_sample + period).max(now + period / 2);
        }
    }
}

#[derive(Debug, Default)]
pub struct Trends {
    by_scope: HashMap<IncidentScope, Trend>,
    pub now: Duration,
    /// The loss from which a domain gets a trend. It loses the trend at half of that.
    pub noticeable: f64,
}

impl Trends {
    pub fn get(&self, scope: &IncidentScope) -> Option<&Trend> {
        self.by_scope.get(scope)
    }

    /// Takes the samples that are due. Domains that are not listed have no loss.
    pub fn sample<'a>(&mut self, samples: impl IntoIterator<Item = (&'a IncidentScope, Sample)>) {
        let now = self.now;
        let noticeable = self.noticeable;
        for (scope, sample) in samples {
            if sample.rate > noticeable && !self.by_scope.contains_key(scope) {
                self.by_scope.insert(scope.clone(), Trend::default());
            }
            if let Some(trend) = self.by_scope.get_mut(scope) {
                trend.interval = sample.interval;
                trend.add(sample.rate, now);
            }
        }
        self.by_scope.retain(|_, trend| {
            trend.add(0.0, now);
            trend.rate() > noticeable / 2.0
        });
    }

    /// Forgets the heavy loss of a scope that has recovered, which would later pass for steady
    /// loss. Light loss is kept, because it may only have had a lucky streak.
    pub fn note_recovery(&mut self, scope: &IncidentScope) {
        if self.get(scope).is_some_and(|trend| trend.rate() > 4.0 * self.noticeable) {
            self.by_scope.remove(scope);
        }
    }
}
