//! The threads of a running monitor, from pings to incidents: the probers, the publisher that turns their opinions into verdicts,
//! and the trackers of incidents, paths and MTUs. It also saves verdicts and counters for the next run. It reads no configuration:
//! the daemon gives it a fleet.

#![forbid(unsafe_code)]

mod cluster;
mod cluster_verdicts;
mod compat;
mod driver;
mod engines;
mod incidents;
mod known_dead;
mod log;
mod mtu;
mod options;
mod prober_command;
mod publisher;
mod raw_frames;
mod restored;
mod saved;
mod supervision;
mod suspects;
mod tracer;
mod unwatched;

use std::{
    path::Path,
    sync::{Arc, mpsc},
};

use anyhow::Context;
use heartprobe_cluster::{
    Membership, agent_notes::AgentNoteTopic, faults::Faults, leader::Candidacy, topic::Topic,
};
use heartprobe_engine::{BeatSockets, ConnectionEngine, Engines, SocketEngine};
use heartprobe_feature::{MonitorHandle, worker::Worker};
use heartprobe_fleet::{Fleet, FleetChange, Stage};
use heartprobe_incidents::text::Locale;
use heartprobe_live::{
    exposition::Exporter, leadership::Leadership, shared_fleet::SharedFleet, snapshot::Live,
};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::{
    network::{FrameLoss, Link, Network},
    resolve::VanishedNames,
};
use heartprobe_os::{clock, random, simulation, threads::Thread};
use heartprobe_prober::{Prober, ProberShare};
use heartprobe_rows::{
    outages::Interface,
    received::{ReceiveCounters, Source},
    table::Table,
};
use heartprobe_time::Moment;
use heartprobe_web::api::cluster::ClusterReader;
use probe_common::{index::InterfaceIndex, maps::Settings, ports::Ports, siphash::Key};
use tokio::sync::watch;

use self::{
    cluster::ClusterView,
    cluster_verdicts::ClusterVerdicts,
    driver::{Driver, Handle},
    engines::ProberEngines,
    prober_command::{EngineCommand, ProberCommand},
    publisher::{Publisher, PublisherMessage},
};
pub use self::{
    cluster_verdicts::OwnShare,
    engines::SimulatedEngines,
    log::log_changes,
    options::{BeatOptions, PingOptions},
    saved::{RemovedVerdicts, SavedCounters, SavedState, SavedVerdicts, StateFiles, StateSaver},
    supervision::Supervision,
};

/// The probers' threads and what they share.
pub struct Monitor {
    /// Fleet, rows, verdicts.
    pub live: Arc<Live>,
    /// The engines' own health.
    pub metrics: Arc<MonitorMetrics>,
    /// What the sockets received.
    pub counters: Arc<ReceiveCounters>,
    /// What the kernel's receiver must know.
    pub settings: Settings,
    probers: Vec<Handle>,
    traffic_class: u8,
    /// As [`Monitor::set_links`] got them, for the next prober.
    links: (Vec<Link>, Arc<[InterfaceIndex]>),
    reports: mpsc::Sender<PublisherMessage>,
    publisher: Thread,
    cluster: Option<(Arc<ClusterView>, Candidacy)>,
    tracer: Option<Worker<Settings>>,
    mtu: Worker<Settings>,
    known_dead: Worker,
    incidents: Option<Worker>,
}

impl Monitor {
    /// Starts the probers, without targets yet. The first `targets` rows of `table` are for targets, and the rest for services.
    ///
    /// # Errors
    /// When the sockets cannot be opened.
    pub fn start(
        table: Arc<Table>,
        targets: usize,
        keys: [Key; 2],
        metrics: Arc<MonitorMetrics>,
        ping_options: &PingOptions,
        beat_options: BeatOptions,
    ) -> anyhow::Result<Self> {
        let live = Arc::new(Live::new(table, targets, ping_options.paths));
        let counters = Arc::new(ReceiveCounters::default());
        let probers = ping_options.probers.max(1);
        let mut ports = Ports { first: [None; 2], paths: ping_options.paths, probers, beats: None };
        let mut engines = if let Some(SimulatedEngines(open)) = simulation::device() {
            ProberEngines::Simulated(open(live.observed.clone()))
        } else {
            let first = ping_options.first_port;
            let sockets = SocketEngine::open(first, probers, counters.clone(), metrics.clone())
                .context("opening the sockets that pings leave by")?;
            let wrong_keys = live.observed.wrong_keys.clone();
            let beats = beat_options.open(counters.clone(), metrics.clone(), wrong_keys)?;
            ports.first = sockets.ports();
            ports.beats = beats.as_ref().map(BeatSockets::port).transpose()?.flatten();
            let connections =
                ConnectionEngine::new(live.observed.clone(), metrics.clone(), counters.clone());
            ProberEngines::Real(Engines::new(sockets, beats, connections).into())
        };
        let settings = Settings {
            keys,
            epoch: random::epoch().context("drawing an epoch")?,
            ports,
            rows: live.observed.target_states.capacity(),
        };
        if let Some(engines) = engines.real() {
            engines.sockets.settings = settings;
        }
        let _ = live.ports.set(ports);

        let (reports, inbox) = mpsc::channel();
        let publisher = Publisher::new(live.clone(), metrics.clone()).start(inbox)?;
        let mtu =
            mtu::start(live.clone(), settings).context("starting the thread that checks MTUs")?;
        let known_dead = known_dead::start(live.clone())
            .context("starting the thread that checks known dead hosts")?;
        let mut monitor = Self {
            live,
            metrics,
            counters,
            settings,
            probers: Vec::new(),
            traffic_class: 0,
            links: (Vec::new(), Arc::default()),
            reports,
            publisher,
            cluster: None,
            tracer: None,
            mtu,
            known_dead,
            incidents: None,
        };
        let mut cpus = ping_options.cpus.iter().copied();
        monitor.start_prober(engines, beat_options, cpus.next())?;
        for _ in 1..probers {
            monitor.start_next(cpus.next())?;
        }
        Ok(monitor)
    }

    /// Starts another prober, which is idle until [`Monitor::share`]. Pass the new `settings` to the eBPF programs before that.
    ///
    /// # Errors
    /// When there are no ports for it, or no thread.
    pub fn add_prober(&mut self) -> anyhow::Result<()> {
        self.settings.ports.probers += 1;
        let started = self.start_next(None);
        if started.is_err() {
            self.settings.ports.probers -= 1;
        }
        started
    }

    /// Joins a cluster: verdicts are made together with its other monitors from now on. To be called before there is a fleet.
    /// Returns which targets this monitor is to observe.
    ///
    /// # Errors
    /// When the others cannot be listened for.
    pub fn join(
        &mut self,
        membership: &Membership,
        mut topics: Vec<Arc<dyn Topic>>,
    ) -> anyhow::Result<watch::Receiver<OwnShare>> {
        if membership.first_share().is_some() {
            // It is set only once.
            let _ = self.live.shared.set(SharedFleet::default());
        }
        let reports = self.reports.clone();
        // The publisher ends after the cluster's thread.
        let on_message = move |message| drop(reports.send(PublisherMessage::Peer(message)));
        // Only the first one receives beats.
        let prober = self.probers.first();
        let prober = prober.map(|prober| prober.commander.clone());
        let command = move |command| {
            if let Some(prober) = &prober {
                prober.command(command);
            }
        };
        topics.push(self.live.extensions.board::<Faults>());
        topics.push(Arc::new(AgentNoteTopic(self.live.clone())));
        let mut cluster = ClusterVerdicts::new(
            membership.clone(),
            &self.metrics,
            &self.live,
            topics,
            on_message,
            command,
        )?;
        let share = cluster.share();
        let metrics = &self.metrics;
        let live = self.live.clone();
        let (view, candidacy) =
            ClusterView::start(membership, cluster.members(), metrics, live, self.reports.clone())?;
        cluster.follow_leader(candidacy.leadership());
        self.cluster = Some((view.into(), candidacy));
        // The task that waits for its end reports it.
        let _ = self.reports.send(PublisherMessage::Cluster(Box::new(cluster)));
        Ok(share)
    }

    /// Turns verdicts into incidents from now on, and keeps these in the `storage` folder. To be called after [`Monitor::join`].
    ///
    /// # Errors
    /// When no thread can be started.
    pub async fn track_incidents(
        &mut self,
        storage: Option<&Path>,
        locale: Locale,
    ) -> anyhow::Result<()> {
        let pages = self.live.extensions.board::<heartprobe_cluster::page_urls::PageUrls>();
        pages.set_own(&locale.url);
        let cluster = self.cluster.as_ref().map(|(view, _)| view.clone());
        let started =
            incidents::start(self.live.clone(), self.metrics.clone(), cluster, storage, locale);
        self.incidents = Some(started.await.context("starting the thread of incidents")?);
        Ok(())
    }

    /// Returns what is known of the cluster, if this monitor belongs to one.
    pub fn cluster(&self) -> Option<Arc<dyn ClusterReader>> {
        let (view, _) = self.cluster.as_ref()?;
        Some(view.clone())
    }

    /// Returns the monitor as features see it, without a storage folder.
    pub fn handle(&self) -> MonitorHandle {
        let alone = || watch::Sender::new(Leadership::alone()).subscribe();
        let cluster = self.cluster.as_ref();
        MonitorHandle {
            live: self.live.clone(),
            metrics: self.metrics.clone(),
            leadership: cluster.map_or_else(alone, |(_, candidacy)| candidacy.leadership()),
            members: cluster.map(|(view, _)| view.members.clone()),
            storage: None,
        }
    }

    /// Lets another monitor lead, because this one is about to stop.
    pub async fn resign(&mut self) {
        if let Some((_, candidacy)) = self.cluster.take() {
            candidacy.resign().await;
        }
    }

    fn start_next(&mut self, cpu: Option<u32>) -> anyhow::Result<()> {
        let number = self.probers.len() as u8;
        let counters = self.counters.clone();
        let metrics = self.metrics.clone();
        let sockets = SocketEngine::open_next(self.settings, number, counters, metrics);
        let sockets = sockets.context("opening the sockets of another prober")?;
        let connections = ConnectionEngine::new(
            self.live.observed.clone(),
            self.metrics.clone(),
            self.counters.clone(),
        );
        let engines = ProberEngines::Real(Engines::new(sockets, None, connections).into());
        self.start_prober(engines, BeatOptions::default(), cpu)
    }

    fn start_prober(
        &mut self,
        mut engines: ProberEngines,
        beat_options: BeatOptions,
        cpu: Option<u32>,
    ) -> anyhow::Result<()> {
        engines.handle(EngineCommand::TrafficClass(self.traffic_class), &self.metrics)?;
        let number = self.probers.len() as u8;
        let share = ProberShare { prober: number, of: self.settings.ports.probers };
        let mut prober = Prober::new(
            self.live.observed.clone(),
            self.metrics.clone(),
            self.settings.ports,
            beat_options.unknown_services,
            share,
            clock::monotonic(),
        );
        let (links, interfaces) = self.links.clone();
        prober.set_links(links, interfaces);
        let driver = Driver {
            number,
            cpu,
            prober,
            engines,
            directory: beat_options.kernel,
            ack_lease: beat_options.ack_lease,
            reports: self.reports.clone(),
            live: self.live.clone(),
            metrics: self.metrics.clone(),
        };
        let prober = driver.start().context("starting a prober's thread")?;
        // From now on the next fleet waits for this prober, too.
        self.live.observed.probers.set_settled(number, 0);
        self.probers.push(prober);
        Ok(())
    }

    /// Returns how many probers there are.
    pub fn probers(&self) -> usize {
        self.probers.len()
    }

    /// Redistributes the current fleet among the probers, after [`Monitor::add_prober`].
    pub fn share(&self, fleet: Arc<Fleet>) {
        let all = fleet.iter().map(|(number, _)| FleetChange::Change(number));
        let all = all.collect();
        let of = self.probers.len() as u8;
        let Some((last, others)) = self.probers.split_last() else {
            return;
        };
        for (prober, other) in (0..).zip(others) {
            other.command(ProberCommand::ProberShare(ProberShare { prober, of }));
        }
        last.command(ProberCommand::Fleet(fleet, all));
    }

    fn command(&self, command: impl Fn() -> ProberCommand) {
        for prober in &self.probers {
            prober.command(command());
        }
    }

    /// Replaces the fleet. Readers see it as soon as one prober starts on it; new targets are pending until they are probed.
    pub fn set_fleet(&self, Stage { fleet, changes }: Stage) {
        self.command(|| ProberCommand::Fleet(fleet.clone(), changes.clone()));
    }

    /// Signs with the first key from now on, and accepts both.
    pub fn set_keys(&self, keys: [Key; 2]) {
        self.command(|| ProberCommand::Engines(EngineCommand::Keys(keys)));
        let settings = Settings { keys, ..self.settings };
        self.mtu.send(settings);
        if let Some(tracer) = &self.tracer {
            tracer.send(settings);
        }
    }

    /// Turns the tracing of paths to dead hosts on or off.
    pub fn set_trace(&mut self, is_on: bool) {
        if is_on == self.tracer.is_some() {
            return;
        }
        let start = || tracer::start(self.live.clone(), self.settings, self.reports.clone());
        self.tracer = match is_on.then(start).transpose() {
            Ok(tracer) => tracer,
            Err(error) => {
                tracing::warn!("cannot find out where paths end: {error}");
                None
            }
        };
    }

    /// Sets the links that targets are reached through, see [`Prober::set_links`].
    pub fn set_links(&mut self, links: Vec<Link>, interfaces: Arc<[InterfaceIndex]>) {
        self.command(|| ProberCommand::Links(links.clone(), interfaces.clone()));
        self.obstacles().set_hops(interfaces.clone());
        self.links = (links, interfaces);
    }

    /// Returns the interface of each next hop, as [`Self::set_links`] last got them.
    pub fn hop_interfaces(&self) -> &[InterfaceIndex] {
        &self.links.1
    }

    fn obstacles(&self) -> Arc<incidents::Obstacles> {
        self.live.extensions.board()
    }

    /// Sets the routes to the targets, by which a mass failure can name the common interface or gateway.
    pub fn set_network(&self, network: Arc<Network>) {
        self.obstacles().set_network(network.clone());
        // Each monitor of a cluster has its own gateways, but all must agree on a scope.
        if self.cluster.is_none() {
            self.live.incidents.network.store(network.clone());
        }
        // Fails only if the publisher has stopped, which `Monitor::has_ended` reports.
        let _ = self.reports.send(PublisherMessage::Network(network));
    }

    /// Sets all interfaces of the machine, since replies and beats can arrive on any. They were read no earlier than `checked`.
    pub fn set_interfaces(&self, interfaces: &[Interface], checked: Moment) {
        self.obstacles().set_interfaces(interfaces);
        self.command(|| ProberCommand::Interfaces(interfaces.to_vec(), checked));
    }

    /// Sets the names that DNS has no address for.
    pub fn set_vanished_names(&self, names: Arc<VanishedNames>) {
        self.live.observed.vanished_names.store(names);
    }

    /// Notes frames that an interface has dropped, which may have been pongs.
    pub fn lose_frames(&self, loss: FrameLoss) {
        self.command(|| ProberCommand::FrameLoss(loss));
    }

    /// Sets the type of service or traffic class of the pings that sockets send.
    pub fn set_traffic_class(&mut self, traffic_class: u8) {
        self.traffic_class = traffic_class;
        self.command(|| ProberCommand::Engines(EngineCommand::TrafficClass(traffic_class)));
    }

    /// Returns the exporter for scrapes. It adds the counters of `kernel` to those of the sockets.
    pub fn exporter(&self, kernel: Option<Arc<dyn Source>>) -> Exporter {
        let sockets: Arc<dyn Source> = self.counters.clone();
        Exporter {
            live: self.live.clone(),
            metrics: self.metrics.clone(),
            sources: [Some(sockets), kernel].into_iter().flatten().collect(),
        }
    }

    /// Returns whether an essential thread has ended, which before [`Monitor::stop`] means that it failed.
    pub fn has_ended(&self) -> bool {
        self.probers.iter().any(Handle::has_ended)
            || self.publisher.is_finished()
            || self.known_dead.has_ended()
            || self.incidents.as_ref().is_some_and(Worker::has_ended)
    }

    /// Stops the probers, lets the publisher drain its queue, and waits for these threads.
    ///
    /// # Errors
    /// If a thread had failed.
    pub fn stop(self) -> anyhow::Result<()> {
        // The probers end first: while they are overloaded, the tracker gets too little CPU time to finish its step.
        let stopped: Vec<_> = self.probers.into_iter().map(Handle::stop).collect();
        drop(self.incidents);
        let _ = self.reports.send(PublisherMessage::End);
        let published = self.publisher.join();
        let stopped: anyhow::Result<()> = stopped.into_iter().collect();
        stopped.context("the prober failed")?;
        published.map_err(|_| anyhow::anyhow!("the publisher's thread panicked"))
    }
}

#[cfg(test)]
mod tests;
