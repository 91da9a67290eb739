//! What TCP and HTTP probes cost, beside `blackbox_exporter` and the same servers.

use std::{fs, thread, time::Duration};

use heartprobe_rig::metrics::Counts;
use heartprobe_tests::{
    daemon::{Daemon, folder},
    privilege,
    server::{Server, VALID},
};

use crate::{
    Plan, cost,
    fleet::{Fleet, groups},
    peers::blackbox::{self, Module},
    progress,
    table::{self, digits},
};

/// One kind of probe.
struct Kind {
    name: &'static str,
    port: u16,
    /// How many targets heartprobe probes every 5 s, and with which keys.
    targets: u32,
    keys: &'static str,
    /// How many the peer probes each second: less than a core's worth. `CA` stands for the file of the certificate.
    peer_targets: u32,
    peer: Module<'static>,
}

const KINDS: [Kind; 3] = [
    Kind {
        name: "TCP",
        port: 22,
        targets: 50_000,
        keys: "probe: tcp",
        peer_targets: 1_000,
        peer: Module {
            keys: "prober: tcp",
            around: ["", ":22"],
        },
    },
    Kind {
        name: "HTTP",
        port: 80,
        targets: 10_000,
        keys: "probe: http",
        peer_targets: 500,
        peer: Module {
            keys: "prober: http",
            around: ["http://", "/"],
        },
    },
    Kind {
        name: "HTTPS",
        port: 443,
        targets: 500,
        keys: "probe: http, http: {tls_config: {ca_file: CA, server_name: 127.0.0.1}}",
        peer_targets: 100,
        peer: Module {
            keys: "prober: http, http: {tls_config: {ca_file: CA, server_name: 127.0.0.1}}",
            around: ["https://", "/"],
        },
    },
];

/// Until all targets are judged.
const START: Duration = Duration::from_mins(1);

/// Measures both and prints the table.
pub fn run(plan: &Plan) {
    let fleet = Fleet::without_reflector();
    let files = folder();
    let ca = files.path().join("ca.pem");
    fs::write(&ca, VALID).expect("the folder is ours");
    let with_ca = |keys: &str| keys.replace("CA", &ca.to_string_lossy());
    let mut table = table::new(&[
        "probe",
        "targets",
        "probes/s",
        "missed",
        "unsent",
        "CPU a probe",
        "peer: probes/s",
        "failed",
        "CPU a probe",
        "ratio",
    ]);
    for kind in KINDS {
        let identity = (kind.port == 443).then_some(VALID);
        let _server = Server::start(
            &fleet.net.fleet,
            &format!("0.0.0.0:{}", kind.port),
            identity,
        );
        progress(kind.name, kind.targets);
        let ([probes, seconds, cpu], own) = own(&fleet, &kind, &with_ca(kind.keys), plan.window);
        let each = cpu / probes;
        let mut row = vec![
            kind.name.to_owned(),
            kind.targets.to_string(),
            digits((probes / seconds).round()),
            own.missed.to_string(),
            own.unsent.to_string(),
            table::time(each),
        ];
        progress(blackbox::PROGRAM, kind.peer_targets);
        let module = Module {
            keys: &with_ca(kind.peer.keys),
            ..kind.peer
        };
        let peer = privilege::check(&[blackbox::PROGRAM]).and_then(|()| {
            blackbox::measure_module(&fleet, &module, kind.peer_targets, plan.window)
        });
        match peer {
            Ok(peer) => row.extend([
                digits(peer.rate().round()),
                digits(peer.lost.round()),
                table::time(peer.own / peer.pings),
                format!("1/{:.1}", peer.own / peer.pings / each),
            ]),
            Err(reason) => eprintln!("{}: not measured: {reason}", blackbox::PROGRAM),
        }
        table.add_row(row);
    }
    println!(
        "TCP and HTTP probes every 5 s, beside {}:\n\n{table}\n\n\
         - CPU is that of the whole process. Over a veth pair it includes the servers' kernel, for both.\n\
         - The peer's failures are an estimate: up to 32 of its probes are in flight at either end of the window.\n",
        blackbox::PROGRAM
    );
}

/// Returns the probes that were answered in the window, its length and CPU time in seconds, and the counts since the start.
fn own(fleet: &Fleet, kind: &Kind, keys: &str, window: Duration) -> ([f64; 3], Counts) {
    let (port, groups) = (kind.port, groups(kind.targets));
    let config =
        format!("metrics: {{detail: groups}}\ndefaults: {{{keys}, port: {port}}}\n{groups}");
    let daemon = Daemon::run(&fleet.net.monitor, &config);
    daemon.until("all are judged", START, |scrape| {
        scrape.targets("up") > 0 && scrape.targets("pending") == 0
    });
    let look = || {
        (
            daemon.counts(),
            cost::cpu_time(daemon.id()).expect("it runs"),
        )
    };
    let (before, first) = look();
    thread::sleep(window);
    let (after, last) = look();
    let counts = after.since(&before);
    (
        [counts.pongs as f64, counts.time.as_secs_f64(), last - first],
        after,
    )
}
