//! A consistent view of the fleet and its state, for metrics, page and terminal.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Arc, OnceLock},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use arc_swap::ArcSwap;
use heartprobe_fleet::{Fleet, ServiceId, TargetId};
use heartprobe_incident_types::Incident;
use heartprobe_os::clock;
use heartprobe_rows::{Observed, probers::ProberHealth, table::Table};
use heartprobe_time::Moment;
use probe_common::{
    index::{RowIndex, ServiceIndex, TargetIndex},
    ports::Ports,
};

use crate::{
    causes::Causes,
    check_failures::CheckFailures,
    delivery::{Delivery, Notification, Notifications},
    disputes::Disputes,
    events::Events,
    extension::{Extension, Extensions},
    flapping::Flapping,
    fleet_cache::FleetCache,
    identity::ClusterIdentity,
    incidents::{
        IncidentBoard,
        report::{IncidentReport, rfc3339},
    },
    maintenance::{Maintenance, TargetsInMaintenance},
    mass_failures::MassFailure,
    shared_fleet::SharedFleet,
    state_counts::{CountsByState, StateCounter},
    verdicts::{Verdict, Verdicts},
};

/// How many hosts of each group have the service of each name.
pub(crate) type ServiceSizes = BTreeMap<(Arc<str>, u32), u64>;

/// The live state. Prober and publisher write it, and everyone can read it.
#[derive(Debug)]
pub struct Live {
    /// The current fleet. After a reload, the publisher replaces it once the state of every reused index is reset.
    pub fleet: ArcSwap<Fleet>,
    /// What the probers have seen.
    pub observed: Arc<Observed>,
    /// What the publisher has concluded.
    pub published: Published,
    /// How this run relates to the one before.
    pub last_run: LastRun,
    /// The maintenance windows. Operators and other monitors change them.
    pub maintenance: Arc<Maintenance>,
    /// The targets in maintenance, cached by the last snapshot. The publisher reads this cache, so that no verdict waits for a
    /// selector to be evaluated. The incident thread refreshes it about once a second.
    pub last_maintenance: ArcSwap<TargetsInMaintenance>,
    /// The targets in maintenance of the whole fleet, cached by the last overview.
    pub last_whole_maintenance: ArcSwap<TargetsInMaintenance>,
    /// The incidents. Their tracker writes them, and other monitors announce theirs.
    pub incidents: Arc<IncidentBoard>,
    /// The identity of this monitor's cluster, or its own outside of a cluster.
    pub identity: Arc<ClusterIdentity>,
    /// The monitor's ports, set when its sockets are open.
    pub ports: OnceLock<Ports>,
    /// Every change of a verdict.
    pub events: Events,
    /// The whole fleet, if it is sharded across a cluster. It is set when the monitor joins, before the first fleet.
    pub shared: OnceLock<SharedFleet>,
    /// Why checks have not passed. The publisher and other monitors write them.
    pub check_failures: CheckFailures,
    /// What features add.
    pub extensions: Extensions,
    /// The identities of the hosts that have services, sorted.
    senders: FleetCache<Vec<u64>>,
    /// How many hosts of the whole fleet have each service.
    pub(crate) service_sizes: FleetCache<ServiceSizes>,
    /// The totals of `service_sizes`. They are cached apart, because they need no service's name.
    pub(crate) services_per_group: FleetCache<Vec<u64>>,
    /// Counts the whole fleet.
    pub(crate) whole_counter: StateCounter,
    /// Counts this monitor's shard.
    own_counter: StateCounter,
}

/// What the publisher has concluded. Only it writes here, once the state of the last run is restored.
#[derive(Debug)]
pub struct Published {
    /// The verdict of each target.
    pub verdicts: Verdicts<TargetIndex>,
    /// The verdict of each service.
    pub service_verdicts: Verdicts<ServiceIndex>,
    /// The causes that do not fit into a verdict.
    pub causes: Causes,
    /// Targets about which the monitors of a cluster disagree.
    pub disputes: Disputes,
    /// The flapping targets and services.
    pub flapping: Flapping<RowIndex>,
    /// The ongoing mass failures.
    pub mass_failures: ArcSwap<Vec<MassFailure>>,
}

/// How this run relates to the one before. Set at most once, before the first ping.
#[derive(Debug, Default)]
pub struct LastRun {
    /// The targets of the first fleet that the last run did not have. Unset if that run saved no list of targets.
    pub new_targets: OnceLock<Vec<TargetId>>,
    /// The services that the other targets of the first fleet have gained since the last run.
    pub new_services: OnceLock<Vec<ServiceId>>,
}

/// The fleet at one moment. Counters and verdicts are read on demand, without a lock, so reading delays no ping.
#[derive(Debug)]
pub struct Snapshot<'a> {
    /// The fleet.
    pub fleet: Arc<Fleet>,
    /// When it was taken.
    pub(super) at: Moment,
    /// Since when monitors disagree about targets.
    pub(super) disputes: HashMap<TargetIndex, Moment>,
    /// The rows of the flapping targets and services.
    pub(super) flapping: HashSet<RowIndex>,
    /// The targets in maintenance.
    pub maintenance: Arc<TargetsInMaintenance>,
    /// The live state behind this snapshot.
    pub live: &'a Live,
    pub(super) wall: RealtimeClock,
}

/// The real-time clock of this machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct RealtimeClock {
    /// Its difference to the monotonic clock, see [`clock::offset`].
    pub(super) offset: u64,
    /// Whether it is synchronised.
    pub(super) is_synchronised: bool,
}

impl Live {
    /// Returns whether the host with this identity has services, in any shard.
    pub(crate) fn expects_beats_of(&self, host: u64) -> bool {
        let fleet = self.whole_fleet();
        let senders = self.senders.get(&fleet, || {
            let services = fleet.services();
            let mut hosts: Vec<_> = services.map(|(_, service)| service.identity[0]).collect();
            hosts.sort_unstable();
            hosts.dedup();
            hosts
        });
        senders.binary_search(&host).is_ok()
    }

    /// Creates the state of a monitor without a fleet, for `targets` targets; the other rows of the table are for services.
    pub fn new(table: Arc<Table>, targets: usize, paths: u8) -> Self {
        let services = table.rows().len() - targets;
        Self {
            fleet: ArcSwap::default(),
            observed: Arc::new(Observed::new(table, targets, paths)),
            published: Published {
                verdicts: Verdicts::new(targets),
                service_verdicts: Verdicts::new(services),
                causes: Causes::default(),
                disputes: Disputes::default(),
                flapping: Flapping::default(),
                mass_failures: ArcSwap::default(),
            },
            last_run: LastRun::default(),
            maintenance: Arc::default(),
            last_maintenance: ArcSwap::default(),
            last_whole_maintenance: ArcSwap::default(),
            incidents: Arc::default(),
            identity: Arc::default(),
            ports: OnceLock::new(),
            events: Events::default(),
            shared: OnceLock::new(),
            extensions: Extensions::default(),
            check_failures: CheckFailures::default(),
            senders: FleetCache::default(),
            service_sizes: FleetCache::default(),
            services_per_group: FleetCache::default(),
            whole_counter: StateCounter::default(),
            own_counter: StateCounter::default(),
        }
    }

    /// Describes an incident, with whom it has notified and what has been tried for its hosts.
    pub fn incident_report(&self, incident: &Incident) -> IncidentReport {
        let extensions = self.extensions.all();
        IncidentReport {
            tried: extensions.iter().find_map(|one| one.tried(incident, &self.incidents)),
            notified: Some(notifications(incident, &extensions)),
            ..incident.into()
        }
    }

    /// Returns each rule's first message about an incident.
    pub fn notifications(&self, incident: &Incident) -> Vec<Notification> {
        notifications(incident, &self.extensions.all()).messages
    }

    /// Returns the summary of an incident for Prometheus, followed by what has been tried.
    pub fn alert_text(&self, incident: &Incident) -> String {
        let extensions = self.extensions.all();
        let notes = extensions.iter().filter_map(|one| one.alert_note(incident, &self.incidents));
        notes.fold(incident.summary.clone(), |text, note| text + "; " + &note)
    }

    /// Takes a snapshot.
    pub fn snapshot(&self) -> Snapshot<'_> {
        let fleet = self.fleet.load_full();
        let maintenance = self.maintenance.targets(&fleet);
        self.last_maintenance.store(maintenance.clone());
        self.snapshot_of(fleet, maintenance)
    }

    /// Takes a snapshot with [`Self::last_maintenance`].
    pub fn snapshot_for_verdicts(&self) -> Snapshot<'_> {
        self.snapshot_of(self.fleet.load_full(), self.last_maintenance.load_full())
    }

    fn snapshot_of(
        &self,
        fleet: Arc<Fleet>,
        maintenance: Arc<TargetsInMaintenance>,
    ) -> Snapshot<'_> {
        Snapshot {
            maintenance,
            fleet,
            at: clock::monotonic(),
            disputes: self.published.disputes.all(),
            flapping: self.published.flapping.all(),
            live: self,
            wall: RealtimeClock {
                offset: clock::offset(),
                is_synchronised: clock::is_synchronised(),
            },
        }
    }
}

impl Snapshot<'_> {
    /// Returns the ongoing mass failures.
    pub fn mass_failures(&self) -> Arc<Vec<MassFailure>> {
        self.live.published.mass_failures.load_full()
    }

    /// Returns the health of the probers.
    pub fn probers(&self) -> &ProberHealth {
        &self.live.observed.probers
    }

    /// Returns the verdict on a target.
    #[inline]
    pub fn verdict(&self, target: TargetIndex) -> Verdict {
        self.live.published.verdicts.get(target)
    }

    /// Returns the verdict on a service.
    pub fn service_verdict(&self, service: ServiceIndex) -> Verdict {
        self.live.published.service_verdicts.get(service)
    }

    /// Returns the real time of a moment.
    pub fn time(&self, at: Moment) -> SystemTime {
        UNIX_EPOCH + Duration::from_nanos(at.0.wrapping_add(self.wall.offset))
    }

    /// Returns how long before the snapshot a moment was.
    pub fn age(&self, at: Moment) -> Duration {
        Duration::from_nanos(self.at.since(at))
    }

    /// Counts the targets that are not in maintenance.
    pub fn by_state(&self) -> CountsByState {
        let live = self.live;
        let excluded: Vec<_> = self.maintenance.keys().copied().collect();
        live.own_counter.count(&self.fleet, &live.published.verdicts, &excluded)
    }
}

fn notifications(incident: &Incident, extensions: &[Arc<dyn Extension>]) -> Notifications {
    let recorded = extensions.iter().flat_map(|one| one.notifications(incident));
    let mut messages: Vec<_> = recorded.collect();
    // The record cannot tell what is owed or under way.
    if incident.recovered.is_none() && incident.silence.is_none() {
        let deliveries = extensions.iter().flat_map(|one| one.deliveries(incident));
        for Delivery { state, rule } in deliveries {
            match messages.iter_mut().find(|message| message.rule == rule) {
                Some(message) => message.state = state,
                None => messages.push(Notification { rule, state, time: None }),
            }
        }
    }
    Notifications { opened: rfc3339(incident.headline.opened), messages }
}
