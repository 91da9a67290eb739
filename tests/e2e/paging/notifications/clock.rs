//! Outages that never get a lasting `dead` verdict, or hide behind another one, at the pager.

use std::{fs, thread, time::Duration};

use heartprobe_tests::{
    agent::{HOST, MONITOR},
    daemon::{Daemon, folder, heartprobe},
    net::{Net, WIRE},
    process::{Process, eventually},
    racks::{Racks, host, rack},
    require_root,
};
use rustix::process::Signal;

use super::{Receivers, WITHIN, start_alerting};
use crate::paging::incidents::printed;

const DEFAULTS: &str =
    "defaults: {interval: 2s, timeout: 1s, late_after: 1s, witnesses: off, incident_after: 0s}\n";

#[test]
fn tunnel_that_is_never_down_for_a_minute_pages() {
    require_root!("prometheus", "prometheus-alertmanager");
    let net = Net::new();
    let fleet = Racks::start(&net, 6, 8);
    let files = folder();
    let remote = net.monitor.attach("tun0");
    net.monitor.ip("addr add 198.18.200.1/24 dev tun0");
    remote.ip(&format!("addr add 198.18.200.2/24 dev {WIRE}"));
    remote.ip("route add local 198.18.201.0/24 dev lo");
    let connect = || {
        net.monitor.ip("link set tun0 up");
        net.monitor.ip("route add 198.18.201.0/24 via 198.18.200.2");
    };
    connect();
    let config = format!(
        "{DEFAULTS}{}- {{name: far, probe: icmp, incident_after: 5m, labels: {{site: nyc}}, targets: [198.18.201.0/25]}}\n",
        fleet.configure(files.path())
    );
    fleet.kill(&host(1, 3));
    fleet.kill(&host(3, 4));
    let mut receivers = Receivers::start(&net.monitor);
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let up = fleet.targets() + 126 - 2;
    let _alerting = start_alerting(&net, up);
    receivers.expect_page("fleet: 2 of");

    net.monitor.ip("link set tun0 down");
    thread::sleep(Duration::from_secs(50));
    connect();
    daemon.until_targets(up.into(), "up", WITHIN);
    net.monitor.ip("link set tun0 down");
    receivers.expect_page("site=nyc unreachable: tun0 is down; 126 hosts");

    let far = || daemon.json("report?group=far")["groups"][0].take();
    assert!(eventually(WITHIN, || far()["outages"] == 2 * 126), "{}", far());
    assert!(far()["down_seconds"].as_f64().unwrap() > 126.0 * 60.0, "{}", far());
    let report = printed(&net.monitor, "report --since 1h");
    assert!(report.contains("site=nyc unreachable"), "{report}");
}

#[test]
fn hosts_that_die_during_a_restart_page_although_their_list_is_late() {
    require_root!("prometheus", "prometheus-alertmanager");
    let net = Net::new();
    let fleet = Racks::start(&net, 6, 8);
    let files = folder();
    let groups = fleet
        .configure(files.path())
        .replace("name: switch,", "name: switch, labels: {team: net},");
    let config = format!("{DEFAULTS}incidents: {{owner_label: team}}\n{groups}");
    let file = files.path().join("db.json");
    let mut receivers = Receivers::start(&net.monitor);
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let _alerting = start_alerting(&net, fleet.targets());
    fleet.kill(&rack(4));
    receivers.expect(
        "firing",
        &[
            "rack=r04: 9 of 9 hosts down, including 1 with team=net; affected: tor-r04",
            "rack=r04: 9 of 9 hosts down, including 8 without team; behind tor-r04, which failed",
        ],
    );

    let list = fs::read_to_string(&file).unwrap();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        fs::remove_file(&file).unwrap();
        fleet.kill(&host(1, 2));
    });
    thread::sleep(Duration::from_secs(13));
    fs::write(&file, list).unwrap();
    // With durations divided by 30, the restart itself may page.
    let has_paged = || {
        receivers
            .of("pager")
            .iter()
            .any(|message| message.text.starts_with(&format!("{}: down", host(1, 2))))
    };
    assert!(eventually(WITHIN, has_paged), "{:#?}", receivers.of("pager"));
    daemon.logged_once("incident opened");
}

#[test]
fn no_switch_sidecar_or_known_dead_service_hides_a_later_failure() {
    require_root!("prometheus", "prometheus-alertmanager", "nft");
    let net = Net::new();
    let fleet = Racks::start(&net, 3, 8);
    let files = folder();
    let beat = |service| {
        Process::start(
            &net.fleet,
            heartprobe().args([
                "beat",
                "--to",
                MONITOR,
                "--host",
                HOST,
                "--interval",
                "1s",
                "--service",
                service,
            ]),
        )
    };
    let [postgres, shipper, exporter] = ["postgres", "shipper", "exporter"].map(beat);
    let config = format!(
        "{DEFAULTS}incidents: {{resolve_after: 2s}}\n{}- {{name: sql, probe: icmp, parents: [switch/tor-r00], session_timeout: 6s, services: [postgres, shipper, exporter], targets: [{HOST}]}}\n",
        fleet.configure(files.path())
    );
    let mut receivers = Receivers::start(&net.monitor);
    let _daemon = Daemon::run_in(files, &net.monitor, &config);
    let _alerting = start_alerting(&net, fleet.targets() + 1);
    fleet.kill(&host(0, 250));
    receivers.expect_page("tor-r00: down");

    let target = HOST;
    drop((shipper, exporter));
    receivers
        .expect_page(&format!("{target}: not serving; the services exporter and shipper are down"));
    drop(postgres);
    receivers.expect_page(&format!("postgres on {target}: down"));
    let postgres = beat("postgres");
    receivers.expect_resolved(&[&format!("postgres on {target}")]);
    fleet.revive(&host(0, 250));
    receivers.expect_resolved(&["tor-r00"]);

    printed(&net.monitor, "maintenance add sql --until-up --reason later");
    receivers.expect_resolved(&[target]);
    drop(postgres);
    fleet.lose(&format!("ip daddr {HOST}"), 100);
    receivers.expect_page(&format!("{target}: down"));
}

#[test]
fn maintenance_ends_the_pages_of_groups_that_have_lost_their_hosts() {
    require_root!("nft", "prometheus", "prometheus-alertmanager");
    let net = Net::new();
    let fleet = Racks::start(&net, 6, 8);
    let files = folder();
    let groups = fleet.configure(files.path()).replace("name: web,", "name: web, min_up: 5,");
    let mut receivers = Receivers::start(&net.monitor);
    let daemon = Daemon::run_in(
        files,
        &net.monitor,
        &format!("{DEFAULTS}incidents: {{resolve_after: 2s}}\n{groups}"),
    );
    let _alerting = start_alerting(&net, fleet.targets());
    daemon.write("web.json", "[]");
    receivers.expect_page("group=web: no host is listed, but min_up is 5");
    printed(&net.monitor, "maintenance add web --for 1h --reason rebuild");
    receivers.expect_resolved(&["group=web"]);

    // One known dead host does not excuse the loss of the others.
    fleet.kill(&host(1, 2));
    receivers.expect_page(&format!("{}: down", host(1, 2)));
    printed(&net.monitor, "maintenance add db --until-up --reason broken");
    receivers.next("resolved", 1);
    fleet.lose("ip daddr & 0.0.0.251 == 0.0.0.2", 100);
    receivers.expect_page("group=db: 11 of 12 hosts down");
    daemon.write("db.json", &format!(r#"[{{"targets": ["{}"]}}]"#, host(1, 2)));
    let is_closed = || daemon.lines_with("incident ended").len() > 2;
    assert!(!eventually(Duration::from_secs(12), is_closed), "{}", daemon.log());
    let metrics = daemon.metrics();
    let series = metrics.lines().find(|line| line.contains(r#"scope="group=db""#)).unwrap();
    let id = &series.split_once(r#",id=""#).unwrap().1[..12];
    printed(&net.monitor, &format!("maintenance add --incident {id} --until-up --reason retired"));
    receivers.expect_resolved(&["group=db"]);
}
