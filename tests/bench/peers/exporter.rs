//! What the two exporters have in common: programs that run until they are ended, and serve metrics.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    process::Command,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    http,
    process::{Process, poll},
};
use tempfile::NamedTempFile;

use crate::{
    cost,
    fleet::Fleet,
    line::{Line, period},
};

/// Until its web server answers.
const START: Duration = Duration::from_secs(30);

/// A running exporter.
pub struct Exporter {
    process: Process,
    pub at: SocketAddr,
}

impl Exporter {
    /// Starts it with this configuration and waits until it serves.
    pub fn start(fleet: &Fleet, program: &str, config: &str, port: u16) -> Result<Self, String> {
        let at = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let file = NamedTempFile::new().expect("room for a file");
        fs::write(file.path(), config).expect("room for a file");
        let mut command = Command::new(program);
        command
            .arg(format!("--config.file={}", file.path().display()))
            .arg(format!("--web.listen-address={at}"));
        let process = Process::start(&fleet.net.monitor, &mut command);
        let exporter = Self { process, at };
        let serves = || http::get(&fleet.net.monitor, at, "/metrics").ok();
        if poll(START, serves).is_none() {
            let said = super::last_line(&exporter.process.stderr());
            return Err(format!("it does not serve: {said}"));
        }
        Ok(exporter)
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// Watches it for `window`; `counts` tells what was sent and what was answered so far.
    pub fn watch(
        &self,
        name: &'static str,
        targets: u32,
        window: Duration,
        counts: impl Fn() -> (f64, f64),
    ) -> Line {
        let before = (Instant::now(), counts());
        let cost = cost::over(window, &[self.id()]);
        let after = (Instant::now(), counts());
        // Between the counts lies a little more than the window.
        let share = cost.seconds / (after.0 - before.0).as_secs_f64();
        let pings = (after.1.0 - before.1.0) * share;
        let answered = (after.1.1 - before.1.1) * share;
        Line {
            name,
            targets,
            each: period(1.0),
            pings,
            lost: (pings - answered).max(0.0),
            own: cost.own(),
            machine: cost.machine,
            seconds: cost.seconds,
        }
    }
}
