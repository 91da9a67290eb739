//! The set-up of `docs/guides/services.md`: six hosts with real agents, a monitor, load balancers
//! and their clients. All balancers share the hosts, so they meet the same faults and restarts.

mod application;
mod balancers;
mod events;
mod files;
pub mod guide;
mod host;
mod load;
mod manager;
mod plan;

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use rustix::process::Signal;

pub use self::{
    application::Mode, balancers::Balancer, events::ShopEvent, files::HOSTS, host::WebHost,
    load::RequestCount, plan::ShopPlan,
};
use self::{
    files::Files,
    host::{LOG_PORT, MONITOR, SWITCH, plug_in},
    load::Load,
    plan::RACK_SWITCH,
};
use crate::{
    agent::RUN,
    http,
    net::Namespace,
    process::{Process, eventually},
    worker::{NAP, Worker, locked},
};

/// The manual says that rules wait for about 17 s after the monitor's start.
const WARM_UP: Duration = Duration::from_secs(17);

const PAGER: &str = r#"
  - name: pager
    trigger: incidents
    severities: [critical]
    command: {start: [sh, -c, '$HEARTPROBE_UPDATE || echo "$HEARTPROBE_SUMMARY" >>pages']}
"#;

/// A running shop, which is gone when this is dropped.
#[derive(Debug)]
pub struct Shop {
    loads: Vec<Load>,
    workers: Vec<Worker>,
    ever_drained: Arc<Mutex<BTreeSet<String>>>,
    monitor: Option<Process>,
    monitor_machine: Namespace,
    log_server: Option<Worker>,
    rack_switch: Option<Namespace>,
    /// From `web-1` on.
    pub hosts: Vec<WebHost>,
    files: Arc<Files>,
}

impl Shop {
    /// Starts everything. Each balancer gets the plan's requests.
    pub fn start(plan: &ShopPlan, balancers: &[Balancer]) -> Self {
        let lan = Namespace::new();
        let files = Arc::new(Files::new());
        lan.ip(&format!("link add {SWITCH} up address 02:00:00:00:00:01 type bridge"));
        lan.ip(&format!("addr add 192.0.2.1/24 dev {SWITCH}"));
        let monitor_machine = plug_in(&lan, "mon-1", MONITOR);
        let log_server =
            plan.ships_logs.then(|| http::serve(&lan, ([192, 0, 2, 1], LOG_PORT).into(), drop));
        let hosts = plan.hosts().iter();
        let hosts = hosts.map(|name| WebHost::start(name, &lan, &files, plan)).collect();
        let rack_switch = plan.has_rack.then(|| plug_in(&lan, "switch-b", RACK_SWITCH));
        let nginx = guide::block("actions", "template: nginx").replace("actions:\n", "");
        files.write("heartprobe.yml", &(plan.config() + &nginx + PAGER));
        let mut shop = Self {
            loads: Vec::new(),
            workers: Vec::new(),
            ever_drained: Arc::default(),
            monitor: None,
            monitor_machine,
            log_server,
            rack_switch,
            hosts,
            files,
        };
        shop.restart_monitor();
        shop.until("the rules run", |shop| shop.files.path("upstreams.conf").exists());
        let started = balancers.iter().map(|balancer| balancer.start(&lan, &shop.files, plan));
        shop.workers.extend(started);
        thread::sleep(WARM_UP);
        shop.until("all services are up", |shop| {
            shop.status().contains(&format!("{} up", plan.services()))
        });
        shop.watch_haproxy();
        shop.loads = balancers
            .iter()
            .map(|balancer| Load::start(&lan, balancer.front(), plan.requests_per_second()))
            .collect();
        shop
    }

    /// Starts the monitor, after it has stopped a running one as systemd does.
    fn restart_monitor(&mut self) {
        if let Some(mut monitor) = self.monitor.take() {
            monitor.signal(Signal::TERM);
            monitor.exit(RUN);
        }
        let mut run = self.files.command("heartprobe");
        run.args("run --config.file heartprobe.yml --storage.path storage".split(' '));
        self.monitor = Some(Process::start(&self.monitor_machine, &mut run));
    }

    /// Reloads the monitor with a key that no host has, or with the right one again.
    pub fn use_wrong_key(&self, is_wrong: bool) {
        let mut keys = ["current: key", "current: wrong-key"];
        keys.rotate_left(usize::from(!is_wrong));
        let config = self.files.read("heartprobe.yml").replace(keys[0], keys[1]);
        self.files.write("wrong-key", &"8".repeat(32));
        self.files.write("heartprobe.yml", &config);
        self.monitor.as_ref().expect("it runs").signal(Signal::HUP);
    }

    fn watch_haproxy(&mut self) {
        let socket = self.files.path("Haproxy.sock");
        let ever = self.ever_drained.clone();
        self.workers.push(Worker::repeat(move || {
            locked(&ever).extend(balancers::drained(&socket).unwrap_or_default());
            thread::sleep(10 * NAP);
        }));
    }

    /// Waits for a condition; panics with the monitor's log if it does not come true.
    #[track_caller]
    pub fn until(&self, what: &str, condition: impl Fn(&Self) -> bool) {
        let holds = eventually(Duration::from_mins(3), || condition(self));
        assert!(holds, "not seen: {what}\n{}", self.log());
    }

    /// Returns the monitor's log.
    pub fn log(&self) -> String {
        self.monitor.as_ref().map_or_default(Process::stderr)
    }

    /// Runs a script on the monitor's machine, and returns its output.
    pub fn run_on_monitor(&self, script: &str) -> String {
        let mut shell = self.files.command("sh");
        let output = self.monitor_machine.enter(|| shell.args(["-c", script]).output());
        let output = output.expect("sh runs");
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Sets what the application of a host does.
    pub fn set(&self, host: usize, mode: Mode) {
        self.hosts[host].application.set(mode);
    }

    /// Returns the output of `heartprobe status`.
    pub fn status(&self) -> String {
        self.run_on_monitor("heartprobe status || true")
    }

    /// Returns the hosts that HAProxy keeps out of service because of the monitor.
    pub fn drained(&self) -> Vec<String> {
        let drained = balancers::drained(&self.files.path("Haproxy.sock"));
        Vec::from_iter(drained.expect("HAProxy answers"))
    }

    /// Returns the hosts that are [drained](Self::drained), or fail HAProxy's own check.
    pub fn out_of_service(&self) -> Vec<String> {
        let out = balancers::out_of_service(&self.files.path("Haproxy.sock"));
        Vec::from_iter(out.expect("HAProxy answers"))
    }

    /// Returns whether the file for nginx has all hosts in service.
    pub fn nginx_has_all_hosts(&self) -> bool {
        let upstreams = self.files.read("upstreams.conf");
        upstreams.matches(":8080;").count() == self.hosts.len()
    }

    /// Returns the hosts that were [drained](Self::drained) at any time.
    pub fn ever_drained(&self) -> Vec<String> {
        locked(&self.ever_drained).iter().cloned().collect()
    }

    /// Returns a host's name for each restart by the rule or by its agent.
    pub fn restarted(&self) -> Vec<&'static str> {
        let restarts = HOSTS.into_iter().zip(&self.hosts).flat_map(|(name, host)| {
            let all = host.manager.restarts().into_iter();
            all.filter(|by| by != "deploy").map(move |_| name)
        });
        restarts.collect()
    }

    /// Returns the summary of each page.
    pub fn pages(&self) -> Vec<String> {
        self.files.read("pages").lines().map(str::to_owned).collect()
    }

    /// Stops the clients, and returns the count of each balancer.
    pub fn count_requests(&mut self) -> Vec<RequestCount> {
        thread::scope(|scope| {
            let loads = self.loads.drain(..);
            let counts: Vec<_> = loads.map(|load| scope.spawn(|| load.finish())).collect();
            counts
                .into_iter()
                .map(|thread| thread.join().expect("counting does not panic"))
                .collect()
        })
    }
}
