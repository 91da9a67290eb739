//! Junk beside a fleet in which nothing changes: whether the monitor loses a pong, or changes a verdict.

use std::{thread, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, State},
    junk::{Flood, Junk, PING_PORT},
};

use crate::{
    Plan, beats,
    fleet::{Engine, Fleet},
    progress,
    rate::warm_up,
    table,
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
            let name = format!("{}: {name}", engine.name());
            table.add_row(row(name, &daemon, window, flood));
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

/// Returns the row of the table that tells what became of pings and verdicts during a flood.
fn row(
    name: String,
    daemon: &Daemon<'_>,
    window: Duration,
    flood: &dyn Fn() -> Option<Flood>,
) -> [String; 7] {
    let before = daemon.counts();
    let flood = flood();
    thread::sleep(window);
    let junk = flood.as_ref().map_or(0, Flood::sent);
    drop(flood);
    thread::sleep(SETTLE);
    let counts = daemon.counts().since(&before);
    let unknown = counts.changes_to[State::Unknown as usize];
    [
        name,
        format!("{:.0}", junk as f64 / window.as_secs_f64()),
        format!("{:.0}", counts.rate()),
        counts.missed.to_string(),
        counts.overflows.to_string(),
        unknown.to_string(),
        (counts.changes() - unknown).to_string(),
    ]
}
