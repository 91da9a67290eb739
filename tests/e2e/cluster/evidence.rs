//! Answers that one monitor gets from something other than the host do not hide an outage.

use std::{fs, path::Path, time::Duration};

use heartprobe_tests::{
    cluster::{Cluster, configure, until_heard, until_live},
    config::fleet,
    daemon::{Daemon, State, folder, heartprobe},
    net::Namespace,
    process::{Process, eventually},
    require_root,
    server::Server,
    service::Service,
};

const WITHIN: Duration = Duration::from_secs(40);
const RACK: [&str; 4] = ["h1", "h2", "h3", "h4"];
const RESETS: &str = "ip saddr 198.18.2.1 tcp dport 22 reject with tcp reset";
const SILENCE: &str = "tcp dport 22 drop";

fn start<'a>(cluster: &'a Cluster, number: usize, config: &str) -> Daemon<'a> {
    let config = configure(number, &cluster.addresses(), config);
    cluster.start_by(heartprobe(), number, &config)
}

fn start_agent(cluster: &Cluster, folder: &Path, name: &str, address: &str) -> Process {
    let file = folder.join(name);
    let monitors = cluster.addresses().join(", ");
    let config = format!(
        "host: {name}\nmonitors: [{monitors}]\nbeat_interval: 200ms\nsocket: off\n\
         reflect: {{listen: ['{address}:4862']}}\n"
    );
    fs::write(&file, config).unwrap();
    Process::start(&cluster.net.fleet, heartprobe().args(["agent", "--config.file"]).arg(file))
}

fn until(monitors: &[Daemon<'_>], host: &str, state: State) {
    for monitor in monitors {
        until_heard(monitor, 2);
        let what = format!("{host} is {state:?}");
        monitor.until(&what, WITHIN, |scrape| scrape.state(host) == Some(state));
    }
}

fn filter(namespace: &Namespace, rules: &str) {
    let table =
        format!("table ip f {{ chain c {{ type filter hook input priority 0; {rules}; }}; }}");
    namespace.run("nft", &[&table]);
}

/// Returns a pager and a restarter, which write to `file`.
fn actions(file: &Path) -> String {
    let write = |text| format!("[sh, -c, 'echo {text} >> {}']", file.display());
    let [page, end, restart] = ["$HEARTPROBE_KIND", "end", "restart"].map(write);
    format!(
        "incidents: {{resolve_after: 1s}}\nactions:\n\
         - {{name: pager, trigger: incidents, severities: [critical], command: {{start: {page}, end: {end}}}}}\n\
         - {{name: restart, states: [dead, zombie], command: {{start: {restart}}}}}\n"
    )
}

/// Breaks the rack with these firewall rules. The third monitor has its own probe, and notices each
/// rule before the next one applies.
fn rack_pages(third_probe: &str, rules: &[&str], verdict: State, kind: &str) {
    let cluster = Cluster::new(3);
    let files = folder();
    let hosts = &cluster.net.fleet;
    let file = files.path().join("messages");
    let _server = Server::start(hosts, "0.0.0.0:22", None);
    // Without names, the port would be part of a target's label.
    let targets = RACK.map(|name| format!("{{name: {name}, address: 198.19.1.{}}}", &name[1..]));
    let group = fleet(&[]).replace("[]", &format!("[{}]", targets.join(", ")));
    let monitors = [0, 1, 2].map(|number| {
        let probe = if number == 2 { third_probe } else { "tcp\n    port: 22" };
        let config = format!("{group}    probe: {probe}\n{}", actions(&file));
        start(&cluster, number, &config)
    });
    for monitor in &monitors {
        monitor.until("it gets answers", WITHIN, |scrape| {
            RACK.iter().all(|host| scrape.pongs(host) > Some(1))
        });
    }
    // Until the third monitor votes `zombie`, the other two can make the hosts dead.
    let may_die = verdict == State::Critical && rules.len() == 1;
    let expect = |expected: &str| {
        let messages = || {
            let all = fs::read_to_string(&file).unwrap_or_default();
            if may_die { all.replace("restart\n", "") } else { all }
        };
        let _ = eventually(WITHIN, || messages().len() >= expected.len());
        assert_eq!(messages(), expected, "{}", monitors[0].log());
    };
    for host in RACK {
        until(&monitors, host, State::Up);
    }
    let (last, earlier) = rules.split_last().unwrap();
    for rule in earlier {
        filter(hosts, rule);
        monitors[2].until("it gets resets", WITHIN, |scrape| {
            RACK.iter().all(|host| scrape.missed(host) > Some(3))
        });
    }
    filter(hosts, last);
    expect(&format!("{kind}\n"));
    until(&monitors, RACK[0], verdict);
    // Longer than `resolve_after`.
    monitors[0].holds(RACK[0], verdict, 20);
    expect(&format!("{kind}\n"));
    hosts.run("nft", &["delete table ip f"]);
    expect(&format!("{kind}\nend\n"));
}

#[test]
fn resets_of_a_firewall_do_not_veto_the_page() {
    require_root!("nft");
    rack_pages("tcp\n    port: 22", &[RESETS, SILENCE], State::Critical, "down");
}

#[test]
fn resets_that_begin_with_the_silence_page_once() {
    require_root!("nft");
    let rules = format!("{RESETS}; {SILENCE}");
    rack_pages("tcp\n    port: 22", &[&rules], State::Critical, "down");
}

#[test]
fn older_kind_of_probe_does_not_veto_the_page() {
    require_root!("nft");
    rack_pages("icmp", &["tcp dport 22 reject with tcp reset"], State::Up, "zombie");
}

#[test]
fn new_monitor_learns_who_owned_a_reused_address() {
    const ADDRESS: &str = "198.18.0.2";
    require_root!();
    let cluster = Cluster::new(3);
    let files = folder();
    for number in 1..3 {
        let route = format!("route add 198.18.{number}.1 via 198.18.{number}.1 src {ADDRESS}");
        cluster.net.fleet.ip(&route);
    }
    let agent = |name| start_agent(&cluster, files.path(), name, ADDRESS);
    let [db, web, alias] =
        ["db-1", "web-9", "www"].map(|name| format!("{{name: {name}, address: {ADDRESS}}}"));
    let config = format!(
        "{}  - {{name: web, targets: [{web}]}}\n  \
         - {{name: aliases, targets: [{alias}]}}\n  \
         - {{name: db, services: [agent], session_timeout: 2s, targets: [{db}]}}\n",
        fleet(&[ADDRESS])
    );
    let original = agent("db-1");
    let mut monitors = Vec::from([0, 1, 2].map(|number| start(&cluster, number, &config)));
    for monitor in &monitors {
        monitor.until("it knows db-1", WITHIN, |scrape| {
            scrape.pongs("db-1") > Some(0) && scrape.beats("ok") > 0
        });
    }
    drop(original);
    let heir = agent("web-9");
    until(&monitors, "db-1", State::Dead);
    monitors[0].until_service("db-1", "agent", State::Dead, WITHIN);

    monitors.pop();
    monitors.push(start(&cluster, 2, &config));
    monitors[2].until("it refuses web-9", WITHIN, |scrape| scrape.missed("db-1") >= Some(3));
    until(&monitors, "db-1", State::Dead);
    until(&monitors, "www", State::Up);
    for monitor in &monitors {
        let mut revivals = monitor.lines_with("db-1");
        revivals.retain(|line| line.contains("dead -> "));
        assert_eq!(revivals, [""; 0]);
    }

    drop(heir);
    let _original = agent("db-1");
    until(&monitors, "db-1", State::Up);
    // Only the new monitor's own vote is left.
    let new = monitors.pop().unwrap();
    drop(monitors);
    until_live(&new, 1);
    new.until("it votes up", WITHIN, |scrape| scrape.state("db-1") == Some(State::Up));
}

#[test]
fn shared_match_does_not_follow_a_host_to_its_standby() {
    const OLD: &str = "198.19.1.1";
    const STANDBY: &str = "198.19.1.2";
    require_root!();
    let cluster = Cluster::new(3);
    let files = folder();
    let [original, _standby] = [("db-1", OLD), ("db-2", STANDBY)]
        .map(|(name, address)| start_agent(&cluster, files.path(), name, address));
    let config = |address: &str| {
        let hosts = [("db-1", address), ("db-2", STANDBY), ("www", OLD)];
        let groups = hosts.map(|(name, address)| {
            format!("  - {{name: {name}, targets: [{{name: {name}, address: {address}}}]}}\n")
        });
        fleet(&[STANDBY]) + &groups.concat()
    };
    let monitors = [0, 1, 2].map(|number| start(&cluster, number, &config(OLD)));
    for monitor in &monitors {
        monitor.until("it knows db-1", WITHIN, |scrape| scrape.pongs("db-1") > Some(0));
    }
    drop(original);
    until(&monitors, "db-1", State::Dead);
    for (number, monitor) in monitors.iter().enumerate() {
        monitor.configure(&configure(number, &cluster.addresses(), &config(STANDBY)));
        monitor.reload_and_wait();
        monitor.until("it accepts db-2", WITHIN, |scrape| scrape.missed("db-1") == Some(0));
    }
    until(&monitors, "db-1", State::Up);
    monitors[0].holds("db-1", State::Up, 5);
}

#[test]
fn host_does_not_page_between_two_heartbeats() {
    const HOST: &str = "198.19.1.1";
    require_root!("nft");
    let cluster = Cluster::new(3);
    let files = folder();
    let hosts = &cluster.net.fleet;
    let file = files.path().join("messages");
    let config = format!(
        "{}    probe: icmp\n    services: [cron]\n    session_timeout: 3m\n{}",
        fleet(&[HOST]),
        actions(&file)
    );
    let monitors = [0, 1, 2].map(|number| start(&cluster, number, &config));
    // Only the first monitor gets the heartbeats.
    let service = Service::of(HOST, "cron").start(hosts);
    monitors[0].until_service(HOST, "cron", State::Up, WITHIN);
    service.stop();
    until(&monitors, HOST, State::Up);
    filter(hosts, "ip saddr != 198.18.0.1 ip protocol icmp drop");
    until(&monitors, HOST, State::Critical);
    monitors[0].holds(HOST, State::Critical, 40);
    assert_eq!(fs::read_to_string(&file).unwrap_or_default(), "");
}
