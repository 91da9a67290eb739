//! The output of a simulation: regular lines while it runs, and a report at the end.

use std::{
    fmt::{self, Write as _},
    time::Duration,
};

use heartprobe_rig::{metrics::Counts, quantiles::quantile, usage::Usage};
use heartprobe_verdicts::verdict::State;
use probe_common::simulation::{HostRole, Reply, Simulation};

use super::{
    judge::{Judge, JudgeRules, Mistakes},
    scrape::Scrape,
};

/// The maximum number of false verdicts in the report.
const LISTED: usize = 20;

/// A monitor that sends a smaller share of its configured pings cannot keep up.
const LEAST_PACE: f64 = 0.9;

/// All counters at one moment.
#[derive(Clone, Debug, Default)]
pub struct SimulationCounts {
    /// The monitor's metrics.
    pub scrape: Scrape,
    /// Pings that reached the fleet, by result: `[reply as usize]`.
    pub replies: [u64; Reply::ALL.len()],
    /// Pings whose pong the simulator could not send in time.
    pub too_late: u64,
    /// What the monitor used.
    pub usage: Usage,
}

impl SimulationCounts {
    fn pings(&self) -> u64 {
        self.replies.iter().sum()
    }

    fn since(&self, before: &Self) -> Counts {
        self.scrape.counts.since(&before.scrape.counts)
    }

    /// Returns how many missed pings the simulation did not cause: they were lost on the way, or their pongs were. Unanswered
    /// pings that are not judged yet are subtracted, so the result can be negative.
    pub fn unaccounted(&self) -> i64 {
        let silent = self.replies[Reply::None as usize] + self.too_late;
        self.scrape.counts.missed as i64 - silent as i64
    }

    /// Returns the same since an earlier value, as far as it is known.
    pub fn lost_since(&self, before: i64) -> u64 {
        (self.unaccounted() - before).max(0) as u64
    }
}

/// Returns the header of [`line`].
pub fn head() -> String {
    let mut head = format!(
        "{:>6} {:>9} {:>9} {:>6} {:>6} {:>8} {:>8} {:>8} {:>8}",
        "time", "pings/s", "pongs/s", "lost", "unsent", "lag p99", "CPU", "machine", "memory"
    );
    for state in State::ALL
        .into_iter()
        .filter(|&state| state != State::Zombie)
    {
        // A few characters more than the longest likely number.
        let _ = write!(head, " {:>1$}", state.name(), width(state));
    }
    head + "   false"
}

fn width(state: State) -> usize {
    state.name().len().max(7)
}

/// Returns what happened since `before`; `time` is in ns since all hosts had been judged.
pub fn line(
    time: i64,
    now: &SimulationCounts,
    before: &SimulationCounts,
    lost: u64,
    wrong: usize,
) -> String {
    let seconds = now.usage.at.saturating_sub(before.usage.at).max(1) as f64 / 1e9;
    let rate = |now: u64, before: u64| now.saturating_sub(before) as f64 / seconds;
    let [own, machine] = now.usage.since(&before.usage).cores();
    let mut line = format!(
        "{:>4} s {:>9.0} {:>9.0} {:>6} {:>6} {:>8} {:>7.1}% {:>7.1}% {:>5} MB",
        time.div_euclid(1_000_000_000),
        rate(now.pings(), before.pings()),
        rate(now.scrape.counts.pongs, before.scrape.counts.pongs),
        lost,
        now.scrape.counts.unsent,
        lag(now, before),
        own * 100.0,
        machine * 100.0,
        now.usage.memory >> 20,
    );
    let mut counts = [0; State::ALL.len()];
    for &state in &now.scrape.states {
        counts[state as usize] += 1;
    }
    for state in State::ALL
        .into_iter()
        .filter(|&state| state != State::Zombie)
    {
        let _ = write!(line, " {:>1$}", counts[state as usize], width(state));
    }
    let _ = write!(line, " {wrong:>7}");
    line
}

fn lag(now: &SimulationCounts, before: &SimulationCounts) -> String {
    match now.since(before).lag.quantile(0.99) {
        None => "-".into(),
        Some(bound) if bound.is_finite() => format!("<{}", short(bound)),
        Some(_) => "> all".into(),
    }
}

/// Returns a time (s) in a suitable unit.
fn short(seconds: f64) -> String {
    match seconds {
        s if s < 1e-3 => format!("{:.0}us", s * 1e6),
        s if s < 1.0 => format!("{:.0}ms", s * 1e3),
        s => format!("{s:.2}s"),
    }
}

/// The results of a simulation.
pub struct SimulationReport<'a> {
    /// The simulated fleet.
    pub fleet: &'a Simulation,
    /// How many monitors there are, and how many of them probe each host.
    pub monitors: [usize; 2],
    /// The rules of the judge.
    pub rules: JudgeRules,
    /// Its results.
    pub judge: &'a Judge,
    /// The counters when all hosts had been judged, and at the end.
    pub counts: [&'a SimulationCounts; 2],
    /// The counters after the last unanswered ping was judged.
    pub closed: &'a SimulationCounts,
    /// Pings that were lost although the simulation did not cause it.
    pub lost: u64,
    /// Time between two checks of the monitor.
    pub look: Duration,
}

impl SimulationReport<'_> {
    /// Returns whether the monitor did everything right.
    pub fn is_good(&self) -> bool {
        self.lost == 0
            && self.unsent() == 0
            && self.pace() >= LEAST_PACE
            && self.judge.wrong.is_empty()
            && self.judge.unknown.is_empty()
    }

    fn unsent(&self) -> u64 {
        let [before, _] = self.counts;
        self.closed.since(before).unsent
    }

    /// Returns the number of pings as a share of the configured number.
    fn pace(&self) -> f64 {
        let [before, now] = self.counts;
        let intervals = self.seconds() * 1e9 / self.rules.interval as f64;
        let pings = now.pings().saturating_sub(before.pings());
        let [_, observers] = self.monitors;
        let due = intervals * f64::from(self.fleet.hosts) * observers as f64;
        pings as f64 / due.max(1.0)
    }

    fn seconds(&self) -> f64 {
        let [before, now] = self.counts;
        now.usage.at.saturating_sub(before.usage.at) as f64 / 1e9
    }

    fn fleet(&self) -> String {
        let fleet = self.fleet;
        let faulty = HostRole::FAULTY.into_iter().zip(fleet.faulty);
        let mut roles: Vec<String> = faulty
            .filter(|&(_, count)| count > 0)
            .map(|(role, count)| format!("{count} {}", role.name()))
            .collect();
        let well = fleet.hosts - fleet.faulty.iter().sum::<u32>();
        roles.insert(0, format!("{well} well"));
        format!(
            "{} hosts: {}; seed {}",
            fleet.hosts,
            roles.join(", "),
            fleet.seed
        )
    }

    fn verdicts(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [begin, _] = self.counts;
        let after = |at: u64| at.saturating_sub(begin.usage.at) as f64 / 1e9;
        let Judge { wrong, unknown, .. } = self.judge;
        writeln!(
            f,
            "verdicts   {} false, {} missing",
            wrong.len(),
            unknown.len()
        )?;
        let wrong = wrong.iter().map(|(&number, wrong)| {
            let answers = if wrong.answered {
                "answers"
            } else {
                "is silent"
            };
            (
                number,
                format!(
                    "{}, {answers}: reported {}",
                    wrong.role.name(),
                    wrong.held.name()
                ),
                wrong.at,
            )
        });
        let unknown = unknown
            .iter()
            .map(|(&number, &at)| (number, "reported unknown".to_owned(), at));
        let mut all = wrong.chain(unknown);
        for (number, what, at) in all.by_ref().take(LISTED) {
            writeln!(
                f,
                "           {} ({what} at {:.1} s)",
                self.fleet.address(number).ip(),
                after(at)
            )?;
        }
        match all.count() {
            0 => Ok(()),
            more => writeln!(f, "           and {more} more"),
        }
    }

    fn mistakes(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Mistakes {
            count, duration, ..
        } = self.judge.mistakes;
        if count == 0 {
            return writeln!(f, "mistakes   no lossy host was seen dead");
        }
        let mean = short(duration as f64 / 1e9 / f64::from(count));
        let every = short(self.seconds() / f64::from(count));
        writeln!(
            f,
            "mistakes   {count} deaths of lossy hosts, one every {every}, for {mean} on average"
        )
    }

    fn detection(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = &self.judge.detections;
        if found.deaths == 0 {
            return writeln!(f, "detection  nobody died while it ran");
        }
        writeln!(
            f,
            "detection  {} died, seen by reading metrics every {}",
            found.deaths,
            humantime::format_duration(self.look)
        )?;
        for (state, times) in [
            (State::Critical, &found.critical),
            (State::Dead, &found.dead),
        ] {
            let mut times = times.clone();
            times.sort_unstable();
            let share =
                |share| quantile(&times, share).map_or("-".into(), |time| short(time as f64 / 1e9));
            writeln!(
                f,
                "           {} {}: p50 {}, p99 {}, max {} (policy: {})",
                times.len(),
                state.name(),
                share(0.5),
                share(0.99),
                share(1.0),
                short(self.rules.bound(state) as f64 / 1e9),
            )?;
        }
        Ok(())
    }
}

impl SimulationReport<'_> {
    fn traffic(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [before, now] = self.counts;
        let seconds = self.seconds().max(1e-9);
        let pings = now.pings().saturating_sub(before.pings());
        let pongs = now.since(before).pongs;
        let silent = now.replies[Reply::None as usize] - before.replies[Reply::None as usize];
        writeln!(
            f,
            "pings      {pings}, {:.0} a second; {silent} unanswered as simulated",
            pings as f64 / seconds
        )?;
        writeln!(
            f,
            "pongs      {pongs}, {:.0} a second",
            pongs as f64 / seconds
        )?;
        writeln!(f, "lost       {} that hosts answered", self.lost)?;
        writeln!(f, "unsent     {}", self.unsent())?;
        if self.closed.too_late > 0 {
            let count = self.closed.too_late;
            writeln!(
                f,
                "too late   {count} answered too late by the simulator itself"
            )?;
        }
        writeln!(
            f,
            "pace       {:.0}% of the pings that the interval asks for",
            self.pace() * 100.0
        )?;
        writeln!(f, "lag        p99 {} behind the schedule", lag(now, before))
    }

    fn cost(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [before, now] = self.counts;
        let pings = now.pings().saturating_sub(before.pings()).max(1);
        let [own, machine] = now.usage.since(&before.usage).cores();
        let each = |cores: f64| cores * self.seconds() / pings as f64 * 1e6;
        writeln!(
            f,
            "CPU        monitor {:.1}% of a core, {:.2} us a ping; machine {:.1}%, {:.2} us a ping",
            own * 100.0,
            each(own),
            machine * 100.0,
            each(machine)
        )?;
        writeln!(
            f,
            "memory     {} MB resident in the monitor",
            now.usage.memory >> 20
        )
    }
}

impl fmt::Display for SimulationReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "fleet      {}", self.fleet())?;
        let [monitors, observers] = self.monitors;
        if monitors > 1 {
            writeln!(
                f,
                "cluster    {monitors} monitors; {observers} probe each host"
            )?;
        }
        writeln!(f, "engine     {}", self.counts[1].scrape.engine)?;
        let seconds = self.seconds();
        writeln!(f, "time       {seconds:.1} s, after all had been judged")?;
        self.traffic(f)?;
        self.cost(f)?;
        self.detection(f)?;
        self.mistakes(f)?;
        self.verdicts(f)?;
        f.write_str(if self.is_good() {
            "good: nothing lost, nothing unsent, no false verdict"
        } else {
            "not good: see above"
        })
    }
}
