//! Machines that fail alone. Each joins a wave that is under way, waits for `incident_after`, or gets an incident of its own.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use probe_common::index::TargetIndex;

use super::{
    WAVE,
    assign::{Assignment, has_any},
    class_of, detection_time, interval_of, sort,
    waiting::Topic,
};
use crate::{IncidentKind, IncidentScope, tracker::open::OpenIncident};

/// This many unrelated hosts with a milder symptom go to `other` together, even if `max_open` allows more incidents.
const FLOOD: usize = 100;

impl Assignment<'_> {
    /// Returns the targets of each machine. Dead targets with one address are one machine; other symptoms also depend on the port.
    pub fn machines(&self, topic: &Topic, hosts: &[TargetIndex]) -> Vec<Vec<TargetIndex>> {
        let mut machines: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for &host in hosts {
            let machine = self.machine(topic, host).ok_or(host);
            machines.entry(machine).or_default().push(host);
        }
        let mut machines: Vec<_> = machines.into_values().collect();
        machines.sort_unstable();
        machines
    }

    fn machine(&self, topic: &Topic, host: TargetIndex) -> Option<(IpAddr, u16)> {
        let target = self.fleet().target(host)?;
        let address = target.address?;
        // Virtual hosts and URLs behind one port fail separately.
        let is_of_machine =
            topic.kind != IncidentKind::Zombie || self.fleet().class_of(target).http.is_none();
        let port = if topic.kind == IncidentKind::Down {
            0
        } else {
            address.port()
        };
        is_of_machine.then_some((address.ip(), port))
    }

    /// Assigns the due hosts that failed alone.
    pub fn explain_singles(&mut self, topic: &Topic, singles: &[TargetIndex], due: &[TargetIndex]) {
        let most = FLOOD.max(self.step.settings.max_open);
        let is_flood = !topic.kind.is_outage() && singles.len() > most;
        let mut overflow = Vec::new();
        for hosts in self
            .machines(topic, singles)
            .into_iter()
            .filter(|hosts| has_any(hosts, due))
        {
            if self.hosts.waiting.get(hosts[0]).is_none() {
                continue;
            }
            if let Some(at) = self.incident_of_machine(topic, &hosts) {
                self.join(at, &hosts);
            } else if let Some(at) = self.wave_of_single(topic, &hosts) {
                let open = &self.ledger.open[at];
                let last = open
                    .wave
                    .last_arrival
                    .filter(|_| !self.prolongs_wave(open, hosts[0]));
                self.join(at, &hosts);
                let wave = &mut self.ledger.open[at].wave;
                wave.last_arrival = last.or(wave.last_arrival);
            } else if is_flood {
                overflow.extend(hosts);
            } else if !self.is_alone(topic, &hosts) || self.hold(topic, &hosts) {
                // It is part of a wave, or waits for `incident_after`.
            } else if self.ledger.has_room(self.step, true) {
                self.create_single(topic, &hosts);
            } else {
                overflow.extend(hosts);
            }
        }
        sort(&mut overflow);
        self.overflow(topic, &overflow);
    }

    /// Returns whether a machine failed alone. Otherwise it has just got an incident together with others that failed before it.
    fn is_alone(&mut self, topic: &Topic, hosts: &[TargetIndex]) -> bool {
        if !topic.kind.is_outage()
            || self
                .hosts
                .waiting
                .get(hosts[0])
                .is_some_and(|own| own.is_alone)
        {
            return true;
        }
        if self.widen(topic, hosts, false) {
            return false;
        }
        self.hosts.rate.note(self.ledger.clock);
        for &host in hosts {
            if let Some(own) = self.hosts.waiting.get_mut(host) {
                own.is_alone = true;
            }
        }
        true
    }

    /// Holds a machine back until it has been down for `incident_after`. Returns whether that is still to come.
    fn hold(&mut self, topic: &Topic, hosts: &[TargetIndex]) -> bool {
        let until = hosts.iter().filter_map(|&host| {
            Some(
                self.hosts.troubles.get(host)?.out_since?
                    + class_of(self.fleet(), host)?.incident_after,
            )
        });
        let until = until
            .min()
            .filter(|&until| topic.kind.is_outage() && until > self.ledger.clock);
        for &host in hosts {
            if let Some(own) = self.hosts.waiting.get_mut(host) {
                own.hold = own.hold.max(until);
            }
        }
        until.is_some()
    }

    pub fn create_single(&mut self, topic: &Topic, hosts: &[TargetIndex]) {
        // All monitors must choose the same target of a machine.
        let ids = hosts
            .iter()
            .filter_map(|&host| Some(self.fleet().id_of(self.fleet().target(host)?)));
        if let Some(id) = ids.min() {
            let draft = self.draft(topic, IncidentScope::Target(id), hosts);
            self.create(draft, hosts);
        }
    }

    /// Returns the incident of these targets, or of another one with their address that failed at about the same time.
    pub fn incident_of_machine(&self, topic: &Topic, hosts: &[TargetIndex]) -> Option<usize> {
        let (host, fleet) = (hosts[0], self.fleet());
        let (machine, id) = (self.machine(topic, host), fleet.id_of(fleet.target(host)?));
        let window =
            class_of(fleet, host).map(|class| detection_time(class) + class.interval * WAVE)?;
        let severity = hosts
            .iter()
            .map(|&host| self.severity(topic.kind, host))
            .max()?;
        self.ledger.open.iter().position(|open| {
            let is_twin = || {
                machine.is_some()
                    && open.is_live(self.ledger.clock, window)
                    && open
                        .affected()
                        .next()
                        .is_some_and(|member| self.machine(topic, member) == machine)
            };
            let own = open.headline();
            matches!(&own.scope, IncidentScope::Target(named) if *named == id || is_twin())
                && topic.matches(own)
                && own.severity >= severity
        })
    }

    /// Returns the wave that a lone machine continues. In a wide scope that failed at once, it is more likely a coincidence.
    fn wave_of_single(&self, topic: &Topic, hosts: &[TargetIndex]) -> Option<usize> {
        let (host, domains) = (hosts[0], self.domains());
        let window = self.wave_time(topic, host);
        let is_live = |open: &OpenIncident| {
            open.is_live(self.ledger.clock, window) && !open.headline().is_single()
        };
        self.outages(topic, is_live).into_iter().find(|&at| {
            let (open, headline) = (&self.ledger.open[at], self.ledger.open[at].headline());
            let is_likely = 10 * headline.total <= domains.hosts
                || open.wave.is_spreading
                || self.is_late(open, host);
            let is_parent = domains.is_parent_of_scope(host, headline.total);
            // An overflow of a milder symptom takes the last hosts of the flood that opened it.
            let is_open_to_it = headline.scope != IncidentScope::Other
                || !topic.kind.is_outage() && self.is_late(open, host);
            (!topic.kind.is_outage() || is_likely && !is_parent && self.is_recent(host, window))
                && is_open_to_it
                && open.member(host).is_none_or(|member| !member.is_affected)
                && self.within(headline, hosts).len() == hosts.len()
        })
    }

    /// Returns whether a host went down within `window`. One that has been down for longer, such as an overdue restart, has
    /// another cause than a wave that is under way.
    fn is_recent(&self, host: TargetIndex, window: Duration) -> bool {
        self.hosts.troubles.get(host).is_some_and(|own| {
            own.may_be_restart()
                && own
                    .out_since
                    .is_none_or(|since| self.ledger.clock.saturating_sub(since) <= window)
        })
    }

    /// Returns whether a lone failure shows that a wave goes on. In a scope in which hosts fail all the time, it does not.
    fn prolongs_wave(&self, open: &OpenIncident, host: TargetIndex) -> bool {
        let (hosts, window) = (self.domains().hosts, interval_of(self.fleet(), host) * WAVE);
        let expected = self.hosts.rate.expected(hosts, window, self.ledger.clock);
        expected * f64::from(open.headline().total) < 0.1 * f64::from(hosts)
    }
}
