//! What happens to the links of some sites. Times are in seconds, after the monitor has learnt the
//! usual delays.

use std::ops::Range;

use heartprobe_fleet::mix;
use heartprobe_incidents::IncidentKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    Clean,
    /// It loses this percentage at random.
    Lossy(u64),
    /// It drops everything for 8 s in every 61 s.
    Gaps,
    /// A quarter of the hosts use a member of a bundle that loses 24 %.
    BadMember,
    /// Each ping waits up to 80 ms.
    Congested,
    /// Each ping takes so many ms more.
    Rerouted(u64),
}

impl Link {
    pub const fn kind(self) -> Option<IncidentKind> {
        match self {
            Self::Clean => None,
            Self::Lossy(_) | Self::Gaps | Self::BadMember => Some(IncidentKind::Loss),
            Self::Congested | Self::Rerouted(_) => Some(IncidentKind::Slow),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Day {
    pub seed: u64,
    pub sites: u32,
    /// The hosts of each site.
    pub size: u32,
    pub length: u64,
    has_racks: bool,
    /// Sites and times. A later fault replaces an earlier one.
    faults: Vec<(Range<u32>, Range<u64>, Link)>,
    windows: Vec<(u32, Range<u64>)>,
}

impl Day {
    pub const fn new(seed: u64, sites: u32, size: u32, length: u64) -> Self {
        Self {
            seed,
            sites,
            size,
            length,
            has_racks: false,
            faults: Vec::new(),
            windows: Vec::new(),
        }
    }

    pub fn with(mut self, sites: Range<u32>, during: Range<u64>, link: Link) -> Self {
        self.faults.push((sites, during, link));
        self
    }

    pub fn with_window(mut self, site: u32, during: Range<u64>) -> Self {
        self.windows.push((site, during));
        self
    }

    /// Divides each site into four racks, and moves its first host far away.
    pub const fn with_racks(mut self) -> Self {
        self.has_racks = true;
        self
    }

    /// Returns the rack of a host. With even seeds, all sites use the same names.
    pub fn rack(&self, host: u32) -> Option<u32> {
        let names = [4, 4 * self.sites][self.seed as usize % 2];
        self.has_racks.then_some(4 * host / self.size % names)
    }

    /// Returns 3 to 15 sites, of which one to six have faults at overlapping times.
    pub fn random(seed: u64) -> Self {
        let mut draws = seed << 32;
        let mut draw = |range: Range<u64>| {
            draws += 1;
            range.start + mix(mix(draws)) % (range.end - range.start)
        };
        let size = [12, 20, 40][draw(0..3) as usize];
        let mut day = Self::new(seed, draw(3..16) as u32, size, 1_500);
        if draw(0..5) == 0 {
            day.faults.push((0..day.sites, 0..draw(200..900), Link::Lossy(6)));
        }
        let spread = [1, 30, 240][draw(0..3) as usize];
        let theme = draw(0..4) as usize;
        for site in 0..day.sites.min(draw(1..7) as u32) {
            let link = match draw([0..1, 0..3, 3..5, 0..5][theme].clone()) {
                0 | 1 => Link::Lossy(draw(18..40)),
                2 => Link::Lossy(draw(5..8)),
                3 => Link::Congested,
                _ => Link::Rerouted(draw(30..80)),
            };
            let start = 120 + draw(0..spread);
            let end = start + draw(400..900);
            day = day.with(site..site + 1, start..end, link);
            day = match draw(0..8) {
                0 => day.with_window(site, start - 10..end + draw(1..90)),
                1 => day.with_window(site, start - 10..start + draw(60..200)),
                2 => day.with(site..site + 1, end - 200..end, Link::Lossy(30)),
                _ => day,
            };
        }
        day
    }

    pub fn link(&self, site: u32, time: u64) -> Link {
        let mut faults = self.faults.iter();
        let fault = faults.rfind(|fault| fault.0.contains(&site) && fault.1.contains(&time));
        fault.map_or(Link::Clean, |fault| fault.2)
    }

    pub fn is_in_window(&self, site: u32, time: u64) -> bool {
        self.windows.iter().any(|window| window.0 == site && window.1.contains(&time))
    }

    pub fn usual_millis(site: u32) -> u64 {
        20 + 7 * u64::from(site)
    }

    fn loss_of_host(&self, host: u32, link: Link) -> f64 {
        match link {
            Link::Lossy(percent) => percent as f64 / 100.0,
            Link::BadMember if mix(mix(self.seed << 32 | u64::from(host))) % 4 == 1 => 0.24,
            _ => 0.001,
        }
    }

    /// Returns the fraction of its pings that a site loses in the long run.
    pub fn loss(&self, site: u32, link: Link) -> f64 {
        if link == Link::Gaps {
            return 8.0 / 61.0;
        }
        let hosts = site * self.size..(site + 1) * self.size;
        hosts.map(|host| self.loss_of_host(host, link)).sum::<f64>() / f64::from(self.size)
    }

    /// Returns the round-trip time of a ping in ns; `None` if it is lost.
    pub fn ping(&self, host: u32, link: Link, second: u64) -> Option<u32> {
        let random = mix(mix(self.seed << 40 | u64::from(host) << 20 | second));
        let is_lost = ((random % 10_000) as f64) < 1e4 * self.loss_of_host(host, link)
            || link == Link::Gaps && (second + self.seed) % 61 < 8;
        let wait = match link {
            Link::Congested => mix(random) % 80,
            Link::Rerouted(millis) => millis,
            _ => 0,
        };
        let is_far = self.has_racks && host.is_multiple_of(self.size);
        let millis = Self::usual_millis(host / self.size) + wait + if is_far { 150 } else { 0 };
        (!is_lost).then_some((millis * 1_000_000 + random % 100_000) as u32)
    }
}
