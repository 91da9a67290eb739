//! An agent on the fleet's side of the wire, a service that it checks, and a monitor that expects both.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use tempfile::TempDir;

use crate::{
    config::{after, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    process::{Process, poll},
};

/// The fleet's end of the wire, where the agent answers.
pub const HOST: &str = "198.18.0.2";

/// The monitor.
pub const MONITOR: &str = "198.18.0.1";

/// The session timeout of all services.
pub const SESSION: Duration = Duration::from_secs(1);

/// How often the agent checks a service, and lets it beat.
pub const CHECK: Duration = Duration::from_millis(200);

/// What a program takes to start and to end.
pub const RUN: Duration = Duration::from_secs(20);

/// Returns a monitor that pings the host and expects these services of it.
pub fn monitor<'net>(net: &'net Net, services: &str) -> Daemon<'net> {
    monitor_with(net, services, "1s")
}

/// The same, where sessions have another timeout.
pub fn monitor_with<'net>(net: &'net Net, services: &str, session: &str) -> Daemon<'net> {
    let settings = format!("session_timeout: {session}, services: [{services}], late_after:");
    let config = fleet(&[HOST]).replace("late_after:", &settings);
    Daemon::run(&net.monitor, &config)
}

/// A running agent, killed when this is dropped.
#[derive(Debug)]
pub struct Agent {
    /// Its process.
    pub process: Process,
    folder: TempDir,
}

impl Agent {
    /// Starts it with this in its configuration, beside what all have.
    pub fn start(net: &Net, config: &str) -> Self {
        Self::start_with(net, config, &[])
    }

    /// Returns the same with these arguments.
    pub fn start_with(net: &Net, config: &str, arguments: &[&str]) -> Self {
        Self::start_in(folder(), net, config, arguments)
    }

    fn start_in(folder: TempDir, net: &Net, config: &str, arguments: &[&str]) -> Self {
        let file = folder.path().join("agent.yml");
        let config = format!(
            "host: {HOST}\nmonitors: [{MONITOR}]\nbeat_interval: 200ms\nsession_timeout: 1s\nsocket: agent.sock\n{config}\n"
        );
        fs::write(&file, config).expect("the folder is ours");
        let mut command = heartprobe();
        command.arg("agent").args(arguments);
        command.arg("--config.file").arg(&file);
        let process = Process::start(&net.fleet, &mut command);
        Self { process, folder }
    }

    /// Kills it, and starts it again with this configuration.
    #[must_use]
    pub fn restart(self, net: &Net, config: &str) -> Self {
        drop(self.process);
        Self::start_in(self.folder, net, config, &[])
    }

    /// Returns where it answers local programs.
    pub fn socket(&self) -> PathBuf {
        self.folder.path().join("agent.sock")
    }

    /// Waits until it has logged this.
    pub fn until_logged(&self, text: &str) {
        let said = poll(after(8), || self.process.stderr().contains(text).then_some(()));
        assert!(said.is_some(), "not logged: {text}\n{}", self.process.stderr());
    }
}

/// Something that runs until it is killed, and its process id in a file.
#[derive(Debug)]
pub struct Work {
    /// Its process.
    pub process: Process,
    pid_file: PathBuf,
}

impl Work {
    /// Starts it.
    pub fn start(net: &Net, folder: &Path) -> Self {
        let process = Process::start(&net.fleet, Command::new("sleep").arg("1000"));
        let pid_file = folder.join("work.pid");
        fs::write(&pid_file, format!("{}\n", process.id())).expect("the folder is ours");
        Self { process, pid_file }
    }

    /// Returns the agent's service `work`, which is checked by this file.
    pub fn check(&self) -> String {
        format!(
            "services: [{{name: work, check: {{pid_file: {}}}, interval: 200ms, timeout: 1s}}]",
            self.pid_file.display()
        )
    }
}

/// Waits until the host and these services of it are up.
pub fn until_up(daemon: &Daemon<'_>, services: &[&str], agent: &Agent) {
    let up = poll(after(8), || {
        let scrape = daemon.scrape();
        let all =
            services.iter().all(|service| scrape.service_state(HOST, service) == Some(State::Up));
        (all && scrape.state(HOST) == Some(State::Up)).then_some(())
    });
    assert!(up.is_some(), "{}\n{}", daemon.log(), agent.process.stderr());
}
