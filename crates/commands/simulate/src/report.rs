//! The output of a simulation: regular lines while it runs, and a report at the end.

use std::{
    fmt::{self, Write as _},
    time::Duration,
};

use heartprobe_rig::{
    metrics::Counts,
    quantiles::quantile,
    usage::{Usage, cores},
};
use heartprobe_verdicts::verdict::State;
use probe_common::simulation::{HostRole, Reply, Simulation};

use super::{
    backlog::Progress,
    judge::{Judge, JudgeRules, Mistakes, WrongVerdict},
    margin::Margin,
    scrape::Scrape,
    services::{BeatTraffic, ServicePlan},
};

/// The maximum number of verdicts that are listed in the report.
const LISTED: usize = 20;

/// A monitor that sends a smaller share of its configured pings cannot keep up.
const MIN_PACE: f64 = 0.9;

/// A monitor that takes longer to stop fails the test.
const MAX_STOP: Duration = Duration::from_secs(5);

/// All counters at one moment.
#[derive(Clone, Debug, Default)]
pub struct SimulationCounts {
    /// The monitor's metrics.
    pub scrape: Scrape,
    /// Pings that reached the fleet, by result: `[reply as usize]`.
    pub replies: [u64; Reply::ALL.len()],
    /// Pings whose pong the simulator could not send in time.
    pub too_late: u64,
    /// The traffic of services.
    pub beats: BeatTraffic,
    /// What the monitor used.
    pub usage: Usage,
    /// The number of scrapes so far.
    pub scrapes: u32,
    /// The sum of their [`Scrape::busiest_prober`].
    pub busy_sum: f64,
}

impl SimulationCounts {
    fn pings(&self) -> u64 {
        self.replies.iter().sum()
    }

    /// Returns the pongs that the fleet has sent. The monitor's own counter is as old as its scrape, so it does not match the pings.
    fn pongs(&self) -> u64 {
        self.pings() - self.replies[Reply::None as usize]
    }

    /// Returns the progress of monitors that are to send `round` pings in each `interval` (ns). Retries are no part of the schedule.
    pub fn progress(&self, round: u64, interval: u64) -> Progress {
        let pings = self.pings().saturating_sub(self.scrape.retries);
        Progress {
            at: self.usage.at,
            scheduled: (pings as f64 / round as f64 * interval as f64) as u64,
            too_late: self.too_late,
        }
    }

    fn since(&self, before: &Self) -> Counts {
        self.scrape.counts.since(&before.scrape.counts)
    }

    /// Returns how many missed pings the simulation did not cause: they were lost on the way, or their pongs were. Unanswered
    /// pings that are not judged yet are subtracted, so the result can be negative.
    pub fn unaccounted(&self) -> i64 {
        self.unaccounted_by(self)
    }

    /// Returns the same, but subtracts only the pings that were unanswered at an `earlier` moment.
    pub fn unaccounted_by(&self, earlier: &Self) -> i64 {
        let silent = earlier.replies[Reply::None as usize] + earlier.too_late;
        self.scrape.counts.missed as i64 - silent as i64
    }

    /// Returns the same since an earlier value, as far as it is known.
    pub fn lost_since(&self, before: i64) -> u64 {
        (self.unaccounted() - before).max(0) as u64
    }
}

/// Returns the header of [`line`].
pub fn head(judge: &Judge) -> String {
    let mut head = format!(
        "{:>6} {:>9} {:>9} {:>6} {:>6} {:>8} {:>8} {:>8} {:>8}",
        "time", "pings/s", "pongs/s", "lost", "unsent", "lag p99", "CPU", "machine", "memory"
    );
    for state in states(judge) {
        // A few characters more than the longest likely number.
        let _ = write!(head, " {:>1$}", state.name(), width(state));
    }
    head += "   false    late";
    if judge.services.per_host > 0 {
        head += "   beats/s    acks/s repeats/s overflows";
    }
    head
}

/// Returns the states that have a column.
fn states(judge: &Judge) -> impl Iterator<Item = State> {
    let is_possible = |state: &State| *state != State::Zombie || judge.services.per_host > 0;
    State::ALL.into_iter().filter(is_possible)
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
    judge: &Judge,
) -> String {
    let seconds = now.usage.at.saturating_sub(before.usage.at).max(1) as f64 / 1e9;
    let rate = |now: u64, before: u64| now.saturating_sub(before) as f64 / seconds;
    let [own, machine] = now.usage.since(&before.usage).cores();
    let mut line = format!(
        "{:>4} s {:>9.0} {:>9.0} {:>6} {:>6} {:>8} {:>7.1}% {:>7.1}% {:>5} MB",
        time.div_euclid(1_000_000_000),
        rate(now.pings(), before.pings()),
        rate(now.pongs(), before.pongs()),
        lost,
        now.scrape.counts.unsent,
        lag(now, before),
        own * 100.0,
        machine * 100.0,
        now.usage.memory >> 20,
    );
    let mut counts = [0_u32; State::ALL.len()];
    for &state in &now.scrape.states {
        counts[state as usize] += 1;
    }
    let [pending, up] = [State::Pending, State::Up].map(|state| state as usize);
    let without_series = now.scrape.pending.saturating_sub(counts[pending]).min(counts[up]);
    counts[pending] += without_series;
    counts[up] -= without_series;
    for state in states(judge) {
        let _ = write!(line, " {:>1$}", counts[state as usize], width(state));
    }
    let _ = write!(line, " {:>7} {:>7}", judge.wrong.len(), judge.late.len());
    if judge.services.per_host > 0 {
        let new = now.beats.since(before.beats);
        for count in [new.counts.beats, new.counts.acks, new.counts.repeats] {
            let _ = write!(line, " {:>9.0}", new.rate(count));
        }
        let _ = write!(line, " {:>9}", now.beats.overflows);
    }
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

/// Describes times to detect, beside the policy's bound; all in ns.
fn spread(mut times: Vec<u64>, bound: u64) -> String {
    times.sort_unstable();
    let show = |time: u64| short(time as f64 / 1e9);
    let [p50, p99, max] =
        [0.5, 0.99, 1.0].map(|share| quantile(&times, share).map_or("-".into(), show));
    format!("p50 {p50}, p99 {p99}, max {max} (policy: {})", show(bound))
}

/// The results of a simulation.
pub struct SimulationReport {
    /// The simulated fleet.
    pub fleet: Simulation,
    /// Its services.
    pub services: ServicePlan,
    /// Their traffic after the start.
    pub beats: BeatTraffic,
    /// How many monitors there are, and how many of them probe each host.
    pub monitors: [usize; 2],
    /// The rules of the judge.
    pub rules: JudgeRules,
    /// Its results.
    pub judge: Judge,
    /// The counters when all hosts had been judged, and at the end.
    pub counts: [SimulationCounts; 2],
    /// The counters after the last unanswered ping was judged.
    pub closed: SimulationCounts,
    /// Pings that were lost although the simulation did not cause it.
    pub lost: u64,
    /// Time between two checks of the monitor.
    pub look: Duration,
    /// How long the slowest monitor took to stop; `None` if one had to be killed.
    pub stop: Option<Duration>,
}

impl SimulationReport {
    /// Returns whether the monitor did everything right.
    pub fn is_good(&self) -> bool {
        self.failures().is_empty()
    }

    /// Names each condition of a good run that was not met.
    fn failures(&self) -> Vec<String> {
        let counts = [
            ("lost pings", self.lost),
            ("unsent pings", self.unsent()),
            ("false verdicts", self.judge.wrong.len() as u64),
            ("late verdicts", self.judge.late.len() as u64),
            ("missing verdicts", self.judge.unknown.len() as u64),
            ("wrong acks", self.beats.counts.wrong_acks),
            ("heartbeats without an ack", self.beats.counts.unacknowledged),
            ("heartbeats lost in an overflow", self.beats.overflows),
        ];
        let mut failures = Vec::new();
        for (name, count) in counts {
            if count > 0 {
                failures.push(format!("{name}: {count}"));
            }
        }
        for (name, pace) in [("pings", self.pace()), ("heartbeats", self.beats.pace())] {
            if pace < MIN_PACE {
                failures.push(format!("pace of {name}: {:.0}%", (pace * 100.0).floor()));
            }
        }
        if self.stop.is_none_or(|time| time > MAX_STOP) {
            failures.push(format!("the monitor did not stop within {MAX_STOP:?}"));
        }
        failures
    }

    fn unsent(&self) -> u64 {
        let [before, _] = &self.counts;
        self.closed.since(before).unsent
    }

    /// Returns the fraction of the scheduled pings that were sent.
    fn pace(&self) -> f64 {
        let [_, observers] = self.monitors;
        let round = u64::from(self.fleet.hosts) * observers as u64;
        let progress = |counts: &SimulationCounts| counts.progress(round, self.rules.interval);
        let [before, now] = self.counts.each_ref().map(progress);
        now.scheduled.saturating_sub(before.scheduled) as f64 / (now.at - before.at).max(1) as f64
    }

    fn margin(&self) -> Margin {
        let [before, now] = &self.counts;
        let [own, machine] = now.usage.since(&before.usage).cores();
        let scrapes = (now.scrapes - before.scrapes).max(1);
        Margin {
            hosts: self.fleet.hosts,
            interval: Duration::from_nanos(self.rules.interval),
            pace: self.pace(),
            is_good: self.is_good(),
            used_cores: own,
            idle_cores: (cores() as f64 - machine).max(0.0),
            busiest_prober: (now.busy_sum - before.busy_sum) / f64::from(scrapes),
        }
    }

    fn seconds(&self) -> f64 {
        let [before, now] = &self.counts;
        now.usage.at.saturating_sub(before.usage.at) as f64 / 1e9
    }

    fn fleet(&self) -> String {
        let fleet = &self.fleet;
        let faulty = HostRole::FAULTY.into_iter().zip(fleet.faulty);
        let mut roles: Vec<String> = faulty
            .filter(|&(_, count)| count > 0)
            .map(|(role, count)| format!("{count} {}", role.name()))
            .collect();
        let well = fleet.hosts - fleet.faulty.iter().sum::<u32>();
        roles.insert(0, format!("{well} well"));
        format!("{} hosts: {}; seed {}", fleet.hosts, roles.join(", "), fleet.seed)
    }

    fn verdicts(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [begin, _] = &self.counts;
        let after = |at: u64| at.saturating_sub(begin.usage.at) as f64 / 1e9;
        let Judge { wrong, late, unknown, .. } = &self.judge;
        writeln!(
            f,
            "verdicts   {} false, {} missing, {} late",
            wrong.len(),
            unknown.len(),
            late.len()
        )?;
        let describe = |kind, (&number, verdict): (&u32, &WrongVerdict)| {
            let answers = if verdict.answered { "answers" } else { "is silent" };
            let [role, held] = [verdict.role.name(), verdict.held.name()];
            let subject = if verdict.is_on_service { "a service " } else { "" };
            let what = format!("{kind}: {role}, {answers}: {subject}reported {held}");
            (number, what, verdict.at)
        };
        let wrong = wrong.iter().map(|verdict| describe("false", verdict));
        let late = late.iter().map(|verdict| describe("late", verdict));
        let unknown = unknown
            .iter()
            .map(|(&number, &at)| (number, "missing: reported unknown".to_owned(), at));
        let mut all = wrong.chain(unknown).chain(late);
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
        let Mistakes { count, duration, .. } = self.judge.mistakes;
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
        for (state, times) in [(State::Critical, &found.critical), (State::Dead, &found.dead)] {
            let spread = spread(times.clone(), self.rules.bound(state));
            writeln!(f, "           {} {}: {spread}", times.len(), state.name())?;
        }
        Ok(())
    }

    fn traffic(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [before, now] = &self.counts;
        let seconds = self.seconds().max(1e-9);
        let pings = now.pings().saturating_sub(before.pings());
        let pongs = now.pongs() - before.pongs();
        let retries = now.scrape.retries.saturating_sub(before.scrape.retries);
        writeln!(
            f,
            "pings      {pings}, {:.0} a second; {} unanswered as simulated; {retries} were retries",
            pings as f64 / seconds,
            pings.saturating_sub(pongs)
        )?;
        writeln!(f, "pongs      {pongs}, {:.0} a second", pongs as f64 / seconds)?;
        writeln!(f, "lost       {} that hosts answered", self.lost)?;
        writeln!(f, "unsent     {}", self.unsent())?;
        if self.closed.too_late > 0 {
            let count = self.closed.too_late;
            writeln!(f, "too late   {count} answered too late by the simulator itself")?;
        }
        writeln!(
            f,
            "pace       {:.0}% of the pings that the interval asks for",
            self.pace() * 100.0
        )?;
        writeln!(f, "lag        p99 {} behind the schedule", lag(now, before))
    }

    fn cost(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [before, now] = &self.counts;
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
        writeln!(f, "memory     {} MB resident in the monitor", now.usage.memory >> 20)?;
        let took = self.stop.map(|time| short(time.as_secs_f64()));
        writeln!(
            f,
            "stop       the monitor {} (limit: {MAX_STOP:?})",
            took.map_or("did not stop".into(), |time| format!("took {time} to stop"))
        )
    }
}

impl fmt::Display for SimulationReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "fleet      {}", self.fleet())?;
        let [monitors, observers] = self.monitors;
        if monitors > 1 {
            writeln!(f, "cluster    {monitors} monitors; {observers} probe each host")?;
        }
        writeln!(f, "engine     {}", self.counts[1].scrape.engine)?;
        let seconds = self.seconds();
        writeln!(f, "time       {seconds:.1} s, after all had been judged")?;
        self.traffic(f)?;
        if self.services.per_host > 0 {
            write!(f, "{}", self.beats)?;
        }
        self.cost(f)?;
        self.detection(f)?;
        if self.services.per_host > 0 {
            let times = self.judge.zombies.values().copied().collect();
            writeln!(
                f,
                "zombies    {} of {}: {}",
                self.judge.zombies.len(),
                self.services.zombies,
                spread(times, self.rules.zombie_bound())
            )?;
        }
        self.mistakes(f)?;
        self.verdicts(f)?;
        write!(f, "{}", self.margin())?;
        let failures = self.failures();
        if failures.is_empty() {
            f.write_str("good: nothing lost, nothing unsent, no false verdict")
        } else {
            write!(f, "not good: {}", failures.join("; "))
        }
    }
}
