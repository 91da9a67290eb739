//! Two sites behind one Prometheus. Each has a lone monitor, and a group of the same name.

use std::fs;

use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe, reflect},
    grafana::{self, list},
    http,
    net::Net,
    process::{Process, eventually},
    prometheus::plain_job,
    require_root,
};

use super::{Receivers, WITHIN, start_alerting_with_jobs};

const HOSTS: [&str; 2] = ["198.19.0.0/27", "198.19.1.0/28"];
const SECOND: &str = "127.0.0.1:9872";

fn config(hosts: &str) -> String {
    format!(
        "defaults: {{interval: 1s, timeout: 900ms, late_after: 900ms, witnesses: off}}\n\
         groups: [{{name: web, targets: [{hosts}]}}]\n"
    )
}

#[test]
fn site_that_goes_dark_pages_and_its_new_disk_ends_its_alerts() {
    require_root!("prometheus", "prometheus-alertmanager");
    let net = Net::new();
    let _reflector = reflect(&net.fleet);
    let mut receivers = Receivers::start(&net.monitor);
    let _first = Daemon::run(&net.monitor, &config(HOSTS[0]));
    let start_second = || {
        let disk = folder();
        fs::write(disk.path().join("site.yml"), config(HOSTS[1])).unwrap();
        let mut command = heartprobe();
        command
            .args(["run", "--config.file=site.yml", "--storage.path=."])
            .args(["--web.listen-address", SECOND])
            .current_dir(disk.path());
        let monitor = Process::start(&net.monitor, &mut command);
        let is_serving = || http::get(&net.monitor, SECOND.parse().unwrap(), "/-/healthy").is_ok();
        assert!(eventually(WITHIN, is_serving), "{}", monitor.stderr());
        (monitor, disk)
    };
    let second = start_second();
    let job = format!("- {{job_name: second, static_configs: [{{targets: ['{SECOND}']}}]}}\n");
    let (prometheus, _alertmanager, _files) =
        start_alerting_with_jobs(&net, 44, &(plain_job() + &job));

    let fleet = grafana::file("dashboards/heartprobe/fleet.json");
    let hosts = list(&fleet["panels"]).find(|panel| panel["title"] == "Hosts");
    let hosts = grafana::expression(&hosts.unwrap()["targets"][0], "5s");
    prometheus.until(&hosts, &["44"]);

    // Incidents of one scope are separate pages.
    let blackhole =
        |verb, hosts| net.fleet.ip(&format!("route {verb} blackhole {hosts} table local"));
    for (hosts, count) in HOSTS.into_iter().zip([30, 14]) {
        blackhole("add", hosts);
        let page = receivers.next("firing", 1).concat();
        assert!(
            page.contains(&format!(" of {count} hosts down")) && !page.contains(" + "),
            "{page}"
        );
    }

    drop(second);
    let dark = format!("No monitor watches the hosts of {SECOND}.");
    receivers.expect("firing", &[&dark]);
    receivers.expect_nothing();

    blackhole("del", HOSTS[1]);
    let _second = start_second();
    let resolved = receivers.next("resolved", 2).concat();
    assert!(resolved.contains(&dark) && resolved.contains(" of 14 hosts down"), "{resolved}");
    receivers.expect_nothing();
}
