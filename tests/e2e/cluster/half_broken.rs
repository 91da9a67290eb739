//! A cluster whose leader is half broken still pages, and restarts no healthy host.

use std::{fs, thread, time::Duration};

use heartprobe_tests::{
    cluster::{Cluster, configure, folder_with_key, until_heard},
    daemon::{Daemon, folder},
    etcd::Etcd,
    net::Namespace,
    process::{eventually, poll},
    racks::{Racks, host, rack},
    require_root,
};
use serde_json::{Value, json};

use crate::{
    paging::incidents::{FAST, printed},
    paging::silence::Pager,
};

const WITHIN: Duration = Duration::from_secs(90);

/// The rack and number of the hosts that are down from the start.
const ALREADY_DOWN: [(u32, u32); 2] = [(1, 3), (3, 4)];

/// The racks of the group `pool` have no switch, so only its list names them.
const POOL_RACK_SIZE: u32 = 20;
const POOL_RACKS: [u32; 2] = [6, 7];
const NEW_RACK: u32 = 8;

const PAGER: &str = "actions:\n\
    - {name: pager, trigger: incidents, webhook: {url: 'http://127.0.0.1:9080/', timeout: 1m}}\n";

fn pool(racks: &[u32]) -> String {
    let entries = racks.iter().map(|&rack| {
        let hosts: Vec<_> = (1..=POOL_RACK_SIZE).map(|nth| host(rack, nth)).collect();
        json!({"targets": hosts, "labels": {"site": "ams", "rack": format!("r{rack:02}")}})
    });
    entries.collect::<Value>().to_string()
}

/// Adds a firewall rule for the packets that pass a hook.
fn filter(namespace: &Namespace, hook: &str, rule: &str) {
    let rules = format!(
        "add table inet fault; add chain inet fault one {{ type filter hook {hook} priority 0; }}; \
         add rule inet fault one {rule}"
    );
    namespace.run("nft", &[&rules]);
}

struct Trial<'net> {
    cluster: &'net Cluster,
    monitors: Vec<Daemon<'net>>,
    fleet: Racks<'net>,
    pager: Pager,
    /// The monitor that led before the fault.
    leader: usize,
}

impl<'net> Trial<'net> {
    /// Starts the monitors. `settings` continue the section `cluster`.
    fn start(cluster: &'net Cluster, settings: &str) -> Self {
        let fleet = Racks::start(&cluster.net, 6, 4);
        let addresses = cluster.addresses();
        for (rack, nth) in ALREADY_DOWN {
            fleet.kill(&host(rack, nth));
        }
        let namespaces: Vec<_> = (0..addresses.len()).map(|one| cluster.namespace(one)).collect();
        let pager = Pager::start(&namespaces);
        let start = |number| {
            let files = folder_with_key('1');
            fs::write(files.path().join("pool.json"), pool(&POOL_RACKS)).unwrap();
            let rest = format!(
                "{settings}engine: socket\nxdp: off\n{}\
                 - {{name: pool, file_sd_configs: [{{files: [pool.json]}}]}}\n",
                fleet.configure(files.path())
            );
            Daemon::run_in(files, cluster.namespace(number), &configure(number, &addresses, &rest))
        };
        let monitors = (0..addresses.len()).map(start).collect();
        let mut trial = Self { cluster, monitors, fleet, pager, leader: 0 };
        trial.until_healthy();
        trial.until_sent("start");
        let leader = poll(WITHIN, || trial.agreed_leader());
        trial.leader = leader.unwrap_or_else(|| panic!("no leader\n{}", trial.logs()));
        trial
    }

    fn agreed_leader(&self) -> Option<usize> {
        let views: Vec<_> = self.monitors.iter().map(|one| one.json("cluster")).collect();
        let is_agreed = views.iter().all(|view| view["leader"] == views[0]["leader"]);
        views.iter().position(|view| is_agreed && view["leads"] == true)
    }

    fn followers(&self) -> impl Iterator<Item = usize> {
        (0..self.monitors.len()).filter(|&number| number != self.leader)
    }

    fn healthy_hosts(&self) -> u64 {
        let listed = self.fleet.targets() + POOL_RACKS.len() as u32 * POOL_RACK_SIZE;
        u64::from(listed) - ALREADY_DOWN.len() as u64
    }

    fn until_healthy(&self) {
        for monitor in &self.monitors {
            monitor.until_targets(self.healthy_hosts(), "up", WITHIN);
            until_heard(monitor, self.monitors.len() - 1);
        }
    }

    fn logs(&self) -> String {
        let logs: Vec<_> = self.monitors.iter().map(Daemon::log).collect();
        let leader = self.leader;
        let messages = self.pager.with("");
        format!("mon-{leader} led; the pager got {messages:#?}\n{}", logs.join("\n"))
    }

    #[track_caller]
    fn until_sent(&self, text: &str) {
        let has_come = eventually(WITHIN, || !self.pager.with(text).is_empty());
        assert!(has_come, "no {text:?}: {}", self.logs());
    }

    /// Waits until these monitors give this state for the page of a host.
    #[track_caller]
    fn until_page_is(&self, state: &str, target: &str, monitors: impl Iterator<Item = usize>) {
        let expected = json!([{"rule": "pager", "state": state}]);
        for number in monitors {
            let paging =
                || self.monitors[number].json(&format!("targets/{target}"))["paging"].take();
            let is_so = eventually(WITHIN, || paging()["deliveries"] == expected);
            assert!(is_so, "mon-{number}: not {state}: {}\n{}", paging(), self.logs());
        }
    }

    /// Expects the page for a dead rack, and its end only after the rack has returned.
    fn expect_page_and_recovery(&self, number: u32, group: &str) {
        let [start, end] =
            ["start", "end"].map(|word| format!("{word} critical rack=r{number:02}"));
        self.until_sent(&start);
        let target = format!("{group}/{}", host(number, 1));
        self.until_page_is("delivered", &target, self.followers());
        assert!(self.pager.with("end critical").is_empty(), "{}", self.logs());
        self.fleet.revive(&rack(number));
        self.until_sent(&end);
    }
}

fn leader_lacks_a_rack(trial: &Trial<'_>) {
    let list = pool(&[&POOL_RACKS[..], &[NEW_RACK]].concat());
    for number in trial.followers() {
        trial.monitors[number].write("pool.json", &list);
    }
    let up = trial.healthy_hosts() + u64::from(POOL_RACK_SIZE);
    for number in trial.followers() {
        trial.monitors[number].until_targets(up, "up", WITHIN);
    }
    trial.fleet.kill(&rack(NEW_RACK));
    trial.expect_page_and_recovery(NEW_RACK, "pool");
}

fn leader_cannot_reach_the_pager(trial: &Trial<'_>) {
    let leader = trial.cluster.namespace(trial.leader);
    filter(leader, "input", "tcp dport 9080 reject with tcp reset");
    // The backup page must wait until every monitor has been asked.
    let stall = trial.pager.stall();
    trial.fleet.kill(&rack(4));
    let target = format!("web/{}", host(4, 1));
    trial.until_page_is("failed", &target, 0..3);
    drop(stall);
    trial.until_page_is("delivered", &target, 0..3);
    trial.expect_page_and_recovery(4, "web");
}

/// Expects one run of a command that pages, although it fails on the leader.
#[test]
fn follower_runs_a_paging_command_that_fails_on_the_leader() {
    require_root!("nft", "curl");
    let mail = "actions:\n\
        - {name: pager, trigger: incidents, command: {start: &mail [sh, -c, \
           'curl -fsS -d \"{\\\"data\\\": $(cat)}\" http://127.0.0.1:9080/'], end: *mail}}\n";
    let cluster = Cluster::new(3);
    let trial = Trial::start(&cluster, &format!("{FAST}{mail}"));
    filter(cluster.namespace(trial.leader), "input", "tcp dport 9080 reject with tcp reset");
    trial.fleet.kill(&rack(4));
    trial.expect_page_and_recovery(4, "web");
    assert_eq!(trial.pager.with("start critical rack=r04").len(), 1, "{}", trial.logs());
}

fn leader_drops_incoming_streams(trial: &Trial<'_>) {
    filter(trial.cluster.namespace(trial.leader), "input", "tcp dport 4864 drop");
    trial.fleet.kill(&rack(4));
    trial.expect_page_and_recovery(4, "web");
}

fn with_gossip(fault: fn(&Trial<'_>)) {
    require_root!("nft");
    fault(&Trial::start(&Cluster::new(3), &format!("{FAST}{PAGER}")));
}

fn with_etcd(fault: fn(&Trial<'_>)) {
    require_root!("nft", "etcd");
    let cluster = Cluster::new(3);
    let etcd = Etcd::start(&cluster.net.fleet, 1);
    let settings = format!("  leader: {{etcd: {}}}\n{FAST}{PAGER}", etcd.urls());
    fault(&Trial::start(&cluster, &settings));
}

fn in_standby_mode(fault: fn(&Trial<'_>)) {
    require_root!("nft");
    let settings = format!("  mode: standby\n{FAST}{PAGER}");
    fault(&Trial::start(&Cluster::new(3), &settings));
}

#[test]
fn stale_list_loses_no_page_with_gossip() {
    with_gossip(leader_lacks_a_rack);
}

#[test]
fn blocked_pager_loses_no_page_with_gossip() {
    with_gossip(leader_cannot_reach_the_pager);
}

#[test]
fn blocked_cluster_port_loses_no_page_with_gossip() {
    with_gossip(leader_drops_incoming_streams);
}

#[test]
fn stale_list_loses_no_page_with_etcd() {
    with_etcd(leader_lacks_a_rack);
}

#[test]
fn blocked_pager_loses_no_page_with_etcd() {
    with_etcd(leader_cannot_reach_the_pager);
}

#[test]
fn blocked_cluster_port_loses_no_page_with_etcd() {
    with_etcd(leader_drops_incoming_streams);
}

#[test]
fn stale_list_loses_no_page_in_standby_mode() {
    in_standby_mode(leader_lacks_a_rack);
}

#[test]
fn blocked_pager_loses_no_page_in_standby_mode() {
    in_standby_mode(leader_cannot_reach_the_pager);
}

#[test]
fn blocked_cluster_port_loses_no_page_in_standby_mode() {
    in_standby_mode(leader_drops_incoming_streams);
}

#[test]
fn healthy_cluster_sends_each_page_once_to_a_slow_receiver() {
    with_gossip(|trial| {
        let target = format!("web/{}", host(4, 1));
        let assert_says = |sentence: &str| {
            let follower = trial.cluster.namespace(trial.followers().next().unwrap());
            let answer = printed(follower, "targets --group switch --state dead");
            assert!(answer.contains(sentence), "{answer}");
        };
        let stall = trial.pager.stall();
        trial.fleet.kill(&rack(4));
        trial.until_page_is("pending", &target, 0..3);
        // Longer than any follower leaves a page to the leader.
        thread::sleep(Duration::from_secs(30));
        assert_says("Page pending (pager). Alerting since ");
        drop(stall);
        trial.until_page_is("delivered", &target, 0..3);
        assert_says("Page delivered (pager). Alerting since ");
        trial.expect_page_and_recovery(4, "web");
        assert_eq!(trial.pager.with("rack=r04").len(), 2, "{}", trial.logs());
    });
}

#[test]
fn minority_that_regains_its_uplink_restarts_no_healthy_host() {
    require_root!("nft");
    let cluster = Cluster::new(5);
    let files = folder();
    let file = files.path().join("restarted");
    // With `up_after`, the minority reconnects well before it has found its hosts alive again.
    let settings = format!(
        "  observers: 2\ndefaults: {{up_after: 3}}\n{PAGER}\
         - {{name: restart, states: [dead], at_most: 100%, \
         command: {{start: [sh, -c, 'echo $HEARTPROBE_TARGET >> {}']}}}}\n",
        file.display()
    );
    let trial = Trial::start(&cluster, &settings);
    let expect_restarts = |hosts: &[String]| {
        let log = || fs::read_to_string(&file).unwrap_or_default();
        let is_restarted = |host: &String| log().lines().any(|line| line == host);
        let are_restarted = eventually(WITHIN, || hosts.iter().all(is_restarted));
        let is_exact = are_restarted && log().lines().count() == hosts.len();
        assert!(is_exact, "restarted:\n{}{}", log(), trial.logs());
    };
    let mut dead = ALREADY_DOWN.map(|(rack, nth)| host(rack, nth)).to_vec();
    expect_restarts(&dead);
    // A new leader would repeat a command whose success it has not heard of.
    for monitor in &trial.monitors {
        monitor.until("the restarts are known", WITHIN, |scrape| {
            let count = |name| scrape.sum(name, &[("rule", "restart")]);
            ["heartprobe_action_active", "heartprobe_action_waiting"].map(count) == [2, 0]
        });
    }

    // The leader and its neighbour still reach each other.
    let router = &cluster.net.fleet;
    let addresses = cluster.addresses();
    let neighbour = trial.followers().next().unwrap();
    let minority = format!("{{ {}, {} }}", addresses[trial.leader], addresses[neighbour]);
    for (inside, outside) in [("saddr", "daddr"), ("daddr", "saddr")] {
        let rule = format!("ip {inside} {minority} ip {outside} != {minority} drop");
        filter(router, "prerouting", &rule);
    }
    thread::sleep(Duration::from_secs(25));
    // Streams reconnect in any order. The worst one gives the minority a quorum before it hears
    // the monitors that have taken over its hosts.
    let late: Vec<_> = trial.followers().skip(2).map(|one| &*addresses[one]).collect();
    let late = format!("{{ {} }}", late.join(", "));
    let rule = format!("insert rule inet fault one ip saddr != {late} ip daddr != {late} accept");
    router.run("nft", &[&rule]);
    until_heard(&trial.monitors[trial.leader], 2);
    thread::sleep(Duration::from_secs(3));
    router.run("nft", &["delete table inet fault"]);
    trial.until_healthy();

    let victim = host(POOL_RACKS[0], 1);
    trial.fleet.kill(&victim);
    dead.push(victim.clone());
    expect_restarts(&dead);
    trial.until_page_is("delivered", &format!("pool/{victim}"), 0..5);
    let pages = trial.pager.with("start critical");
    let is_true = |page: &String| {
        page.split(|letter: char| !letter.is_ascii_digit() && letter != '.')
            .any(|word| dead.iter().any(|host| host == word.trim_matches('.')))
    };
    assert!(pages.iter().all(is_true), "{}", trial.logs());
}
