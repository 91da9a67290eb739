//! Operators upgrade the program first and the alert rules later, so the rules of the previous
//! release must still page.

use std::{env, path::Path, thread, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, folder, reflect},
    net::{Net, WIRE},
    process::eventually,
    prometheus::Prometheus,
    racks::{Racks, rack},
    repository, require_root,
};

use super::WITHIN;

/// Kills a rack, and then a link that hides a third of the hosts. Each must page once.
fn assert_pages(rules: &Path) {
    let net = Net::new();
    let files = folder();
    let racks = Racks::start(&net, 6, 4);
    let side = net.monitor.attach("side");
    net.monitor.ip("addr add 198.18.200.1/24 dev side");
    let hidden: Vec<_> = (2..17).map(|host| format!("198.18.200.{host}")).collect();
    for host in &hidden {
        side.ip(&format!("addr add {host}/24 dev {WIRE}"));
    }
    let _reflector = reflect(&side);
    let config = format!(
        "defaults: {{interval: 1s, timeout: 900ms, late_after: 900ms}}\n{}\
         - {{name: side, targets: {hidden:?}}}\n",
        racks.configure(files.path())
    );
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let name = rules.display();
    let config = format!(
        "global: {{scrape_interval: 3s, evaluation_interval: 3s}}\nrule_files: ['{name}']\n\
         scrape_configs: [{{job_name: heartprobe, static_configs: [{{targets: ['{}']}}]}}]",
        Daemon::web()
    );
    let prometheus = Prometheus::start_with_config(&net.monitor, &config);
    daemon.until_targets(u64::from(racks.targets()) + hidden.len() as u64, "up", WITHIN);
    let until_pages = |count: usize| {
        // A pending alert would be a further page.
        let queries = [", alertstate='firing'", ""]
            .map(|state| format!("ALERTS{{severity='critical'{state}}}"));
        let have_come = eventually(WITHIN, || {
            thread::sleep(Duration::from_millis(500));
            queries.iter().all(|query| prometheus.query(query).len() == count)
        });
        for alert in prometheus.ask("count by (alertname, alertstate, severity) (ALERTS)").unwrap()
        {
            println!("{name}: {}", alert["metric"]);
        }
        assert!(have_come, "{name}: not {count} pages\n{}", daemon.log());
    };

    racks.kill(&rack(0));
    until_pages(1);
    side.ip(&format!("link set {WIRE} down"));
    until_pages(2);
    prometheus.until("heartprobe_monitor_unfit{reason='link-down'}", &["0"]);
    let log = prometheus.log();
    assert!(!log.contains("Evaluating rule failed"), "{log}");
}

#[test]
fn current_rules_page_once_for_a_rack_and_once_for_a_link() {
    require_root!("prometheus");
    assert_pages(&repository("deploy/prometheus/heartprobe.rules.yml"));
}

#[test]
#[ignore = "needs the previous release: cargo xtask test --only upgrade"]
fn previous_rules_page_once_for_a_rack_and_once_for_a_link() {
    require_root!("prometheus");
    let rules = env::var_os("HEARTPROBE_OLD_RULES").expect("cargo xtask sets HEARTPROBE_OLD_RULES");
    assert_pages(rules.as_ref());
}
