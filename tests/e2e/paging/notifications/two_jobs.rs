//! The manual's set-up for large fleets: alerts and details are scraped in two jobs.

use heartprobe_tests::{
    daemon::{Daemon, folder},
    grafana::{self, list},
    net::Net,
    prometheus::jobs_for_large_fleets,
    racks::{FRA, Racks, host},
    require_root,
};
use rustix::process::Signal;

use super::{Receivers, sped_up, start_alerting_with_jobs};

const CONFIG: &str = "\
metrics: {detail: exceptions}
defaults: {interval: 1s, timeout: 900ms, late_after: 900ms, witnesses: off, incident_after: 0s}
incidents: {resolve_after: 2s}
";
const ABSENT: &str = "No monitor watches the hosts.";

fn assert_no_page_needs_details(daemon: &Daemon<'_>) {
    let details = daemon.get("/metrics?collect[]=details").unwrap().body;
    let families = details.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let families: Vec<_> = families.filter_map(|line| line.split(' ').next()).collect();
    let rules = sped_up("prometheus/heartprobe.rules.yml");
    let needing = rules
        .split("\n      - ")
        .filter(|rule| families.iter().any(|family| rule.contains(family)));
    let needing: Vec<_> = needing.filter_map(|rule| rule.lines().next()).collect();
    assert_eq!(needing, ["alert: HeartprobeTargetPathBroken"]);
}

#[test]
fn site_pages_once_although_the_scrape_of_details_fails() {
    require_root!("prometheus", "prometheus-alertmanager");
    let net = Net::new();
    let fleet = Racks::start(&net, 9, 20);
    let files = folder();
    let config = CONFIG.to_owned() + &fleet.configure(files.path());
    let mut receivers = Receivers::start(&net.monitor);
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    // The series of a dead site exceed this limit of the second job.
    let jobs = jobs_for_large_fleets() + "    sample_limit: 400\n";
    let (prometheus, _alertmanager, _files) =
        start_alerting_with_jobs(&net, fleet.targets(), &jobs);

    fleet.kill(&host(1, 1));
    receivers.expect_page("198.19.32.1: down");
    // Each series exists once, with the labels that a single job gives it.
    let joined = "heartprobe_target_up{job='heartprobe'} * on (job, instance) \
                  group_left () heartprobe_monitor_info";
    prometheus.until(joined, &["0"]);
    let dashboard = grafana::file("dashboards/heartprobe/fleet.json");
    let hosts = list(&dashboard["panels"]).find(|panel| panel["title"] == "Hosts");
    let hosts = grafana::expression(&hosts.unwrap()["targets"][0], "5s");
    prometheus.until(&hosts, &["192"]);
    assert_no_page_needs_details(&daemon);

    fleet.kill(FRA);
    receivers.expect_page("site=fra: 64 of 64 hosts down");
    prometheus.until("up{job='heartprobe-details'}", &["0"]);
    prometheus.until("up{job='heartprobe'}", &["1"]);
    receivers.expect_nothing();

    let _daemon = daemon.restart_unready(Signal::KILL, || receivers.expect("firing", &[ABSENT]));
    receivers.expect("resolved", &[ABSENT]);
    fleet.revive(FRA);
    receivers.expect_resolved(&["site=fra"]);
    receivers.expect_nothing();
}
