//! Gray failures in a real network: loss, delay and MTU black holes.

use std::{fs, time::Duration};

use heartprobe_tests::{
    agent::{HOST, MONITOR},
    behaviour::{answer, slow},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    peer::Host,
    process::{Process, poll},
    racks::{Racks, host, rack},
    require_root,
};

use rustix::process::Signal;

use crate::paging::incidents::{json, printed, until_all_up, until_open, until_recorded};

/// On a busy machine.
const WITHIN: Duration = Duration::from_secs(90);

const FAST: &str = "interval: 500ms, timeout: 450ms, late_after: 450ms, witnesses: off";

/// Waits until the summary of an open incident contains this, and returns it.
#[track_caller]
fn until_summary(daemon: &Daemon<'_>, part: &str) -> String {
    let summary = poll(WITHIN, || {
        let open = json(daemon, "incidents");
        let mut summaries = open["incidents"]
            .as_array()?
            .iter()
            .filter_map(|incident| incident["summary"].as_str());
        summaries.find(|summary| summary.contains(part)).map(str::to_owned)
    });
    summary.unwrap_or_else(|| panic!("no incident with {part:?}\n{}", daemon.log()))
}

#[test]
fn lossy_rack_is_one_incident_and_no_death() {
    require_root!("nft");
    let net = Net::new();
    let fleet = Racks::start(&net, 4, 40);
    let files = folder();
    let messages = files.path().join("messages");
    let watched = host(1, 1);
    let record =
        format!("[sh, -c, 'echo $HEARTPROBE_ACTION $HEARTPROBE_TO >> {}']", messages.display());
    let config = format!(
        "defaults: {{{FAST}}}\nincidents: {{resolve_after: 2s}}\n\
         actions: [{{name: drain, states: [lossy], targets: [{watched}], at_most: 100%, command: {{start: {record}, end: {record}}}}}]\n{}",
        fleet.configure(files.path())
    );
    let mut daemon = Daemon::run_in(files, &net.monitor, &config);
    until_all_up(&daemon, &fleet);
    assert_eq!(daemon.scrape().count("heartprobe_target_lossy", &[("target", &watched)]), Some(0));

    fleet.lose(&format!("ip daddr {}", rack(1)), 30);
    let incident = until_open(&daemon, &["loss rack=r01"]).remove(0);
    assert_eq!(incident["severity"], "critical");
    let lossy = daemon.until("the rack is lossy", WITHIN, |scrape| {
        scrape.sum("heartprobe_target_lossy", &[]) == 41
    });
    assert!(lossy.metric("heartprobe_target_loss_ratio", &[("target", &watched)]).unwrap() > 0.03);
    let summary = until_summary(&daemon, "(41 of 41 hosts)");
    let percent: u32 = summary.split(' ').nth(2).unwrap().parse().unwrap();
    assert!((20..=40).contains(&percent), "{summary}");
    until_recorded(&messages, &["start lossy"]);
    let status = printed(&net.monitor, "status --group web");
    assert!(
        status.contains("; 10 lossy") && status.contains("critical rack=r01 loses"),
        "{status}"
    );
    let listed = printed(&net.monitor, "targets --state lossy --group web");
    assert_eq!(listed.matches("% of pings").count(), 10, "{listed}");
    assert_eq!(daemon.scrape().changes_to("dead"), 0);
    assert_eq!(daemon.lines_with("incident opened").len(), 1, "{}", daemon.log());

    // Neither the action nor the incident ends.
    daemon = daemon.restart(Signal::TERM);
    until_all_up(&daemon, &fleet);
    assert!(daemon.scrape().sum("heartprobe_target_lossy", &[]) > 35);
    assert_eq!(until_open(&daemon, &["loss rack=r01"])[0]["id"], incident["id"]);

    fleet.stop_losing();
    daemon.until("none is lossy", WITHIN, |scrape| scrape.sum("heartprobe_target_lossy", &[]) == 0);
    until_open(&daemon, &[]);
    until_recorded(&messages, &["start lossy", "end up"]);
    assert_eq!(daemon.lines_with("incident opened"), [""; 0]);
}

#[test]
fn incident_names_the_only_path_that_loses() {
    require_root!("nft");
    let net = Net::new();
    let fleet = Racks::start(&net, 1, 1);
    fleet.lose("udp sport 41002", 100);
    let config = "source_ports: 4\nsource_port: 41000\ndefaults: {interval: 200ms, timeout: 200ms}\ngroups: [{name: web, targets: [198.19.0.1]}]";
    let daemon = Daemon::run(&net.monitor, config);
    let summary = until_summary(&daemon, "% of pings on only one of 4 paths (source port 41002)");
    assert!(summary.starts_with("198.19.0.1 loses "), "{summary}");
}

#[test]
fn site_that_is_slower_than_usual_is_one_incident() {
    require_root!();
    let net = Net::new();
    let hosts: Vec<_> =
        (1..=8).map(|number| Host::start(&net.fleet, &format!("198.19.0.{number}"))).collect();
    let config = "\
        defaults: {interval: 1s, timeout: 1s, late_after: 1s}\n\
        incidents: {slow_after: 10s, slow_margin: 100ms, resolve_after: 0s}\n\
        groups:\n\
        - {name: near, labels: {site: fra}, targets: [198.19.0.1, 198.19.0.2, 198.19.0.3, 198.19.0.4]}\n\
        - {name: far, labels: {site: lon}, targets: [198.19.0.5, 198.19.0.6, 198.19.0.7, 198.19.0.8]}\n";
    let mut daemon = Daemon::run(&net.monitor, config);
    let is_learnt = || {
        json(&daemon, "targets")["targets"]
            .as_array()?
            .iter()
            .all(|target| target["usual_rtt_seconds"].is_f64())
            .then_some(())
    };
    poll(WITHIN, is_learnt).unwrap();
    for host in &hosts[4..] {
        host.now(slow(Duration::from_millis(300)));
    }
    let summary = until_summary(&daemon, " ms instead of the usual ");
    let millis: f64 = summary
        .strip_prefix("site=lon: round trips take ")
        .and_then(|rest| rest.split(' ').next())
        .expect(&summary)
        .parse()
        .unwrap();
    assert!(millis >= 295.0, "{summary}");
    let id = until_open(&daemon, &["slow site=lon"])[0]["id"].clone();

    // The slow level must not be learnt as the usual one.
    daemon = daemon.restart(Signal::TERM);
    daemon.until("it was pinged five times", WITHIN, {
        let before = daemon.scrape().pongs("198.19.0.8");
        move |scrape| scrape.pongs("198.19.0.8") > Some(before.unwrap_or(0) + 4)
    });
    assert_eq!(until_open(&daemon, &["slow site=lon"])[0]["id"], id);
    for host in &hosts {
        host.now(answer());
    }
    until_open(&daemon, &[]);
}

#[test]
fn black_hole_is_one_incident_with_the_largest_size_that_passes() {
    require_root!("nft");
    let net = Net::new();
    let fleet = Racks::start(&net, 3, 8);
    let files = folder();
    let config = format!(
        "defaults: {{interval: 1s, timeout: 400ms, late_after: 400ms, mtu: 1500, mtu_every: 4}}\nincidents: {{resolve_after: 0s}}\n{}\
         - {{name: printer, probe: icmp, targets: [198.19.201.1, '2001:db8:1::2']}}\n\
         - {{name: six, targets: ['2001:db8:1::1']}}\n",
        fleet.configure(files.path())
    );
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_targets(u64::from(fleet.targets() + 3), "up", WITHIN);
    fleet.lose(&format!("ip daddr {} meta length > 1400", rack(1)), 100);
    fleet.lose("ip daddr 198.19.201.1 meta length > 1492", 100);
    let back = "add chain inet loss out { type filter hook output priority 0; }; add rule inet loss out ip6 saddr 2001:db8:1::1 meta length > 1280 drop";
    net.fleet.run("nft", &[back]);
    for (scope, size) in [("rack=r01", 1_400), ("198.19.201.1", 1_492), ("2001:db8:1::1", 1_280)] {
        until_summary(
            &daemon,
            &format!("{scope} loses packets of 1500 bytes (packets of up to {size} bytes arrive)"),
        );
    }
    assert_eq!(daemon.lines_with("incident opened").len(), 3, "{}", daemon.log());
    fleet.stop_losing();
    until_open(&daemon, &[]);
}

#[test]
fn reflector_that_ignores_padded_pings_is_no_black_hole() {
    require_root!("nft");
    let net = Net::new();
    let _old = Host::start(&net.fleet, "198.19.0.1");
    let count = "add table ip seen; add chain ip seen in { type filter hook input priority 0; }; add rule ip seen in meta length 1500 counter";
    net.fleet.run("nft", &[count]);
    let config = "defaults: {interval: 200ms, timeout: 200ms, mtu: 1500, mtu_every: 1}\ngroups: [{name: old, targets: [198.19.0.1]}]";
    let daemon = Daemon::run(&net.monitor, config);
    // A search gives up after eight.
    let has_searched_twice = || {
        let listed = net.fleet.run("nft", &["list table ip seen"]);
        listed
            .split_once("packets ")?
            .1
            .split(' ')
            .next()?
            .parse::<u32>()
            .ok()
            .filter(|&pings| pings > 16)
    };
    poll(WITHIN, has_searched_twice).expect("large pings arrive");
    assert_eq!(daemon.lines_with("bytes are lost"), [""; 0]);
}

/// Only every fourth datagram arrives, so without repeats the session would end between two of them.
#[test]
fn lost_heartbeats_are_repeated_and_make_no_zombie() {
    require_root!("nft");
    let net = Net::new();
    let files = folder();
    let agent = files.path().join("agent.yml");
    fs::write(
        &agent,
        format!("host: {HOST}\nmonitors: [{MONITOR}]\nbeat_interval: 1s\nsocket: off\n"),
    )
    .unwrap();
    let config = format!(
        "defaults: {{{FAST}, session_timeout: 3500ms, beat_interval: 1s}}\ngroups: [{{name: web, services: [agent, job], targets: [{HOST}]}}]"
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let _agent =
        Process::start(&net.fleet, heartprobe().arg("agent").arg("--config.file").arg(&agent));
    let beat =
        ["beat", "--to", MONITOR, "--host", HOST, "--service", "job", "--interval", "1s", "--ack"];
    let _job = Process::start(&net.fleet, heartprobe().args(beat));
    let beats = |scrape: &heartprobe_tests::metrics::Scrape| {
        ["agent", "job"].map(|service| scrape.service("beats_total", HOST, service).unwrap_or(0))
    };
    let before = daemon.until("both beat", WITHIN, |scrape| {
        scrape.state(HOST) == Some(State::Up) && beats(scrape).iter().all(|&count| count > 2)
    });
    // The last byte of a service's identity tells the two apart.
    let rules = ["agent", "job"].map(|service| {
        let byte = probe_common::siphash::identity(service) & 0xff;
        format!("add rule inet loss in udp dport 4863 @th,440,8 {byte} numgen inc mod 4 < 3 drop")
    });
    let table =
        "add table inet loss; add chain inet loss in { type filter hook input priority 0; }";
    net.monitor.run("nft", &[&format!("{table}; {}", rules.join("; "))]);
    let enough = beats(&before).map(|count| count + 10);
    let after = daemon.until("ten more arrive", WITHIN, |scrape| {
        beats(scrape).iter().zip(enough).all(|(&count, enough)| count >= enough)
    });
    assert_eq!(after.changes_to("zombie"), before.changes_to("zombie"), "{}", daemon.log());
}
