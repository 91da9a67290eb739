//! A monitor of the simulated fleet: `heartprobe run` of this program, as a separate process in its namespace.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Write as _},
    net::{Ipv4Addr, SocketAddr, TcpStream},
    os::unix::process::CommandExt as _,
    process::{Child, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use anyhow::Context as _;
use heartprobe_net::namespace::Namespace;
use heartprobe_os::clock;
use heartprobe_web::api::cluster::ClusterReport;
use probe_common::simulation::Simulation;
use rustix::{
    fs::{MemfdFlags, memfd_create},
    process::{Pid, Signal, kill_process},
};

use super::{scrape::Scrape, storage::MemoryFolder};

/// The address of its metrics, in its namespace.
const WEB: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 9862);

/// A monitor that does not answer for this long hangs.
const HANGS_AFTER: Duration = Duration::from_secs(30);

/// How long it may take to stop.
const GRACE: Duration = Duration::from_secs(5);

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
        Ok(Self {
            namespace,
            configuration,
            storage,
            child,
        })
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
        command
            .arg0("heartprobe")
            .args(["run", "--config.file", "/proc/self/fd/0"])
            .args(["--web.listen-address", &WEB.to_string()])
            .args(["--storage.path", &storage.path()])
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
            let report = self.get("/api/v1/cluster").ok()?;
            let report: ClusterReport = serde_json::from_reader(report).ok()?;
            Some(report.members.iter().all(|member| member.heard))
        };
        self.get("/-/ready").is_ok() && (!has_others || is_connected() == Some(true))
    }

    /// Adds its metrics to those of the others.
    pub fn scrape(&self, fleet: &Simulation, into: &mut Scrape) -> anyhow::Result<()> {
        self.get("/metrics")
            .and_then(|text| into.read(fleet, text))
            .context("reading a monitor's metrics")?;
        into.between[1] = clock::monotonic().0;
        Ok(())
    }

    /// Requests a page.
    fn get(&self, path: &str) -> io::Result<impl BufRead> {
        let mut stream = self
            .namespace
            .enter(|| TcpStream::connect_timeout(&WEB, HANGS_AFTER))?;
        stream.set_read_timeout(Some(HANGS_AFTER))?;
        // Version 1.0: the server closes the connection at the end, and sends no chunks.
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n")?;
        let mut page = BufReader::with_capacity(1 << 18, stream);
        let mut line = String::new();
        page.read_line(&mut line)?;
        if line.split(' ').nth(1) != Some("200") {
            return Err(io::Error::other(format!("{path}: {}", line.trim_end())));
        }
        while !line.trim_end().is_empty() {
            line.clear();
            page.read_line(&mut line)?;
        }
        Ok(page)
    }

    /// Stops it, and waits for its end.
    pub fn stop(mut self) -> anyhow::Result<()> {
        kill_process(Pid::from_child(&self.child), Signal::TERM)?;
        let until = Instant::now() + GRACE;
        while self.ended()?.is_none() {
            anyhow::ensure!(Instant::now() < until, "the monitor did not stop");
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }
}

impl Drop for MonitorProcess<'_> {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
