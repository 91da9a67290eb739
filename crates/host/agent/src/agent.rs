//! `heartprobe agent`: sends beats for the services of this host while they work, answers pings, and logs problems with both.
//!
//! One loop sends everything. Each check has its own task, so that it delays neither the others nor the beats.

mod acks;
mod inquiry;
mod metrics;
mod monitor;
mod notes;
mod reflect;
pub mod restart;
mod schedule;
mod service;
pub mod simulation;
pub mod trial;
mod votes;

use std::{collections::HashSet, net::SocketAddr, path::PathBuf, time::Duration};

use anyhow::Context;
use heartprobe_http::{access::CurrentAccess, server};
use heartprobe_os::{clock, random, systemd, systemd::notify};
use heartprobe_values::duration::show as show_duration;
use heartprobe_verdicts::{
    beat_sequence::{BeatAnswer, BeatSequence, HostHealth, repeat_after},
    session::USUAL_TIMEOUT,
};
use probe_common::wire::Message;
use sd_notify::NotifyState;
use tokio::{
    net::TcpListener,
    signal::unix::Signal,
    sync::mpsc,
    task::JoinSet,
    time::{Instant, Interval, MissedTickBehavior, interval, sleep, sleep_until, timeout_at},
};

use self::{
    metrics::Metrics,
    monitor::MonitorLink,
    restart::running::RunningRestarts,
    schedule::CheckReport,
    service::{REPORTS, ServiceWatch},
};
use crate::{
    beats::socket::{BeatSocket, beats_every},
    config::{self, OWN},
    liveness::{LivenessSocket, next_question},
    reflector::{HostReflector, ReflectorConfig},
    status::{self, Health},
};

/// How often the agent reads the host's health, and notifies systemd's watchdog unless that is due earlier.
const TURN: Duration = Duration::from_secs(1);

/// The time between two beats that announce the end of the agent.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(50);

/// How long the first beats wait until the names of the monitors are resolved.
const FIRST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Buffer for results of checks.
const RESULTS: usize = 64;

/// A running agent.
pub struct Agent {
    file: PathBuf,
    /// Interfaces at which the kernel answers pings, whatever the configuration says.
    xdp: Vec<String>,
    places: Option<ReflectorConfig>,
    /// The name that pongs carry.
    host: String,
    reflector: Option<HostReflector>,
    socket: BeatSocket,
    /// The socket on which local programs ask whether a service is alive.
    liveness_socket: Option<LivenessSocket>,
    health: Health,
    host_health: HostHealth,
    beat: Interval,
    /// The time between two beats, unless a monitor expects a shorter one.
    beat_interval: Duration,
    /// The session timeout of a service until a monitor names one.
    session_timeout: Duration,
    /// When the agent started.
    started: Instant,
    /// When beats without an ack are sent again.
    repeat: Instant,
    /// How long a restart of the agent or its host may take; zero: it is not announced.
    restart_time: Duration,
    /// When to send the first beats, unless all monitors are resolved earlier; `None`: they were sent.
    begins: Option<Instant>,
    monitors: Vec<MonitorLink>,
    /// The agent's own beats come first.
    services: Vec<ServiceWatch>,
    checks: JoinSet<()>,
    restarts: RunningRestarts,
    reports: mpsc::Receiver<CheckReport>,
    metrics: Metrics,
}

impl Agent {
    /// Opens the sockets, and starts the checks. `file` is the configuration for reloads. At the interfaces `xdp` the kernel
    /// answers pings, whatever the configuration says.
    pub async fn start(
        config: config::AgentConfig,
        file: PathBuf,
        xdp: Vec<String>,
    ) -> anyhow::Result<Self> {
        let mut health = Health::default();
        let host_health = HostHealth { health: health.read(), boot: status::boot() };
        let (_, reports) = mpsc::channel(1);
        let mut agent = Self {
            file,
            xdp,
            places: None,
            host: String::new(),
            reflector: None,
            socket: BeatSocket::open(config.keys).await,
            liveness_socket: None,
            health,
            host_health,
            beat: beats_every(config.beat_interval),
            beat_interval: config.beat_interval,
            session_timeout: USUAL_TIMEOUT,
            started: Instant::now(),
            repeat: Instant::now(),
            restart_time: config.restart_time,
            begins: Some(Instant::now() + FIRST_LOOKUP_TIMEOUT),
            monitors: Vec::new(),
            services: Vec::new(),
            checks: JoinSet::new(),
            restarts: RunningRestarts::default(),
            reports,
            metrics: Metrics::new(),
        };
        agent.adopt(config)?;
        Ok(agent)
    }

    /// Runs until `stop`; `hangup` reloads the configuration.
    pub async fn run(
        mut self,
        mut stop: mpsc::Receiver<()>,
        mut hangup: Signal,
        web: Option<(TcpListener, CurrentAccess)>,
    ) -> anyhow::Result<()> {
        if let Some((listener, access)) = web {
            tracing::info!("serving metrics on {}", listener.local_addr()?);
            let router = self.metrics.router();
            tokio::spawn(server::serve(listener, access, router, std::future::pending()));
        }
        let watchdog = systemd::watchdog();
        let mut turn = interval(watchdog.map_or(TURN, |feed| TURN.min(feed)));
        turn.set_missed_tick_behavior(MissedTickBehavior::Delay);
        notify(&[NotifyState::Ready]);
        loop {
            let held = self.services.iter().filter_map(ServiceWatch::report_due).min();
            tokio::select! {
                _ = stop.recv() => break,
                _ = hangup.recv() => self.reload(),
                _ = turn.tick() => {
                    self.turn()?;
                    if watchdog.is_some() {
                        notify(&[NotifyState::Watchdog]);
                    }
                }
                () = first_lookups(self.begins, &mut self.monitors), if self.begins.is_some() => {
                    self.begins = None;
                    self.beat.reset_immediately();
                }
                _ = self.beat.tick(), if self.begins.is_none() => self.beat_all(),
                () = sleep_until(self.repeat), if self.monitors.iter().any(MonitorLink::has_unanswered) => self.repeat_beats(),
                Some(report) = self.reports.recv() => self.record_check(&report),
                () = sleep_until(held.unwrap_or(self.started)), if held.is_some() => self.report_failures(),
                Some(news) = self.restarts.next() => {
                    news.apply(&mut self.services, Instant::now());
                    self.beat(|_| false);
                }
                (message, from) = self.socket.receive() => self.receive_answer(&message, from),
                question = next_question(self.liveness_socket.as_mut()) => self.answer(question),
            }
        }
        notify(&[NotifyState::Stopping]);
        self.announce_restart().await;
        while let Some(news) = self.restarts.abort().await {
            news.apply(&mut self.services, Instant::now());
            self.beat(|_| false);
        }
        self.reflector.map_or(Ok(()), HostReflector::stop)
    }

    /// Does everything that is due each second.
    fn turn(&mut self) -> anyhow::Result<()> {
        self.host_health.health = self.health.read();
        if let Some(reflector) = self.reflector.take_if(|reflector| reflector.has_ended()) {
            reflector.stop()?;
            anyhow::bail!("the reflector ended");
        }
        if let Some(reflector) = &mut self.reflector {
            reflector.refresh(self.host_health.health)?;
            self.metrics.witnessed(reflector.witnessed());
        }
        let now = Instant::now();
        for service in &mut self.services {
            service.log_if_overdue(now, &self.metrics);
        }
        // A monitor with a new address gets a beat at once. All others get it too, or they would count the skipped number as lost.
        let has_moved = self.monitors.iter().any(MonitorLink::has_new_address);
        self.beat(|_| has_moved);
        Ok(())
    }

    fn beat_all(&mut self) {
        let now = Instant::now();
        for monitor in &mut self.monitors {
            monitor.log_if_silent(now, self.beat.period());
        }
        self.beat(|_| true);
    }

    /// Repeats beats that may have been lost on the way, so that loss ends no session.
    fn repeat_beats(&mut self) {
        let now = Instant::now();
        self.repeat = now + repeat_after(self.beat.period());
        let still_holds = |name: &str, beat: &Message| {
            let is_alive =
                self.services.iter().any(|service| service.name == name && service.is_alive(now));
            is_alive || beat.reports_failure() || beat.announces_restart()
        };
        let overdue = self.monitors.iter().flat_map(MonitorLink::overdue);
        let overdue: HashSet<String> = overdue.map(Into::into).collect();
        for monitor in &mut self.monitors {
            monitor.repeat(&self.socket, &overdue, still_holds);
        }
    }

    /// Announces a planned restart to the monitors, because the agent is being stopped for an upgrade or a reboot.
    async fn announce_restart(&mut self) {
        let silence = self.restart_time;
        let host_health = self.host_health;
        if silence.is_zero() {
            return;
        }
        for _ in 0..REPORTS {
            self.send(|_, service, now| service.restart_beat(silence, now, host_health));
            sleep(ANNOUNCE_INTERVAL).await;
        }
    }

    /// Sends each monitor the next beat of these services, and all notes that are due.
    fn beat(&mut self, which: impl Fn(usize) -> bool) {
        let host_health = self.host_health;
        self.send(|index, service, now| {
            which(index).then(|| service.next_beat(now, host_health))?
        });
    }

    /// Sends each monitor the beats that `next` makes of the services, after their notes.
    fn send(&mut self, next: impl Fn(usize, &mut ServiceWatch, Instant) -> Option<Message>) {
        if self.begins.is_some() {
            // Beats would use up sequence numbers, which a monitor that is resolved a moment later would count as lost.
            return;
        }
        let now = Instant::now();
        for (index, service) in self.services.iter_mut().enumerate() {
            let beat = next(index, service, now);
            for note in service.due_notes(now, self.host_health) {
                for monitor in &self.monitors {
                    monitor.send_note(&self.socket, &note);
                }
            }
            let Some(beat) = beat else {
                continue;
            };
            self.repeat = now + repeat_after(self.beat.period());
            for monitor in &mut self.monitors {
                if monitor.send(&self.socket, &beat, now) {
                    monitor.expect_answer(&service.name, beat);
                    self.metrics.beats(&service.name, monitor.name()).inc();
                }
            }
        }
    }

    /// Takes the result of a check. A service that works again, or that reports its failure, sends a beat at once.
    fn record_check(&mut self, report: &CheckReport) {
        let Some(service) = self.services.get_mut(report.service) else {
            return;
        };
        let now = Instant::now();
        let memory = status::available_memory(self.host_health.health);
        service.set_stopped(report.is_stopped);
        let is_beat_due = service.record_check(&report.result, memory, now, &self.metrics);
        if report.counts
            && !self.restarts.cover(service)
            && let Some(restart) = service.due_restart(memory, now)
        {
            let counters = self.metrics.restarts(&service.name);
            self.restarts.start(&service.name, restart, service.awaits_start(), counters);
        }
        self.beat(|index| is_beat_due && index == report.service);
    }

    /// Reports the failures that were held back until now.
    fn report_failures(&mut self) {
        let now = Instant::now();
        for due in 0..self.services.len() {
            if self.services[due].release_report(now) {
                self.beat(|index| index == due);
            }
        }
    }

    /// Tells the checks of a service how long its session outlasts a failure at least.
    fn update_slack(&self, service: &ServiceWatch) {
        let monitors = self.monitors.iter();
        let timeouts = monitors.filter_map(|monitor| monitor.session_timeout(&service.name));
        let timeout = timeouts.min().unwrap_or(self.session_timeout);
        service.set_slack(timeout.saturating_sub(self.beat.period()));
    }

    fn receive_answer(&mut self, message: &Message, from: SocketAddr) {
        let mut monitors = self.monitors.iter_mut().filter(|m| m.is_at(from)).peekable();
        let Some(first) = monitors.peek_mut() else {
            return;
        };
        let written = first.spelling().as_written(message);
        // In this order, a delay between the two readings makes the beat look older.
        let arrived = clock::boot_time();
        let monotonic = clock::monotonic();
        let mut services = self.services.iter_mut().enumerate();
        let found = services.find_map(|(index, service)| {
            let age = service.sequence.age(message, monotonic);
            Some((index, service.sequence.answer(&written, monotonic)?, age))
        });
        let Some((index, answer, age)) = found else {
            return;
        };
        let service = &self.services[index].name;
        let now = Instant::now();
        for monitor in monitors {
            monitor.spelling().record(message);
            monitor.record_answer(service, answer, arrived - age, now);
            if let BeatAnswer::Acked(_) = answer {
                self.metrics.acked(service, monitor.name());
            }
        }
        self.adjust_interval();
        self.update_slack(&self.services[index]);
    }

    /// Sends beats as often as the strictest monitor expects, and at least as often as configured.
    fn adjust_interval(&mut self) {
        let expected = self.monitors.iter().filter_map(|monitor| {
            let interval = monitor.expected_interval()?;
            Some((interval, monitor.name()))
        });
        let strictest = expected.min().filter(|&(interval, _)| interval < self.beat_interval);
        let pace = strictest.map_or(self.beat_interval, |(interval, _)| interval);
        if pace == self.beat.period() {
            return;
        }
        let shown = show_duration(pace);
        if let Some((_, name)) = strictest {
            tracing::info!(monitor = %name, interval = %shown, "sending beats every {shown}, as {name} expects");
        } else {
            tracing::info!(interval = %shown, "sending beats every {shown} again");
        }
        self.beat = beats_every(pace);
    }

    fn reload(&mut self) {
        systemd::reloading();
        let loaded = config::load(&self.file).map_err(anyhow::Error::from);
        match loaded.and_then(|config| self.adopt(config)) {
            Ok(()) => {
                heartprobe_http::reload_system_authorities();
                tracing::info!("configuration reloaded");
            }
            Err(error) => tracing::error!("reload failed, configuration unchanged: {error:#}"),
        }
        notify(&[NotifyState::Ready]);
    }

    /// Applies a configuration. Services and monitors that stay continue as they are.
    ///
    /// # Errors
    /// If pings cannot be answered as configured. Then nothing has changed.
    fn adopt(&mut self, mut config: config::AgentConfig) -> anyhow::Result<()> {
        for interface in &self.xdp {
            let known = &mut config.reflect.get_or_insert_default().xdp;
            if !known.contains(interface) {
                known.push(interface.clone());
            }
        }
        let own = self.service(OWN, &config)?;
        let mut services = vec![own];
        for wanted in &config.services {
            services.push(self.service(&wanted.name, &config)?);
        }
        self.reflect(config.reflect, &config.host, config.keys)?;
        self.host.clone_from(&config.host);
        self.socket.keys = config.keys;
        self.listen(config.socket);

        // The old tasks end with their set.
        let mut checks = JoinSet::new();
        let (results, reports) = mpsc::channel(RESULTS);
        for (index, (service, wanted)) in
            { services.iter_mut().skip(1).zip(config.services) }.enumerate()
        {
            if wanted.on_failure.is_some() {
                // Created at the start, so that the first restart is an increase.
                self.metrics.restarts(&service.name);
            }
            let slack = service.configure(&wanted, self.started + config.restart_time);
            checks.spawn(schedule::run(wanted, index + 1, slack, results.clone()));
        }
        self.checks = checks;
        self.reports = reports;

        let mut before = std::mem::take(&mut self.monitors);
        let monitors = config.monitors.into_iter().map(|name| {
            let known = before.iter().position(|monitor| monitor.name() == &*name.text);
            known.map_or_else(
                || MonitorLink::new(name, &config.host, config.ack),
                |at| before.swap_remove(at).with_acks(config.ack).with_host(&config.host),
            )
        });
        self.monitors = monitors.collect();
        self.services = services;
        for monitor in &mut self.monitors {
            monitor.keep(|service| self.services.iter().any(|known| known.name == service));
        }
        self.beat_interval = config.beat_interval;
        self.restart_time = config.restart_time;
        let asked = Some(config.session).filter(|asked| !asked.is_zero());
        self.session_timeout = asked.unwrap_or(USUAL_TIMEOUT);
        self.adjust_interval();
        for service in &self.services {
            self.update_slack(service);
        }
        self.metrics.keep(
            |service| self.services.iter().any(|known| known.name == service),
            |monitor| self.monitors.iter().any(|known| known.name() == monitor),
        );
        let counted = |count: usize, noun: &str| match count {
            1 => format!("1 {noun}"),
            _ => format!("{count} {noun}s"),
        };
        tracing::info!(
            host = %config.host,
            "sending heartbeats of {} to {} as host {}",
            counted(self.services.len(), "service"),
            counted(self.monitors.len(), "monitor"),
            config.host
        );
        Ok(())
    }

    /// Returns the service with this name. An existing one keeps its sequence numbers and state.
    fn service(&self, name: &str, config: &config::AgentConfig) -> anyhow::Result<ServiceWatch> {
        let epoch = random::epoch().context("drawing an epoch")?;
        let sequence = BeatSequence::new(&config.host, name, config.session, config.ack, epoch);
        let known = self.services.iter().find(|known| known.name == name);
        Ok(match known {
            Some(known) => known.with_sequence(sequence.after(&known.sequence)),
            None => ServiceWatch::new(name, sequence, Instant::now()),
        })
    }
}

/// Waits until the name of each monitor was looked up once, at most until this moment.
async fn first_lookups(until: Option<Instant>, monitors: &mut [MonitorLink]) {
    let lookups = async {
        for monitor in monitors {
            monitor.first_lookup().await;
        }
    };
    if let Some(until) = until {
        // Monitors with slower names get later beats.
        let _ = timeout_at(until, lookups).await;
    }
}
