//! A monitor of the simulated fleet: `heartprobe run` of this program, as a separate process in its namespace.

use std::{
    fs::File,
    io::{self, Write as _},
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Child, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use anyhow::Context as _;
use heartprobe_net::namespace::Namespace;
use heartprobe_os::clock;
use heartprobe_rig::monitor::{WEB, add_arguments, get, is_ready, poll, terminate};
use heartprobe_web::api::cluster::ClusterReport;
use probe_common::simulation::Simulation;
use rustix::fs::{MemfdFlags, memfd_create};

use super::{scrape::Scrape, storage::MemoryFolder};

/// How much longer to wait for a monitor that is slow to stop.
const PATIENCE: Duration = Duration::from_mins(1);

/// A running monitor, killed when this is dropped.
pub struct MonitorProcess<'a> {
    namespace: &'a Namespace,
    configuration: String,
    storage: MemoryFolder,
    child: Child,
}

impl<'a> MonitorProcess<'a> {
    /// Starts it. Its log goes to standard error.
    pub fn start(namespace: &'a Namespace, configuration: String) -> anyhow::Result<Self> {
        let storage = MemoryFolder::new().context("making a folder in memory")?;
        let child = Self::spawn(namespace, &configuration, &storage)?;
        Ok(Self { namespace, configuration, storage, child })
    }

    /// Kills it, and starts it again with what it has saved.
    pub fn restart(&mut self) -> anyhow::Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        self.child = Self::spawn(self.namespace, &self.configuration, &self.storage)?;
        Ok(())
    }

    fn spawn(
        namespace: &Namespace,
        configuration: &str,
        storage: &MemoryFolder,
    ) -> anyhow::Result<Child> {
        // A file in memory, which nobody has to remove.
        let mut file = File::from(memfd_create("heartprobe.yml", MemfdFlags::CLOEXEC)?);
        file.write_all(configuration.as_bytes())?;
        let mut command = namespace.command("/proc/self/exe")?;
        let config = Path::new("/proc/self/fd/0");
        let storage = storage.path();
        add_arguments(&mut command, config, Some(Path::new(&storage)));
        command
            .arg0("heartprobe")
            .args(["--web.listen-address", &WEB.to_string()])
            .stdin(Stdio::from(file))
            .stdout(Stdio::null())
            // Ctrl-C is only for the simulator, which stops the monitor after the last scrape.
            .process_group(0);
        command.spawn().context("starting the monitor")
    }

    /// Returns its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns how it ended, if it did, which happens only after an error.
    pub fn ended(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    /// Returns whether it probes the fleet, and is connected with all others if it has any.
    pub fn is_ready(&self, has_others: bool) -> bool {
        let is_connected = || {
            let report = get(self.namespace, "/api/v1/cluster").ok()?;
            let report: ClusterReport = serde_json::from_reader(report).ok()?;
            Some(report.members.iter().all(|member| member.heard))
        };
        is_ready(self.namespace) && (!has_others || is_connected() == Some(true))
    }

    /// Adds its metrics to those of the others.
    pub fn scrape(&self, fleet: &Simulation, into: &mut Scrape) -> anyhow::Result<()> {
        get(self.namespace, "/metrics")
            .and_then(|text| into.read(fleet, text))
            .context("reading a monitor's metrics")?;
        into.between[1] = clock::monotonic().0;
        Ok(())
    }

    /// Stops it, and returns how long that took; `None` if it had to be killed.
    pub fn stop(mut self) -> io::Result<Option<Duration>> {
        let began = Instant::now();
        let has_ended =
            terminate(&mut self.child)? || poll(PATIENCE, || self.child.try_wait().ok()?).is_some();
        Ok(has_ended.then(|| began.elapsed()))
    }
}

impl Drop for MonitorProcess<'_> {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
