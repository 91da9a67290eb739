//! What TCP and HTTP probes cost, beside `blackbox_exporter` and the same servers.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    daemon::{Daemon, folder},
    privilege,
    server::{Server, VALID},
};

use crate::{
    Plan, cost,
    fleet::{Fleet, blocks},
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

/// What heartprobe did in the window.
struct Own {
    probes: f64,
    cpu: f64,
    seconds: f64,
    /// Since its start.
    missed: u64,
    unsent: u64,
}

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
        let own = own(&fleet, &kind, &with_ca(kind.keys), plan.window);
        let each = own.cpu / own.probes;
        let mut row = vec![
            kind.name.to_owned(),
            kind.targets.to_string(),
            digits((own.probes / own.seconds).round()),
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

fn own(fleet: &Fleet, kind: &Kind, keys: &str, window: Duration) -> Own {
    let networks: Vec<_> = blocks(kind.targets)
        .iter()
        .map(ToString::to_string)
        .collect();
    let (networks, port) = (networks.join(", "), kind.port);
    let config = format!(
        "metrics: {{detail: groups}}\ngroups: [{{name: bench, {keys}, port: {port}, targets: [{networks}]}}]\n"
    );
    let daemon = Daemon::run(&fleet.net.monitor, &config);
    daemon.until("all are judged", START, |scrape| {
        let count = |state| scrape.sum("heartprobe_targets", &[("state", state)]);
        count("up") > 0 && count("pending") == 0
    });
    let look = || {
        (
            daemon.scrape(),
            cost::cpu_time(daemon.id()).expect("it runs"),
            Instant::now(),
        )
    };
    let before = look();
    thread::sleep(window);
    let after = look();
    let [first, last] = [&before.0, &after.0].map(|scrape| scrape.fate("ok") + scrape.fate("late"));
    Own {
        probes: (last - first) as f64,
        cpu: after.1 - before.1,
        seconds: (after.2 - before.2).as_secs_f64(),
        missed: after.0.sum("heartprobe_pings_missed_total", &[]),
        unsent: after.0.sum("heartprobe_pings_unsent_total", &[]),
    }
}
