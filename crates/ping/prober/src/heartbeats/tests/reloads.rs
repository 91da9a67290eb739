//! Reloads: whatever fleets came before, the prober knows the last one as if it had started with it.

use std::{fmt, net::Ipv4Addr, sync::Arc};

use heartprobe_config as config;
use heartprobe_fleet::{Class, difference};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::clock;
use heartprobe_rows::{Observed, table::Table, targets::Opinion};
use heartprobe_verdicts::verdict::{Outcome, PingState, Policy};
use probe_common::{ports::Ports, siphash::identity};
use proptest::prelude::*;

use super::*;
use crate::{Prober, ProberShare, Report};

/// Rows of targets, and of services.
const ROOM: u32 = 64;

/// The hosts that can be targets, and what they call themselves in beats: the last two otherwise than any configuration.
const HOSTS: [&str; 4] = ["x", "y", "z", "192.0.2.1"];
const SENDERS: [&str; 5] = ["x", "y", "z", "node-1", "node-2"];
const SERVICES: [&str; 2] = ["web", "cron"];

/// A prober whose loop does not run, and the senders that it hears.
pub(super) struct ReloadWorld {
    pub(super) prober: Prober,
    /// What the kernel knows: rows by identity.
    directory: HashMap<[u64; 2], RowIndex>,
    unknown_services: Receiver<Adopted>,
    adopted: Vec<Adopted>,
    pub(super) seq: u32,
}

/// What is configured, and the last byte of the address that each name has in DNS.
#[derive(Clone)]
pub(super) struct ReloadStage {
    pub(super) config: String,
    pub(super) names: [u8; 3],
    /// Whether the senders beat after that.
    pub(super) beats: bool,
}

impl fmt::Debug for ReloadStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { config, names, beats } = self;
        write!(f, "names at {names:?}, beats: {beats}, {config}")
    }
}

impl ReloadWorld {
    pub(super) fn new() -> Self {
        let table = Table::in_memory(2 * ROOM).unwrap();
        let observed = Observed::new(Arc::new(table), ROOM as usize, 1);
        let (sender, unknown_services) = UnknownServices::new(64);
        sender.adopt(true);
        let ports = Ports { paths: 1, ..Ports::default() };
        let metrics = Arc::new(MonitorMetrics::new());
        Self {
            prober: Prober::new(
                Arc::new(observed),
                metrics,
                ports,
                sender,
                ProberShare { prober: 0, of: 1 },
                Moment(0),
            ),
            directory: HashMap::new(),
            unknown_services,
            adopted: Vec::new(),
            seq: 0,
        }
    }

    /// Takes in what the kernel would be told.
    fn tell_kernel(&mut self) {
        for change in self.prober.take_directory_changes() {
            match change {
                DirectoryChange::Insert(identity, row) => self.directory.insert(identity, row),
                DirectoryChange::Remove(identity) => self.directory.remove(&identity),
            };
        }
    }

    pub(super) fn reload(&mut self, stage: &ReloadStage, now: Moment) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("keys: none\n{}", stage.config)).unwrap();
        let mut config = config::load(file.path(), &[]).unwrap();
        let resolve = |name: &str| {
            let at = HOSTS.iter().position(|host| *host == name)?;
            Some(IpAddr::from([192, 0, 2, stage.names[at]]))
        };
        let old = self.prober.context.fleet.clone();
        let new = Arc::new(config.take_fleet(resolve).succeed(&old, &self.adopted));
        let steps = difference(&old, &new);
        self.prober.set_fleet(new, steps);
        self.prober.change(now);
        assert!(self.prober.has_settled());
        self.tell_kernel();
    }

    /// Returns the opinions that have changed since the last time.
    pub(super) fn opinions(&mut self) -> Vec<State> {
        let reports = self.prober.take_reports().into_iter();
        let opinions = reports.filter_map(|report| match report {
            Report::Opinion { state, .. } => Some(state),
            _ => None,
        });
        opinions.collect()
    }

    /// Every sender beats once. Tells whom each beat was credited to.
    pub(super) fn beat(&mut self, now: Moment) -> Vec<String> {
        self.seq += 1;
        let mut credits = Vec::new();
        for (from, host) in SENDERS.iter().enumerate() {
            for service in SERVICES {
                let who = [identity(host), identity(service)];
                // A sender's address: node-1 is at 192.0.2.1, node-2 at 192.0.2.2.
                let source = Ipv4Addr::new(192, 0, 2, [11, 12, 13, 1, 2][from]);
                let credited = self.receive(who, source, now);
                let credited = credited.map(|number| self.name_service(number));
                credits.push(format!("{service} of {host}: {credited:?}"));
            }
        }
        credits
    }

    /// As the kernel and the sockets do: a beat that the kernel finds nobody for is the daemon's.
    pub(super) fn receive(
        &mut self,
        [host, service]: [u64; 2],
        source: Ipv4Addr,
        now: Moment,
    ) -> Option<ServiceIndex> {
        let message = Message::beat(host, service, self.seq, host as u32 | 1, now.0);
        let keys = [Key::default(); 2];
        let beat = Beat::verify(&message.encode(&keys[0]), &keys).unwrap();
        let observed = &self.prober.context.observed;
        let services = &mut self.prober.heartbeats;
        let rows = observed.table.rows();
        if let Some(&row) = self.directory.get(&beat.identity())
            && let Ok(fate) = beat.apply(&rows[row], now.0)
        {
            assert_eq!(fate, BeatFate::Ok, "the kernel's directory leads elsewhere");
            return Some(service_of(row));
        }
        let arrival = Arrival {
            source: (source, 5000).into(),
            interface: InterfaceIndex::default(),
            at: now,
            key: None,
        };
        let (fate, _) = services.receive(&beat, arrival, rows, &observed.sessions);
        self.tell_kernel();
        match fate {
            BeatFate::Ok => Some(service_of(self.directory[&beat.identity()])),
            fate => {
                assert_eq!(fate, BeatFate::Stranger);
                None
            }
        }
    }

    /// Adopts the unknown services that were heard.
    fn adopt(&mut self) {
        while let Ok(service) = self.unknown_services.try_recv() {
            if self.adopted.iter().all(|one| one.identity != service.identity) {
                self.adopted.push(service);
            }
        }
    }

    fn name(&self, target: TargetIndex) -> String {
        let fleet = &self.prober.context.fleet;
        let at = fleet.target(target).unwrap();
        format!("{}/{}", fleet.group_of(at).name, at.label())
    }

    fn name_service(&self, index: ServiceIndex) -> String {
        let service = self.prober.context.fleet.service(index).unwrap();
        format!("{}/{}", self.name(service.target), service.name)
    }

    /// Returns all that the prober's indexes hold, a line each, with names in place of numbers.
    fn indexes(&mut self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        let mut note = |line: String| assert!(lines.insert(line.clone()), "twice: {line}");
        let fleet = self.prober.context.fleet.clone();
        let observed = self.prober.context.observed.clone();
        let rows = observed.table.rows();
        for index in (0..ROOM).map(TargetIndex) {
            let row = &rows[index];
            let Some(target) = fleet.target(index) else {
                assert_eq!(row.address(), None, "{index:?} is free");
                assert_eq!(observed.target_states.opinion(index).state, State::Pending);
                assert!(self.prober.heartbeats.hosts.get(index).is_none());
                continue;
            };
            let who = self.name(index);
            let at = row.address().map(|(ip, port)| (ip.ip(), port));
            let class = fleet.classes[row.class().get()].clone();
            note(format!("{who}: at {at:?}, {:?}", Class { group: 0, ..class }));
            assert_eq!(row.class(), target.class);
            let hosts = &self.prober.heartbeats.hosts;
            if hosts.get(index).is_some() {
                let services = hosts.services(index).iter().map(|&n| self.name_service(n));
                note(format!("{who}: {:?}", services.collect::<BTreeSet<_>>()));
            }
        }
        for index in (0..ROOM).map(ServiceIndex) {
            let known = self.prober.heartbeats.get(index).is_some();
            let configured = fleet.service(index).is_some();
            assert_eq!(known, configured, "{index:?}");
        }
        let mut due = BTreeSet::new();
        // Over more than an interval: a schedule that is behind hands out a part of it at a time.
        for at in (0..10_000).step_by(100) {
            let now = Moment(u64::MAX / 4 + at * 1_000_000);
            self.prober.context.schedule.due(now, |target, _| {
                due.insert(target);
            });
        }
        for target in due {
            note(format!("{} is pinged", self.name(target)));
        }
        for (index, hash, number) in self.prober.heartbeats.owners.entries() {
            note(format!("{index} {hash:x}: {}", self.name_service(number)));
        }
        for (who, &row) in &self.directory {
            note(format!("kernel {who:x?}: {}", self.name_service(service_of(row))));
        }
        lines
    }
}

/// Returns the service that has a row.
fn service_of(row: RowIndex) -> ServiceIndex {
    ServiceIndex(row.0 - ROOM)
}

/// Each host in one of three groups or in none, each group with some services, and pinged or not.
fn stage() -> impl Strategy<Value = ReloadStage> {
    let groups = prop::collection::vec((any::<bool>(), 0..4_usize), 3);
    let places = prop::collection::vec(0..4_usize, HOSTS.len());
    (groups, places, [1..4_u8, 1..4, 1..4], any::<bool>()).prop_map(
        |(groups, places, names, beats)| {
            let mut lines = vec!["groups:\n- {name: idle, targets: [192.0.2.99]}\n".to_owned()];
            for (at, (silent, services)) in groups.into_iter().enumerate() {
                let hosts = HOSTS.iter().zip(&places).filter(|&(_, &place)| place == at);
                let hosts: Vec<&str> = hosts.map(|(host, _)| *host).collect();
                let pings = if silent { "off" } else { "on" };
                let services = [&[][..], &["web"], &["cron"], &SERVICES][services].join(", ");
                if !hosts.is_empty() {
                    let name = ["a", "b", "c"][at];
                    let hosts = hosts.join(", ");
                    lines.push(format!(
                        "- {{name: {name}, pings: {pings}, services: [{services}], targets: [{hosts}]}}\n"
                    ));
                }
            }
            ReloadStage {
                config: lines.concat(),
                names,
                beats,
            }
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// Groups renamed there and back, hosts that move and come back, names that swap addresses, services that come and go.
    #[test]
    fn reloads_lead_to_the_same_state_as_a_fresh_start(
        stages in prop::collection::vec(stage(), 1..6),
        adopts in any::<bool>(),
    ) {
        let mut world = ReloadWorld::new();
        let mut now = clock::monotonic();
        for stage in &stages {
            now = now + 1_000_000_000;
            world.reload(stage, now);
            if stage.beats {
                world.beat(now);
            }
            if adopts {
                world.adopt();
            }
        }
        let last = stages.last().unwrap();
        now = now + 1_000_000_000;
        world.reload(last, now);
        let mut fresh = ReloadWorld::new();
        fresh.adopted = world.adopted.clone();
        fresh.seq = world.seq;
        fresh.reload(last, now);
        prop_assert_eq!(world.beat(now), fresh.beat(now));
        prop_assert_eq!(world.indexes(), fresh.indexes());
    }
}

/// Returns a world with one host, which has the service `web`, in this state by pings.
fn watched(settings: &str, state: State) -> (ReloadWorld, ReloadStage, Moment) {
    let mut world = ReloadWorld::new();
    let stage = ReloadStage {
        config: format!("groups:\n- {{name: a, {settings}, targets: [x]}}\n"),
        names: [1, 2, 3],
        beats: true,
    };
    let now = clock::monotonic();
    world.reload(&stage, now);
    world.beat(now);
    world.prober.judge_sessions(now);
    let ping_state = PingState::default().after(Outcome::Good, Policy::default());
    let opinion = Opinion { state, beats: Some(true) };
    world.prober.context.observed.target_states.set(TargetIndex(0), ping_state, opinion);
    world.opinions();
    (world, stage, now)
}

#[test]
fn target_and_its_services_change_together() {
    let (mut world, mut stage, now) = watched("services: [web]", State::Zombie);
    let observed = world.prober.context.observed.clone();
    observed.sessions.set_state(FIRST, State::Dead);
    stage.config = stage.config.replace("services: [web]", "pings: off, services: []");
    world.reload(&stage, now);
    assert_eq!(observed.target_states.opinion(TargetIndex(0)), Opinion::default());
    let opinions = world.opinions();
    let is_new = |state: &State| *state == State::Pending;
    assert!(opinions.iter().all(is_new), "nobody judged it: {opinions:?}");
}

#[test]
fn evidence_from_beats_holds_until_pings_prove_more() {
    let (mut world, mut stage, now) = watched("pings: off, services: [web]", State::Dead);
    let observed = world.prober.context.observed.clone();
    observed.sessions.set_state(FIRST, State::Dead);
    stage.config = stage.config.replace("pings: off", "pings: on");
    world.reload(&stage, now);
    assert_eq!(observed.target_states.opinion(TargetIndex(0)).state, State::Dead);
    assert_eq!(world.opinions(), []);
}

#[test]
fn longer_timeout_is_not_counted_against_a_service_later() {
    let (mut world, mut stage, begin) = watched("session_timeout: 1h, services: [web]", State::Up);
    let second = 1_000_000_000;
    let now = begin + 600 * second;
    stage.config = stage.config.replace("1h", "3s");
    world.reload(&stage, now);
    let states = [0, 1, 2, 3].map(|seconds| {
        world.prober.judge_sessions(now + seconds * second);
        world.prober.context.observed.sessions.state(FIRST)
    });
    assert_eq!(states, [State::Up, State::Up, State::Critical, State::Dead]);
}

#[test]
fn service_is_not_called_unknown_before_the_fleet_is_complete() {
    for (is_incomplete, warnings) in [(true, 0), (false, 1)] {
        let mut world = BeatWorld::empty();
        world.services.unknown.adopt(false);
        world.services.is_incomplete = is_incomplete;
        world.receive(beat(NAMES[0], 1, 1, 1), 0);
        assert_eq!(world.services.warnings.unreported().len(), warnings);
    }
}
