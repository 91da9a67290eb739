//! A fleet that uses every feature. Its agents are those of the old release.

use std::{fs, path::PathBuf, process::Command};

use heartprobe_tests::{
    cluster::{Cluster, configure},
    daemon::folder,
    postgres::Postgres,
    process::Process,
    racks::host,
    sites::write_key,
};
use serde_json::json;
use tempfile::TempDir;

use super::Version;
use crate::{
    paging::incidents::FAST,
    paging::silence::Pager,
    probing::nginx::{NAME, Nginx},
};

const RACKS: u32 = 6;
const HOSTS_PER_RACK: u32 = 4;

/// The hosts with an agent.
pub const HOSTS: u32 = RACKS * HOSTS_PER_RACK;

/// The ports of two webhook receivers: one that always listens, and one that is mostly down.
pub const STEADY_PAGER: u16 = 9080;
pub const FLAKY_PAGER: u16 = 9081;

pub struct Fleet<'net> {
    pub cluster: &'net Cluster,
    pub database: Postgres<'net>,
    nginx: Nginx,
    agents: Vec<(String, Process)>,
    files: TempDir,
}

/// Returns the addresses in a rack, which are also the names of its hosts.
pub fn hosts_of(rack: u32) -> Vec<String> {
    (1..=HOSTS_PER_RACK).map(|nth| host(rack, nth)).collect()
}

impl<'net> Fleet<'net> {
    pub fn start(cluster: &'net Cluster) -> Self {
        let mut nginx = Nginx::new();
        nginx.install("any", "root", 10);
        nginx.start(&cluster.net, &[], "");
        let mut fleet = Self {
            cluster,
            database: Postgres::start(&cluster.net.fleet, "198.19.250.1"),
            nginx,
            agents: Vec::new(),
            files: folder(),
        };
        write_key(fleet.files.path());
        (0..RACKS).for_each(|rack| fleet.boot(&hosts_of(rack)));
        fleet
    }

    pub fn start_pager(&self, port: u16) -> Pager {
        Pager::start_at(&[0, 1, 2].map(|number| self.cluster.namespace(number)), port)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    fn boot(&mut self, hosts: &[String]) {
        for host in hosts {
            let config = json!({
                "keys": {"current": "key"}, "host": host, "monitors": self.cluster.addresses(),
                "socket": format!("{host}.sock"), "reflect": {"listen": [format!("{host}:4862")]},
            });
            let file = self.file(host);
            let mut agent = Version::Old.program();
            fs::write(&file, config.to_string()).unwrap();
            agent.args(["agent", "--config.file"]).arg(file);
            let agent = Process::start(&self.cluster.net.fleet, &mut agent);
            self.agents.push((host.clone(), agent));
        }
    }

    fn blackhole(&self, change: &str, hosts: &[String]) {
        for host in hosts {
            self.cluster.net.fleet.ip(&format!("route {change} blackhole {host} table local"));
        }
    }

    pub fn kill(&mut self, hosts: &[String]) {
        self.blackhole("add", hosts);
        self.agents.retain(|(host, _)| !hosts.contains(host));
    }

    pub fn revive(&mut self, hosts: &[String]) {
        self.blackhole("del", hosts);
        self.boot(hosts);
    }

    /// Has the old release run this program as the job `backup`.
    pub fn run_job(&self, program: &str) {
        let mut beat: Command = Version::Old.program();
        beat.args("beat --to 198.18.0.1 --job backup --key".split(' '));
        beat.arg(self.file("key")).args(["--", program]);
        let output = self.cluster.net.fleet.enter(|| beat.output()).unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert!(!log.contains("cannot report"), "{log}");
    }

    /// Returns what the rules of all monitors have done, sorted.
    pub fn actions(&self) -> Vec<String> {
        let text = fs::read_to_string(self.file("actions")).unwrap_or_default();
        let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
        // Whether the flaky pager gets this ticket depends on how long each monitor leads.
        lines.retain(|line| !line.contains("unwatched=notifications"));
        lines.sort();
        lines
    }

    /// Returns the configuration of a monitor.
    pub fn config(&self, number: usize) -> String {
        let targets = (0..RACKS).flat_map(|rack| {
            let labels = json!({"site": format!("s{}", rack % 2), "rack": format!("r{rack}")});
            let hosts = hosts_of(rack).into_iter();
            hosts.map(move |host| json!({"address": host, "labels": labels}))
        });
        let tls = json!({"ca_file": self.nginx.file("root.pem"), "server_name": NAME});
        let groups = json!([
            {"name": "web", "services": ["agent"], "targets": targets.collect::<Vec<_>>()},
            {"name": "shop", "probe": "http", "http": {"tls_config": tls}, "targets": ["198.19.200.1"]},
            // The monitors have no route to it.
            {"name": "lost", "targets": ["192.0.2.1"]},
        ]);
        let file = self.file("actions");
        let record = |text: &str| json!(["sh", "-c", format!("echo {text} >> {}", file.display())]);
        let page = record("$HEARTPROBE_ACTION $HEARTPROBE_SCOPE");
        let restart = record("restart $HEARTPROBE_TARGET");
        let webhook = |port: u16| json!({"url": format!("http://127.0.0.1:{port}/")});
        let actions = json!([
            {"name": "steady", "trigger": "incidents", "severities": ["critical", "warning"], "webhook": webhook(STEADY_PAGER)},
            {"name": "flaky", "trigger": "incidents", "severities": ["critical"], "webhook": webhook(FLAKY_PAGER)},
            {"name": "page", "trigger": "incidents", "severities": ["critical", "warning"], "command": {"start": page, "end": page}},
            {"name": "restart", "groups": ["web"], "states": ["dead"], "at_most": "100%", "command": {"start": restart}},
        ]);
        let mut rest = format!(
            "{FAST}keys: {{current: {}}}\ntopology: [site, rack]\nmesh: {{interval: 2s}}\n\
             jobs: [{{name: backup, every: 30d}}]\ngroups: {groups}\nactions: {actions}\n",
            self.file("key").display()
        );
        rest += "certificates: {warning_before: 14d}\n";
        rest += &self.database.section("fra", "");
        configure(number, &self.cluster.addresses(), &rest)
    }
}
