//! `heartprobe demo`: the monitor of `heartprobe run` and a simulated fleet, in one process.

mod beats;
mod config;
mod fleet;
mod hosts;
mod mesh;
mod monitor;
mod network;
#[cfg(test)]
mod picture;
mod plain;
mod story;

use std::{
    env,
    io::{self, IsTerminal as _},
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use heartprobe_http::{
    HttpClient,
    bind::{BindError, bind},
};
use heartprobe_os::{
    log,
    program::{runtime, stop_signal},
    stdout,
};
use heartprobe_values::duration::parse as parse_duration;
use probe_common::siphash::Key;
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
    time::sleep,
};

use self::{hosts::HostsThread, network::DemoNetwork, story::Story};
use super::{
    api::ApiClient,
    run::{MonitorThread, StorageFolder},
    top::{self, TopMode},
};

/// Watch the monitor at work on 2,000 simulated hosts
///
/// Runs the real monitor with temporary storage, and serves its web UI and metrics. The hosts get a
/// signed UDP ping every second. Within two minutes a rack fails, a site is rerouted, a host
/// reboots, a service hangs and is restarted, a host is overloaded, a rack is cut off, and a backup
/// fails.
///
/// As root, eBPF times the replies on a private veth pair. Otherwise sockets do, on loopback
/// addresses. No packet leaves the machine. Press ? for the keys, and q to quit.
#[derive(Debug, clap::Args)]
pub struct DemoArgs {
    /// Address for the web UI and metrics; if the port is in use, another one is chosen
    #[arg(
        long = "web.listen-address",
        value_name = "ADDRESS:PORT",
        default_value = "127.0.0.1:9862"
    )]
    listen: String,

    /// Quit after this time
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    duration: Option<Duration>,
}

impl DemoArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        if env::var_os("RUST_LOG").is_none() {
            log::mute();
        }
        runtime()?.block_on(self.demo())?;
        Ok(ExitCode::SUCCESS)
    }

    async fn demo(self) -> anyhow::Result<()> {
        let mut stop = stop_signal()?;
        let mut hangup = signal(SignalKind::hangup())?;
        let listener = match bind(&self.listen).await {
            Err(BindError::InUse(_)) => bind("127.0.0.1:0").await?,
            bound => bound?,
        };
        let url = format!("http://{}", listener.local_addr()?);
        stdout::line(format_args!("page: {url}/\nmetrics: {url}/metrics"))?;
        let mut demo = Demo::start(listener)?;
        tokio::select! {
            () = demo.begin_story() => {}
            _ = stop.recv() => return demo.stop(),
        }
        let end = async {
            tokio::select! {
                _ = stop.recv() => {}
                _ = hangup.recv() => {}
                () = sleep(self.duration.unwrap_or(Duration::MAX)) => {}
                () = demo.monitor.ended() => {}
                () = demo.hosts.ended() => {}
            }
        };
        let api = ApiClient::new(HttpClient::default(), &url);
        let shown = if io::stdout().is_terminal() {
            top::show(api, TopMode::Fleet, end).await
        } else {
            tokio::select! {
                printed = plain::print(&api, &demo.story) => printed,
                () = end => Ok(()),
            }
        };
        // If the monitor has failed, its error explains the other one.
        demo.stop().and(shown)
    }
}

/// A running monitor with its hosts.
struct Demo {
    story: Arc<Story>,
    monitor: MonitorThread,
    hosts: HostsThread,
    _network: DemoNetwork,
    _storage: StorageFolder,
}

impl Demo {
    fn start(listener: TcpListener) -> anyhow::Result<Self> {
        let storage = StorageFolder::temporary()?;
        let story = Arc::new(Story::new(storage.path.clone()));
        let key = rand::random();
        let network = DemoNetwork::create();
        let (socket, addresses) = network.open().context("opening the hosts' UDP socket")?;
        let config = config::write_config(&storage.path, &addresses, key)
            .with_context(|| format!("writing to {}", storage.path.display()))?;
        let hosts = HostsThread::start(socket, addresses, Key::from_bytes(key), story.clone())
            .context("starting the simulated hosts")?;
        let listener = listener.into_std()?;
        let monitor = monitor::start(&network, &config, &storage.path, listener, story.clone())
            .context("starting the monitor")?;
        Ok(Self { story, monitor, hosts, _network: network, _storage: storage })
    }

    /// Waits for the monitor first, so that a slow start skips no part of the story.
    async fn begin_story(&mut self) {
        monitor::ready(&mut self.monitor).await;
        self.story.begin();
    }

    fn stop(self) -> anyhow::Result<()> {
        let monitor = self.monitor.stop();
        monitor.and(self.hosts.stop().context("simulating the hosts"))
    }
}
