//! Hosts to which discovery gives the same name.

use std::path::Path;

use heartprobe_tests::{behaviour::signed_lie, service::Service};
use serde_json::json;

use super::*;

const DEFAULTS: &str =
    "defaults: {interval: 500ms, timeout: 450ms, late_after: 450ms, session_timeout: 3s}\n";

/// Returns a group that discovers its hosts in `NAME.json`.
fn group(name: &str, settings: &str) -> String {
    format!(
        "- {{name: {name}, file_sd_configs: [{{files: [{name}.json]}}],
   relabel_configs: [{{source_labels: [__name], target_label: target}}], {settings}}}\n"
    )
}

fn list(folder: &Path, group: &str, hosts: &[(&str, &str)]) {
    let item =
        |(name, address): &(&str, &str)| json!({"targets": [address], "labels": {"__name": name}});
    let items: Value = hosts.iter().map(item).collect();
    fs::write(folder.join(format!("{group}.json")), items.to_string()).unwrap();
}

fn check_config(folder: &Path, config: &str) -> String {
    let file = folder.join("checked.yml");
    fs::write(&file, format!("keys: none\n{config}")).unwrap();
    let output = heartprobe()
        .args(["check-config", "--no-dns", "--config.file"])
        .arg(file)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[track_caller]
fn until_state(daemon: &Daemon<'_>, host: &str, state: &str) {
    let target = || daemon.json(&format!("targets/{host}"));
    assert!(eventually(WITHIN, || target()["state"] == state), "{}\n{}", target(), daemon.log());
}

#[test]
fn gateway_keeps_its_children_window_action_and_urls_when_a_namesake_appears() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let path = files.path().to_owned();
    let [first, second, child] = ["198.19.0.9", "198.19.0.2", "198.19.0.3"];
    let [first_host, _second_host, child_host] =
        [first, second, child].map(|address| Host::start(&net.fleet, address));
    let config = format!(
        "{DEFAULTS}actions:
- {{name: pager, trigger: incidents, webhook: {{url: 'http://127.0.0.1:9080/'}}}}
- {{name: cycle, targets: [gw, {child}], states: [dead], at_most: 100%,
   command: {{start: [sh, -c, 'echo $HEARTPROBE_TARGET >> {}/cycled']}}}}
groups:
- {{name: pcs, parents: [net/gw], targets: [{child}]}}\n{}",
        path.display(),
        group("net", "")
    );
    let ask = |command: &str| {
        let output = net.monitor.enter(|| heartprobe().args(command.split(' ')).output().unwrap());
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    list(&path, "net", &[("gw", first)]);
    let pager = Pager::start(&[&net.monitor]);
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_targets(2, "up", WITHIN);
    ask("maintenance add gw --for 1h --reason reboot");
    list(&path, "net", &[("gw", first), ("gw", second)]);
    daemon.until_targets(3, "up", WITHIN);
    let warning = format!("first listed, gw@{first} in {}/net.json", path.display());
    daemon.logged_once(&warning);
    let checked = check_config(&path, &config);
    assert!(checked.contains(&warning) && !checked.contains("not a target"), "{checked}");

    drop((first_host, child_host));
    until_state(&daemon, "net/gw", "dead");
    until_state(&daemon, &format!("pcs/{child}"), "unknown");
    assert!(daemon.get("/badge/net/gw.svg").unwrap().body.contains("dead, in maintenance"));
    for url in ["/health/gw", "/health/net/gw"] {
        assert_eq!(daemon.get(url).unwrap().status, 503);
    }
    let events = daemon.json("events?target=gw&state=dead");
    assert_eq!(events["events"][0]["target"], format!("gw@{first}"));
    assert_eq!(pager.with("start"), [""; 0]);

    ask("maintenance end gw");
    pager.until(&["start critical", first]);
    let cycled = || fs::read_to_string(path.join("cycled")).unwrap_or_default();
    assert!(eventually(WITHIN, || !cycled().is_empty()), "{}", daemon.log());
    assert_eq!(cycled(), format!("gw@{first}\n"));
}

#[test]
fn newcomer_that_is_listed_first_takes_neither_name_nor_window() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let path = files.path().to_owned();
    let [old, new] = ["198.19.0.9", "198.19.0.2"];
    list(&path, "net", &[("gw", old)]);
    let config = format!("{DEFAULTS}groups:\n{}", group("net", "probe: icmp"));
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let add = format!("maintenance add net/gw@{old} --for 1h --reason work");
    crate::paging::incidents::printed(&net.monitor, &add);
    list(&path, "net", &[("gw", new), ("gw", old)]);
    let check = |daemon: &Daemon<'_>| {
        daemon.until_targets(2, "up", WITHIN);
        let holder = format!("gw@{old}");
        assert_eq!(daemon.json("targets/net/gw")["target"], holder);
        assert_eq!(daemon.json("maintenance")[0]["first"][0]["target"], holder);
    };
    check(&daemon);
    assert!(eventually(WITHIN, || path.join("name-holders.json.gz").exists()));
    let daemon = daemon.restart(Signal::KILL);
    check(&daemon);

    list(&path, "net", &[("gw", new)]);
    assert!(eventually(WITHIN, || daemon.json("targets/net/gw")["target"] == "gw"));
    assert_eq!(daemon.json("maintenance")[0]["targets"], 0);
}

#[test]
fn heartbeats_of_staging_do_not_keep_production_alive() {
    require_root!("unshare");
    let net = Net::new();
    let files = folder();
    let dns = Dns::start(&net.monitor);
    dns.set("sql-1.staging.example.org", "198.19.0.2");
    list(files.path(), "prod", &[("sql-1", "198.19.0.1")]);
    list(files.path(), "staging", &[("sql-1", "sql-1.staging.example.org")]);
    let groups =
        group("prod", "services: [sql]") + &group("staging", "services: [sql], pings: off");
    let config = format!("{PAGER}{DEFAULTS}groups:\n{groups}");
    assert!(
        check_config(files.path(), &config)
            .contains("warning: prod/sql-1 at 198.19.0.1 and staging/sql-1")
    );
    let pager = Pager::start(&[&net.monitor]);
    let host = Host::start(&net.fleet, "198.19.0.1");
    let daemon = Daemon::run_by_in(dns.heartprobe(), files, &net.monitor, &config);
    let [prod, staging] = [("198.19.0.1", 1), ("198.19.0.2", 2)].map(|(address, boot)| {
        Service::of("sql-1", "sql").from(address).tells(0, boot).start(&net.fleet)
    });
    daemon.until_targets(2, "up", WITHIN);
    daemon.until("both services are up", WITHIN, |scrape| {
        scrape.sum("heartprobe_service_up", &[]) == 2
    });

    drop((host, prod));
    pager.until(&["start critical", "prod"]);
    until_state(&daemon, "prod/sql-1", "dead");
    until_state(&daemon, "staging/sql-1", "up");
    assert_eq!(pager.with("staging"), [""; 0]);
    drop(staging);
    until_state(&daemon, "staging/sql-1", "dead");
}

#[test]
fn undecidable_heartbeats_open_a_ticket_and_kill_no_host() {
    require_root!();
    let net = Net::new();
    let files = folder();
    // `dual` is one host with two addresses, the hosts `nat` send through a gateway, and `same`
    // is one host in two groups.
    list(
        files.path(),
        "a",
        &[("dual", "198.19.0.1"), ("nat", "198.19.0.3"), ("same", "198.19.0.5")],
    );
    list(
        files.path(),
        "b",
        &[("dual", "198.19.0.2"), ("nat", "198.19.0.4"), ("same", "198.19.0.5")],
    );
    let groups = ["a", "b"].map(|name| group(name, "services: [sql], probe: icmp")).concat();
    // `quiet` is like `dual`, but is not pinged.
    list(files.path(), "c", &[("quiet", "198.19.0.6")]);
    list(files.path(), "d", &[("quiet", "198.19.0.7")]);
    let unpinged = ["c", "d"].map(|name| group(name, "services: [sql], pings: off")).concat();
    let pager = Pager::start(&[&net.monitor]);
    let daemon = Daemon::run_in(
        files,
        &net.monitor,
        &format!("{PAGER}{DEFAULTS}groups:\n{groups}{unpinged}"),
    );
    let _senders = [
        ("dual", "198.19.0.2"),
        ("nat", "198.19.0.99"),
        ("same", "198.19.0.99"),
        ("quiet", "198.19.0.7"),
    ]
    .map(|(name, source)| Service::of(name, "sql").from(source).start(&net.fleet));
    pager.until(&["start warning unwatched=namesakes", "a/dual (and 3 more)"]);
    let scrape = daemon.until_targets(7, "up", WITHIN);
    assert_eq!(scrape.changes_to("zombie"), 0);
    assert_eq!(pager.with("start").len(), 1, "{:#?}", pager.with(""));
}

#[test]
fn service_at_two_addresses_is_dead_while_it_is_down_and_recovers_at_either() {
    require_root!();
    let net = Net::new();
    let files = folder();
    list(files.path(), "a", &[("dual", "198.19.0.1")]);
    list(files.path(), "b", &[("dual", "198.19.0.2")]);
    let groups = ["a", "b"].map(|name| group(name, "services: [sql], pings: off")).concat();
    let daemon = Daemon::run_in(files, &net.monitor, &format!("{DEFAULTS}groups:\n{groups}"));
    for (source, heard, other) in
        [("198.19.0.1", "a/dual", "b/dual"), ("198.19.0.2", "b/dual", "a/dual")]
    {
        daemon.until_targets(2, "dead", WITHIN);
        let _sender = Service::of("dual", "sql").from(source).start(&net.fleet);
        until_state(&daemon, heard, "up");
        until_state(&daemon, other, "unknown");
    }
}

#[test]
fn page_of_a_dead_service_stays_open_while_a_namesake_makes_it_unknown() {
    require_root!();
    for settings in ["probe: icmp", "pings: off"] {
        let net = Net::new();
        let files = folder();
        let [paris, rome] = ["198.19.0.1", "198.19.0.2"];
        list(files.path(), "paris", &[("till", paris)]);
        list(files.path(), "rome", &[("till", rome)]);
        let settings = format!("services: [pos], incident_after: 0s, {settings}");
        let groups = ["paris", "rome"].map(|name| group(name, &settings)).concat();
        let config = format!("{DEFAULTS}incidents: {{resolve_after: 1s}}\ngroups:\n{groups}");
        let daemon = Daemon::run_in(files, &net.monitor, &config);
        let affected =
            || daemon.scrape().sum("heartprobe_incident_affected", &[("severity", "critical")]);
        assert!(eventually(WITHIN, || affected() == 2), "{}", daemon.log());

        let beat =
            |source, boot| Service::of("till", "pos").from(source).tells(0, boot).start(&net.fleet);
        let _paris = beat(paris, 1);
        assert!(eventually(WITHIN, || affected() == 1), "{}", daemon.log());
        // The search for namesakes runs every ten seconds.
        assert!(!eventually(Duration::from_secs(15), || affected() == 0), "{}", daemon.log());
        let _rome = beat(rome, 2);
        assert!(eventually(WITHIN, || affected() == 0), "{}", daemon.log());
    }
}

#[test]
fn page_of_a_second_address_resolves_only_by_its_boot_and_hides_no_second_outage() {
    require_root!();
    // Boot 0 is no evidence, and boot 2 is another machine.
    for (boot, left) in [(1, 0), (0, 1), (2, 1)] {
        let net = Net::new();
        let files = folder();
        let [first, second] = ["198.19.0.1", "198.19.0.2"];
        let _hosts = [("a", first, 1), ("b", second, boot)].map(|(name, address, boot)| {
            list(files.path(), name, &[("dual", address)]);
            let host = Host::start(&net.fleet, address);
            host.now(signed_lie(move |pong| pong.boot = boot));
            host
        });
        let groups =
            ["a", "b"].map(|name| group(name, "services: [sql], incident_after: 0s")).concat();
        let config =
            format!("{PAGER}{DEFAULTS}incidents: {{resolve_after: 1s}}\ngroups:\n{groups}");
        let pager = Pager::start(&[&net.monitor]);
        let daemon = Daemon::run_in(files, &net.monitor, &config);
        let affected =
            || daemon.scrape().sum("heartprobe_incident_affected", &[("severity", "critical")]);
        assert!(eventually(WITHIN, || affected() == 2), "{}", daemon.log());
        pager.until(&["start critical"]);

        let sender = Service::of("dual", "sql").from(first).tells(0, 1).start(&net.fleet);
        assert!(eventually(WITHIN, || affected() == left), "{}", daemon.log());
        assert!(!eventually(Duration::from_secs(10), || affected() != left), "{}", daemon.log());
        if boot == 0 {
            pager.until(&["unwatched=namesakes"]);
            let starts = || pager.with("start critical").len();
            let before = starts();
            drop(sender);
            assert!(eventually(WITHIN, || starts() > before), "{}", daemon.log());
        }
    }
}

#[test]
fn command_for_a_second_address_runs_for_each_outage_without_signed_pings() {
    require_root!();
    for settings in ["probe: icmp", "pings: off"] {
        let net = Net::new();
        let files = folder();
        list(files.path(), "front", &[("sql-1", "198.19.0.1")]);
        list(files.path(), "back", &[("sql-1", "198.19.0.2")]);
        let settings = format!("services: [agent], {settings}");
        let groups = ["front", "back"].map(|name| group(name, &settings)).concat();
        let log = files.path().join("commands");
        let note = format!("[sh, -c, 'echo $HEARTPROBE_ACTION >> {}']", log.display());
        let config = format!(
            "{DEFAULTS}incidents: {{resolve_after: 1s}}
actions: [{{name: note, trigger: incidents, groups: [back], severities: [critical],
           command: {{start: {note}, end: {note}}}}}]
groups:\n{groups}"
        );
        let agent = Service::of("sql-1", "agent").from("198.19.0.1").start(&net.fleet);
        let mut daemon = Daemon::run_in(files, &net.monitor, &config);
        daemon.until("the second entry is unknown", WITHIN, |scrape| {
            scrape.sum("heartprobe_services", &[("state", "unknown")]) == 1
        });
        let mut expected = String::new();
        for action in ["start\n", "end\n", "start\n", "end\n"] {
            if action == "start\n" {
                agent.stop();
            } else {
                // The monitor restarts during the second outage.
                if expected.contains("end") {
                    thread::sleep(Duration::from_secs(2));
                    daemon = daemon.restart(Signal::TERM);
                    thread::sleep(Duration::from_secs(5));
                }
                agent.resume();
            }
            expected += action;
            let ran = || fs::read_to_string(&log).unwrap_or_default();
            assert!(eventually(WITHIN, || ran() == expected), "{}{}", ran(), daemon.log());
        }
    }
}
