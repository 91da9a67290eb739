//! How many pings one prober and two can send, and whether `probers: auto` adds the second in time.

use std::time::Duration;

use heartprobe_rig::usage::cores;
use heartprobe_tests::daemon::Daemon;

use crate::{
    Plan,
    aims::Aims,
    bare,
    fleet::{self, Engine, Fleet},
    line::Line,
    progress, rate,
    table::{self, digits},
};

/// With [`crowd`] this asks for more pings than two probers can send, so they send as many as they can.
pub const INTERVAL: Duration = Duration::from_millis(300);

/// How often each is measured, in turn. Other work on the machine only lowers a rate, so the highest counts.
const ROUNDS: usize = 3;

/// How many times the pings of one prober two should send.
const GAIN: f64 = 1.7;

/// How many times the pings of the sockets AF_XDP should send with one prober.
const AF_XDP_GAIN: f64 = 1.6;

/// The load for `auto`, as a share (of 1) of what one prober can send.
const LOAD: f64 = 0.8;

/// Measures each engine, and prints the table and the aims.
pub fn run(plan: &Plan) {
    let mut table = table::new(&[
        "",
        "probers",
        "targets",
        "pings/s",
        "ratio",
        "lost",
        "own, % of a core",
        "machine idle, % of a core",
    ]);
    let mut aims = Vec::new();
    let mut af_xdp = None;
    for engine in plan.engines().filter(|&engine| engine != Engine::SocketTc) {
        let fleet = Fleet::of(engine);
        progress(engine.name(), crowd(engine));
        let [one, two] = highest_rates(plan, &fleet, engine);
        let gain = two.rate() / one.rate();
        let aim = format!("{}: two send {GAIN} times as much", engine.name());
        aims.push((aim, format!("{gain:.2}"), gain >= GAIN));
        if let (Engine::Socket, Some(af_xdp)) = (engine, af_xdp) {
            let gain: f64 = af_xdp / one.rate();
            let aim = format!("AF_XDP sends {AF_XDP_GAIN} times as much as sockets");
            aims.push((aim, format!("{gain:.2}"), gain >= AF_XDP_GAIN));
        }
        let mut bare = Vec::new();
        if engine == Engine::AfXdp {
            af_xdp = Some(one.rate());
            bare = bare::lines(&fleet, plan.window / 3);
        }

        let targets = ((one.rate() * LOAD) as u32).min(fleet::MOST);
        let second = Duration::from_secs(1);
        let daemon = start(&fleet, engine, "auto", targets, second);
        let auto = rate::measure(&daemon, engine, targets, second, plan.window).line;
        let threads = daemon.threads().into_iter();
        let probers = threads.filter(|name| name.starts_with("prober")).count();
        let is_behind = !daemon.lines_with("behind schedule").is_empty();
        let pace = if is_behind { "behind" } else { "on" };
        aims.push((
            format!("{}: auto adds one in time", engine.name()),
            format!("{probers} probers, {pace} schedule"),
            probers > 1 && !is_behind,
        ));

        let bare = bare.iter().map(|line| ("1", line));
        for (probers, line) in [("1", &one), ("2", &two), ("auto", &auto)]
            .into_iter()
            .chain(bare)
        {
            // A virtual machine may count more idle time than the monitor left it.
            let idle = cores() as f64 - line.machine.max(line.own) / line.seconds;
            table.add_row([
                line.name.into(),
                probers.into(),
                line.targets.to_string(),
                format!("{:.0}", line.rate()),
                format!("{:.2}", line.rate() / one.rate()),
                format!("{:.0}", line.lost),
                digits((line.own / line.seconds * 100.0).round()),
                digits((idle.max(0.0) * 100.0).round()),
            ]);
        }
    }
    println!("Probers\n\n{table}\n");
    println!(
        "One and two probers send as many pings as they can: the highest of {ROUNDS} runs each, made in turn. auto is asked for\n\
         {:.0} % of the pings of one.\n\n{}",
        LOAD * 100.0,
        Aims(aims)
    );
}

/// Returns how many targets keep two probers with this engine busy.
pub fn crowd(engine: Engine) -> u32 {
    (3 * engine.most()).min(fleet::MOST)
}

/// Returns the best run of one prober, and that of two.
fn highest_rates(plan: &Plan, fleet: &Fleet, engine: Engine) -> [Line; 2] {
    let measure = |probers| {
        let daemon = start(fleet, engine, probers, crowd(engine), INTERVAL);
        rate::measure(&daemon, engine, crowd(engine), INTERVAL, plan.window).line
    };
    let mut best = ["1", "2"].map(measure);
    for _ in 1..ROUNDS {
        for (best, line) in best.iter_mut().zip(["1", "2"].map(measure)) {
            if line.rate() > best.rate() {
                *best = line;
            }
        }
    }
    best
}

fn start<'net>(
    fleet: &'net Fleet,
    engine: Engine,
    probers: &str,
    targets: u32,
    interval: Duration,
) -> Daemon<'net> {
    let config = Fleet::config(targets, engine, interval, "groups");
    Daemon::run(&fleet.net.monitor, &format!("probers: {probers}\n{config}"))
}
