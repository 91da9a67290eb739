//! A page arrives, and a rule that fails says so.

use std::{fs, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, State, folder},
    http,
    net::Net,
    process::eventually,
    require_root,
};
use serde_json::json;

use super::{incidents::printed, silence::Pager};

const WITHIN: Duration = Duration::from_mins(1);

const FLEET: &str = "\
defaults: {probe: icmp, interval: 250ms, timeout: 200ms, late_after: 150ms}
groups: [{name: web, targets: [198.19.0.1, 198.19.0.2, 198.19.0.3, 198.19.0.4]}]
";

fn kill(net: &Net, address: &str) {
    net.fleet.ip(&format!("route add blackhole {address} table local"));
}

#[test]
fn success_for_other_hosts_neither_hides_a_failure_nor_lends_it_its_output() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let script = files.path().join("restart");
    let text = "[ $HEARTPROBE_TARGET != 198.19.0.1 ] || { echo Permission denied; exit 255; }\n\
                sleep 5; echo restarted\n";
    fs::write(&script, text).unwrap();
    let config = format!(
        "{FLEET}actions: [{{name: restart, states: [dead], at_most: 100%, \
         command: {{start: [sh, {}], show_output: on}}}}]\n",
        script.display()
    );
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_targets(4, "up", WITHIN);
    for address in ["198.19.0.1", "198.19.0.2", "198.19.0.3"] {
        kill(&net, address);
    }
    daemon.until_state("198.19.0.1", State::Dead);
    daemon.until("two restarts", WITHIN, |scrape| {
        let done = [("rule", "restart"), ("result", "done")];
        scrape.count("heartprobe_action_orders_total", &done) == Some(2)
    });
    let note =
        "action restart is failing for 198.19.0.1: sh failed: exit status: 255 (Permission denied)";
    for _ in 0..5 {
        let status = printed(&net.monitor, "status");
        assert!(
            status.contains(note) && !status.contains("255; last output: restarted"),
            "{status}"
        );
        std::thread::sleep(Duration::from_millis(200));
    }
    let tried = "exit status: 255; last output: Permission denied";
    assert!(eventually(WITHIN, || printed(&net.monitor, "status").contains(tried)));
}

#[test]
fn hold_stops_restarts_and_failovers_but_no_pager() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let pager = Pager::start(&[&net.monitor]);
    let [mail, failover, restart] =
        ["mail", "failover", "restart"].map(|name| files.path().join(name));
    let config = format!(
        "{FLEET}actions:
- {{name: chat, trigger: incidents, groups: [web], webhook: {{url: 'http://127.0.0.1:9080/'}}}}
- {{name: mail, trigger: incidents, command: {{start: [touch, {}]}}}}
- {{name: failover, trigger: incidents, groups: [web], command: {{start: [touch, {}]}}}}
- {{name: restart, states: [dead], command: {{start: [touch, {}]}}}}
",
        mail.display(),
        failover.display(),
        restart.display()
    );
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_targets(4, "up", WITHIN);
    http::put(&net.monitor, Daemon::web(), "/api/v1/actions/hold").unwrap();
    daemon.until_logged("all actions are held");
    kill(&net, "198.19.0.1");
    pager.until(&["start critical", "198.19.0.1"]);
    let expected = json!([
        {"rule": "failover", "state": "held"},
        {"rule": "chat", "state": "delivered"},
        {"rule": "mail", "state": "delivered"},
    ]);
    let deliveries = || daemon.json("targets/web/198.19.0.1")["paging"]["deliveries"].take();
    assert!(eventually(WITHIN, || deliveries() == expected), "{}", deliveries());
    assert!(mail.exists() && !failover.exists() && !restart.exists());
    assert_eq!(daemon.scrape().count("heartprobe_monitor_alerting", &[]), Some(1));

    http::delete(&net.monitor, Daemon::web(), "/api/v1/actions/hold").unwrap();
    assert!(eventually(WITHIN, || failover.exists() && restart.exists()), "{}", daemon.log());
}

#[test]
fn url_is_read_from_a_file_and_an_invalid_one_is_not_shown() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let pager = Pager::start(&[&net.monitor]);
    fs::write(files.path().join("url"), "http://127.0.0.1:9080/sesame\n").unwrap();
    let config = format!(
        "{FLEET}actions: [{{name: chat, trigger: incidents, webhook: {{url_file: url}}}}]\n"
    );
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_targets(4, "up", WITHIN);
    daemon.write("url", "127.0.0.1:9080/sesame\n");
    daemon.reload(&config);
    daemon.until_logged("actions[0].webhook.url_file");
    kill(&net, "198.19.0.1");
    pager.until(&["start critical", "198.19.0.1"]);
    assert_eq!(daemon.lines_with("sesame"), [""; 0]);
}
