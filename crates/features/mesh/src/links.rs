//! The links that have lost pings or are slow. Healthy links are only counted, in [`Cells`](crate::cells::Cells).

use foldhash::HashMap;
use heartprobe_fleet::mix;
use heartprobe_mesh_agent::PERIOD;

use crate::hosts::HostId;

/// Loss is judged over so many periods.
pub(crate) const WINDOW: usize = 6;

/// Beyond so many links only a sample is kept.
const MAX_LINKS: usize = 110_000;

/// What a report says of a link is current for so many rounds.
const CURRENT: u32 = PERIOD + 1;

/// A link in trouble. Times are rounds; 0 is never.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Link {
    /// Lost pings of ten: in this period, then in those before.
    pub lost: [u8; WINDOW + 1],
    pub has_bad_port: bool,
    /// When it was first reported.
    pub first: u32,
    /// The peer must be known to have lived at this time. Otherwise its death may explain the loss.
    pub needs_life: u32,
    /// When it was first and last reported as cut.
    pub cut: [u32; 2],
    /// When its last ping was answered, while it is cut.
    pub silent_since: u32,
    /// When it was last reported as slow, and its delay then, µs.
    pub slow: u32,
    pub delay: u32,
}

impl Link {
    pub const fn is_cut(&self, round: u32) -> bool {
        self.cut[1] + CURRENT >= round
    }

    pub const fn is_slow(&self, round: u32) -> bool {
        self.slow + CURRENT >= round
    }

    /// Returns the lost pings of the last `periods` that have ended.
    pub fn lost_in(&self, periods: usize) -> f32 {
        self.lost[1..=periods].iter().map(|&lost| f32::from(lost)).sum()
    }
}

/// Links by their pinging host and its peer.
#[derive(Debug, Default)]
pub(crate) struct Links {
    pub all: HashMap<[HostId; 2], Link>,
    /// One link in `2^sampling` is kept.
    sampling: u32,
}

const fn is_sampled([from, to]: [HostId; 2], sampling: u32) -> bool {
    mix((from as u64) << 32 | to as u64).trailing_zeros() >= sampling
}

impl Links {
    /// Returns how many links each one stands for.
    pub fn weight(&self) -> f32 {
        (1_u64 << self.sampling) as f32
    }

    /// Returns a link, which is created unless it is left out of the sample.
    pub fn entry(&mut self, ends: [HostId; 2], round: u32) -> Option<&mut Link> {
        if self.all.len() >= MAX_LINKS {
            self.sampling += 1;
            self.all.retain(|&ends, _| is_sampled(ends, self.sampling));
        }
        let link = Link { first: round, needs_life: round, ..Link::default() };
        is_sampled(ends, self.sampling).then(|| self.all.entry(ends).or_insert(link))
    }

    pub fn next_period(&mut self, round: u32) {
        self.all.retain(|_, link| {
            link.lost.rotate_right(1);
            link.lost[0] = 0;
            link.lost != [0; WINDOW + 1] || link.is_slow(round)
        });
        if self.all.len() < MAX_LINKS / 8 {
            self.sampling = self.sampling.saturating_sub(1);
            self.all.shrink_to(2 * self.all.len());
        }
    }
}
