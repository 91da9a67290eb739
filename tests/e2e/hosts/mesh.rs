//! A mesh of 36 real agents behind routers, with faults by nftables.

use std::time::Duration;

use heartprobe_tests::{
    browser::Browser,
    cluster::{Cluster, configure, folder_with_key},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    process::{Process, poll},
    prometheus::Prometheus,
    require_root,
    sites::{HOSTS, Sites, host, rack, site, write_key},
};
use rustix::process::Signal;

use crate::{
    paging::incidents::{json, printed, until_open},
    views::dashboards::mesh_queries_return_data,
};

const WITHIN: Duration = Duration::from_mins(1);

const FAST: &str = "defaults: {interval: 1s, timeout: 900ms, late_after: 900ms, witnesses: off}\nincidents: {resolve_after: 1s}\n";
const MESH: &str = "mesh: {interval: 200ms}\n";

fn start<'net>(net: &'net Net, mesh: &str) -> Daemon<'net> {
    let folder = folder();
    write_key(folder.path());
    Daemon::run_in(folder, &net.monitor, &format!("{FAST}{mesh}{}", Sites::config()))
}

/// Waits until so many agents report, and all pairs of sites are measured.
fn until_measured(daemon: &Daemon<'_>, agents: usize) {
    daemon.until("the mesh measures", WITHIN, |scrape| {
        scrape.count("heartprobe_mesh_agents", &[("state", "reporting")]) == Some(agents as u64)
            && scrape.all("heartprobe_mesh_rtt_seconds", &[]).count() == 9
    });
    let pairs = || {
        json(daemon, "mesh")["cells"]
            .as_array()
            .unwrap()
            .iter()
            .map(|cell| cell["pairs"].as_u64().unwrap())
            .sum::<u64>()
    };
    assert!(
        poll(WITHIN, || (pairs() >= 9 * agents as u64).then_some(())).is_some(),
        "{}",
        json(daemon, "mesh")
    );
}

fn from_to(from: &str, to: &str) -> String {
    format!("ip saddr {from} ip daddr {to}")
}

fn cut_off(number: usize) -> [String; 2] {
    [from_to(&rack(number), "10.0.0.0/8"), from_to("10.0.0.0/8", &rack(number))]
}

fn opened(daemon: &Daemon<'_>) -> usize {
    daemon.lines_with("incident opened").len()
}

#[test]
fn cut_off_rack_is_one_incident_that_everything_shows() {
    require_root!("nft", "prometheus", "chromedriver");
    let net = Net::new();
    let sites = Sites::start(&net, |_| "");
    let daemon = start(&net, MESH);
    until_measured(&daemon, HOSTS);
    sites.drop_packets(&cut_off(5));
    let incident = until_open(&daemon, &["partition rack=r5<>*"]).remove(0);
    assert_eq!((&incident["severity"], &incident["total"]), (&"critical".into(), &4.into()));
    assert_eq!(incident["labels"]["site"], "fra");
    assert_eq!(daemon.scrape().targets("up"), HOSTS as u64);

    let status = printed(&net.monitor, "status --nagios");
    assert!(status.contains("CRITICAL") && status.contains("rack=r5<>*"), "{status}");
    let racks = printed(&net.monitor, "mesh site=fra");
    let row = racks.lines().find(|line| line.starts_with("r4")).unwrap();
    assert!(row.contains(" %") || row.contains("cut"), "{racks}");
    assert!(racks.contains("web/h5-"), "{racks}");
    assert!(racks.contains("heartprobe incidents"), "{racks}");
    let inside = printed(&net.monitor, "mesh rack=r5");
    assert!(inside.contains("mesh 'site=fra,rack=r5' '*'"), "{inside}");
    mesh_queries_return_data(&Prometheus::start(&net.monitor, ""), &daemon);

    let browser = Browser::start(&net.monitor);
    browser.open(&format!("http://{}/mesh", Daemon::web()));
    browser.until("document.querySelectorAll('.mesh .grid a').length === 9");
    browser.run("document.querySelector('.mesh a[title^=\"fra → fra\"]').click()");
    browser.until(
        "document.querySelector('.mesh a[title^=\"r4 → r5\"]')?.textContent.includes('cut')",
    );
    browser.run("document.querySelector('.mesh a[title^=\"r4 → r5\"]').click()");
    browser.until("location.search.includes('r5') && document.querySelector('#page tbody tr')?.textContent.match(/^h4-.h5-/)");
    drop(browser);

    let daemon = daemon.restart(Signal::KILL);
    until_measured(&daemon, HOSTS);
    let restored = until_open(&daemon, &["partition rack=r5<>*"]).remove(0);
    assert_eq!(restored["id"], incident["id"]);
    sites.drop_packets(&[]);
    until_open(&daemon, &[]);
    assert_eq!(json(&daemon, "incidents?since=1h")["incidents"].as_array().unwrap().len(), 1);
}

#[test]
fn two_faults_are_named_with_their_direction() {
    require_root!("nft");
    let net = Net::new();
    let sites = Sites::start(&net, |_| "");
    let daemon = start(&net, MESH);
    until_measured(&daemon, HOSTS);
    let lossy = format!("{} numgen random mod 100 < 5", from_to("10.0.0.0/8", &rack(5)));
    sites.drop_packets(&[from_to(&site("lon"), &site("ams")), lossy]);
    let open = until_open(&daemon, &["loss rack=r5<>*", "partition site=ams<>site=lon"]);
    for (incident, direction) in
        open.iter().zip(["only into rack=r5", "only from site=lon to site=ams"])
    {
        let summary = || {
            json(&daemon, &format!("incidents/{}", incident["id"].as_str().unwrap()))["summary"]
                .to_string()
        };
        assert!(
            poll(WITHIN, || summary().contains(direction).then_some(())).is_some(),
            "{}",
            summary()
        );
    }
    assert_eq!(opened(&daemon), 2, "{}", daemon.log());
}

#[test]
fn dead_rack_is_only_down_and_the_mesh_is_a_witness() {
    require_root!("nft");
    let net = Net::new();
    let sites = Sites::start(&net, |_| "");
    let daemon = start(&net, MESH);
    until_measured(&daemon, HOSTS);
    sites.agents[4..8].iter().for_each(|agent| agent.signal(Signal::STOP));
    until_open(&daemon, &["down rack=r2"]);
    sites.agents[4..8].iter().for_each(|agent| agent.signal(Signal::CONT));
    until_open(&daemon, &[]);
    until_measured(&daemon, HOSTS);
    assert_eq!(opened(&daemon), 1, "{}", daemon.log());

    // Time enough for reports, however busy the machine is.
    let patient = FAST.replace("witnesses: off", "witnesses: off, dead_after: 8");
    daemon.reload(&format!("{patient}{MESH}{}", Sites::config()));
    daemon.until_logged("configuration reloaded");
    sites.drop_packets(&[from_to("198.18.0.1", &host(7, 1))]);
    daemon.until("it misses many pings", WITHIN, |scrape| {
        assert_ne!(scrape.state("h7-1"), Some(State::Dead), "{}", daemon.log());
        scrape.missed("h7-1") >= Some(12)
    });
    assert!(json(&daemon, "targets/web/h7-1").to_string().contains("cannot reach the host, but h"));
    sites.agents[24].signal(Signal::STOP);
    daemon.until("it is dead", WITHIN, |scrape| scrape.state("h7-1") == Some(State::Dead));
}

#[test]
fn nothing_is_sent_without_the_setting_and_hosts_can_refuse() {
    require_root!("nft");
    let net = Net::new();
    let sites = Sites::start(&net, |address| match address {
        "10.0.1.1" => "mesh: false",
        "10.0.1.2" => "peer_networks: [10.0.0.0/16]",
        _ => "",
    });
    let daemon = start(&net, "");
    daemon.until_targets(HOSTS as u64, "up", WITHIN);
    assert!(
        !daemon.metrics().contains("heartprobe_mesh")
            && !daemon.threads().contains(&"mesh".to_owned())
    );
    assert_eq!(daemon.get("/api/v1/mesh").unwrap().status, 404);
    assert!(sites.agents.iter().all(|agent| !agent.stderr().contains("mesh")));

    daemon.reload(&format!("{FAST}mesh: {{interval: 100ms, peers: 6}}\n{}", Sites::config()));
    daemon.until("one refuses", WITHIN, |scrape| {
        ["reporting", "refusing"]
            .map(|state| scrape.count("heartprobe_mesh_agents", &[("state", state)]))
            == [Some(35), Some(1)]
    });
    let joined = |host: usize| {
        poll(WITHIN, || {
            sites.agents[host]
                .stderr()
                .lines()
                .find(|line| line.contains("joined the mesh"))
                .map(str::to_owned)
        })
        .unwrap()
    };
    assert!(
        joined(2).contains("peers=\"6") && joined(1).contains("peers=\"3"),
        "{}\n{}",
        joined(2),
        joined(1)
    );
    assert!(!sites.agents[0].stderr().contains("joined"));

    daemon.reload(&format!("{FAST}{}", Sites::config()));
    let have_left =
        || sites.agents[1..].iter().all(|agent| agent.stderr().contains("left the mesh"));
    assert!(poll(WITHIN, || have_left().then_some(())).is_some());
    assert_eq!(opened(&daemon), 0, "{}", daemon.log());
}

#[test]
fn cluster_has_one_incident_and_survives_its_leader() {
    require_root!("nft");
    let cluster = Cluster::new(3);
    let sites = Sites::start(&cluster.net, |_| "");
    let monitors = (0..3).map(|number| {
        cluster.namespace(number).ip(&format!("route replace 10.0.0.0/8 via 198.18.{number}.2"));
        let folder = folder_with_key('1');
        write_key(folder.path());
        // Each monitor probes only a shard, and still judges the whole mesh.
        let rest = format!("  observers: 2\n{FAST}{MESH}{}", Sites::config());
        Daemon::run_in(
            folder,
            cluster.namespace(number),
            &configure(number, &cluster.addresses(), &rest),
        )
    });
    let mut monitors: Vec<_> = monitors.collect();
    for monitor in &monitors {
        until_measured(monitor, HOSTS);
    }
    sites.drop_packets(&cut_off(5));
    let agree = |monitors: &[Daemon<'_>], expected| {
        let id = |monitor| until_open(monitor, &[expected]).remove(0)["id"].clone();
        assert!(
            poll(WITHIN, || monitors
                .iter()
                .all(|monitor| id(monitor) == id(&monitors[0]))
                .then_some(()))
            .is_some()
        );
    };
    agree(&monitors, "partition rack=r5<>*");

    let leader = monitors.iter().position(|monitor| json(monitor, "cluster")["leads"] == true);
    drop(monitors.remove(leader.unwrap()));
    sites.drop_packets(&cut_off(9));
    agree(&monitors, "partition rack=r9<>*");
}

#[test]
fn cut_is_named_over_ipv6() {
    require_root!("nft");
    let net = Net::new();
    let folder = folder();
    write_key(folder.path());
    let hosts = (1..=4)
        .flat_map(|rack| (1..=4).map(move |nth| (rack, format!("2001:db8:1:{rack}::{nth}"))));
    let (_reflectors, targets): (Vec<_>, Vec<_>) = hosts
        .map(|(rack, address)| {
            let mut reflect = heartprobe();
            reflect.args(["reflect", "--listen", &format!("[{address}]:4862"), "--key"]);
            (
                Process::start(&net.fleet, reflect.arg(folder.path().join("key"))),
                format!("{{address: '{address}', labels: {{rack: r{rack}}}}}"),
            )
        })
        .unzip();
    let config = format!(
        "{FAST}{MESH}keys: {{current: key}}\ntopology: [rack]\ngroups: [{{name: web, targets: [{}]}}]\n",
        targets.join(", ")
    );
    let daemon = Daemon::run_in(folder, &net.monitor, &config);
    daemon.until("all pairs of racks are measured", WITHIN, |scrape| {
        scrape.count("heartprobe_mesh_agents", &[("state", "reporting")]) == Some(16)
            && scrape.all("heartprobe_mesh_rtt_seconds", &[]).count() == 16
    });
    let script = "add table inet fault; add chain inet fault in { type filter hook input priority 0; }; \
        add rule inet fault in ip6 saddr 2001:db8:1:2::/64 ip6 daddr 2001:db8:1:3::/64 drop";
    net.fleet.run("nft", &[script]);
    until_open(&daemon, &["partition rack=r2<>rack=r3"]);
}

#[test]
fn check_config_counts_the_hosts_of_the_mesh() {
    let folder = folder();
    write_key(folder.path());
    let file = folder.path().join("heartprobe.yml");
    for (hosts, said) in
        [("site=fra", "mesh: 12 of 36 targets"), ("stie=fra", "warning: the mesh has no hosts")]
    {
        std::fs::write(&file, format!("mesh: {{hosts: '{hosts}'}}\n{}", Sites::config())).unwrap();
        let output =
            heartprobe().args(["check-config", "--config.file"]).arg(&file).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(said), "{output:?}");
    }
}
