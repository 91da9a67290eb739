//! The queries for delay, jitter and loss, which all dashboards share.
//!
//! Percentiles never come from buckets, which would show every time from 20 to 50 ms as 35 ms. Loss
//! comes from scheduled pings alone, because a silent host also gets retries.

/// How many hosts or zones a graph has at most.
const MAX_LINES: u32 = 20;

/// The series of some hosts during a window of time.
#[derive(Clone, Copy)]
pub struct Hosts {
    /// Selects the hosts, such as `group="$group"`.
    pub matchers: &'static str,
    /// A range selector, such as `[5m]`.
    pub window: &'static str,
}

impl Hosts {
    /// Selects hosts during each step of a graph.
    pub const fn per_step(matchers: &'static str) -> Self {
        Self { matchers, window: "[$__interval]" }
    }

    /// Returns the same hosts during another window.
    pub const fn during(self, window: &'static str) -> Self {
        Self { window, ..self }
    }

    fn samples(self, metric: &str) -> String {
        format!("heartprobe_target_{metric}{{{}}}{}", self.matchers, self.window)
    }

    /// Leaves out hosts that were silent throughout, or dead or unknown when the window began. Their
    /// gauges keep the values of an older reply. A zombie (5) still answers.
    fn if_answering(self, expression: &str) -> String {
        let missed = self.samples("missed");
        let matchers = self.matchers;
        let length = self.window.trim_matches(['[', ']']);
        let state = format!("heartprobe_target_state{{{matchers}}} offset {length}");
        format!("({expression} unless min_over_time({missed}) > 0 unless {state} >= 4 != 5)")
    }

    /// Returns a quantile of the scraped round-trip times.
    pub fn rtt(self, quantile: f64) -> String {
        self.if_answering(&format!(
            "quantile_over_time({quantile}, {})",
            self.samples("rtt_seconds")
        ))
    }

    /// Returns the mean of a gauge that comes from replies.
    pub fn mean(self, metric: &str) -> String {
        self.if_answering(&format!("avg_over_time({})", self.samples(metric)))
    }

    /// Returns the fraction of scheduled pings that were missed.
    pub fn loss(self) -> String {
        self.fraction("scheduled_pings_missed_total", "scheduled_pings_total")
    }

    /// Returns the hosts without a reply in the [`WHOLE_RANGE`], each with its number of earlier
    /// replies. It reads only the ends of the range, so its cost does not grow with the length.
    fn silent(self) -> String {
        let [before, after] = RANGE_ENDS.map(|moment| {
            let [all, missed] = ["scheduled_pings_total", "scheduled_pings_missed_total"]
                .map(|metric| self.during(moment).samples(metric));
            format!("({all} - {missed})")
        });
        // A restart of the monitor also sets the replies of a dead host to 0.
        format!("({after} == {before} or ({after} == 0 unless {before} > 0))")
    }

    /// Ranks hosts by their delay in the [`WHOLE_RANGE`].
    pub fn delay_rank(self) -> String {
        let rtts = self.during(WHOLE_RANGE).samples("rtt_seconds");
        format!("avg_over_time({rtts}) unless {}", self.silent())
    }

    /// Ranks hosts by their missed pings in the [`WHOLE_RANGE`]. Empty addresses and old outages
    /// would take all places. So of the silent hosts, only those that answered longest come first,
    /// and the rest come just before the hosts without loss. Cut-off hosts, whose counters stand
    /// still, have no line and get no place.
    pub fn loss_rank(self) -> String {
        let missed = |window| self.during(window).samples("scheduled_pings_missed_total");
        let [before, after] = RANGE_ENDS.map(missed);
        let missed = missed(WHOLE_RANGE);
        let silent = self.silent();
        let places = MAX_LINES / 2;
        let dead = format!("({silent} unless {after} == {before})");
        format!(
            "1e9 + topk({places}, max by (group, target) ({dead} > 0)) \
             or 1e-9 + 0 * {dead} or (rate({missed}) unless {silent})"
        )
    }

    /// Returns the growth of one counter as a fraction of another's.
    pub fn fraction(self, part: &str, whole: &str) -> String {
        format!("(rate({}) / (rate({}) > 0))", self.samples(part), self.samples(whole))
    }
}

/// The whole range of a dashboard, which is the same window at every step.
pub const WHOLE_RANGE: &str = "[$__range] @ end()";

/// The first and the last moment of the [`WHOLE_RANGE`].
const RANGE_ENDS: [&str; 2] = [" @ end() offset $__range", " @ end()"];

/// Returns the lines that rank highest over the [`WHOLE_RANGE`]. A plain `topk` would choose again
/// at each step. Each monitor has its own line, or the farthest would hide a change of the others.
pub fn worst(labels: &str, lines: &str, rank: &str) -> String {
    format!(
        "max by ({labels}, instance) ({lines}) and on ({labels}) topk({MAX_LINES}, max by ({labels}) ({rank}))"
    )
}

/// Returns a current gauge of the hosts that answer.
pub fn of_answering(gauge: &str) -> String {
    format!("{gauge} unless heartprobe_target_state >= 4 != 5")
}
