//! Programs that ask for the hosts in service: Prometheus by a file, others by Consul's API, and by a query for one host.

use heartprobe_tests::{
    behaviour::{answer, silent},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    peer::Host,
    prometheus::Prometheus,
    require_root,
};
use serde_json::Value;

const HOSTS: [&str; 4] = ["198.19.0.1", "198.19.0.2", "198.19.0.3", "198.19.0.4"];

#[test]
fn prometheus_scrapes_only_healthy_hosts() {
    require_root!("prometheus");
    let net = Net::new();
    let hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let written = folder();
    let file = written.path().join("serving.json");
    let file = file.display();
    let template = "template: prometheus, values: {port: 9100}";
    let config = format!(
        "defaults: {{interval: 250ms, timeout: 200ms, late_after: 80ms}}
groups: [{{name: web, targets: [{}]}}]
actions: [{{name: scrape, file: {{path: {file}, {template}}}}}]
",
        HOSTS.join(", ")
    );
    let daemon = Daemon::run(&net.monitor, &config);
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
    let jobs = format!("- {{job_name: file, file_sd_configs: [{{files: ['{file}']}}]}}\n");
    let prometheus = Prometheus::start_with_jobs(&net.monitor, &jobs, "");
    // Nobody answers there, but Prometheus tries.
    let tried = "count(up{job='file'})";
    prometheus.until(tried, &["4"]);
    hosts[0].now(silent());
    prometheus.until(tried, &["3"]);

    // The same as Consul has it, and by the host's name.
    let serving = || {
        let answer = daemon.get("/v1/health/service/web?passing=1").unwrap();
        let nodes: Value = serde_json::from_str(&answer.body).unwrap();
        let nodes = nodes.as_array().unwrap().iter();
        let nodes = nodes.map(|node| node["Service"]["Address"].as_str().unwrap().to_owned());
        nodes.collect::<Vec<_>>()
    };
    assert_eq!(serving(), HOSTS[1..]);
    let ask = |target: &str| {
        let mut command = heartprobe();
        let command = command.args(["ask", target]);
        net.monitor.enter(|| command.status()).unwrap().code()
    };
    let status = |target: &str| daemon.get(&format!("/health/{target}")).unwrap().status;
    assert_eq!((status(HOSTS[0]), ask(HOSTS[0])), (503, Some(1)));
    assert_eq!((status("web/198.19.0.2"), ask(HOSTS[1])), (200, Some(0)));
    assert_eq!((status("nobody"), ask("nobody")), (404, Some(2)));
    let mut command = heartprobe();
    let command = command.args(["ask", "web/a/b"]);
    let refused = net.monitor.enter(|| command.output()).unwrap();
    let said = String::from_utf8(refused.stderr).unwrap();
    assert!(said.contains("no such target: web/a/b"), "{said}");
    hosts[0].now(answer());
    prometheus.until(tried, &["4"]);
    assert_eq!(serving(), HOSTS);
}
