//! Junk beside a fleet in which nothing changes: whether the monitor loses a pong, or changes a verdict.

use std::{thread, time::Duration};

use heartprobe_tests::{
    daemon::Daemon,
    junk::{Flood, Junk, PING_PORT},
    metrics::Scrape,
};

use crate::{
    Plan, beats,
    counts::Counts,
    fleet::{Engine, Fleet},
    progress,
    rate::warm_up,
    table::{self, digits},
};

/// Hosts that are pinged.
const PINGED: u32 = 10_000;

/// Between two pings of a host.
const EACH: Duration = Duration::from_secs(1);

/// Between the end of a flood and the first look at what it has done: until then all pings are judged.
const SETTLE: Duration = Duration::from_secs(2);

/// Measures and prints.
pub fn run(plan: &Plan) {
    let mut table = table::new(&[
        "",
        "junk/s",
        "pings/s",
        "missed",
        "buffers ran over",
        "to `unknown`",
        "to any other state",
    ]);
    for engine in [Engine::Socket, Engine::SocketTc, Engine::SocketsAlone] {
        progress("floods", PINGED);
        let fleet = Fleet::of(engine);
        let hosts = Fleet::config(PINGED, engine, EACH, "groups");
        let config = format!("{hosts}{}source_port: {PING_PORT}\n", beats::of_services());
        let daemon = Daemon::run(&fleet.net.monitor, &config);
        // It takes its services in after it is ready.
        thread::sleep(SETTLE);
        let sender = beats::Sender::start(&fleet.net);
        let mut measure = |name: &str, window: Duration, flood: &dyn Fn() -> Option<Flood>| {
            warm_up(&daemon, PINGED + beats::HOSTS, EACH);
            let row = FloodResult::measure(&daemon, window, flood);
            table.add_row(row.cells(format!("{}: {name}", engine.name())));
        };
        let short = plan.window / 5;
        let junk = |kinds: &[Junk]| Some(Flood::start(&fleet.net, kinds));
        measure("no junk", short, &|| None);
        for kind in Junk::ALL {
            measure(kind.name(), short, &|| junk(&[kind]));
        }
        measure("all of it", plan.window * 2, &|| junk(&Junk::ALL));
        let to_hosts = || Some(Flood::to_hosts(&fleet.net));
        measure("pings with an invalid tag, to hosts", short, &to_hosts);
        sender.stop();
    }
    println!(
        "Floods: {PINGED} hosts are pinged each second, {} others beat, and none of them changes\n\n{table}\n",
        beats::HOSTS
    );
}

/// What became of pings and verdicts during a flood.
struct FloodResult {
    seconds: f64,
    junk: f64,
    pings: f64,
    missed: f64,
    overflows: u64,
    unknown: u64,
    changes: f64,
}

impl FloodResult {
    fn measure(
        daemon: &Daemon<'_>,
        window: Duration,
        flood: impl FnOnce() -> Option<Flood>,
    ) -> Self {
        let look = || (Counts::of(daemon), daemon.scrape());
        let overflows = |scrape: &Scrape| scrape.sum("heartprobe_receive_overflows_total", &[]);
        let (before, first) = look();
        let flood = flood();
        thread::sleep(window);
        let junk = flood.as_ref().map_or(0, Flood::sent);
        drop(flood);
        thread::sleep(SETTLE);
        let (after, last) = look();
        let unknown = last.changes_to("unknown") - first.changes_to("unknown");
        Self {
            seconds: window.as_secs_f64(),
            junk: junk as f64,
            pings: (after.judged - before.judged) / (after.at - before.at).as_secs_f64(),
            missed: after.missed - before.missed,
            overflows: overflows(&last) - overflows(&first),
            unknown,
            changes: after.changes - before.changes - unknown as f64,
        }
    }

    fn cells(&self, name: String) -> [String; 7] {
        [
            name,
            format!("{:.0}", self.junk / self.seconds),
            format!("{:.0}", self.pings),
            digits(self.missed),
            self.overflows.to_string(),
            self.unknown.to_string(),
            digits(self.changes),
        ]
    }
}
