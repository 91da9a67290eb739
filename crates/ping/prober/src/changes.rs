//! Changes of the fleet. Each turn makes a part of them, so that no ping waits for a million targets.

use std::{collections::VecDeque, sync::Arc};

use heartprobe_fleet::{Class, Fleet, FleetChange, Identity, Probe};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::PingState;
use probe_common::{
    address::Address,
    host::short_identity,
    index::{ClassIndex, ServiceIndex, TargetIndex},
    row::Row,
};

use super::{
    Prober,
    judging::rival_of,
    report::Report,
    share::{BeatTargets, ProberShare},
};

/// The fewest changes for one turn of the loop. They take a millisecond or two.
const STEPS: usize = 2048;

/// Further changes for each beat that the last turn has read from the sockets. Senders repeat their
/// beats until their services are placed, so in a start these repeats would otherwise take nearly
/// all the time. With full sockets, the changes of a turn take about 75 ms.
const STEPS_PER_BEAT: usize = 16;

/// A change for which the prober still has to take steps.
enum Transition {
    /// A new fleet, and the steps to it from the one before.
    Fleet(Arc<Fleet>, VecDeque<FleetChange>),
    /// A new shard of the fleet for this prober.
    ProberShare(ProberShare),
}

/// The changes of the fleet that the prober has yet to apply.
#[derive(Default)]
pub(super) struct PendingChanges {
    /// The remaining steps to the current fleet, and the transitions that follow.
    steps: VecDeque<FleetChange>,
    transitions: VecDeque<Transition>,
    /// The targets with services, in this fleet and in the previous one.
    beating: BeatTargets,
    beating_before: BeatTargets,
    /// How many beats the sockets have had since the last steps.
    pub(super) beats_read: usize,
}

impl Prober {
    /// Switches to this prober's shard of a new fleet. `steps` lead there from the previous fleet.
    pub fn set_fleet(&mut self, fleet: Arc<Fleet>, steps: Vec<FleetChange>) {
        let transition = Transition::Fleet(fleet, steps.into());
        self.changes.transitions.push_back(transition);
    }

    /// Switches to another shard of the fleet.
    pub fn set_share(&mut self, share: ProberShare) {
        self.changes.transitions.push_back(Transition::ProberShare(share));
    }

    /// Returns whether all steps to the newest fleet are taken.
    pub(super) fn has_settled(&self) -> bool {
        self.changes.steps.is_empty() && self.changes.transitions.is_empty()
    }

    /// Takes the next steps to the newest fleet, as many as one turn has time for.
    pub(super) fn change(&mut self, now: Moment) {
        let steps = STEPS + STEPS_PER_BEAT * std::mem::take(&mut self.changes.beats_read);
        let mut taken = 0;
        while taken < steps {
            if let Some(step) = self.changes.steps.pop_front() {
                taken += self.apply(step, now);
            } else if self.awaits_targets() {
                break;
            } else if let Some(transition) = self.changes.transitions.pop_front() {
                self.begin(transition);
            } else {
                break;
            }
        }
        if self.has_settled() {
            // The first fleet has a step for each target.
            self.changes.steps.shrink_to_fit();
            self.heartbeats.settle();
            let ProberShare { prober, of } = self.context.share;
            self.context.observed.probers.set_shared(prober, of);
        }
        // The fleet before the first one has no group.
        self.heartbeats.is_incomplete = !self.has_settled() || self.context.fleet.groups.is_empty();
        if !self.heartbeats.is_incomplete {
            let probers = &self.context.observed.probers;
            probers.set_settled(self.context.share.prober, self.context.fleet.version);
        }
    }

    /// Returns whether this prober is new, and others have not released its targets yet. Two probers must never judge the same target:
    /// their missed pings would add up, and the older verdict could be published last.
    pub(super) fn awaits_targets(&self) -> bool {
        let ProberShare { prober, of } = self.context.share;
        self.context.fleet.groups.is_empty()
            && !self.context.observed.probers.have_shared(prober, of)
    }

    /// Starts a transition. The old classes keep their numbers, so a target is pinged as before until its step is taken.
    fn begin(&mut self, transition: Transition) {
        match transition {
            Transition::Fleet(fleet, steps) => {
                self.context.classes = fleet.classes.iter().map(Class::probe_policy).collect();
                self.follow_ups.confirmations.set_classes(&fleet.classes);
                // Only the first prober hears beats.
                if self.context.share.prober == 0 {
                    self.heartbeats.set_fleet(&fleet);
                }
                self.ports.set_fleet_size(fleet.targets.len());
                self.follow_ups.rejections.forget_addresses();
                self.changes.steps = steps;
                // The reader of the reports frees the old fleet. With a million targets that would delay pings.
                self.reports.push(Report::Fleet(fleet.clone()));
                self.context.fleet = fleet;
            }
            Transition::ProberShare(share) => {
                self.context.share = share;
                let all = self.context.fleet.iter();
                self.changes.steps = all.map(|(number, _)| FleetChange::Change(number)).collect();
            }
        }
        let beating = BeatTargets::of(&self.context.fleet, self.context.share);
        self.changes.beating_before = std::mem::replace(&mut self.changes.beating, beating);
    }

    /// Returns whether a target belongs to this prober.
    fn is_own(&self, index: TargetIndex) -> bool {
        self.context.fleet.target(index).is_some_and(|target| {
            let beats =
                !self.context.fleet.class_of(target).pinged || self.changes.beating.has(index);
            self.context.share.has(index, beats)
        })
    }

    /// Returns whether a removed target belonged to this prober.
    fn was_own(&self, target: TargetIndex) -> bool {
        let beats = !self.is_pinged(target) || self.changes.beating_before.has(target);
        self.context.share.has(target, beats)
    }

    /// Updates row, state and schedule of one target, and its services, and then judges it. All other targets keep theirs.
    /// Returns how many steps that took.
    fn apply(&mut self, step: FleetChange, now: Moment) -> usize {
        let mut taken = 1;
        let is_own = match step {
            FleetChange::Add(target) => {
                let is_own = self.is_own(target);
                if is_own {
                    // The number may still have the next hop of an earlier target.
                    self.context.observed.forget_path(target);
                    self.place(target, now, Row::assign);
                }
                is_own
            }
            FleetChange::Change(target) => {
                let is_own = self.is_own(target);
                if is_own {
                    self.move_target(target, now);
                } else {
                    self.context.schedule.remove(target);
                    self.ports.forget(target);
                }
                is_own
            }
            FleetChange::Remove(target) => {
                self.context.schedule.remove(target);
                self.ports.forget(target);
                if self.was_own(target) {
                    self.context.observed.target_states.clear(target);
                    self.context.observed.distances.clear(target);
                    self.context.observed.paths.clear(target);
                    self.context.observed.quality.clear(target);
                    self.context.observed.connections.clear(target);
                    self.context.observed.rtt_histograms.clear(target);
                    self.context.observed.recent_pings.clear(target);
                    self.context.observed.table.clocks()[target].clear();
                    self.context.observed.table.hosts()[target].clear();
                    self.context.row(target).clear();
                }
                false
            }
            FleetChange::Service(service) => {
                self.place_service(service, now);
                false
            }
        };
        while let Some(&FleetChange::Service(service)) = self.changes.steps.front() {
            self.changes.steps.pop_front();
            self.place_service(service, now);
            taken += 1;
        }
        if let FleetChange::Add(target)
        | FleetChange::Change(target)
        | FleetChange::Remove(target) = step
        {
            self.heartbeats.take_over_host(target);
            self.follow_ups.confirmations.forget(target);
            self.follow_ups.witnesses.forget(target);
            if !matches!(step, FleetChange::Change(_)) {
                self.follow_ups.rejections.forget(target);
                self.excused.remove(&target);
            }
            if is_own {
                self.conclude(target, self.context.observed.target_states.get(target), now);
            }
        }
        taken
    }

    /// Gives a target that stays its new address and class.
    fn move_target(&mut self, target: TargetIndex, now: Moment) {
        let before = self.is_pinged(target);
        let fleet = self.context.fleet.clone();
        let probe = |class: ClassIndex| fleet.classes[class.get()].probe;
        self.place(target, now, |row, address, class| {
            if row.address() != address || probe(row.class()) != probe(class) {
                row.abandon_pings();
            }
            row.set_class(class);
            if row.address() != address {
                row.set_address(address);
            }
        });
        if !before && self.is_pinged(target) {
            // The state by beats holds until pings show another one.
            let opinion = self.context.observed.target_states.opinion(target);
            let ping_state = PingState::in_state(opinion.state);
            self.context.observed.target_states.set(target, ping_state, opinion);
        }
    }

    fn is_pinged(&self, target: TargetIndex) -> bool {
        let class = self.context.row(target).class();
        self.context.fleet.classes[class.get()].pinged
    }

    /// Writes address and class into the row of a target, and schedules it.
    fn place(
        &mut self,
        index: TargetIndex,
        now: Moment,
        write: impl FnOnce(&Row, Option<(Address, u16)>, ClassIndex),
    ) {
        let Some(target) = self.context.fleet.target(index) else {
            return;
        };
        let address = target.address.map(|at| (at.ip().into(), at.port()));
        let row = self.context.row(index);
        // With a new address, the inventory or DNS may have given the name to another host.
        let has_moved = row.address().zip(address).is_some_and(|(old, new)| old != new);
        write(row, address, target.class);
        let check = &self.context.observed.table.hosts()[index];
        check.set_expected(match Identity::of(target) {
            Identity::Name(..) => short_identity(&target.host()),
            Identity::Address(_) => 0,
        });
        let class = self.context.fleet.class_of(target);
        if has_moved || !class.pinged || class.probe != Probe::Heartprobe {
            check.clear();
        }
        if has_moved {
            self.context.observed.forget_path(index);
        }
        check.refuse_only(rival_of(&self.context, index));
        if !self.context.ports.is_round_of(self.context.share.prober, row.round()) {
            row.set_round(self.context.ports.first_round(self.context.share.prober));
        }
        if class.pinged {
            let interval = class.interval.as_nanos() as u64;
            self.context.schedule.set(index, interval, now);
        } else {
            self.context.schedule.remove(index);
        }
    }

    fn place_service(&mut self, service: ServiceIndex, now: Moment) {
        if self.context.share.prober == 0 {
            let restarted = self.heartbeats.place(&self.context, service, now);
            self.reports.extend(restarted);
        }
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::{Name, Target, UnknownServices, difference};
    use heartprobe_metrics::MonitorMetrics;
    use heartprobe_rows::{Observed, table::Table};
    use probe_common::ports::Ports;

    use super::*;

    #[test]
    fn new_address_abandons_the_ping_in_flight_and_the_match_of_the_name() {
        let table = Arc::new(Table::in_memory(1).unwrap());
        let observed = Arc::new(Observed::new(table.clone(), 1, 1));
        let mut prober = Prober::new(
            observed,
            Arc::new(MonitorMetrics::new()),
            Ports::default(),
            UnknownServices::default(),
            ProberShare { prober: 0, of: 1 },
            Moment(0),
        );
        let mut set_address = |host: u8| {
            let target = Target {
                name: Name::Given("db-1".into()),
                address: Some(([192, 0, 2, host], 4862).into()),
                ..Target::default()
            };
            let fleet =
                Fleet::of_group("g", vec![Some(target)]).succeed(&prober.context.fleet, &[]);
            let mut steps = difference(&prober.context.fleet, &fleet);
            steps.push(FleetChange::Change(TargetIndex(0)));
            prober.set_fleet(Arc::new(fleet), steps);
            prober.change(Moment(0));
        };
        let row = &table.rows()[0];
        let check = &table.hosts()[0];
        set_address(1);
        assert!(check.expects(short_identity("db-1")));
        check.set_matched(true);
        let seq = row.open();
        set_address(1);
        assert!(row.is_open(seq) && check.has_matched());
        set_address(2);
        assert!(!row.is_open(seq) && !check.has_matched());
    }

    #[test]
    fn no_target_has_two_probers_while_one_is_added() {
        let target = |number: u8| Target {
            name: Name::Given(number.to_string().into()),
            address: Some(([192, 0, 2, number], 4862).into()),
            ..Target::default()
        };
        let desired = Fleet::of_group("g", (0..200).map(target).map(Some).collect());
        let fleet = Arc::new(desired.succeed(&Fleet::default(), &[]));
        let observed = Observed::new(Arc::new(Table::in_memory(200).unwrap()), 200, 1);
        let observed = Arc::new(observed);
        let [mut old, mut new] = [(0, 1), (1, 2)].map(|(prober, of)| {
            Prober::new(
                observed.clone(),
                Arc::new(MonitorMetrics::new()),
                Ports::default(),
                UnknownServices::default(),
                ProberShare { prober, of },
                Moment(0),
            )
        });
        let targets = |prober: &Prober| {
            let all = (0..200).map(TargetIndex);
            all.filter(|&target| prober.context.schedule.has(target)).count()
        };
        old.set_fleet(fleet.clone(), difference(&Fleet::default(), &fleet));
        old.change(Moment(0));
        let all = fleet.iter().map(|(target, _)| FleetChange::Change(target));
        new.set_fleet(fleet.clone(), all.collect());
        new.change(Moment(0));
        assert_eq!([targets(&old), targets(&new)], [200, 0]);

        old.set_share(ProberShare { prober: 0, of: 2 });
        new.change(Moment(0));
        assert_eq!(targets(&new), 0);
        old.change(Moment(0));
        new.change(Moment(0));
        assert_eq!([targets(&old), targets(&new)], [128, 72]);
        assert_eq!([old, new].map(|prober| prober.changes.steps.capacity()), [0, 0]);
    }
}
