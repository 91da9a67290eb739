//! The delay or loss of every target as one character, for the colours of the map.

use std::{convert::Infallible, sync::Arc, time::Instant};

use heartprobe_live::overview::Overview;
use serde::Deserialize;

use super::{measures, scan_cache::ScanCache};

/// Six steps in a decade, so that a rack changes its colour before its delay has doubled.
const RTT_BOUNDS: [f64; 31] = [
    1e-5, 1.5e-5, 2e-5, 3e-5, 5e-5, 7e-5, 1e-4, 1.5e-4, 2e-4, 3e-4, 5e-4, 7e-4, 1e-3, 1.5e-3, 2e-3,
    3e-3, 5e-3, 7e-3, 0.01, 0.015, 0.02, 0.03, 0.05, 0.07, 0.1, 0.15, 0.2, 0.3, 0.5, 0.7, 1.0,
];

const LOSS_BOUNDS: [f64; 6] = [0.0, 0.02, 0.05, 0.1, 0.2, 0.5];

/// The character of the lowest step, and that of a target without a value.
const LOWEST: u8 = b'0';
const NO_VALUE: u8 = b'-';

/// What the map is coloured by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Heat {
    Rtt,
    Loss,
}

impl Heat {
    /// Returns the upper bound of each step. One more step holds all higher values.
    pub(super) const fn bounds(self) -> &'static [f64] {
        match self {
            Self::Rtt => &RTT_BOUNDS,
            Self::Loss => &LOSS_BOUNDS,
        }
    }

    /// Returns the character of each index of the fleet.
    pub(super) fn characters(
        self,
        overview: &Overview<'_>,
        cache: &ScanCache<Self, String>,
    ) -> Arc<String> {
        let scan = || Ok::<_, Infallible>(self.scan(overview));
        let Ok(all) = cache.get(&overview.fleet, self, Instant::now(), scan);
        all
    }

    fn scan(self, overview: &Overview<'_>) -> String {
        let mut all = vec![NO_VALUE; overview.fleet.targets.len()];
        for reading in overview.own.readings(None) {
            let value = match self {
                Self::Rtt => measures::rtt(&reading),
                Self::Loss => measures::loss(&reading),
            };
            if let Some((value, index)) = value.zip(overview.in_whole(reading.index)) {
                all[index.get()] =
                    LOWEST + self.bounds().partition_point(|&bound| bound < value) as u8;
            }
        }
        String::from_utf8(all).expect("ASCII")
    }
}
