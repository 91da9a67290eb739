//! `heartprobe run`.

mod embedded;
mod given_flags;
mod hosts;
#[cfg(test)]
mod picture;
mod storage;
mod summary;
mod tally;
mod terminal;

use std::{
    ffi::OsString,
    fs,
    io::{self, IsTerminal as _},
    net::SocketAddr,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    time::Instant,
};

use anyhow::Context;
use clap::{Args as _, FromArgMatches as _};
use heartprobe_agent::status::host_name;
use heartprobe_config::{self as config, Config};
use heartprobe_daemon::Daemon;
use heartprobe_feature::Features;
use heartprobe_history as history;
use heartprobe_history::{History, HistoryFolder};
use heartprobe_http::{server_config, server_names::ServerNames};
use heartprobe_incidents::text::Locale;
use heartprobe_live::{exposition::Exporter, snapshot::Live};
use heartprobe_os::{
    log, open_files, processes,
    program::{runtime, stop_signal},
    stdout,
    supervisor::{self, Duty},
    systemd,
    systemd::notify,
    threads,
};
use heartprobe_pipeline as monitor;
use heartprobe_pipeline::{SavedState, StateFiles};
use heartprobe_values::size;
use heartprobe_verdicts::verdict::State;
use heartprobe_web::{self as web, ExternalLink, Web};
use jiff::tz::TimeZone;
use sd_notify::NotifyState;
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
    sync::{mpsc, oneshot},
    task::JoinSet,
};

pub use self::{
    embedded::{Embedding, MonitorThread},
    storage::StorageFolder,
};
use self::{
    given_flags::GivenFlags,
    hosts::{HostArgs, HostConfig},
};
use crate::features::{self, FeatureFlags};

const DEFAULT_LISTEN: &str = "127.0.0.1:9862";

/// Probe the given hosts or the configured fleet, and serve the web UI and Prometheus metrics
///
/// With HOST or --file, a terminal shows each host's round-trip time, jitter and loss, and a summary
/// after q or Ctrl-C. Otherwise, or with --log.level or --log.format, changes are logged.
///
/// As root, or with CAP_NET_ADMIN, CAP_BPF and CAP_PERFMON, replies are timed by eBPF, and otherwise by sockets.
/// SIGHUP or POST /-/reload reloads the configuration; SIGTERM or SIGINT ends it. With HOST, it
/// also ends when its terminal closes.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe run 192.0.2.0/28 db-1.example.org https://www.example.org/
  heartprobe run -i 200ms --tcp db-1.example.org:5432
  heartprobe run -c 5 --file hosts.txt
  heartprobe run
  heartprobe run --config.file ./heartprobe.yml --web.listen-address 0.0.0.0:9862")]
pub struct RunArgs {
    // It must be first, because each field removes its flag from the matches.
    #[command(flatten)]
    given: GivenFlags,

    #[command(flatten)]
    hosts: HostArgs,

    /// The configuration, see docs/reference/configuration.md
    #[arg(
        long = "config.file",
        value_name = "FILE",
        default_value = config::DEFAULT_FILE
    )]
    config: PathBuf,

    /// The content of `config`, if this process wrote that file. Only a reload then parses it.
    #[arg(skip)]
    written_config: Option<Box<Config>>,

    /// How many lines of `--file` have a host that is not pinged.
    #[arg(skip)]
    skipped_hosts: usize,

    /// Address for the web UI and Prometheus metrics
    #[arg(
        long = "web.listen-address",
        value_name = "ADDRESS:PORT",
        default_value = DEFAULT_LISTEN
    )]
    listen: String,

    /// The address at which people reach the web UI, for the links in alerts. The monitor also
    /// accepts its name from browsers and proxies [default: the listen address, with this host's
    /// name in place of a wildcard]
    #[arg(long = "web.external-url", value_name = "URL", value_parser = parse_external_url)]
    external_url: Option<String>,

    /// TLS and users of the web server, in the format of Prometheus, see docs/security.md
    #[arg(long = "web.config.file", value_name = "FILE")]
    web_config: Option<PathBuf>,

    /// Allow every client with read access to make changes, such as maintenance [default: only operators, or without users
    /// root, the monitor's user and its group on this machine]
    #[arg(long = "web.enable-lifecycle")]
    allows_changes: bool,

    /// A link on the web UI, with {group} and {target} for the host, see docs/operating.md; can be repeated
    #[arg(long = "web.external-links", value_name = "NAME=URL")]
    links: Vec<ExternalLink>,

    /// The name of this monitor in cluster.monitors [default: the one with this host's name]
    #[arg(long = "cluster.name", value_name = "NAME")]
    cluster_name: Option<String>,

    /// Folder for persistent state: verdicts, history, maintenance and actions [default: /var/lib/heartprobe, or a temporary
    /// folder with HOST or if another monitor uses that]
    #[arg(long = "storage.path", value_name = "FOLDER")]
    storage: Option<PathBuf>,

    /// Maximum size of the event history; the oldest events are removed first
    #[arg(long = "storage.retention.size", value_name = "SIZE", default_value = "100MB", value_parser = size::parse)]
    retention: u64,

    #[command(flatten)]
    features: FeatureFlags,

    /// Options for the log.
    #[command(flatten)]
    pub log: log::LogOptions,
}

impl RunArgs {
    /// Parses the arguments that follow `heartprobe run`.
    pub fn from_words<T: Into<OsString> + Clone>(
        words: impl IntoIterator<Item = T>,
    ) -> Result<Self, clap::Error> {
        let command = Self::augment_args(clap::Command::new("run")).no_binary_name(true);
        Self::from_arg_matches(&command.try_get_matches_from(words)?)
    }

    /// Runs the command until it is stopped.
    pub fn run(mut self) -> anyhow::Result<ExitCode> {
        if self.hosts.is_empty() {
            self.hosts.refuse_flags()?;
            return self.run_with(None);
        }
        let wants_log = self.given.has_prefix::<Self>("log.");
        // The screen is a client of the API, and has no password or certificate.
        let has_screen = self.web_config.is_none()
            && !wants_log
            && terminal::is_available(self.hosts.reads_stdin());
        let has_count = self.hosts.count.is_some();
        if has_screen && io::stderr().is_terminal() || has_count && !wants_log {
            terminal::hold_log();
        }
        let _folder = self.write_config(has_screen)?;
        if has_screen || has_count {
            runtime()?.block_on(terminal::run(self, has_screen))
        } else {
            self.run_with(None)
        }
    }

    /// Returns whether the verdicts may be scraped or stored. A terminal must not change those.
    fn has_other_readers(&self) -> bool {
        self.given.has_prefix::<Self>("web.") || self.given.has_prefix::<Self>("storage.")
    }

    /// Writes the configuration of the given hosts into a folder, which must outlive the monitor.
    fn write_config(&mut self, has_screen: bool) -> anyhow::Result<StorageFolder> {
        let HostConfig { config, text, skipped } =
            self.hosts.config(has_screen && !self.has_other_readers())?;
        let folder = StorageFolder::temporary()?;
        self.config = folder.path.join("heartprobe.yml");
        fs::write(&self.config, text)
            .with_context(|| format!("writing {}", self.config.display()))?;
        self.storage.get_or_insert_with(|| folder.path.clone());
        self.written_config = Some(Box::new(config));
        self.skipped_hosts = skipped;
        Ok(folder)
    }

    /// Returns the configuration with which the monitor starts.
    fn take_config(&mut self) -> Result<Config, config::Errors> {
        match self.written_config.take() {
            Some(config) => Ok(*config),
            None => features::load_config(&self.config),
        }
    }

    /// Runs the monitor in the calling thread's network namespace until it is stopped.
    pub fn run_with(self, embedding: Option<Embedding>) -> anyhow::Result<ExitCode> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .on_thread_start(threads::yield_to_probers)
            .build()
            .context("starting the event loop")?;
        let code = runtime.block_on(self.probe(embedding));
        // Lookups and files that hang are not waited for.
        runtime.shutdown_background();
        code
    }

    async fn probe(mut self, embedding: Option<Embedding>) -> anyhow::Result<ExitCode> {
        if let Err(error) = open_files::raise_limit() {
            tracing::warn!("cannot raise the limit of open files: {error}");
        }
        processes::adopt()?;
        let prints_url = !self.hosts.is_empty() && embedding.is_none();
        let (mut stop, listener, features) = match embedding {
            Some(given) => (given.stop, Some(given.listener), given.features),
            None => (stop_signal()?, None, features::all()),
        };
        let mut hangup = signal(SignalKind::hangup())?;
        // A one-line run must not go on unseen when its terminal closes. `nohup` has no terminal.
        let ends_with_terminal = !self.hosts.is_empty() && io::stdout().is_terminal();
        let mut terminal_closed = signal(SignalKind::hangup())?;
        let config = self.take_config()?;
        let names = ServerNames::new(&host_name(), self.external_url.as_deref());
        let access =
            server_config::follow(self.web_config.clone(), self.allows_changes, Some(names))?;
        let listener = match listener {
            Some(listener) => listener.map(TcpListener::from_std).transpose()?,
            None => Some(heartprobe_http::bind::bind(&self.listen).await?),
        };
        let address = listener.as_ref().map(TcpListener::local_addr).transpose()?;
        let (starting, started) = oneshot::channel::<()>();
        if let Some(listener) = &listener {
            let started = async { drop(started.await) };
            tokio::spawn(web::serve_start(listener, access.clone(), started)?);
        }
        let storage = StorageFolder::lock(self.storage.as_deref()).await?;
        let (mut daemon, files) = tokio::select! {
            started = self.start(config, features, &storage.path) => started?,
            _ = stop.recv() => return Ok(ExitCode::SUCCESS),
        };
        let scheme = access.borrow().scheme();
        let own = address.map(|address| own_url(scheme, address));
        let url = self.external_url.clone().or(own).unwrap_or_default();
        if prints_url {
            stdout::line(format_args!("The page is at {url}/ (Ctrl-C stops)"))?;
        }
        let zone = TimeZone::try_system().unwrap_or(TimeZone::UTC);
        let locale = Locale { zone, url };
        daemon.track_incidents(&storage.path, locale).await?;
        let routes = daemon.start_features(&storage.path)?;
        drop(starting);
        if let Some(address) = address {
            tracing::info!("metrics on {scheme}://{address}/metrics");
        }
        let exporter = Arc::new(daemon.exporter());
        let live = exporter.live.clone();
        let saver = files.keep(exporter.clone(), daemon.earlier_state());
        let mut readers = Self::start_readers(&exporter);
        let folder =
            HistoryFolder { path: storage.path.join(history::FOLDER), most: self.retention };
        let history = Some(folder.path.clone());
        let roster = history::keep_roster(live.clone(), folder.clone());
        readers.spawn(supervisor::task("roster", Duty::Auxiliary, roster));
        let recorder = History::start(live.clone(), &exporter.metrics, folder);
        let recorder = recorder.context("starting the thread that records events")?;
        let (reload, mut reloads) = mpsc::channel(1);
        let (end, ended) = oneshot::channel::<()>();
        let cluster = daemon.cluster();
        let web = Web {
            exporter: exporter.clone(),
            reload,
            cluster,
            history,
            links: self.links.clone(),
            routes,
            access,
        };
        let ended = async { drop(ended.await) };
        let server = tokio::spawn(async {
            match listener {
                Some(listener) => web::serve(listener, web, ended).await,
                None => ended.await,
            }
        });
        notify(&[NotifyState::Ready]);
        let follow = daemon.follow(&mut reloads, Some(&mut hangup));
        let followed = tokio::select! {
            followed = supervisor::periodic("main", Duty::Vital, follow) => followed,
            _ = stop.recv() => Ok(()),
            _ = terminal_closed.recv(), if ends_with_terminal => Ok(()),
        };
        tracing::info!("stopping");
        notify(&[NotifyState::Stopping]);
        daemon.resign().await;
        drop(end);
        readers.abort_all();
        // The last save needs it after the daemon has gone.
        let _earlier = daemon.earlier_state().upgrade();
        let (stopped, features) = daemon.stop();
        recorder.close();
        tokio::join!(saver.close(), features.stop());
        server.await.context("serving the metrics")?;
        // The error that ended the prober says more than that it has ended.
        stopped.and(followed).map(|()| ExitCode::SUCCESS)
    }

    /// Starts the tasks that read verdicts: for systemd and for the log.
    fn start_readers(exporter: &Arc<Exporter>) -> JoinSet<()> {
        let live = &exporter.live;
        let mut readers = JoinSet::new();
        readers.spawn(report(exporter.clone()));
        let log = monitor::log_changes(live.clone());
        readers.spawn(supervisor::task("event-log", Duty::Auxiliary, log));
        readers
    }

    /// Starts to probe the fleet of a configuration.
    async fn start(
        &self,
        config: Config,
        mut features: Features,
        storage: &Path,
    ) -> anyhow::Result<(Daemon, StateFiles)> {
        let cluster = config.cluster.clone();
        let membership = cluster.map(|cluster| cluster.membership(self.cluster_name.clone()));
        let membership = membership.transpose()?;
        let ((saved, files), opened) =
            tokio::join!(SavedState::read(storage), features.open(&self.features.0, storage));
        opened?;
        let path = self.config.clone();
        let daemon = Daemon::start(config, path, membership, saved, storage, features).await?;
        Ok((daemon, files))
    }
}

/// Reads `--web.external-url`, and returns it without a trailing slash.
fn parse_external_url(text: &str) -> Result<String, String> {
    heartprobe_http::parse_url(text).map_err(|error| error.to_string())?;
    if text.contains(['?', '#', '@']) {
        return Err("expected a URL without user, query or fragment, such as https://monitor.example.org/heartprobe".to_owned());
    }
    Ok(text.trim_end_matches('/').to_owned())
}

/// Returns the address of a web server that listens there.
fn own_url(scheme: &str, listen: SocketAddr) -> String {
    if listen.ip().is_unspecified() {
        format!("{scheme}://{}:{}", host_name(), listen.port())
    } else {
        format!("{scheme}://{listen}")
    }
}

/// Notifies systemd's watchdog while all vital threads run, and reports the state of the fleet.
async fn report(exporter: Arc<Exporter>) {
    let Some(feed) = systemd::watchdog() else {
        return;
    };
    loop {
        let stall = exporter.live.observed.probers.stall(Instant::now());
        if stall.is_none() && supervisor::vital_failure().is_none() {
            let status = status(&exporter.live);
            notify(&[NotifyState::Watchdog, NotifyState::Status(&status)]);
        }
        tokio::time::sleep(feed).await;
    }
}

/// Returns the status for `systemctl status`, such as `3 targets: 2 up, 1 dead`.
fn status(live: &Live) -> String {
    let groups = live.overview().targets_by_state();
    let counts = State::ALL
        .map(|state| (state, groups.iter().map(|group| group[state as usize]).sum::<u64>()));
    let all: u64 = counts.iter().map(|(_, count)| count).sum();
    let counts = counts.iter().filter(|(_, count)| *count > 0);
    let counts: Vec<_> = counts.map(|(state, count)| format!("{count} {}", state.name())).collect();
    let unread = live.whole_fleet().unread.first().map(|list| format!("; {list}"));
    format!("{all} targets: {}{}", counts.join(", "), unread.unwrap_or_default())
}
