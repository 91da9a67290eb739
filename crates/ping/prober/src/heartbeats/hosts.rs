//! Targets with services, and the times of pings that are needed to judge both together.
//!
//! The list of each target's services is the fleet's. The prober takes over a new fleet in the
//! order of its targets, so the targets that it has not reached yet still use the previous list.

use std::sync::Arc;

use heartprobe_fleet::{Fleet, ServicesByTarget};
use heartprobe_rows::target_bitmap::TargetBitmap;
use heartprobe_time::Moment;
use probe_common::index::{ServiceIndex, TargetIndex};

/// How many consecutive targets get their [`PingTimes`] together.
const CHUNK: usize = 64;

/// All targets with services.
#[derive(Default)]
pub(super) struct ServiceHosts {
    services: Arc<ServicesByTarget>,
    /// During a change: the previous list, and the first target to which it still applies.
    previous: Option<(Arc<ServicesByTarget>, TargetIndex)>,
    /// By target. A chunk exists once one of its targets has had a service.
    times: Vec<Option<Box<[PingTimes; CHUNK]>>>,
    /// The hosts that answer only pings from sockets, so that acks need them too.
    pub(super) need_sockets: TargetBitmap,
    /// The hosts whose agent has been in an announced restart since the last answered ping.
    pub(super) restarting: TargetBitmap,
}

/// The pings of a target with services.
#[derive(Clone, Copy, Default)]
pub(super) struct PingTimes {
    /// When the last answered ping was sent.
    pub(super) answered: Moment,
    /// When the first of the last missed pings was sent.
    pub(super) missed: Moment,
}

impl ServiceHosts {
    /// Begins the change to a new fleet. Each changed target must then be [taken](Self::take_over).
    pub(super) fn set_fleet(&mut self, fleet: &Fleet) {
        let previous = std::mem::replace(&mut self.services, fleet.services_by_target().clone());
        self.previous = Some((previous, TargetIndex(0)));
    }

    /// Applies the new list to all targets up to this one.
    pub(super) fn take_over(&mut self, target: TargetIndex) {
        let had_services = !self.services(target).is_empty();
        if let Some((_, first)) = &mut self.previous {
            first.0 = first.0.max(target.0 + 1);
        }
        let has_services = !self.services(target).is_empty();
        if had_services != has_services {
            self.need_sockets.remove(target);
            self.restarting.remove(target);
            let chunk = target.get() / CHUNK;
            self.times.resize(self.times.len().max(chunk + 1), None);
            let create = || Box::new([PingTimes::default(); CHUNK]);
            self.times[chunk].get_or_insert_with(create)[target.get() % CHUNK] =
                PingTimes::default();
        }
    }

    /// Ends a change, and frees the previous list.
    pub(super) fn settle(&mut self) {
        self.previous = None;
    }

    /// Returns the services of a target.
    #[inline]
    pub(super) fn services(&self, target: TargetIndex) -> &[ServiceIndex] {
        match &self.previous {
            Some((previous, first)) if target >= *first => previous.get(target),
            _ => self.services.get(target),
        }
    }

    /// Returns the times of a target; `None` if it has no services.
    #[inline]
    pub(super) fn get(&self, target: TargetIndex) -> Option<&PingTimes> {
        let chunk = self.times.get(target.get() / CHUNK)?.as_ref()?;
        (!self.services(target).is_empty()).then(|| &chunk[target.get() % CHUNK])
    }

    /// Returns the times of a target for writing; `None` if it has no services.
    #[inline]
    pub(super) fn get_mut(&mut self, target: TargetIndex) -> Option<&mut PingTimes> {
        self.get(target)?;
        Some(&mut self.times[target.get() / CHUNK].as_mut()?[target.get() % CHUNK])
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::Service;
    use heartprobe_verdicts::session::SessionPolicy;

    use super::*;

    const HOSTS: [TargetIndex; 3] = [TargetIndex(5), TargetIndex(6), TargetIndex(700)];

    /// Returns a fleet whose services are on these of the `HOSTS`.
    fn fleet(hosts: &[usize]) -> Fleet {
        let policy = SessionPolicy { timeout: 0, interval: 0, critical_after: 2 };
        let service = |&host: &usize| Some(Service::new(HOSTS[host], "x".into(), [0; 2], policy));
        Fleet { services: hosts.iter().map(service).collect(), ..Fleet::default() }
    }

    fn change(hosts: &mut ServiceHosts, services: &[usize]) {
        hosts.set_fleet(&fleet(services));
        for host in HOSTS {
            hosts.take_over(host);
        }
        hosts.settle();
    }

    #[test]
    fn host_keeps_its_services_until_it_is_taken_over() {
        let mut hosts = ServiceHosts::default();
        let counts = |hosts: &ServiceHosts| HOSTS.map(|host| hosts.services(host).len());
        change(&mut hosts, &[0, 2]);
        hosts.set_fleet(&fleet(&[0, 0, 1]));
        assert_eq!(counts(&hosts), [1, 0, 1]);
        let after_each = HOSTS.map(|host| {
            hosts.take_over(host);
            counts(&hosts)
        });
        assert_eq!(after_each, [[2, 0, 1], [2, 1, 1], [2, 1, 0]]);
        // A change of the prober's share begins at the first target again.
        hosts.take_over(HOSTS[0]);
        assert_eq!(counts(&hosts), [2, 1, 0]);
    }

    #[test]
    fn host_has_times_while_it_has_services() {
        let mut hosts = ServiceHosts::default();
        let answered = |hosts: &ServiceHosts| HOSTS.map(|host| Some(hosts.get(host)?.answered.0));
        change(&mut hosts, &[0, 2]);
        for host in [HOSTS[0], HOSTS[2]] {
            hosts.get_mut(host).unwrap().answered = Moment(9);
            hosts.restarting.insert(host);
            hosts.need_sockets.insert(host);
        }
        change(&mut hosts, &[0, 0]);
        assert_eq!(answered(&hosts), [Some(9), None, None]);
        change(&mut hosts, &[0, 1, 2]);
        assert_eq!(answered(&hosts), [Some(9), Some(0), Some(0)]);
        for set in [&hosts.restarting, &hosts.need_sockets] {
            assert_eq!(HOSTS.map(|host| set.contains(host)), [true, false, false]);
        }
    }
}
