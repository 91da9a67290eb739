//! A host in its own namespace, with the application and a real agent.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use rustix::process::Signal;

use super::{
    ShopPlan,
    application::{Application, Mode},
    files::{Files, address},
    guide,
    manager::Manager,
};
use crate::{
    agent::RUN,
    net::{Namespace, WIRE},
    process::Process,
};

/// The bridge that joins all machines.
pub const SWITCH: &str = "switch";

/// The monitor's address in the guide.
pub const MONITOR: &str = "192.0.2.5";

/// Returns a new machine at the switch. It has no route beyond that.
pub fn plug_in(lan: &Namespace, name: &str, address: &str) -> Namespace {
    let machine = lan.attach(name);
    lan.ip(&format!("link set {name} master {SWITCH}"));
    machine.ip(&format!("addr add {address}/24 dev {WIRE}"));
    machine
}

/// The port of the log server, on the switch.
pub const LOG_PORT: u16 = 5140;

/// One of the guide's hosts.
#[derive(Debug)]
pub struct WebHost {
    name: &'static str,
    pub(super) application: Application,
    pub(super) manager: Manager,
    agent: Option<Process>,
    ships_logs: bool,
    namespace: Namespace,
    lan: Namespace,
    files: Arc<Files>,
}

impl WebHost {
    pub(super) fn start(
        name: &'static str,
        lan: &Namespace,
        files: &Arc<Files>,
        plan: &ShopPlan,
    ) -> Self {
        let namespace = plug_in(lan, name, &address(name));
        let application = Application::start(&namespace, plan.work());
        let mut host = Self {
            name,
            manager: Manager::start(&namespace, &application, files),
            application,
            ships_logs: plan.ships_logs,
            agent: None,
            namespace,
            lan: lan.clone(),
            files: files.clone(),
        };
        host.start_agent("");
        host
    }

    /// Starts the agent, with further keys for its service.
    pub fn start_agent(&mut self, keys: &str) {
        let name = self.name;
        let config = guide::block("services", "monitors:");
        let logs = format!("  - {{name: logship, check: {{tcp: '192.0.2.1:{LOG_PORT}'}}}}\n");
        let logs = if self.ships_logs { &logs } else { "" };
        let config = format!("{config}{keys}{logs}host: {name}\nsocket: {name}.sock\n");
        let file = self.files.write(&format!("{name}.yml"), &config);
        let mut agent = self.files.command("heartprobe-agent");
        agent.args(["agent", "--config.file"]).arg(file);
        self.agent = Some(Process::start(&self.namespace, &mut agent));
    }

    /// Stops the agent as systemd does, so that it announces a restart.
    pub fn stop_agent(&mut self) {
        if let Some(mut agent) = self.agent.take() {
            agent.signal(Signal::TERM);
            agent.exit(RUN);
        }
    }

    /// Closes the application's port for this time.
    pub fn crash(&self, start_time: Duration) {
        self.application.set(Mode::Starting(Instant::now() + start_time));
    }

    /// Makes the host silent.
    pub fn power_off(&mut self) {
        self.lan.ip(&format!("link set {} nomaster", self.name));
        self.agent = None;
    }

    /// Drops the packets to the monitor, or lets them pass again.
    pub fn block_monitor(&self, is_blocked: bool) {
        let change = if is_blocked { "add" } else { "del" };
        self.namespace.ip(&format!("route {change} blackhole {MONITOR}"));
    }

    /// Starts the agent at once, and the application after this time.
    pub fn boot(&mut self, start_time: Duration) {
        self.crash(start_time);
        self.lan.ip(&format!("link set {} master {SWITCH}", self.name));
        self.start_agent("");
    }

    /// Runs the guide's cron job, and returns whether `guard` let it.
    pub fn runs_job(&self) -> bool {
        let line = self.files.relocate(&guide::block("services", " guard "));
        let command = line.splitn(6, ' ').last().unwrap_or_default();
        let command = command.replace(" guard ", &format!(" guard --socket {}.sock ", self.name));
        let output = self.files.command("sh").args(["-c", &command]).output().expect("sh runs");
        assert!(matches!(output.status.code(), Some(0 | 75)), "{output:?}");
        !output.stdout.is_empty()
    }
}
