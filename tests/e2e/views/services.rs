//! One service on all its hosts: the command, the tab, the series and the report.

use std::time::Duration;

use heartprobe_tests::{
    behaviour::{answer, silent},
    config::fleet,
    daemon::{Daemon, State, heartprobe},
    net::Net,
    peer::Host,
    process::poll,
    require_root,
    service::Service,
};

const HOSTS: [&str; 3] = ["198.19.0.1", "198.19.0.2", "198.19.0.3"];
const WITHIN: Duration = Duration::from_secs(20);

/// Returns the exit code of a command, and its lines with single spaces between the words.
fn ask(net: &Net, arguments: &str) -> (Option<i32>, Vec<String>) {
    let mut command = heartprobe();
    command.args(arguments.split(' '));
    let output = net.monitor.enter(|| command.output()).unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    (output.status.code(), lines.collect())
}

#[test]
fn service_has_one_row_for_all_its_hosts() {
    require_root!();
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let overrides = format!(
        "  services: [api, api-log]\n    overrides: [{{match: {}, services: [api-log]}}]\n    targets:",
        HOSTS[2]
    );
    let config = fleet(&HOSTS).replace("late_after:", "session_timeout: 2s, late_after:");
    let daemon = Daemon::run(&net.monitor, &config.replace("  targets:", &overrides));
    let _logs = HOSTS.map(|host| Service::of(host, "api-log").start(&net.fleet));
    let apis = [0, 1].map(|at| Service::of(HOSTS[at], "api").start(&net.fleet));
    daemon.until("all services are up", WITHIN, |scrape| {
        scrape.sum("heartprobe_services", &[("state", "up")]) == 5
    });
    apis[1].stop();
    daemon.until_service(HOSTS[1], "api", State::Dead, WITHIN);

    let rows = [
        "service hosts why",
        "api 1 of 2 up 1 dead: no heartbeat for longer than session_timeout",
        "api-log 3 of 3 up",
    ];
    assert_eq!(ask(&net, "services"), (Some(0), rows.map(String::from).into()));
    let (_, hosts) = ask(&net, "services api");
    let hosts: Vec<Vec<_>> =
        hosts.iter().map(|row| row.split(' ').skip(1).take(2).collect()).collect();
    assert_eq!(hosts, [["target", "state"], [HOSTS[1], "dead"], [HOSTS[0], "up"]]);
    let (code, error) = ask(&net, "services ap");
    assert!(code == Some(2) && error[0].contains("there is no service \"ap\""), "{error:?}");

    let count = |state| {
        let labels = [("service", "api"), ("state", state)];
        daemon.scrape().sum("heartprobe_services_by_name", &labels)
    };
    assert_eq!(["up", "dead"].map(count), [1, 1]);

    let figures = |service: &str| {
        let report = daemon.json(&format!("report?service={service}"));
        [&report["target_count"], &report["total"]["outages"]].map(serde_json::Value::as_u64)
    };
    let is_recorded = poll(WITHIN, || (figures("api") == [Some(2), Some(1)]).then_some(()));
    assert!(is_recorded.is_some(), "{:?}", figures("api"));
    let (code, report) = ask(&net, "report --service api-log");
    assert!(code == Some(0) && report[0].starts_with("service api-log, "), "{report:?}");
    assert_eq!(figures("api-log"), [Some(3), Some(0)]);
    let (code, error) = ask(&net, "report --service ap");
    assert!(code == Some(2) && error[0].contains("had the service \"ap\""), "{error:?}");
}

#[test]
fn host_that_flaps_by_several_services_names_them() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOSTS[0]);
    let settings = "session_timeout: 1h, services: [api, db, web], late_after:";
    let config = fleet(&HOSTS[..1]).replace("late_after:", settings);
    let daemon = Daemon::run(&net.monitor, &config);
    let services =
        ["api", "db", "web"].map(|name| Service::of(HOSTS[0], name).by_hand().start(&net.fleet));
    for service in &services {
        service.beats(2);
    }
    daemon.until_state(HOSTS[0], State::Up);
    for service in [0, 1, 0].map(|at| &services[at]) {
        service.send(&service.withhold().with_failure());
        daemon.until_state(HOSTS[0], State::Zombie);
        service.beat();
        daemon.until_state(HOSTS[0], State::Up);
        // An announced restart does not count as an outage.
        let web = &services[2];
        web.send(&web.withhold().with_restart(60_000));
        daemon.until_service(HOSTS[0], "web", State::Critical, WITHIN);
        web.restart();
        web.beats(2);
        daemon.until_service(HOSTS[0], "web", State::Up, WITHIN);
        daemon.until_state(HOSTS[0], State::Up);
    }
    let flapping = || daemon.json("incidents?kind=flapping").to_string();
    let has_count = || flapping().contains("; 3 outages of api and db in ");
    assert!(poll(WITHIN, || has_count().then_some(())).is_some(), "{}", daemon.json("incidents"));
    assert_eq!(daemon.json("report")["network"]["incidents"], serde_json::json!([]));
}

#[test]
fn crash_loop_names_its_service_and_is_no_fault_of_the_network() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOSTS[0]);
    let settings = "session_timeout: 1h, services: [api, db], late_after:";
    let daemon = Daemon::run(&net.monitor, &fleet(&HOSTS[..1]).replace("late_after:", settings));
    let [api, db] =
        ["api", "db"].map(|name| Service::of(HOSTS[0], name).by_hand().start(&net.fleet));
    db.beats(2);
    api.beats(2);
    daemon.until_state(HOSTS[0], State::Up);
    for _ in 0..4 {
        api.send(&api.withhold().with_failure());
        daemon.until_state(HOSTS[0], State::Zombie);
        api.beat();
        daemon.until_state(HOSTS[0], State::Up);
    }
    let flapping = || daemon.json("incidents?kind=flapping")["incidents"][0].clone();
    let has_count = || flapping()["summary"].to_string().contains("; api failed 4 times in ");
    assert!(poll(WITHIN, || has_count().then_some(())).is_some(), "{}", daemon.json("incidents"));
    let detail = daemon.json(&format!("incidents/{}", flapping()["id"].as_str().unwrap()));
    assert!(detail["first_step"].to_string().contains("the service keeps failing"), "{detail}");
    assert_eq!(daemon.json("report")["network"]["incidents"], serde_json::json!([]));

    api.send(&api.withhold().with_failure());
    let page = || daemon.json("incidents?kind=service").to_string();
    let has_count = || page().contains("; api failed 5 times in ").then_some(());
    assert!(poll(WITHIN, has_count).is_some(), "{}", page());
    api.beat();
    daemon.until_state(HOSTS[0], State::Up);

    for _ in 0..6 {
        host.now(silent());
        daemon.until_state(HOSTS[0], State::Dead);
        host.now(answer());
        daemon.until_state(HOSTS[0], State::Up);
    }
    let is_cleared =
        || flapping()["summary"].as_str().filter(|text| !text.contains("api")).map(drop);
    assert!(poll(WITHIN, is_cleared).is_some(), "{}", daemon.json("incidents"));
}
