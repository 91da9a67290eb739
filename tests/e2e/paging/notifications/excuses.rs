//! Maintenance covers only what it has named.

use heartprobe_tests::{
    agent::{HOST, MONITOR},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    process::{Process, eventually},
    racks::{Racks, host, rack},
    require_root,
};
use rustix::process::Signal;

use super::{Receivers, WITHIN, start_alerting};
use crate::paging::incidents::{printed, until_open};

const CONFIG: &str = "\
defaults: {interval: 1s, timeout: 900ms, late_after: 900ms, witnesses: off, incident_after: 0s}
incidents: {resolve_after: 2s}
";

#[test]
fn database_pages_behind_a_switch_that_only_ignores_pings_in_its_window() {
    require_root!("prometheus", "prometheus-alertmanager");
    let net = Net::new();
    let fleet = Racks::start(&net, 6, 8);
    let files = folder();
    let config = CONFIG.to_owned() + &fleet.configure(files.path());
    let mut receivers = Receivers::start(&net.monitor);
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let _alerting = start_alerting(&net, fleet.targets());
    printed(&net.monitor, "maintenance add switch --for 1h --reason firmware");

    // One switch takes its rack along, and the other still forwards.
    fleet.kill(&rack(1));
    fleet.kill(&host(0, 250));
    daemon.until_targets(2, "dead", WITHIN);
    let database = host(0, 2);
    fleet.kill(&database);
    receivers.expect_page(&format!("{database}: down"));

    let outages = |rack| {
        daemon.json(&format!("report?group=db&label=rack={rack}"))["groups"][0]["outages"].take()
    };
    assert!(eventually(WITHIN, || outages("r00") == 1 && outages("r01") == 0));
    fleet.revive(&database);
    receivers.expect_resolved(&[&database]);
    receivers.expect_nothing();
}

#[test]
fn known_dead_sidecar_excuses_neither_the_backup_nor_the_loss_of_its_host() {
    require_root!("nft");
    let net = Net::new();
    let config = format!(
        "incidents: {{resolve_after: 1s}}
defaults: {{interval: 200ms, timeout: 90ms, late_after: 90ms, dead_after: 25, witnesses: off, incident_after: 0s}}
groups: [{{name: db, probe: icmp, session_timeout: 3s, services: [shipper], targets: [{HOST}]}}]
jobs: [{{name: backup, host: {HOST}, every: 1h}}]
"
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let beat = |arguments: &str| {
        let arguments = format!("beat --to {MONITOR} --host {HOST} {arguments}");
        Process::start(&net.fleet, heartprobe().args(arguments.split(' ')))
    };
    daemon.until_state(HOST, State::Zombie);
    until_open(&daemon, &[&format!("service service=db/{HOST}/shipper")]);
    printed(&net.monitor, "maintenance add db --until-up --reason later");
    until_open(&daemon, &[]);

    let _backup = beat("--job backup -- false");
    let job = format!("job job={HOST}/backup");
    until_open(&daemon, &[&job]);
    Racks::start(&net, 0, 0).lose(&format!("ip daddr {HOST}"), 40);
    until_open(&daemon, &[&job, &format!("loss target=db/{HOST}")]);
}

#[test]
fn incident_of_a_known_dead_service_ends_although_the_monitor_restarts_first() {
    require_root!();
    let net = Net::new();
    let config = format!(
        "incidents: {{resolve_after: 5s}}
defaults: {{interval: 200ms, timeout: 90ms, late_after: 90ms, dead_after: 25, witnesses: off, incident_after: 0s}}
groups: [{{name: db, probe: icmp, session_timeout: 3s, services: [shipper], targets: [{HOST}]}}]
"
    );
    let daemon = Daemon::run(&net.monitor, &config);
    until_open(&daemon, &[&format!("service service=db/{HOST}/shipper")]);
    printed(&net.monitor, "maintenance add db --until-up --reason later");

    let daemon = daemon.restart(Signal::TERM);
    until_open(&daemon, &[]);
    let incidents = daemon.json("incidents?since=1h");
    assert_eq!(incidents["incidents"][0]["withdrawn"], 1, "{incidents}");
}
