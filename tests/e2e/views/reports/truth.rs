//! One host with two services goes through faults, a silence, a window and restarts. Its reports
//! and the archive are compared with its events.

use std::{fs, thread, time::Duration};

use heartprobe_tests::{
    agent::{Agent, HOST, until_up},
    config,
    daemon::{Daemon, State, folder},
    net::Net,
    postgres::Postgres,
    process::{eventually, poll},
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

use super::WITHIN;
use crate::paging::incidents::{json, printed};

const ALL: [&str; 3] = ["agent", "app", "cache"];

/// Returns the seconds up, down and in maintenance of the host, or of what the `query` selects.
fn times(daemon: &Daemon<'_>, query: &str) -> [f64; 3] {
    let report = json(daemon, &format!("report?{query}"));
    let seconds = |key| report["total"][key].as_f64().unwrap_or_else(|| panic!("{report:#}"));
    ["up_seconds", "down_seconds", "maintenance_seconds"].map(seconds)
}

/// Returns the seconds from the latest recovery of the host or a service back to the change with
/// which it ceased to be up.
fn last_absence(daemon: &Daemon<'_>, service: Option<&str>) -> f64 {
    let events = json(daemon, "events");
    let events = events["events"].as_array().unwrap().iter();
    let mut events = events.filter(|event| event["service"].as_str() == service);
    let [end, start] = ["to", "from"].map(|key| {
        let event = events.find(|event| event[key] == "up").unwrap();
        humantime::parse_rfc3339(event["time"].as_str().unwrap()).unwrap()
    });
    end.duration_since(start).unwrap().as_secs_f64()
}

/// Returns the costs of the incidents of a service that the report lists.
fn costs(daemon: &Daemon<'_>, service: &str) -> Vec<f64> {
    let report = json(daemon, "report");
    let scope = format!("service=test/{HOST}/{service}");
    let is_of_service = |row: &&Value| row["incident"]["scope"] == scope;
    let rows = report["incidents"].as_array().into_iter().flatten().filter(is_of_service);
    rows.map(|row| row["host_seconds"].as_f64().unwrap()).collect()
}

#[track_caller]
fn assert_near(seconds: f64, expected: f64) {
    assert!((seconds - expected).abs() < 0.01, "{seconds} s instead of {expected} s");
}

#[track_caller]
fn until_up_for(daemon: &Daemon<'_>, service: &str, seconds: f64) {
    let up = || times(daemon, &format!("service={service}"))[0];
    let wanted = up() + seconds;
    assert!(eventually(WITHIN, || up() > wanted), "{}", daemon.log());
}

/// Returns the configuration of one host with these services.
fn expecting(services: &str) -> String {
    let settings = format!("session_timeout: 3s, services: [{services}], late_after:");
    config::fleet(&[HOST]).replace("late_after:", &settings) + "incidents: {resolve_after: 2s}\n"
}

#[test]
fn reports_and_archive_count_what_happened() {
    require_root!("postgres");
    let net = Net::new();
    let database = Postgres::start(&net.fleet, "198.19.250.1");
    let works = folder();
    let set = |service: &str, is_well: bool| {
        let file = works.path().join(service);
        if is_well { fs::write(file, "") } else { fs::remove_file(file) }.unwrap();
    };
    let services = ["app", "cache"].map(|name| {
        set(name, true);
        let file = works.path().join(name);
        let check = format!("{{command: [test, -e, {}]}}", file.display());
        format!("{{name: {name}, check: {check}, interval: 200ms, timeout: 1s}}")
    });
    let services = format!("services: [{}]", services.join(", "));
    let agent = Agent::start(&net, &services);
    let daemon = Daemon::run(&net.monitor, &expecting("agent, app"));
    until_up(&daemon, &ALL[..2], &agent);
    daemon.until_events_are_saved();
    assert!(eventually(WITHIN, || times(&daemon, "service=app")[0] > 3.0));

    // A service is added while the monitor is stopped.
    let config = expecting("agent, app, cache");
    daemon.configure(&config);
    let daemon = daemon.restart(Signal::TERM);
    until_up(&daemon, &ALL, &agent);
    daemon.until_events_are_saved();
    let [[cache, ..], [app, ..]] = ["service=cache", "service=app"].map(|of| times(&daemon, of));
    assert!(cache + 3.0 < app, "cache was up for {cache} s, and app for {app} s");

    // The outage of `cache` lies within that of `app`.
    let until_cost = |daemon: &Daemon<'_>, service| {
        assert!(eventually(WITHIN, || !costs(daemon, service).is_empty()), "{}", daemon.log());
    };
    set("app", false);
    until_cost(&daemon, "app");
    until_up_for(&daemon, "cache", 2.0);
    set("cache", false);
    until_cost(&daemon, "cache");
    set("cache", true);
    daemon.until("cache is up", WITHIN, |now| now.service_state(HOST, "cache") == Some(State::Up));
    daemon.until_events_are_saved();
    assert_near(costs(&daemon, "cache")[0], last_absence(&daemon, Some("cache")));

    // A silence closes the incident. When the silence ends, a second one takes over the outage.
    let silence = |closed: usize| {
        printed(&net.monitor, &format!("maintenance add {HOST} --until-up --reason known"));
        let has_closed = || daemon.log().matches("not recovered").count() >= closed;
        assert!(eventually(WITHIN, has_closed), "{}", daemon.log());
    };
    silence(1);
    printed(&net.monitor, &format!("maintenance end {HOST}"));
    assert!(eventually(WITHIN, || costs(&daemon, "app").len() == 2), "{}", daemon.log());

    // A silence changes no figure, and a restart of the monitor loses no reason.
    silence(2);
    let [_, down_before, _] = times(&daemon, "");
    let daemon = daemon.restart(Signal::TERM);
    daemon.until_events_are_saved();
    until_up_for(&daemon, "cache", down_before + 2.0);
    set("app", true);
    until_up(&daemon, &ALL, &agent);
    daemon.until_events_are_saved();
    let [_, down, maintenance] = times(&daemon, "");
    assert!(down > 2.0 * down_before && maintenance == 0.0, "{down} s and {maintenance} s");
    assert_near(times(&daemon, "service=cache")[2], 0.0);
    assert_near(costs(&daemon, "app").iter().sum(), down.min(times(&daemon, "service=app")[1]));
    let report = printed(&net.monitor, "report");
    assert!(
        json(&daemon, "report")["targets"][0].to_string().contains("exited with 1"),
        "{report}"
    );

    // An announced restart is maintenance.
    agent.process.signal(Signal::TERM);
    daemon.until_state(HOST, State::Critical);
    let services = services.replace("name: app,", "name: app, on_failure: {command: ['true']},");
    let agent = agent.restart(&net, &services);
    until_up(&daemon, &ALL, &agent);
    daemon.until_events_are_saved();
    let restart = last_absence(&daemon, None);
    assert_near(times(&daemon, "")[1], down);
    assert_near(times(&daemon, "")[2], restart);
    assert_near(times(&daemon, "service=app")[2], last_absence(&daemon, Some("app")));

    // A restart after a failed check is downtime of the service.
    let [_, app_down, app_maintenance] = times(&daemon, "service=app");
    set("app", false);
    daemon.until("app restarts", WITHIN, |now| {
        now.service_state(HOST, "app") == Some(State::Critical)
    });
    until_up_for(&daemon, "cache", 1.0);
    set("app", true);
    until_up(&daemon, &ALL, &agent);
    daemon.until_events_are_saved();
    assert_near(times(&daemon, "service=app")[2], app_maintenance);
    assert_near(times(&daemon, "service=app")[1], app_down + last_absence(&daemon, Some("app")));

    // A timed window is maintenance. The archive gets the same figures for the past.
    printed(&net.monitor, &format!("maintenance add {HOST} --for 2s --reason work"));
    assert!(eventually(WITHIN, || times(&daemon, "")[2] > restart + 1.0));
    until_up_for(&daemon, "app", 1.0);
    daemon.reload(&(config + &database.section("fra", "")));
    let sql = "SELECT sum(down_seconds)::numeric(9, 3), sum(maintenance_seconds)::numeric(9, 3) \
        FROM heartprobe.daily_availability WHERE label = ''";
    let [_, down, maintenance] = times(&daemon, "");
    let expected = format!("{down:.3}|{maintenance:.3}");
    let archived = poll(WITHIN, || {
        // Each query starts a process.
        thread::sleep(Duration::from_millis(200));
        database.read(sql).ok().filter(|rows| *rows == expected)
    });
    assert!(archived.is_some(), "{:?} instead of {expected}", database.read(sql));
}
