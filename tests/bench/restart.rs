//! A restart of a monitor with as many hosts as it takes: how long nobody is pinged, what is wrong afterwards, and how soon those
//! are found that died meanwhile.

use std::{
    collections::BTreeSet,
    net::Ipv4Addr,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    daemon::{Daemon, State},
    icmp::EchoHosts,
    metrics::Scrape,
    privilege,
    prometheus::Prometheus,
    repository,
    worker::locked,
};
use rustix::process::Signal;
use serde_json::Value;

use crate::{
    Plan,
    fleet::{Engine, Fleet, MOST},
    million::peak,
    progress,
    rate::warm_up,
    table::{self, megabytes, time},
};

/// Hosts that note each of their pings: those of 10.31.0.0/22, which the rest of the fleet has no use for.
const WATCHED: u32 = 1022;
const FIRST: Ipv4Addr = Ipv4Addr::new(10, 31, 0, 1);

/// So many of them are dead before the first restart, and as many die at each.
const DEAD: u32 = 100;

/// How often it is looked whom the monitor holds dead.
const LOOK: Duration = Duration::from_millis(200);

/// All alerts but the one that always fires.
const ALERTS: &str = "ALERTS{alertstate=\"firing\", alertname!=\"Watchdog\"}";

/// Measures and prints.
pub fn run(plan: &Plan) {
    // The one that a monitor chooses.
    let engine = Engine::of_this_machine().next();
    let (Some(engine), Ok(())) = (engine, privilege::check(&["prometheus"])) else {
        return eprintln!("restarts are not measured: there is no prometheus");
    };
    let targets = plan.sizes.iter().copied().max().unwrap_or(MOST);
    let targets = targets.clamp(2 * WATCHED, MOST);
    progress("restarts", targets);
    // The default, or as often as sockets can without needing the whole machine.
    let interval = Duration::from_secs(5.max(u64::from(targets / engine.most()) * 3 / 2));
    // A host may have been pinged just before its death; it is dead after three missed pings.
    let detects = 4 * interval + Duration::from_secs(2);

    let fleet = Fleet::of(engine);
    let (watched, _hosts) = Watched::start(&fleet);
    let config = Fleet::config(targets - WATCHED, engine, interval, "exceptions");
    let config = config + "- {name: watched, probe: icmp, targets: [10.31.0.0/22]}\n";
    let mut daemon = Daemon::run(&fleet.net.monitor, &config);
    let prometheus = Prometheus::start_with_config(&fleet.net.monitor, &prometheus_config());
    warm_up(&daemon, targets - DEAD, interval);
    thread::sleep(detects);

    let mut table = table::new(&[
        "ended by",
        "ready after",
        "nobody pinged for",
        "a host not pinged for",
        "false verdicts",
        "false alerts",
        "deaths found",
        "the last after",
        "pongs counted",
        "memory at the most",
    ]);
    for (name, signal) in [("SIGTERM", Signal::TERM), ("SIGKILL", Signal::KILL)] {
        let (begin, before) = (Instant::now(), daemon.scrape());
        let dead = watched.dead.fetch_add(DEAD, Relaxed) + DEAD;
        daemon = daemon.restart(signal);
        let ready = begin.elapsed();
        let mut verdicts = Verdicts::default();
        while begin.elapsed() < ready + detects {
            thread::sleep(LOOK);
            verdicts.look(&daemon.scrape(), dead, begin.elapsed());
        }
        let answered = watched.pongs_since(begin);
        let counted = increase(&before, &daemon.scrape());
        let alerts = prometheus.ask_since(begin.elapsed(), ALERTS);
        let alerts = alerts.unwrap_or_default();
        let is_false = |alert: &&Value| alert["metric"]["group"] != "watched";
        let false_alerts = alerts.iter().filter(is_false).count();
        let [nobody, one] = watched.silences(begin);
        table.add_row([
            name.into(),
            time(ready.as_secs_f64()),
            time(nobody),
            time(one),
            verdicts.wrong.len().to_string(),
            format!("{false_alerts} of {}", alerts.len()),
            format!("{} of {dead}", verdicts.dead.len()),
            time(verdicts.last.as_secs_f64()),
            format!("{counted} of {answered}"),
            megabytes(peak(daemon.id())),
        ]);
    }
    println!(
        "Restarts: {targets} targets, each pinged every {} s, {}\n\n{table}\n",
        interval.as_secs(),
        engine.name()
    );
    println!(
        "{WATCHED} hosts note when they are pinged. {DEAD} of them were dead before the first restart, and {DEAD} died at each. Times are from the\n\
         signal on. Pongs are those of these hosts, as Prometheus adds them up. Aims: every death found, no false verdict, no false alert, and\n\
         one ping of a host left out at most.\n"
    );
}

fn prometheus_config() -> String {
    format!(
        "global: {{scrape_interval: 5s, evaluation_interval: 5s}}\n\
         rule_files: ['{}']\n\
         scrape_configs: [{{job_name: heartprobe, static_configs: [{{targets: ['{}']}}]}}]\n",
        repository("deploy/prometheus/heartprobe.rules.yml").display(),
        Daemon::web()
    )
}

/// Returns by how much the pongs of the watched hosts have increased. As to Prometheus, a counter that is lower than before has
/// started at 0.
fn increase(before: &Scrape, after: &Scrape) -> u64 {
    let [before, after] = [before, after]
        .map(|scrape| scrape.sum("heartprobe_rtt_seconds_count", &[("group", "watched")]));
    after.checked_sub(before).unwrap_or(after)
}

/// The watched hosts.
struct Watched {
    /// How many are dead: the first ones.
    dead: AtomicU32,
    /// When each was pinged.
    pings: Mutex<Vec<Vec<Instant>>>,
}

impl Watched {
    fn start(fleet: &Fleet) -> (Arc<Self>, EchoHosts) {
        let watched = Arc::new(Self {
            dead: AtomicU32::new(DEAD),
            pings: Mutex::new(vec![Vec::new(); WATCHED as usize]),
        });
        let own = watched.clone();
        let hosts = EchoHosts::start(&fleet.net.fleet, move |request| {
            let host = request.destination.to_bits() - FIRST.to_bits();
            own.pings()[host as usize].push(Instant::now());
            let is_alive = host >= own.dead.load(Relaxed);
            is_alive.then(|| request.reply()).into_iter().collect()
        });
        (watched, hosts)
    }

    fn pings(&self) -> MutexGuard<'_, Vec<Vec<Instant>>> {
        locked(&self.pings)
    }

    /// Returns how often those that live have answered since then.
    fn pongs_since(&self, begin: Instant) -> usize {
        let living = self.dead.load(Relaxed) as usize;
        let pings = self.pings();
        let pings = pings[living..].iter().flatten();
        pings.filter(|&&at| at > begin).count()
    }

    /// Returns the longest times without a ping to any of them, and without one to the same, that ended after `begin`, s.
    fn silences(&self, begin: Instant) -> [f64; 2] {
        let pings = self.pings();
        let mut all: Vec<_> = pings.iter().flatten().copied().collect();
        all.sort_unstable();
        let longest = |pings: &[Instant]| {
            let pairs = pings.windows(2).filter(|pair| pair[1] > begin);
            let silences = pairs.map(|pair| (pair[1] - pair[0]).as_secs_f64());
            silences.fold(0.0, f64::max)
        };
        let of_one = pings.iter().map(|pings| longest(pings));
        [longest(&all), of_one.fold(0.0, f64::max)]
    }
}

/// What the monitor held of the hosts.
#[derive(Debug, Default)]
struct Verdicts {
    /// Those that it has found dead.
    dead: BTreeSet<u32>,
    /// When the last of them was found.
    last: Duration,
    /// Hosts that had a false verdict.
    wrong: BTreeSet<Ipv4Addr>,
}

impl Verdicts {
    /// Compares a scrape with the truth. `dead` hosts do not answer, and all but the last [`DEAD`] have done so for long.
    fn look(&mut self, scrape: &Scrape, dead: u32, at: Duration) {
        let mut held = BTreeSet::new();
        // Those that are up or pending have no series.
        for sample in scrape.all("heartprobe_target_state", &[]) {
            let address = sample.label("target").and_then(|name| name.parse().ok());
            let address: Ipv4Addr = address.expect("targets are addresses");
            let host = address.to_bits().wrapping_sub(FIRST.to_bits());
            if host >= dead {
                self.wrong.insert(address);
            } else if State::of(sample.value as u64) == Some(State::Dead) {
                held.insert(host);
            }
        }
        let missing = (0..dead - DEAD).filter(|host| !held.contains(host));
        let missing = missing.map(|host| Ipv4Addr::from_bits(FIRST.to_bits() + host));
        self.wrong.extend(missing);
        if !held.is_subset(&self.dead) {
            self.last = at;
            self.dead.append(&mut held);
        }
    }
}
