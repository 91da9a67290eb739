//! Every query of Grafana's dashboards and alert rules, asked of a real Prometheus that scrapes a fleet with hosts in all states.

use std::{
    fs,
    time::{Duration, SystemTime},
};

use heartprobe_tests::{
    behaviour::{Behaviour, answer, signed_lie, silent, slow},
    daemon::{Daemon, State, folder},
    grafana::{self, list},
    net::Net,
    peer::Host,
    process::poll,
    prometheus::Prometheus,
    require_root,
    service::Service,
};

/// Until every query has had something to tell, on a busy machine. The smoke graph needs the end of a minute.
const WITHIN: Duration = Duration::from_mins(3);

/// The host that the dashboard of one host shows: one of its paths is broken, and one of its services dead.
const SHOWN: &str = "198.19.0.1";

const CONFIG: &str = "\
source_ports: 4
source_port: 41000
incidents: {resolve_after: 0s, loss_threshold: 100%}
jobs: [{name: backup, every: 1s, grace: 1s}]
defaults: {interval: 100ms, timeout: 90ms, late_after: 40ms, session_timeout: 1s, retries: off}
groups:
  - name: web
    targets: [198.19.0.1, 198.19.0.2, 198.19.0.3, {address: 198.19.0.4, labels: {rack: r7}}, 198.19.0.5, 198.19.0.6, 198.19.0.7, 203.0.113.1]
    overrides:
      - {match: 198.19.0.1, services: [live, ended], rtt_histogram: target}
      - {match: 198.19.0.4, services: [live]}
  - {name: db, targets: [198.19.0.8], services: [one, two], file_sd_configs: [{files: [invalid.yml]}]}
";

/// Dead hosts, which are added later.
const RACK: &str = "  - {name: rack, targets: [198.19.1.0/29]}\n";

/// What this fleet does not do: alerts of several monitors, of yesterday, of a monitor in trouble, of actions. Their tests with
/// made-up series are beside Prometheus' rules.
const SILENT_ALERTS: [&str; 26] = [
    "HeartprobeActionFailing",
    "HeartprobeActionLimited",
    "HeartprobeActionsHeld",
    "HeartprobeArchiveDelayed",
    "HeartprobeCertificateExpiring",
    "HeartprobeClusterAbsent",
    "HeartprobeClusterSilent",
    "HeartprobeGroupLoss",
    "HeartprobeGroupSlow",
    "HeartprobeIncidentOverflow",
    "HeartprobeMonitorAbsent",
    "HeartprobeMonitorBehindSchedule",
    "HeartprobeMonitorBlind",
    "HeartprobeMonitorDown",
    "HeartprobeMonitorFleetDiffers",
    "HeartprobeMonitorNoLeader",
    "HeartprobeMonitorNoQuorum",
    "HeartprobeMonitorNotHeard",
    "HeartprobeMonitorReceiverLost",
    "HeartprobeMonitorStorageFailing",
    "HeartprobeMonitorUnfit",
    "HeartprobeMtuBlackHole",
    "HeartprobePartition",
    "HeartprobeTargetPathBroken",
    "HeartprobeTargetSlow",
    "HeartprobeUnwatched",
];

/// A query, and where it stands.
struct Query {
    of: String,
    expression: String,
    /// The labels that its legend, or a link, names.
    labels: Vec<String>,
    may_be_empty: bool,
}

/// Returns what stands between these marks.
fn between<'a>(text: &'a str, open: &'a str, close: &'a str) -> impl Iterator<Item = String> + 'a {
    let parts = text.split(open).skip(1);
    parts.map(move |part| part.split(close).next().unwrap().to_owned())
}

fn queries_of_dashboards(names: &[&str]) -> Vec<Query> {
    let mut queries = Vec::new();
    for name in names {
        let dashboard = grafana::file(&format!("dashboards/heartprobe/{name}.json"));
        queries.extend(list(&dashboard["annotations"]["list"]).map(|annotation| Query {
            of: format!("{name}: annotations"),
            expression: grafana::expression(annotation, "5s"),
            labels: vec!["scope".to_owned()],
            may_be_empty: false,
        }));
        for panel in list(&dashboard["panels"]) {
            let title = panel["title"].as_str().unwrap();
            let links = list(&panel["fieldConfig"]["defaults"]["links"]);
            let links: String = links.filter_map(|link| link["url"].as_str()).collect();
            for target in list(&panel["targets"]) {
                let legend = target["legendFormat"].as_str().unwrap_or_default();
                queries.push(Query {
                    of: format!("{name}: {title}"),
                    expression: grafana::expression(target, "5s")
                        .replace("$group", "web")
                        .replace("$scope", "group=web")
                        .replace("$target", SHOWN),
                    labels: between(legend, "{{", "}}")
                        .chain(between(&links, "fields.", ":"))
                        .chain(between(&links, "labels.", ":"))
                        .collect(),
                    // The first needs a synchronised clock, and the others need a cluster.
                    may_be_empty: title == "One-way delays"
                        || *name == "monitor"
                            && target["expr"].as_str().is_some_and(|expression| {
                                expression.contains("heartprobe_cluster_")
                            }),
                });
            }
        }
    }
    queries
}

fn queries_of_alerts() -> Vec<Query> {
    let file = grafana::file("alerting/heartprobe.json");
    let rules = list(&file["groups"]).flat_map(|group| list(&group["rules"]));
    rules
        .map(|rule| {
            let title = rule["title"].as_str().unwrap();
            let description = rule["annotations"]["description"].as_str().unwrap();
            Query {
                of: title.to_owned(),
                expression: rule["data"][0]["model"]["expr"].as_str().unwrap().to_owned(),
                labels: between(description, ".Labels.", " ").collect(),
                may_be_empty: SILENT_ALERTS.contains(&title),
            }
        })
        .collect()
}

/// Tells its time, load and boot, and boots again each 50 pings.
fn talkative(passes: impl Fn(u16) -> bool + Send + 'static) -> Behaviour {
    let mut pings = 0;
    Box::new(move |ping| {
        pings += 1;
        if !passes(ping.from.port()) {
            return Vec::new();
        }
        let boot = 1 + pings / 50;
        signed_lie(move |pong| {
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos() as u64;
            pong.received = now;
            pong.sent = now;
            pong.health = 0x0400_0800;
            pong.boot = boot;
        })(ping)
    })
}

/// Answers only some of the pings, by their number.
fn some(answers: impl Fn(u32) -> bool + Send + 'static) -> Behaviour {
    let mut pings = 0;
    let mut right = answer();
    Box::new(move |ping| {
        pings += 1;
        if answers(pings) { right(ping) } else { Vec::new() }
    })
}

#[test]
fn every_dashboard_query_returns_data() {
    require_root!("prometheus");
    let net = Net::new();
    let behaviours = [
        (SHOWN, talkative(|port| port != 41_002)),
        ("198.19.0.2", slow(Duration::from_millis(60))),
        ("198.19.0.3", silent()),
        ("198.19.0.4", answer()),
        ("198.19.0.5", some(|ping| ping % 5 > 0)),
        ("198.19.0.6", answer()),
        ("198.19.0.7", answer()),
        ("198.19.0.8", answer()),
    ];
    let hosts = behaviours.map(|(address, behaviour)| {
        let host = Host::start(&net.fleet, address);
        host.now(behaviour);
        host
    });
    let folder = folder();
    fs::write(folder.path().join("invalid.yml"), "no list").unwrap();
    let daemon = Daemon::run_in(folder, &net.monitor, CONFIG);
    // One after the other: hosts that die together are one incident, and a single one would be missing.
    daemon.until_logged("incident opened: 198.19.0.3: down");
    daemon.reload(&format!("{CONFIG}{RACK}"));
    daemon.until_logged(" of 6 hosts down");
    hosts[3].now(silent());
    hosts[5].now(some(|ping| ping / 15 % 2 > 0));
    let _live = [SHOWN, "198.19.0.4"].map(|host| Service::of(host, "live").start(&net.fleet));
    let ended = Service::of(SHOWN, "ended").start(&net.fleet);
    daemon.until_service(SHOWN, "ended", State::Up, WITHIN);
    ended.stop();
    daemon.reload("no such configuration");

    let prometheus = Prometheus::start(&net.monitor, "");
    prometheus.until("up", &["1"]);
    let mut open =
        queries_of_dashboards(&["agents", "fleet", "group", "monitor", "target", "zone"]);
    open.extend(queries_of_alerts());
    assert!(open.len() > 80, "{}", open.len());
    until_answered(&prometheus, open, &daemon);

    let fleet = grafana::file("dashboards/heartprobe/fleet.json");
    let in_rack = |title: &str| {
        let panel = list(&fleet["panels"]).find(|panel| panel["title"] == title);
        let target = &panel.unwrap()["targets"][0];
        let expression = grafana::filtered_expression(target, "5s", ("rack", "r7"));
        prometheus.ask(&expression).unwrap()
    };
    assert_eq!(in_rack("Hosts")[0]["value"][1], "15");
    let outages = in_rack("Newest outages");
    let hosts: Vec<_> = outages.iter().map(|row| &row["metric"]["target"]).collect();
    assert_eq!(hosts, ["198.19.0.4"]);
}

/// Waits until the dashboard of the mesh and the alert of a partition have data. The mesh of this daemon must have a partition.
pub fn mesh_queries_return_data(prometheus: &Prometheus<'_>, daemon: &Daemon<'_>) {
    prometheus.until("up", &["1"]);
    let mut open = queries_of_dashboards(&["mesh"]);
    let alert = queries_of_alerts().into_iter().find(|query| query.of == "HeartprobePartition");
    open.push(Query { may_be_empty: false, ..alert.unwrap() });
    until_answered(prometheus, open, daemon);
}

fn until_answered(prometheus: &Prometheus<'_>, mut open: Vec<Query>, daemon: &Daemon<'_>) {
    let done = poll(WITHIN, || {
        open.retain(|query| !has_answer(prometheus, query));
        open.iter().all(|query| query.may_be_empty).then_some(())
    });
    let missing = open.iter().filter(|query| !query.may_be_empty);
    let missing: Vec<_> =
        missing.map(|query| format!("{}: {}", query.of, query.expression)).collect();
    assert!(done.is_some(), "nothing to tell:\n{}\n{}", missing.join("\n"), daemon.log());
}

/// Returns whether a query returns a number; panics if Prometheus refuses it, or it lacks a label that is shown.
fn has_answer(prometheus: &Prometheus<'_>, query: &Query) -> bool {
    let results = prometheus.ask(&query.expression);
    let results =
        results.unwrap_or_else(|error| panic!("{}: {error}\n{}", query.of, query.expression));
    results.iter().any(|result| {
        for label in &query.labels {
            assert!(result["metric"].get(label).is_some(), "{}: no {label}: {result}", query.of);
        }
        let value: f64 = result["value"][1].as_str().unwrap().parse().unwrap();
        // Grafana's alert rules fire at any value above -1.
        assert!(value.is_nan() || value > -1.0, "{}: {result}", query.of);
        value.is_finite()
    })
}
