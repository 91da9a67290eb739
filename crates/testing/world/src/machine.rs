//! The machine under one monitor: its files, its network and its process.

mod agents;
pub mod clock;
mod devices;
mod engine;
mod files;
mod links;
pub mod log;
mod peers;
mod process;
mod program;

use std::{
    fs,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, SystemTime},
};

use heartprobe_incidents::Incident;
use heartprobe_live::{maintenance::MaintenanceWindow, snapshot::Live};
use heartprobe_net::network::Network;
use tokio::sync::watch;

pub use self::agents::Agents;
use self::{engine::ArrivedBeat, peers::Listener, process::Process, program::Controls};
use crate::{
    fleet::{self, Set, members},
    messages::{Commands, Message, Restart},
    scenario::{Fault, Scenario, Seconds},
    state::{MonitorState, State},
};

/// All that lies between the machines.
#[derive(Default)]
pub struct World {
    pub state: State,
    pub messages: Vec<Message>,
    pub commands: Commands,
    pub agent_restarts: Vec<Restart>,
    /// By monitor.
    sockets: [Sockets; 5],
}

/// The sockets of one process. They close when it ends.
#[derive(Default)]
struct Sockets {
    beats: Option<Vec<ArrivedBeat>>,
    peers: Option<Listener>,
}

#[derive(Clone, Default)]
pub struct SharedWorld(Arc<Mutex<World>>);

impl SharedWorld {
    pub fn lock(&self) -> MutexGuard<'_, World> {
        self.0.try_lock().expect("one thread plays the world")
    }
}

pub struct Machine<'a> {
    number: usize,
    scenario: &'a Scenario,
    world: SharedWorld,
    folder: PathBuf,
    state: Option<MonitorState>,
    network: watch::Sender<Arc<Network>>,
    running: Option<(Process, Controls)>,
}

impl<'a> Machine<'a> {
    pub fn new(number: usize, scenario: &'a Scenario, world: SharedWorld) -> Self {
        Self {
            number,
            scenario,
            world,
            folder: files::monitor_name(number).into(),
            state: None,
            network: watch::Sender::default(),
            running: None,
        }
    }

    /// Follows a change of the world.
    pub fn apply(&mut self, new: MonitorState) {
        let old = self.state.replace(new);
        if new.has(Fault::Kill) || new.has(Fault::LoseDisk) {
            self.kill();
        }
        if new.has(Fault::LoseDisk) {
            let _ = fs::remove_dir_all(self.folder.join(files::STORAGE));
        }
        let routes = |state: MonitorState| (state.unrouted, state.has(Fault::TunnelDown));
        if old.map(routes) != Some(routes(new)) {
            self.network.send_modify(|old| *old = links::network(&new, old).into());
        }
        let is_reconfigured = old.map(|old| old.groups) != Some(new.groups);
        if is_reconfigured {
            files::write_config(&self.folder, self.scenario, new.groups);
        }
        let is_relisted = old.map(|old| old.lists) != Some(new.lists);
        if is_relisted {
            files::write_lists(&self.folder, new.lists);
        }
        if let Some((process, controls)) = &mut self.running {
            process.set_disk_full(new.has(Fault::FullDisk));
            if is_relisted {
                process.notify_file_watches();
            }
            if is_reconfigured {
                controls.reload();
            }
            if new.has(Fault::Stop) {
                controls.stop();
            }
        }
    }

    /// Lets the monitor work until all its threads wait. Starts it first if it should run.
    pub fn run(&mut self) {
        let state = self.state.expect("the world was applied");
        if state.has(Fault::Pause) {
            return;
        }
        if self.running.is_none() && state.has_process() {
            let devices = devices::all(self.number, &self.world, self.network.subscribe());
            let process = Process::new(devices);
            process.set_disk_full(state.has(Fault::FullDisk));
            let controls =
                program::start(&process, self.number, &self.folder, self.scenario.settings);
            self.running = Some((process, controls));
        }
        if let Some((process, controls)) = &self.running {
            log::set_monitor(Some(self.number));
            process.run();
            if controls.has_exited() {
                self.kill();
            }
        }
    }

    pub fn backends(&self) -> Set {
        files::read_hosts(&self.folder.join(files::BACKENDS))
    }

    pub fn drained(&self) -> Set {
        files::read_hosts(&self.folder.join(files::DRAINED))
    }

    /// Ends the process like SIGKILL: no destructor runs, and no unfinished write completes.
    pub fn kill(&mut self) {
        std::mem::forget(self.running.take());
        self.world.lock().sockets[self.number] = Sockets::default();
    }

    /// Returns the monitor's state for an operator; `None` if the monitor does not answer.
    fn operate(&self) -> Option<(&Process, &Live)> {
        self.state.filter(MonitorState::is_running)?;
        let (process, controls) = self.running.as_ref()?;
        Some((process, controls.live()?))
    }

    /// Silences the lasting incidents that name one of these hosts or, if they name none, its
    /// group. Returns their ids; `None` if the monitor did not take the request.
    pub fn silence(&self, hosts: Set) -> Option<Vec<String>> {
        let (process, live) = self.operate()?;
        let is_meant = |incident: &Incident| {
            let named = incident.members.iter().map(|id| fleet::with_label("target", &id.target));
            let groups = incident.groups.iter().map(|group| fleet::with_label("group", group));
            let covered = if incident.members.is_empty() {
                groups.fold(0, |all, hosts| all | hosts)
            } else {
                named.fold(0, |all, host| all | host)
            };
            incident.recovered.is_none() && !incident.is_muted() && covered & hosts != 0
        };
        let incidents = live.incidents.current();
        let meant = incidents.open.iter().filter(|incident| is_meant(incident));
        let ids: Vec<_> = meant.map(|incident| incident.headline.id.clone()).collect();
        for id in &ids {
            let name = format!("{}-{id}", clock::seconds());
            let silence = MaintenanceWindow::silence(name, id, "known".into(), SystemTime::now());
            process.enter(|| live.maintenance.add(silence));
        }
        Some(ids)
    }

    /// Ends the silence of an incident. Returns whether the monitor took the request.
    pub fn end_silence(&self, incident: &str) -> bool {
        let Some((process, live)) = self.operate() else {
            return false;
        };
        process.enter(|| {
            let mut silences = live.maintenance.silences();
            silences.retain(|silence| silence.silenced_incident() == Some(incident));
            let ended = silences.iter().map(|silence| silence.ended_at(SystemTime::now()));
            !silences.is_empty() && live.maintenance.add_all(ended.collect())
        })
    }

    /// Puts hosts into maintenance, as the API does. Returns whether the monitor took the request.
    pub fn begin_maintenance(&self, hosts: Set, length: Seconds) -> bool {
        let (Some((process, live)), Some(state)) = (self.operate(), self.state) else {
            return false;
        };
        let since = SystemTime::now();
        let renamed = state.lists.unwrap_or_default().renamed;
        let window = |host| MaintenanceWindow {
            id: format!("{}-{length}-{host}", clock::seconds()),
            labels: [("target".into(), fleet::name(host, fleet::has(renamed, host)))].into(),
            reason: "planned work".into(),
            since,
            until: since + Duration::from_secs(length.into()),
            ended: false,
            plan: None,
            list: None,
            author: None,
        };
        process.enter(|| live.maintenance.add_all(members(hosts).map(window).collect()))
    }
}
