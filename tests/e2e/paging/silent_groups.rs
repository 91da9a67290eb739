//! A monitor that reaches no host of a group restarts none of them.

use std::time::Duration;

use heartprobe_tests::{
    daemon::{Daemon, folder, reflect},
    net::Net,
    require_root,
};

use super::{
    incidents::{printed, until_recorded},
    silence::Pager,
};

const WITHIN: Duration = Duration::from_mins(1);

#[test]
fn group_behind_a_firewall_pages_and_gets_no_command() {
    require_root!();
    let net = Net::new();
    let _reflector = reflect(&net.fleet);
    let pager = Pager::start(&[&net.monitor]);
    let files = folder();
    let cycled = files.path().join("cycled");
    // With confirmation, the first cache is dead while most of its group is still up.
    let config = format!(
        "defaults: {{interval: 3s, timeout: 500ms, late_after: 300ms}}
groups:
  - {{name: web, targets: [198.19.1.16/28]}}
  - {{name: cache, confirm_interval: 200ms, targets: [198.19.3.16/28]}}
  - {{name: db, targets: [198.19.2.1, 198.19.2.2, 198.19.2.3, 198.19.2.4]}}
actions:
  - name: power-cycle
    states: [dead]
    command: {{start: [sh, -c, 'echo $HEARTPROBE_TARGET >>{}']}}
  - {{name: pager, trigger: incidents, webhook: {{url: 'http://127.0.0.1:9080/'}}}}
",
        cycled.display()
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let drop_pings = |change: &str, hosts: &str| {
        net.fleet.ip(&format!("route {change} blackhole {hosts} table local"));
    };
    let until_all_up = || {
        daemon.until("all hosts are up", WITHIN, |scrape| {
            scrape.targets("up") == scrape.sum("heartprobe_targets", &[])
        })
    };
    until_all_up();
    // A single death gets its command. From then on, the monitor is no longer too new to act.
    drop_pings("add", "198.19.2.1");
    until_recorded(&cycled, &["198.19.2.1"]);
    drop_pings("del", "198.19.2.1");

    drop_pings("add", "198.19.1.0/24");
    pager.until(&["start", "no host of group web is up, so rule power-cycle was held back"]);
    let status = printed(&net.monitor, "status");
    assert!(status.contains("no host there is up, so the rule waits"), "{status}");

    drop_pings("add", "198.19.3.0/24");
    daemon.until_logged_times("no host of group cache is up, so the rule waits", 1, WITHIN);

    drop_pings("del", "198.19.1.0/24");
    drop_pings("del", "198.19.3.0/24");
    until_all_up();
    until_recorded(&cycled, &["198.19.2.1"]);
}
