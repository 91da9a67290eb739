//! The round-trip times that one tool reported, and whether they can be compared.

use std::{
    process::Command,
    thread,
    time::{Duration, Instant},
};

use heartprobe_rig::{
    metrics,
    monitor::poll,
    quantiles::{Histogram, quantile},
};
use heartprobe_tests::{metrics::Scrape, process::Process};

use crate::{
    fleet::Fleet,
    peers::last_line,
    table::{bound, time},
};

/// The fraction of its rate that a tool must reach. iputils ping sleeps in ticks of the kernel,
/// which makes 45 ms of 40.
const MIN_RATE: f64 = 0.85;

const QUANTILES: [f64; 2] = [0.5, 0.99];

/// How many hosts a tool pings, and how often.
#[derive(Clone, Copy)]
pub struct Load {
    pub hosts: u32,
    pub interval: Duration,
}

impl Load {
    pub const fn each_second(hosts: u32) -> Self {
        Self { hosts, interval: Duration::from_secs(1) }
    }

    /// Returns the pings a second.
    pub fn rate(self) -> f64 {
        f64::from(self.hosts) / self.interval.as_secs_f64()
    }

    /// Returns how often each host is pinged during `window`.
    pub fn rounds(self, window: Duration) -> u32 {
        window.div_duration_f64(self.interval).round() as u32
    }
}

/// The replies of one measurement.
pub struct RoundTrips {
    replies: u64,
    pub lost: u64,
    elapsed: Duration,
    mean: f64,
    quantiles: [String; 2],
}

impl RoundTrips {
    /// Summarizes the time of each reply, in seconds.
    pub fn of_times(mut times: Vec<f64>, lost: u64, elapsed: Duration) -> Self {
        times.sort_by(f64::total_cmp);
        Self {
            replies: times.len() as u64,
            lost,
            elapsed,
            mean: times.iter().sum::<f64>() / times.len() as f64,
            quantiles: QUANTILES
                .map(|fraction| quantile(&times, fraction).map_or("-".into(), time)),
        }
    }

    /// Runs a command that sends `pings` pings. `parse` reads a reply's time from a line.
    pub fn of_command(
        fleet: &Fleet,
        command: &mut Command,
        pings: u32,
        parse: fn(&str) -> Option<f64>,
    ) -> Result<Self, String> {
        let mut process = Process::start(&fleet.net.monitor, command);
        let started = Instant::now();
        poll(Duration::from_mins(1), || process.ended()).ok_or("it does not end")?;
        let elapsed = started.elapsed();
        let times: Vec<_> = process.stdout().lines().filter_map(parse).collect();
        if times.is_empty() {
            return Err(last_line(&process.stderr()));
        }
        let lost = u64::from(pings).saturating_sub(times.len() as u64);
        Ok(Self::of_times(times, lost, elapsed))
    }

    /// Watches the histogram `name` for a `window`. `lost` reads the lost pings so far.
    pub fn of_histogram(
        name: &str,
        window: Duration,
        scrape: impl Fn() -> String,
        lost: fn(&Scrape) -> u64,
    ) -> Self {
        let started = Instant::now();
        let first = scrape();
        thread::sleep(window);
        let elapsed = started.elapsed();
        let last = scrape();
        let [(before, lost_before), (after, lost_after)] = [first, last].map(|text| {
            let mut times = Histogram::default();
            let read = metrics::read(text.as_bytes(), |sample| times.add(name, sample));
            read.expect("its metrics are valid");
            (times, lost(&Scrape::parse(&text)))
        });
        let times = after.since(&before);
        Self {
            replies: times.count() as u64,
            lost: lost_after.saturating_sub(lost_before),
            elapsed,
            mean: times.mean(),
            quantiles: QUANTILES.map(|fraction| bound(times.quantile(fraction))),
        }
    }

    /// Returns the rate reached, the mean and the quantiles. The times of an overloaded tool
    /// measure its queue, so the reason takes their place. Overload is more than 1 % loss.
    pub fn cells(self, load: Load) -> [String; 4] {
        let pings = self.replies + self.lost;
        let rate = pings as f64 / self.elapsed.as_secs_f64();
        let none = || ["-", "-"].map(String::from);
        let (mean, [median, tail]) = if self.lost * 100 > pings {
            (format!("lost {} of {pings}", self.lost), none())
        } else if rate < MIN_RATE * load.rate() {
            ("rate not kept".to_owned(), none())
        } else {
            (time(self.mean), self.quantiles)
        };
        [format!("{rate:.0}"), mean, median, tail]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overloaded_tool_gets_no_time() {
        let cells = |replies, lost| {
            RoundTrips::of_times(vec![0.5; replies], lost, Duration::from_secs(1))
                .cells(Load::each_second(10))
        };
        assert_eq!(cells(10, 0), ["10", "500 ms", "500 ms", "500 ms"]);
        assert_eq!(cells(9, 1), ["10", "lost 1 of 10", "-", "-"]);
        assert_eq!(cells(8, 0), ["8", "rate not kept", "-", "-"]);
        assert_eq!(cells(0, 0), ["0", "rate not kept", "-", "-"]);
    }
}
