//! Runs the mesh on a thread of its own, with sockets of its own: however many agents report, no ping waits for them.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::{Arc, atomic::Ordering::Relaxed, mpsc},
    thread,
    time::Duration,
};

use anyhow::Context as _;
use heartprobe_feature::worker::Worker;
use heartprobe_incident_types::IncidentSettings;
use heartprobe_live::{overview::Overview, snapshot::Live};
use heartprobe_mesh_agent::{PERIOD, wire::LONGEST};
use heartprobe_net::udp::{Inbox, Outbox, Socket, SocketOptions, Waker, wait};
use heartprobe_os::{clock, memory, random, supervisor, threads};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::{index::TargetIndex, siphash::Key};

use crate::{
    Liveness, Mesh, MeshSettings, Tick, WatchedPath,
    board::{MeshBoard, MeshSummary},
    matrix::Matrix,
};

/// The datagrams per system call, and the calls per socket and pass. A full pass must take much longer than the pause after it,
/// or a backlog would never be cleared.
const BATCH: usize = 64;
const MAX_READS: usize = 256;

/// The pause after a pass that had work, in which reports gather into batches.
const GATHER: Duration = Duration::from_millis(3);

/// The socket buffer in bytes. It holds one second of reports from a million agents while the mesh is judged. The kernel
/// allocates only what is used.
const BUFFER: usize = 64 << 20;

/// With more sites there are no series for their pairs.
const MAX_SITES: usize = 64;

/// After the zones are rebuilt, the next rebuild waits this multiple of the time that it took.
const ARRANGE_PAUSE: u64 = 50;

/// The thread, which ends when this is dropped.
pub struct MeshThread {
    pub settings: MeshSettings,
    waker: Waker,
    worker: Worker<Command>,
}

enum Command {
    SetKeys([Key; 2]),
    /// The thread waits for its sockets, so it would not notice that its inbox has closed.
    Stop,
}

impl MeshThread {
    pub fn start(live: Arc<Live>, settings: MeshSettings, keys: [Key; 2]) -> anyhow::Result<Self> {
        let port = settings.port;
        let sockets = open(port).with_context(|| {
            format!(
                "receiving the mesh's reports on UDP port {port} (choose another with mesh.port)"
            )
        })?;
        let mesh = Mesh::new(settings.clone(), keys, random::epoch()?, clock::monotonic());
        let board = live.extensions.board::<MeshBoard>();
        *board.lock() = Some(mesh);
        board.summary.store(Some(Arc::default()));
        live.observed.sightings.store(Some(Arc::default()));
        let waker = Waker::new()?;
        let driver = MeshDriver {
            live,
            board,
            sockets,
            inbox: Inbox::with_room(BATCH),
            outbox: Outbox::default(),
            arranged_with: None,
            next_arrangement: Moment(0),
            sites: None,
        };
        let own_waker = waker.clone();
        let run = move |commands| driver.run(&commands, &own_waker);
        // Without a time limit, because the next thread may need the port.
        let worker = Worker::start("mesh", Duration::MAX, run);
        Ok(Self { settings, waker, worker: worker.context("starting the thread of the mesh")? })
    }

    pub fn set_keys(&self, keys: [Key; 2]) {
        self.send(Command::SetKeys(keys));
    }

    pub fn has_ended(&self) -> bool {
        self.worker.has_ended()
    }

    fn send(&self, command: Command) {
        // If the thread has ended, `has_ended` reports it.
        self.worker.send(command);
        self.waker.wake();
    }
}

impl Drop for MeshThread {
    fn drop(&mut self) {
        self.send(Command::Stop);
    }
}

/// Opens a socket for IPv4, and one for IPv6 if the machine has it.
fn open(port: u16) -> io::Result<Vec<Socket>> {
    let options =
        SocketOptions { receive_buffer: BUFFER, send_buffer: BUFFER, ..SocketOptions::default() };
    let bind = |any: IpAddr| Socket::bind((any, port).into(), &options);
    let v4 = bind(Ipv4Addr::UNSPECIFIED.into())?;
    match bind(Ipv6Addr::UNSPECIFIED.into()) {
        Ok(v6) => Ok(vec![v4, v6]),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Err(error),
        Err(_) => Ok(vec![v4]),
    }
}

struct MeshDriver {
    live: Arc<Live>,
    board: Arc<MeshBoard>,
    sockets: Vec<Socket>,
    inbox: Inbox<LONGEST>,
    outbox: Outbox<LONGEST>,
    /// The settings with the topology of the mesh's fleet.
    arranged_with: Option<Arc<IncidentSettings>>,
    next_arrangement: Moment,
    sites: Option<Arc<Matrix>>,
}

impl MeshDriver {
    fn run(mut self, commands: &mpsc::Receiver<Command>, waker: &Waker) {
        threads::yield_to_probers();
        let board = self.board.clone();
        loop {
            let mut guard = board.lock();
            let Some(mesh) = guard.as_mut() else {
                return;
            };
            for command in commands.try_iter() {
                match command {
                    Command::SetKeys(keys) => mesh.keys = keys,
                    Command::Stop => return,
                }
            }
            if clock::monotonic() >= mesh.next_tick() {
                self.tick(mesh);
            }
            let has_received = self.receive(mesh);
            self.invite(mesh);
            let is_busy = has_received || mesh.is_inviting();
            let next_tick = mesh.next_tick();
            drop(guard);
            supervisor::idle_until(next_tick.max(clock::monotonic()));
            if is_busy || wait(&self.sockets, waker, next_tick).is_err() {
                thread::sleep(GATHER);
            }
        }
    }

    /// Follows the fleet, judges, and publishes.
    fn tick(&mut self, mesh: &mut Mesh) {
        let live = self.live.clone();
        let overview = live.overview();
        let board = &live.incidents;
        let settings = board.settings.load_full();
        let began = clock::monotonic();
        let is_arranged = Arc::ptr_eq(mesh.fleet(), &overview.fleet)
            && self.arranged_with.as_ref().is_some_and(|known| Arc::ptr_eq(known, &settings));
        if !is_arranged && began >= self.next_arrangement {
            mesh.set_fleet(overview.fleet.clone(), &settings);
            if let Some(selector) = &mesh.settings().selector
                && let Err(error) = selector.check()
            {
                tracing::warn!("mesh.hosts leaves out hosts: {error}");
            }
            memory::trim();
            let period = mesh.settings().interval * PERIOD;
            let pause =
                (ARRANGE_PAUSE * clock::monotonic().since(began)).min(6 * period.as_nanos() as u64);
            self.arranged_with = Some(settings);
            self.next_arrangement = began + pause;
        }
        let now = clock::monotonic();
        let time = clock::unix_millis();
        let incidents = board.current();
        let of_incidents = incidents
            .open
            .iter()
            .filter_map(|open| WatchedPath::of(&open.headline, open.measurement, time));
        let mut watched: Vec<_> = of_incidents.collect();
        // The scope that another monitor has named takes precedence, so that all name the same.
        let unknown =
            board.peers(now).into_iter().filter(|peer| incidents.find(&peer.id).is_none());
        watched.extend(unknown.filter_map(|peer| WatchedPath::of(&peer, None, time)));
        let tick = Tick { now, time, unwell: &unwell(&overview), watched: &watched };
        if mesh.tick(&tick) {
            self.sites = mesh.sites(MAX_SITES).map(Arc::new);
        }
        let fleet = mesh.fleet();
        let reaches = mesh.reaches().filter_map(|reach| {
            let [host, by] = [fleet.target(reach.host)?, fleet.target(reach.by)?];
            Some((fleet.key_of(host), (reach.at, by.label().to_string().into())))
        });
        live.observed.sightings.store(Some(Arc::new(reaches.collect())));
        self.board.summary.store(Some(Arc::new(MeshSummary {
            findings: mesh.findings().into(),
            agents: mesh.agents(),
            sites: self.sites.clone(),
        })));
    }

    /// Takes in the reports that wait, and returns whether there were any.
    fn receive(&mut self, mesh: &mut Mesh) -> bool {
        let mut has_received = false;
        for socket in &self.sockets {
            for _ in 0..MAX_READS {
                let Ok(count) = socket.receive(&mut self.inbox) else {
                    // Without a pause, an error that lasts would take a core.
                    has_received = true;
                    break;
                };
                // Parses their addresses and times only once.
                let mut datagrams = Vec::with_capacity(count);
                datagrams.extend(self.inbox.datagrams());
                mesh.prefetch(datagrams.iter().map(|datagram| datagram.bytes));
                for datagram in &datagrams {
                    let (fate, answer) =
                        mesh.receive(datagram.bytes, datagram.source, datagram.received);
                    self.board.reports[fate as usize].fetch_add(1, Relaxed);
                    if let Some(answer) = answer {
                        self.outbox.push(datagram.source, None, answer);
                    }
                }
                socket.flush(&mut self.outbox);
                has_received |= count > 0;
                if count < BATCH {
                    break;
                }
            }
        }
        has_received
    }

    /// Sends one batch of invitations. With the pause after each pass that is at most 22,000 a second.
    fn invite(&mut self, mesh: &mut Mesh) {
        let invitations = mesh.invite(BATCH);
        for (socket, is_ipv6) in self.sockets.iter().zip([false, true]) {
            for (to, bytes) in invitations.iter().filter(|(to, _)| to.is_ipv6() == is_ipv6) {
                self.outbox.push(*to, None, bytes);
            }
            socket.flush(&mut self.outbox);
        }
    }
}

/// Returns the hosts that are not simply `up`.
fn unwell(overview: &Overview<'_>) -> Vec<(TargetIndex, Liveness)> {
    let not_up =
        overview.not_up().into_iter().filter_map(|host| match overview.verdict(host).state() {
            State::Critical | State::Zombie => Some((host, Liveness::Doubtful)),
            State::Dead | State::Unknown => Some((host, Liveness::Down)),
            State::Up | State::Overloaded | State::Pending => None,
        });
    not_up.chain(overview.maintenance.keys().map(|&host| (host, Liveness::Maintenance))).collect()
}
