//! The monitor with all that surrounds it: its network, disk, names, keys, and agents that send it beats.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use heartprobe_tests::{
    daemon::{Daemon, heartprobe},
    dns::Dns,
    net::{Net, WIRE},
    process::Process,
};
use probe_common::siphash::Key;
use rustix::process::Signal;

use crate::{
    hosts::Hosts,
    judge::Rules,
    targets::{AGENTS, Targets, Version},
    truth::{EVERYBODY, Truth},
};

/// Until the monitor has noticed that a name has another address.
const RESOLVED: Duration = Duration::from_secs(15);

/// How long a link counts as down after it came up (docs/reference/verdicts.md).
pub const LINK_SETTLES: Duration = Duration::from_secs(2);

/// A running monitor.
pub struct Monitor<'a> {
    /// The network between it and the hosts.
    pub net: &'a Net,
    /// What is done to it.
    pub truth: &'a Truth,
    /// The small disk with all its files.
    pub disk: &'a Path,
    /// The interface that leads to the hosts: it may have been renamed.
    pub wire: &'static str,
    dns: &'a Dns,
    hosts: &'a Hosts,
    targets: Targets,
    rules: Rules,
    folder: PathBuf,
    version: Version,
    /// `None` only while another one starts.
    daemon: Option<Daemon<'a>>,
    agents: Vec<Process>,
    gateway: &'static str,
    /// Hosts that nobody should ping any more by then, because their names lead to others.
    retired: Vec<(Duration, usize)>,
    /// What former daemons have logged.
    log: String,
}

impl<'a> Monitor<'a> {
    /// Starts it, with an agent that beats for each of its targets without pings.
    pub fn start(
        (net, dns, disk): (&'a Net, &'a Dns, &'a Path),
        (hosts, truth): (&'a Hosts, &'a Truth),
        targets: Targets,
        rules: Rules,
    ) -> Self {
        let folder = tempfile::tempdir_in(disk).expect("the disk has room");
        let mut monitor = Self {
            net,
            truth,
            disk,
            wire: WIRE,
            dns,
            hosts,
            targets,
            rules,
            folder: folder.path().to_owned(),
            version: Version { keys: ["key-1", "key-1"].map(Into::into), label: 0 },
            daemon: None,
            agents: Vec::new(),
            gateway: "198.18.0.2",
            retired: Vec::new(),
            log: String::new(),
        };
        for (name, [first, _]) in targets.names() {
            dns.set(&name, &Hosts::address(first).to_string());
        }
        monitor.write("key-1", &"01".repeat(16));
        monitor.list(|_| true);
        monitor.agents = (0..AGENTS).map(|agent| monitor.start_agent(agent)).collect();
        let config = targets.configuration(rules, &monitor.version);
        let daemon = Daemon::run_by_in(dns.heartprobe(), folder, &net.monitor, &config);
        monitor.daemon = Some(daemon);
        truth.disturbed_since(Duration::ZERO, EVERYBODY, Duration::ZERO);
        monitor
    }

    /// Returns the running daemon.
    pub fn daemon(&self) -> &Daemon<'a> {
        self.daemon.as_ref().expect("one runs")
    }

    /// Returns all that was logged.
    pub fn log(&self) -> String {
        format!("{}{}", self.log, self.daemon().log())
    }

    /// Ends the daemon by this signal, and starts another one with the same files.
    pub fn restart(&mut self, signal: Signal) {
        if let Some(daemon) = self.daemon.take() {
            self.log += &daemon.log();
            self.daemon = Some(daemon.restart_by(self.dns.heartprobe(), signal));
        }
    }

    /// Has the daemon read its configuration again, with another label for all hosts.
    pub fn reload(&mut self) {
        self.version.label += 1;
        let config = self.targets.configuration(self.rules, &self.version);
        self.daemon().configure(&config);
        self.daemon().reload_and_wait();
    }

    /// Replaces the file that lists hosts by one with those that are wanted.
    pub fn relist(&self, is_wanted: impl FnMut(usize) -> bool) {
        let noticed = Duration::from_secs(1);
        let findable = self.targets.findable();
        self.truth.disturb(findable, noticed, || self.list(is_wanted));
    }

    fn list(&self, mut is_wanted: impl FnMut(usize) -> bool) {
        let wanted = self.targets.findable().filter(|&host| is_wanted(host));
        let wanted: Vec<_> = wanted.map(|host| format!("\"{}\"", Hosts::address(host))).collect();
        self.write("new", &format!("[{{\"targets\": [{}]}}]", wanted.join(", ")));
        fs::rename(self.folder.join("new"), self.folder.join("found.json")).expect("it is ours");
    }

    /// Gives every name its other host. The old one dies when nobody should ping it any more.
    pub fn move_names(&mut self) {
        let until = self.truth.now() + RESOLVED;
        for (name, [one, other]) in self.targets.names() {
            let is_retired = |host| self.retired.iter().any(|&(_, retired)| retired == host);
            let is_at_first = self.hosts.is_alive(one) && !is_retired(one);
            let (old, new) = if is_at_first { (one, other) } else { (other, one) };
            self.retired.retain(|&(_, host)| host != new);
            self.hosts.set(new, true);
            self.dns.set(&name, &Hosts::address(new).to_string());
            self.retired.push((until, old));
        }
    }

    /// Lets hosts die that no name leads to any more.
    pub fn retire(&mut self) {
        let now = self.truth.now();
        for (_, host) in self.retired.extract_if(.., |(until, _)| *until <= now) {
            self.hosts.set(host, false);
        }
    }

    /// Replaces the fleet's key in the documented steps (docs/security.md).
    pub fn change_key(&mut self) {
        let old = self.version.keys[0].clone();
        let number: u8 = old.trim_start_matches("key-").parse().unwrap_or_default();
        let next = number.wrapping_add(1);
        let new = format!("key-{next}");
        self.write(&new, &format!("{next:02x}").repeat(16));
        let [old_key, new_key] = [number, next].map(|byte| Key::from_bytes([byte; 16]));

        self.hosts.accept([old_key, new_key]);
        self.reload_agents([&old, &new]);
        self.version.keys = [new.clone(), old];
        self.reload();
        self.hosts.accept([new_key; 2]);
        self.reload_agents([&new, &new]);
        self.version.keys = [new.clone(), new];
        self.reload();
    }

    /// Kills an agent and leaves it dead for a time.
    pub fn kill_agent(&mut self, agent: usize, time: Duration) {
        let target = self.targets.agent(agent);
        self.truth.silent(target);
        self.agents[agent].signal(Signal::KILL);
        std::thread::sleep(time);
        self.agents[agent] = self.start_agent(agent);
        self.truth.answers(target);
    }

    /// Sends the monitor's pings through this gateway.
    pub fn route(&mut self, gateway: &'static str) {
        self.gateway = gateway;
        self.restore_route();
    }

    /// Gives the monitor its way to the hosts again, which it loses when its interface goes down.
    pub fn restore_route(&self) {
        let route = format!("route replace 198.19.0.0/16 via {}", self.gateway);
        self.net.monitor.ip(&route);
    }

    /// Returns the gateway that pings go through.
    pub fn gateway(&self) -> &'static str {
        self.gateway
    }

    fn start_agent(&self, agent: usize) -> Process {
        let key = &self.version.keys[0];
        self.configure_agent(agent, [key, key]);
        let mut command = heartprobe();
        command.arg("agent").arg("--config.file");
        command.arg(self.folder.join(format!("agent-{agent}.yml")));
        Process::start(&self.net.fleet, &mut command)
    }

    fn configure_agent(&self, agent: usize, [current, previous]: [&str; 2]) {
        let interval = self.rules.interval.as_millis();
        let config = format!(
            "host: agent-{agent}\nmonitors: [198.18.0.1]\nbeat_interval: {interval}ms\nreflect: off\nsocket: off\n\
             keys: {{current: {current}, previous: {previous}}}\n"
        );
        self.write(&format!("agent-{agent}.yml"), &config);
    }

    fn reload_agents(&self, keys: [&str; 2]) {
        for (number, agent) in self.agents.iter().enumerate() {
            self.configure_agent(number, keys);
            agent.signal(Signal::HUP);
        }
        // Each has read its file by then.
        std::thread::sleep(Duration::from_secs(1));
    }

    fn write(&self, file: &str, text: &str) {
        let file = self.folder.join(file);
        fs::write(&file, text).expect("the disk has room");
        // Some are keys.
        fs::set_permissions(&file, Permissions::from_mode(0o600)).expect("it is ours");
    }
}
