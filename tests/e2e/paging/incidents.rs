//! Incidents of a real monitor: what people see of them, and that they keep their identity.

use std::{fs, path::Path, time::Duration};

use heartprobe_tests::{
    behaviour::{answer, silent, slow},
    browser::Browser,
    cluster::{Cluster, configure, folder_with_key, until_heard},
    config::{LATE, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    net::{Namespace, Net},
    peer::Host,
    process::poll,
    racks::{FRA, Racks, host, rack},
    require_root,
    service::Service,
};
use rustix::process::Signal;
use serde_json::Value;

/// Until an incident opens or ends, on a busy machine.
const WITHIN: Duration = Duration::from_secs(40);

pub const FAST: &str = "defaults: {interval: 1s, timeout: 800ms, late_after: 800ms, witnesses: off}\nincidents: {resolve_after: 2s}\n";

pub fn json(daemon: &Daemon<'_>, path: &str) -> Value {
    serde_json::from_str(&daemon.get(&format!("/api/v1/{path}")).unwrap().body).unwrap()
}

/// Waits until exactly these incidents are open, each written as `KIND SCOPE`, and returns them in that order.
#[track_caller]
pub fn until_open(daemon: &Daemon<'_>, expected: &[&str]) -> Vec<Value> {
    let name = |incident: &Value| {
        format!("{} {}", incident["kind"].as_str().unwrap(), incident["scope"].as_str().unwrap())
    };
    let open = poll(WITHIN, || {
        let mut open = json(daemon, "incidents")["incidents"].as_array()?.clone();
        open.sort_by_key(name);
        open.iter().map(name).eq(expected.iter().copied()).then_some(open)
    });
    open.unwrap_or_else(|| {
        panic!("not open: {expected:?}\n{:#}\n{}", json(daemon, "incidents"), daemon.log())
    })
}

pub fn until_all_up(daemon: &Daemon<'_>, fleet: &Racks<'_>) {
    daemon.until_targets(u64::from(fleet.targets()), "up", WITHIN);
}

/// Unlike [`Daemon::until_state`], this allows for the interval of [`FAST`].
fn until_state(daemon: &Daemon<'_>, target: &str, state: State) {
    daemon.until(target, WITHIN, |scrape| scrape.state(target) == Some(state));
}

pub fn printed(namespace: &Namespace, arguments: &str) -> String {
    let output = namespace.enter(|| heartprobe().args(arguments.split(' ')).output().unwrap());
    // A test that fails for a missing text must show why it is missing.
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Returns a rule that appends a line to this file for each message.
fn recording(file: &Path) -> String {
    let record =
        format!("[sh, -c, 'echo $HEARTPROBE_ACTION $HEARTPROBE_SCOPE >> {}']", file.display());
    format!(
        "actions: [{{name: tell, trigger: incidents, command: {{start: {record}, end: {record}}}}}]\n"
    )
}

#[track_caller]
pub fn until_recorded(file: &Path, expected: &[&str]) {
    let lines = || fs::read_to_string(file).unwrap_or_default();
    poll(WITHIN, || (lines().lines().count() >= expected.len()).then_some(()));
    assert_eq!(lines().lines().collect::<Vec<_>>(), expected);
}

#[test]
fn incident_keeps_its_identity_over_a_reload_a_restart_and_a_kill() {
    require_root!();
    let net = Net::new();
    let fleet = Racks::start(&net, 6, 8);
    let files = folder();
    let messages = files.path().join("messages");
    let config = format!("{FAST}{}{}", recording(&messages), fleet.configure(files.path()));
    let mut daemon = Daemon::run_in(files, &net.monitor, &config);
    until_all_up(&daemon, &fleet);
    fleet.kill(&rack(1));
    let id = until_open(&daemon, &["down rack=r01"])[0]["id"].as_str().unwrap().to_owned();
    until_recorded(&messages, &["start rack=r01"]);
    let series = [
        ("kind", "down"),
        ("scope", "rack=r01"),
        ("severity", "critical"),
        ("site", "lon"),
        ("cause", "behind tor-r01"),
        ("id", &id),
    ];
    daemon.until("the incident has the whole rack", WITHIN, |scrape| {
        scrape.count("heartprobe_incident_affected", &series) == Some(9)
    });
    let status = printed(&net.monitor, "status");
    assert!(status.contains("critical rack=r01: 9 of 9 hosts down since "), "{status}");

    daemon.reload(&config.replace("groups:\n", "groups:\n- {name: new, targets: [198.19.99.1]}\n"));
    until_state(&daemon, "198.19.99.1", State::Up);
    for signal in [Signal::TERM, Signal::KILL] {
        daemon = daemon.restart(signal);
        assert_eq!(daemon.scrape().count("heartprobe_incident_affected", &series), Some(9));
        until_state(&daemon, &host(1, 1), State::Unknown);
    }

    // One host stays dead. It has its own incident before that of the rack ends.
    fleet.kill(&host(1, 1));
    fleet.revive(&rack(1));
    until_open(&daemon, &["down target=web/198.19.32.1"]);
    let ended = json(&daemon, &format!("incidents/{id}"));
    assert!(
        ended["summary"].as_str().unwrap().ends_with("a separate incident follows for 198.19.32.1"),
        "{ended}"
    );
    assert_eq!([&ended["evidence"]["behind"], &ended["peak"]], [8, 9], "{ended}");
    poll(WITHIN, || (fs::read_to_string(&messages).unwrap().lines().count() == 3).then_some(()))
        .unwrap();
    assert_eq!(fs::read_to_string(&messages).unwrap().matches("start rack=r01").count(), 1);

    daemon.until_incidents_are_saved();
    let daemon = daemon.restart(Signal::KILL);
    assert_eq!(daemon.scrape().count("heartprobe_incident_affected", &series), Some(0));
    let listed = printed(&net.monitor, "incidents --since 12h");
    let line = listed.lines().find(|line| line.contains(&id)).unwrap();
    assert!(
        line.contains(" to ") && line.contains("rack=r01") && line.contains("9 hosts"),
        "{listed}"
    );
    assert_eq!(listed.lines().count(), 3, "{listed}");
}

#[test]
fn host_that_has_worked_again_pages_while_the_incident_of_its_rack_is_open() {
    require_root!();
    let net = Net::new();
    let fleet = Racks::start(&net, 6, 8);
    let files = folder();
    let messages = files.path().join("messages");
    let config = FAST.replace("resolve_after: 2s", "resolve_after: 1h");
    let config = format!("{config}{}{}", recording(&messages), fleet.configure(files.path()));
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    until_all_up(&daemon, &fleet);
    fleet.kill(&rack(1));
    let id = until_open(&daemon, &["down rack=r01"])[0]["id"].as_str().unwrap().to_owned();
    until_recorded(&messages, &["start rack=r01"]);
    fleet.revive(&rack(1));
    let has_recovered = || json(&daemon, &format!("incidents/{id}"))["affected"] == 0;
    poll(WITHIN, || has_recovered().then_some(())).unwrap();

    fleet.kill(&host(1, 1));
    let open = until_open(&daemon, &["down rack=r01", "down target=web/198.19.32.1"]);
    assert_eq!([&open[0]["affected"], &open[1]["affected"]], [0, 1]);
    until_recorded(&messages, &["start rack=r01", "start target=web/198.19.32.1"]);
}

#[test]
fn cluster_has_one_incident_also_when_its_leader_dies() {
    require_root!();
    let cluster = Cluster::new(3);
    let fleet = Racks::start(&cluster.net, 6, 8);
    let record = folder();
    let messages = record.path().join("messages");
    let start = |number| {
        let files = folder_with_key('1');
        let rest = format!("{FAST}{}{}", recording(&messages), fleet.configure(files.path()));
        Daemon::run_in(
            files,
            cluster.namespace(number),
            &configure(number, &cluster.addresses(), &rest),
        )
    };
    let mut monitors: Vec<_> = (0..3).map(start).collect();
    for monitor in &monitors {
        until_heard(monitor, 2);
        until_all_up(monitor, &fleet);
    }
    fleet.kill(&rack(1));
    let ids = |monitors: &[Daemon<'_>]| {
        monitors
            .iter()
            .map(|monitor| until_open(monitor, &["down rack=r01"])[0]["url"].clone())
            .collect::<Vec<_>>()
    };
    let first = ids(&monitors);
    assert_eq!(first, [(); 3].map(|()| first[0].clone()));
    until_recorded(&messages, &["start rack=r01"]);
    let leader =
        monitors.iter().position(|monitor| json(monitor, "cluster")["leads"] == true).unwrap();
    // A message whose delivery the others have not heard of would be sent again.
    monitors[leader].until("the message is done", WITHIN, |scrape| {
        scrape.sum("heartprobe_action_orders_total", &[("result", "done")]) == 1
    });
    let pings = monitors[leader].scrape().pings(&host(0, 1));
    monitors[leader].until("two more pings", WITHIN, |scrape| {
        scrape.pings(&host(0, 1)) > pings.map(|pings| pings + 1)
    });

    // It comes back without its storage, and leads again.
    drop(monitors.remove(leader));
    until_heard(&monitors[0], 1);
    monitors.push(start(leader));
    assert_eq!(ids(&monitors), first);

    fleet.revive(&rack(1));
    for monitor in &monitors {
        until_open(monitor, &[]);
    }
    until_recorded(&messages, &["start rack=r01", "end rack=r01"]);
}

#[test]
fn each_symptom_has_its_kind_and_severity() {
    require_root!();
    let net = Net::new();
    let hosts = ["198.19.0.1", "198.19.0.2", "198.19.0.3", "198.19.0.4", "198.19.0.5"];
    let peers = hosts.map(|address| Host::start(&net.fleet, address));
    let config = fleet(&hosts)
        + "    overrides:\n\
           \x20     - {match: 198.19.0.1, services: [a], session_timeout: 2s}\n\
           \x20     - {match: 198.19.0.2, services: [b, c], session_timeout: 2s}\n\
           \x20 - {name: lab, targets: [198.19.1.1]}\n\
           incidents: {resolve_after: 1s, severities: [{groups: [lab], severity: info}]}\n";
    peers[2].now(slow(LATE));
    let daemon = Daemon::run(&net.monitor, &config);
    let lasting = [
        "down target=lab/198.19.1.1",
        "service service=test/198.19.0.1/a",
        "slow target=test/198.19.0.3",
        "zombie target=test/198.19.0.2",
    ];
    let open = until_open(&daemon, &lasting);
    assert_eq!(
        open.iter().map(|incident| incident["severity"].clone()).collect::<Vec<_>>(),
        ["info", "critical", "warning", "critical"]
    );

    let _service = Service::of(hosts[0], "a").start(&net.fleet);
    peers[2].now(answer());
    for hosts in ["lab", "198.19.0.2"] {
        let added = net.monitor.enter(|| {
            heartprobe()
                .args(["maintenance", "add", hosts, "--for", "1h", "--reason", "work"])
                .output()
                .unwrap()
        });
        assert!(added.status.success(), "{added:?}");
    }
    for _ in 0..3 {
        // Outages within one incident are counted there, and need no ticket.
        until_open(&daemon, &[]);
        peers[3].now(silent());
        daemon.until_state(hosts[3], State::Dead);
        peers[3].now(answer());
        daemon.until_state(hosts[3], State::Up);
    }
    until_open(&daemon, &["flapping target=test/198.19.0.4"]);
    assert_eq!(daemon.get("/api/v1/incidents/none").unwrap().status, 404);
}

#[test]
fn page_leads_from_a_headline_to_the_incident_and_shows_labels_as_text() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let fleet = Racks::start(&net, 6, 8);
    let files = folder();
    let config = format!("{FAST}{}", fleet.configure(files.path())).replace("r01", "<b>r01");
    for role in ["web", "db", "cache", "batch"] {
        let list = files.path().join(format!("{role}.json"));
        fs::write(&list, fs::read_to_string(&list).unwrap().replace("r01", "<b>r01")).unwrap();
    }
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    until_all_up(&daemon, &fleet);
    fleet.kill(&rack(1));
    let url = until_open(&daemon, &["down rack=<b>r01"])[0]["url"].as_str().unwrap().to_owned();
    let browser = Browser::start(&net.monitor);
    let shows = |text: &str| browser.until(&format!("document.body.innerText.includes({text:?})"));
    browser.open(&format!("http://{}/", Daemon::web()));
    shows("rack=<b>r01 9 of 9 hosts down since");
    shows("; behind tor-<b>r01, which failed");
    shows("8 down behind a dead parent");
    browser.until(
        "document.querySelector('#arrangement [aria-current=true]')?.innerText === 'by rack'",
    );
    browser.click("#headlines a");
    shows("with 8 hosts behind it");
    shows("Check the power and the uplink of tor-<b>r01");
    assert_eq!(browser.run("return location.href"), url);

    // The first zone is the router of ams, and the second its first rack.
    browser.open(&format!("http://{}/?by=rack", Daemon::web()));
    shows("by site");
    browser.write("#map canvas", "\u{E015}\u{E015}\u{E007}");
    browser.until("location.pathname === '/targets/switch/tor-r00'");

    fleet.revive(&rack(1));
    browser.open(&url);
    shows("closed");
    browser.click("#views a[data-page=incidents]");
    shows("9 of 9 hosts were down from");
    assert_eq!(browser.errors(), [""; 0]);
}

#[test]
fn sites_that_are_cut_apart_are_one_incident_on_all_monitors() {
    require_root!("nft");
    let cluster = Cluster::new(3);
    let fleet = Racks::start(&cluster.net, 6, 8);
    let start = |number| {
        let files = folder_with_key('1');
        let rest = format!("{FAST}{}", fleet.configure(files.path()));
        Daemon::run_in(
            files,
            cluster.namespace(number),
            &configure(number, &cluster.addresses(), &rest),
        )
    };
    let monitors: Vec<_> = (0..3).map(start).collect();
    for monitor in &monitors {
        until_heard(monitor, 2);
        until_all_up(monitor, &fleet);
    }
    // mon-0 stands in fra, and mon-1 in ams. Only mon-2 still reaches both sites and both monitors.
    for (from, site, peer) in [(0, "198.19.16.0/20", 1), (1, FRA, 0)] {
        let rules = format!(
            "add table inet cut{from} {{ chain in {{ type filter hook prerouting priority 0; \
                 ip saddr 198.18.{from}.1 ip daddr {{ {site}, 198.18.{peer}.1 }} drop; }}; }}"
        );
        cluster.net.fleet.run("nft", &[&rules]);
    }
    let open = |monitor| until_open(monitor, &["partition site=ams<>site=fra"]).remove(0);
    let open: Vec<_> = monitors.iter().map(open).collect();
    for incident in &open {
        assert_eq!(incident["id"], open[0]["id"]);
        assert_eq!(
            incident["cause"],
            "mon-0 cannot reach site=ams (19 hosts) and mon-1 cannot reach site=fra (19 hosts)"
        );
    }
    cluster.net.fleet.run("nft", &["flush ruleset"]);
    for monitor in &monitors {
        until_open(monitor, &[]);
        assert_eq!(
            json(monitor, "incidents?since=1h")["incidents"].as_array().unwrap().len(),
            1,
            "{}",
            monitor.log()
        );
    }
}

#[test]
fn replay_shows_what_would_have_paged_for_the_history_and_for_a_file() {
    require_root!();
    let net = Net::new();
    let fleet = Racks::start(&net, 6, 8);
    let files = folder();
    let other = folder();
    let config = format!("{FAST}{}", fleet.configure(files.path()));
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    until_all_up(&daemon, &fleet);
    fleet.kill(&host(0, 1));
    until_open(&daemon, &["down target=web/198.19.16.1"]);
    fleet.kill(&rack(1));
    until_open(&daemon, &["down rack=r01", "down target=web/198.19.16.1"]);
    until_state(&daemon, &host(1, 8), State::Unknown);
    fleet.revive(&host(0, 1));
    until_state(&daemon, &host(0, 1), State::Up);

    let replay = |incident_after: &str, arguments: &str| {
        let file = other.path().join("new.yml");
        let defaults =
            FAST.replace("defaults: {", &format!("defaults: {{incident_after: {incident_after}, "));
        fs::write(&file, defaults + &fleet.configure(other.path())).unwrap();
        printed(&net.monitor, &format!("replay --config.file {} {arguments}", file.display()))
    };
    let eager = replay("0s", "--since 1h");
    let patient = replay("10m", "--since 1h");
    assert!(eager.contains("  page    198.19.16.1: down since "), "{eager}");
    assert!(eager.contains("\n2 pages and 0 tickets for 10 outages of 10 hosts"), "{eager}");
    assert!(patient.contains("  page    rack=r01: 9 of 9 hosts down since "), "{patient}");
    assert!(patient.contains("\n1 page and 0 tickets"), "{patient}");

    let outages = other.path().join("outages.csv");
    fs::write(&outages, "target,start,end\ntor-r02,1798000000,1798000300\ngone,1798000000,\n")
        .unwrap();
    let listed = replay("2m", outages.to_str().unwrap());
    assert!(
        listed.contains("lacks 1 of the targets, such as \"gone\"")
            && listed.contains("page    tor-r02: down"),
        "{listed}"
    );
}
