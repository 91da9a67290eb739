//! Two storage folders that version 0.11.0 has written: one monitor was stopped, and the other was
//! killed. Change none of their files. Both monitors had these incidents open at the end:
//!
//! | kind | scope | story |
//! | --- | --- | --- |
//! | `down` | `rack=r1` | The switch and its six hosts died. |
//! | `down` | `rack=r2` | The same, but two hosts came back. |
//! | `down` | a host of `mail` | It died 16 s before the end. |
//! | `down` | a host of `cache` | It died, came back, and relapsed. |
//! | `down` | `fleet` | Three hosts were added to `stale`, and never answered. |
//! | `down` | `group=workers` | Three hosts restarted, one after the other. |
//! | `down` | `group=pool` | The group fell below its `min_up`. |
//! | `down` | `group=*` | So did the four groups `cell-a` to `cell-d`. |
//! | `down` | `group=batch` | Its list became empty. |
//! | `zombie` | a host of `store` | Both of its services died. |
//! | `zombie` | a host of `front` | It answered with HTTP 503. |
//! | `service` | `api` on a host of `app` | It died, and a rule ran its restart. |
//! | `loss` | a host of `radio` | Every fourth packet to it was dropped. |
//! | `flapping` | a host of `vpn` | It had three outages. |
//! | `job` | `job=backup` | It failed with output. |
//! | `job` | `job=*/dump` | It failed on all of its three hosts. |
//! | `partition` | `rack=e1<>*` | The mesh found the rack cut off from three others. |
//! | `certificate` | that of `shop` | It has expired. |
//! | `unwatched` | `unwatched=unreachable` | The monitor has no route to the host of `lost`. |
//! | `unwatched` | `unwatched=empty` | That is `batch` again. |
//!
//! The incident of a dead host of `old` was silenced with `--until-up`. The killed monitor has
//! the incident of `mail` only in the patches and in the supplement of `open.json.gz`.

use std::{
    fs::{self, File},
    path::Path,
    process::Command,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_storage::file::unpack;
use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe},
    net::{Net, WIRE},
    peer::Host,
    process::{Process, eventually},
    require_root,
    server::{Answer, Server},
    service::{Sender, Service},
    sites::write_key,
};
use probe_common::siphash::Key;
use rustix::process::Signal;
use serde_json::Value;

use crate::releases::{
    storage_0_2_0::{assert_has, let_pings_pass, run},
    storage_0_3_0::{Recording, assert_same_alerts, copy_storage},
};

const STOPPED: Recording = Recording {
    folder: "storage_0_11_0",
    stopped: 1_799_425_033_084_185_739,
    clock_offset: 1_799_422_873_309_919_366,
    until: "2027-01-08T16:17:00Z",
};

const KILLED: Recording = Recording {
    folder: "storage_0_11_0_killed",
    stopped: 1_799_425_029_222_000_000,
    clock_offset: 1_799_422_873_309_919_371,
    until: "2027-01-08T16:17:00Z",
};

const WITHIN: Duration = Duration::from_mins(1);

/// The key that [`write_key`] writes.
const KEY: Key = Key::from_bytes([0x55; 16]);

/// The key and the certificate of `shop`. Made by openssl, for nothing but this test.
const SHOP: &str = include_str!("storage_0_11_0/shop.pem");

/// The scopes of the outages that the test ends, sorted, and their dead addresses.
const OUTAGES: [(&str, &[&str]); 6] = [
    ("group=*", &["198.19.15.1", "198.19.16.1", "198.19.17.1", "198.19.18.1"]),
    ("group=pool", &["198.19.14.1"]),
    ("rack=r1", &["198.19.1.0/24"]),
    ("rack=r2", &["198.19.2.3", "198.19.2.4/30", "198.19.2.250"]),
    ("target=cache/198.19.9.1", &["198.19.9.1"]),
    ("target=mail/198.19.8.1", &["198.19.8.1"]),
];

/// The silenced host, and the hosts that have never answered.
const DEAD_FOR_GOOD: [&str; 2] = ["198.19.12.1", "198.19.21.96/28"];

/// The one incident that ends, and that `metrics.txt` leaves out. The host no longer fails, and
/// 0.11.0 does not save the outages of a host that is up.
const END_OF_FLAPPING: &str = "end target=vpn/198.19.11.1";

/// The fleet with the faults that it had at the end of the recording.
struct Fleet {
    _reflector: Process,
    _edge: Vec<Host>,
    _servers: Vec<Server>,
    _services: Vec<Sender>,
}

impl Fleet {
    fn start(net: &Net, key_file: &Path) -> Self {
        route_outages(net, "add");
        for hosts in DEAD_FOR_GOOD {
            net.fleet.ip(&format!("route add blackhole {hosts} table local"));
        }
        let loss = "add table inet fault; \
                    add chain inet fault incoming { type filter hook input priority 0; }; \
                    add rule inet fault incoming ip daddr 198.19.10.1 numgen inc mod 4 == 0 drop";
        net.fleet.run("nft", &[loss]);

        let failing = Server::start(&net.fleet, "198.19.5.1:80", None);
        failing.answer(Answer::Status(503));
        let servers = vec![
            failing,
            Server::start(&net.fleet, "198.19.5.2:80", None),
            Server::start(&net.fleet, "198.19.5.3:80", None),
            Server::start(&net.fleet, "198.19.4.1:443", Some(SHOP)),
        ];

        let mut services = Vec::new();
        for (network, name) in [("198.19.6", "api"), ("198.19.7", "db"), ("198.19.7", "queue")] {
            for host in [2, 3] {
                let service = Service::of(&format!("{network}.{host}"), name);
                services.push(service.key(KEY).start(&net.fleet));
            }
        }

        let mut reflect = heartprobe();
        reflect.args(["reflect", "--no-mesh", "--key"]).arg(key_file);
        Self {
            _reflector: Process::start(&net.fleet, &mut reflect),
            _edge: start_edge(net),
            _servers: servers,
            _services: services,
        }
    }
}

/// Starts the hosts of `edge`, which answer pings but send no reports of the mesh. The partition
/// then waits for reports. The reflector would end it by refusing the mesh, so these hosts have a
/// namespace of their own.
fn start_edge(net: &Net) -> Vec<Host> {
    let edge = net.monitor.attach("edge");
    net.monitor.ip("addr add 198.18.200.1/24 dev edge");
    edge.ip(&format!("addr add 198.18.200.2/24 dev {WIRE}"));
    edge.ip("route add local 198.19.0.0/16 dev lo");
    let mut hosts = Vec::new();
    for rack in 31..=34 {
        net.monitor.ip(&format!("route add 198.19.{rack}.0/24 via 198.18.200.2"));
        for host in 1..=3 {
            hosts.push(Host::with_key(&edge, &format!("198.19.{rack}.{host}"), KEY));
        }
    }
    hosts
}

/// Adds or deletes the routes that silence the hosts of [`OUTAGES`].
fn route_outages(net: &Net, change: &str) {
    for hosts in OUTAGES.iter().flat_map(|&(_, dead)| dead) {
        net.fleet.ip(&format!("route {change} blackhole {hosts} table local"));
    }
}

/// Moves the times that expire in a file of open incidents, as if it had just been saved. Otherwise
/// the warnings for loss and for restarts would end. The JSON follows a header of this length.
fn make_fresh(recording: &Recording, file: &Path, header_length: usize) {
    let content = unpack(File::open(file).unwrap(), u64::MAX).unwrap();
    let end = content.iter().rposition(|&byte| byte == b'}').unwrap() + 1;
    let mut saved: Value = serde_json::from_slice(&content[header_length..end]).unwrap();
    let age = (UNIX_EPOCH + Duration::from_nanos(recording.stopped)).elapsed().unwrap();
    let shift = |time: &mut Value| {
        let unix_ms = time.as_u64().unwrap();
        if unix_ms > 0 {
            *time = (unix_ms + age.as_millis() as u64).into();
        }
    };
    shift(&mut saved["clock"][1]);
    shift(&mut saved["paths"]["time"]);
    shift(&mut saved["paths"]["sampled"]);
    for open in saved["open"].as_array_mut().unwrap() {
        shift(&mut open["incident"]["headline"]["opened"]);
        shift(&mut open["incident"]["repeated"]);
    }
    let json = saved.to_string();
    let fresh = [&content[..header_length], json.as_bytes(), &content[end..]].concat();
    let plain = file.with_file_name("fresh");
    fs::write(&plain, fresh).unwrap();
    run(Command::new("gzip").arg(&plain));
    fs::rename(plain.with_extension("gz"), file).unwrap();
}

/// Returns the lines that the rules have written, sorted.
fn sent(messages: &Path) -> Vec<String> {
    let text = fs::read_to_string(messages).unwrap_or_default();
    let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
    lines.sort();
    lines
}

/// Upgrades the monitor while all faults last, and then ends the outages. `prepare` gets the
/// folder `incidents` of the copy.
fn assert_continued(recording: &Recording, prepare: impl FnOnce(&Path)) {
    let net = Net::new();
    let files = folder();
    write_key(files.path());
    let _fleet = Fleet::start(&net, &files.path().join("key"));
    let config = copy_storage(recording, files.path());
    prepare(&files.path().join("incidents"));
    let messages = files.path().join("messages");

    let daemon = Daemon::run_in(files, &net.monitor, &config);
    // Longer than it takes to judge every host, to open an incident, and to resolve one.
    let_pings_pass(&daemon, 25);
    assert_same_alerts(recording, &daemon);
    assert_eq!(sent(&messages), [END_OF_FLAPPING], "{}", daemon.log());
    for (path, released) in &recording.answers() {
        assert_has(&daemon.json(path), released, path);
    }

    // Now from the files that this version has written.
    let daemon = daemon.restart(Signal::TERM);
    let_pings_pass(&daemon, 16);
    assert_same_alerts(recording, &daemon);
    assert_eq!(sent(&messages), [END_OF_FLAPPING], "{}", daemon.log());

    fs::remove_file(&messages).unwrap();
    route_outages(&net, "del");
    let have_ended = eventually(WITHIN, || sent(&messages).len() >= OUTAGES.len());
    assert!(have_ended, "{:#?}\n{}", sent(&messages), daemon.log());
    let ends = OUTAGES.map(|(scope, _)| format!("end {scope}"));
    assert_eq!(sent(&messages), ends, "{}", daemon.log());
}

#[test]
fn storage_of_0_11_0_is_opened_whole_and_no_incident_pages_again() {
    require_root!("nft");
    assert_continued(&STOPPED, |incidents| {
        make_fresh(&STOPPED, &incidents.join("open.json.gz"), 0);
    });
}

#[test]
fn storage_of_a_killed_0_11_0_is_opened_whole_and_no_incident_pages_again() {
    require_root!("nft");
    assert_continued(&KILLED, |incidents| {
        // They supplement the version that `open.json.gz` has with its patches.
        for supplement in ["open-newer.0", "open-newer.1"] {
            make_fresh(&KILLED, &incidents.join(supplement), 16);
        }
    });
}
