//! Several monitors that agree, each in a namespace of its own.

use std::{fs, process::Command, time::Duration};

use heartprobe_rig::monitor;
use tempfile::TempDir;

use crate::{
    config::{after, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    metrics::Scrape,
    net::{Namespace, Net},
    peer::Host,
};

/// A target.
pub const HOST: &str = "198.19.0.1";
/// Another target, which tests let answer all the time.
pub const ALIVE: &str = "198.19.0.2";
/// How long a monitor counts that says nothing any more, and a stream takes to be opened again.
pub const SILENCE: Duration = Duration::from_secs(5);

/// Monitors that can reach each other. Number N is called `mon-N` and has the address 198.18.N.1.
#[derive(Debug)]
pub struct Cluster {
    /// The network, with the first monitor.
    pub net: Net,
    more: Vec<Namespace>,
}

impl Cluster {
    /// Makes a network for so many monitors, and starts none.
    pub fn new(monitors: u8) -> Self {
        let net = Net::new();
        let more = (1..monitors).map(|number| net.add_monitor(number));
        Self { more: more.collect(), net }
    }

    /// Returns the namespace of a monitor.
    pub fn namespace(&self, number: usize) -> &Namespace {
        match number {
            0 => &self.net.monitor,
            _ => &self.more[number - 1],
        }
    }

    /// Returns the addresses of all monitors.
    pub fn addresses(&self) -> Vec<String> {
        let numbers = 0..=self.more.len();
        numbers.map(|number| format!("198.18.{number}.1")).collect()
    }

    /// Starts a monitor that probes [`HOST`] and [`ALIVE`].
    pub fn start(&self, number: usize) -> Daemon<'_> {
        let config = configure(number, &self.addresses(), &fleet(&[HOST, ALIVE]));
        self.start_by(heartprobe(), number, &config)
    }

    /// Starts a monitor by this program, with this configuration.
    pub fn start_by(&self, program: Command, number: usize, config: &str) -> Daemon<'_> {
        Daemon::run_by_in(program, folder_with_key('1'), self.namespace(number), config)
    }

    /// Starts [`HOST`] and [`ALIVE`], which answer.
    pub fn start_hosts(&self) -> [Host; 2] {
        [HOST, ALIVE].map(|host| Host::start(&self.net.fleet, host))
    }

    /// Lets packets reach a monitor, or drops them.
    pub fn set_reachable(&self, number: u8, is_reachable: bool) {
        let change = if is_reachable { "del" } else { "add" };
        let route = format!("route {change} blackhole 198.18.{number}.1/32");
        self.net.fleet.ip(&route);
    }
}

/// Returns the configuration of a monitor. `addresses` are those of all monitors, as it knows them; `rest` has the groups.
pub fn configure(number: usize, addresses: &[String], rest: &str) -> String {
    monitor::cluster(addresses, number, "cluster-key") + rest
}

/// Makes a folder with the key of a cluster, which consists of this hexadecimal digit.
pub fn folder_with_key(digit: char) -> TempDir {
    let folder = folder();
    let key = digit.to_string().repeat(32);
    fs::write(folder.path().join("cluster-key"), key).expect("it is ours");
    folder
}

/// Waits until all these monitors hear each other, and report [`HOST`] and [`ALIVE`] as up.
pub fn until_all_up<'a, 'net: 'a>(monitors: impl IntoIterator<Item = &'a Daemon<'net>>) {
    let monitors: Vec<_> = monitors.into_iter().collect();
    for monitor in &monitors {
        until_live(monitor, monitors.len() as u64);
        until_heard(monitor, monitors.len() - 1);
        for host in [HOST, ALIVE] {
            let is_up = |scrape: &Scrape| scrape.state(host) == Some(State::Up);
            monitor.until(&format!("{host} is up"), after(8) + SILENCE, is_up);
        }
    }
}

/// Waits until a monitor counts so many monitors as live, itself included.
pub fn until_live(daemon: &Daemon<'_>, monitors: u64) {
    daemon.until(&format!("{monitors} monitors are live"), after(8) + SILENCE, |scrape| {
        scrape.count("heartprobe_cluster_members", &[("state", "live")]) == Some(monitors)
    });
}

/// Waits until a monitor hears the votes of so many others.
pub fn until_heard(daemon: &Daemon<'_>, others: usize) {
    let what = format!("the votes of {others} other monitors are heard");
    daemon.until(&what, after(8) + SILENCE, |scrape| hears(daemon, scrape, others));
}

/// Returns whether a monitor with this scrape hears the votes of so many others.
pub fn hears(daemon: &Daemon<'_>, scrape: &Scrape, others: usize) -> bool {
    let ages = scrape.all("heartprobe_cluster_peer_age_seconds", &[]);
    if ages.filter(|age| age.value < 3.0).count() != others {
        return false;
    }
    // The age of a peer that was never heard counts from the start, so it is low at first.
    let cluster = daemon.json("cluster");
    let members = cluster["members"].as_array().expect("a cluster has members").iter();
    let peers = members.filter(|member| member["name"] != cluster["monitor"]);
    peers.filter(|peer| peer["heard"] == true).count() == others
}
