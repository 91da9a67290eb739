//! `heartprobe agent`.

use std::{path::PathBuf, process::ExitCode};

use heartprobe_http::bind::bind;
use heartprobe_os::{
    log, processes,
    program::{runtime, stop_signal},
    stdout,
};
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    agent::{Agent, trial},
    config,
};

/// Check local services, send their heartbeats, and answer pings
///
/// Each service has a check. While it passes, every monitor gets beats of the service. The agent itself sends beats as the
/// service named agent. It answers pings like heartprobe reflect. SIGHUP reloads the configuration, and an error in it changes
/// nothing; SIGTERM or SIGINT ends the agent.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe agent --check                 what the checks find, and whether the monitors know this host
  heartprobe agent --config.file ./agent.yml --web.listen-address 127.0.0.1:9865
  heartprobe agent --xdp eth0              answer pings inside the kernel")]
pub struct AgentArgs {
    /// The configuration, see docs/reference/agent.md
    #[arg(long = "config.file", value_name = "FILE", default_value = "/etc/heartprobe/agent.yml")]
    config: PathBuf,

    /// Address for metrics [default: none]
    #[arg(long = "web.listen-address", value_name = "ADDRESS:PORT")]
    listen: Option<String>,

    /// TLS and users of the web server, in the format of Prometheus, see docs/security.md
    #[arg(long = "web.config.file", value_name = "FILE", requires = "listen")]
    web_config: Option<PathBuf>,

    /// Also answer pings in the kernel at this interface (as root, or with CAP_NET_ADMIN, CAP_BPF and CAP_PERFMON); can be
    /// repeated
    #[arg(long, value_name = "INTERFACE")]
    xdp: Vec<String>,

    /// Run each check once, ask each monitor whether it knows this host and its services, and print the results. Exit with 1 if
    /// a check fails, or a monitor is not in DNS or does not know a service; a monitor that does not answer is only a warning
    #[arg(long)]
    check: bool,

    /// Options for the log.
    #[command(flatten)]
    pub log: log::LogOptions,
}

impl AgentArgs {
    /// Runs the command until it is stopped.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let runtime = runtime()?;
        let code = runtime.block_on(self.watch());
        // Lookups and file systems that hang are not waited for.
        runtime.shutdown_background();
        code
    }

    async fn watch(self) -> anyhow::Result<ExitCode> {
        let config = config::load(&self.config)?;
        if self.check {
            let trial = trial::run(config).await?;
            stdout::print(&trial)?;
            return Ok(ExitCode::from(u8::from(!trial.is_good())));
        }
        if !config.keyed {
            tracing::warn!(
                "no keys: this host answers pings from anyone, and anyone can send beats in its name; create a key with: \
                 heartprobe keygen"
            );
        }
        processes::adopt()?;
        let stop = stop_signal()?;
        let hangup = signal(SignalKind::hangup())?;
        let web = match &self.listen {
            Some(address) => {
                let access = heartprobe_http::server_config::follow(self.web_config, false, None)?;
                Some((bind(address).await?, access))
            }
            None => None,
        };
        let agent = Agent::start(config, self.config, self.xdp).await?;
        agent.run(stop, hangup, web).await?;
        Ok(ExitCode::SUCCESS)
    }
}
