//! What the dashboards count and list when a switch dies or a cluster splits, in a real Prometheus.

use std::{fs, time::Duration};

use heartprobe_tests::{
    cluster::{Cluster, configure, folder_with_key},
    daemon::{Daemon, heartprobe},
    grafana::{self, list},
    net::Net,
    process::{Process, eventually},
    prometheus::Prometheus,
    require_root,
};
use serde_json::json;

use crate::paging::incidents::printed;

const WITHIN: Duration = Duration::from_mins(2);

/// Twenty hosts in two racks, each behind its switch.
fn config() -> String {
    let hosts = (0..20).map(|host| {
        let rack = host / 10;
        json!({"address": format!("198.19.{rack}.{}", 8 + host % 10), "labels": {"rack": format!("r{rack}")}})
    });
    format!(
        "defaults: {{probe: icmp, interval: 1s, timeout: 900ms, late_after: 900ms}}\ngroups:\n\
         - {{name: tor, targets: [{{name: tor-r0, address: 198.19.0.1}}, {{name: tor-r1, address: 198.19.1.1}}]}}\n\
         - {{name: web, parents: ['tor-{{{{ labels.rack }}}}'], targets: {}}}\n",
        json!(hosts.collect::<Vec<_>>())
    )
}

fn kill(net: &Net, hosts: &str) {
    net.fleet.ip(&format!("route add blackhole {hosts} table local"));
}

/// Waits until a query of each panel, by dashboard, title and position, has these values.
fn until_shown(prometheus: &Prometheus<'_>, group: &str, cases: &[(&str, &str, usize, &[&str])]) {
    for &(dashboard, title, position, values) in cases {
        let file = grafana::file(&format!("dashboards/heartprobe/{dashboard}.json"));
        let panel = list(&file["panels"])
            .find(|panel| panel["title"] == title && panel["targets"][0]["instant"] == true);
        let target = &panel.expect(title)["targets"][position];
        let query = grafana::filtered_expression(target, "5s", ("group", group));
        prometheus.until(&query.replace("$group", group), values);
    }
}

#[test]
fn rack_behind_a_dead_switch_is_counted_and_listed() {
    require_root!("prometheus");
    let net = Net::new();
    let unpinged =
        "- {name: beats, pings: off, services: [app], session_timeout: 1s, targets: [198.19.2.1]}";
    let daemon = Daemon::run(&net.monitor, &(config() + unpinged));
    let prometheus = Prometheus::start(&net.monitor, "");
    daemon.until_targets(22, "up", WITHIN);
    kill(&net, "198.19.1.0/24");
    daemon.until_targets(10, "unknown", WITHIN);
    until_shown(
        &prometheus,
        "web",
        &[
            ("fleet", "Worst groups", 0, &["0.5"]),
            ("fleet", "Hosts", 0, &["20"]),
            ("fleet", "Dead", 0, &["10"]),
            ("fleet", "Unknown", 0, &["0"]),
            ("fleet", "Newest outages", 1, &["6"; 10]),
            ("group", "Dead", 0, &["10"]),
        ],
    );
    until_shown(&prometheus, "beats", &[("fleet", "Newest outages", 1, &["4"])]);
}

#[test]
fn split_cluster_shows_the_verdicts_of_its_majority() {
    require_root!("prometheus");
    let cluster = Cluster::new(3);
    let net = &cluster.net;
    let addresses = cluster.addresses();
    let _monitors = [0, 1, 2].map(|number| {
        let disk = folder_with_key('1');
        let config = configure(number, &addresses, &config());
        fs::write(disk.path().join("site.yml"), config).unwrap();
        let mut command = heartprobe();
        command
            .args(["run", "--config.file=site.yml", "--storage.path=."])
            .arg("--web.listen-address=0.0.0.0:9862")
            .current_dir(disk.path());
        (Process::start(cluster.namespace(number), &mut command), disk)
    });
    let targets: Vec<_> = addresses.iter().map(|ip| format!("{ip}:9862")).collect();
    let job = format!("- {{job_name: heartprobe, static_configs: [{{targets: {targets:?}}}]}}\n");
    let prometheus = Prometheus::start_with_only(&net.monitor, &job, "");
    prometheus.until("sum(heartprobe_targets{state='up'})", &["66"]);
    prometheus.until("count by (cluster_identity) (heartprobe_monitor_info)", &["3"]);

    // A path that only one monitor loses does not count as downtime, but it is in that monitor's report.
    let cut_path =
        |verb| net.fleet.ip(&format!("rule {verb} from 198.19.1.8/29 to 198.18.0.1 blackhole"));
    cut_path("add");
    let report = || printed(&net.monitor, "report");
    assert!(eventually(WITHIN, || report().contains("\ndisputed ")), "{}", report());
    assert!(report().contains("measured from mon-0"), "{}", report());
    cut_path("del");

    let isolate = |number| {
        for port in ["sport", "dport"] {
            cluster.namespace(number).ip(&format!("rule add {port} 4864 blackhole"));
        }
    };
    isolate(2);
    prometheus.until("sum(heartprobe_cluster_quorum)", &["2"]);
    kill(net, "198.19.0.8/29");
    prometheus.until("sum(heartprobe_targets{state='unknown'})", &["8"]);
    until_shown(
        &prometheus,
        "web",
        &[
            ("fleet", "Dead", 0, &["8"]),
            ("fleet", "Hosts", 0, &["20"]),
            ("fleet", "Answering", 0, &["0.6"]),
            ("fleet", "Unknown", 0, &["0"]),
            ("fleet", "Newest outages", 1, &["4"; 8]),
            ("group", "Hosts", 0, &["20"]),
            ("group", "Hosts that are not up", 0, &["4"; 8]),
        ],
    );

    isolate(1);
    prometheus.until("sum(heartprobe_cluster_quorum)", &["0"]);
    until_shown(
        &prometheus,
        "web",
        &[("fleet", "Unknown", 0, &["8"]), ("fleet", "Hosts", 0, &["20"])],
    );
}
