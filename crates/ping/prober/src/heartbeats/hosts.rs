//! Targets with services, and the times of pings that are needed to judge both together.

use std::iter;

use heartprobe_time::Moment;
use probe_common::index::{ServiceIndex, TargetIndex};

/// All targets with services.
#[derive(Default)]
pub(super) struct ServiceHosts {
    /// For each target its place in `list`, or [`NONE`] without services. Empty if no target has any.
    places: Vec<u32>,
    list: Vec<HostServices>,
    free: Vec<u32>,
    /// For each service the next one of its host, or [`NONE`].
    next: Vec<u32>,
}

const NONE: u32 = u32::MAX;

/// A target with services.
#[derive(Default)]
pub(super) struct HostServices {
    /// The number of its first service.
    first: u32,
    /// When the last answered ping was sent.
    pub(super) answered: Moment,
    /// When the first of the last missed pings was sent.
    pub(super) missed: Moment,
    /// Whether it answers only pings from sockets, so that acks need them too.
    pub(super) needs_sockets: bool,
    /// Whether its agent has been in an announced restart since the last answered ping.
    pub(super) is_restarting: bool,
}

impl ServiceHosts {
    pub(super) fn add(&mut self, target: TargetIndex, service: ServiceIndex) {
        let at = target.get();
        if self.places.len() <= at {
            self.places.resize(at + 1, NONE);
        }
        if self.next.len() <= service.get() {
            self.next.resize(service.get() + 1, NONE);
        }
        self.next[service.get()] = NONE;
        if let Some(last) = self.services(target).last() {
            self.next[last.get()] = service.0;
            return;
        }
        self.places[at] = self.free.pop().unwrap_or_else(|| {
            self.list.push(HostServices::default());
            self.list.len() as u32 - 1
        });
        self.list[self.places[at] as usize].first = service.0;
    }

    /// Removes a service, which the target must have.
    pub(super) fn remove(&mut self, target: TargetIndex, service: ServiceIndex) {
        let Some(place) = self.place(target) else {
            return;
        };
        let earlier = self.services(target).take_while(|&other| other != service);
        match (earlier.last(), self.next[service.get()]) {
            (Some(previous), next) => self.next[previous.get()] = next,
            (None, NONE) => {
                self.list[place] = HostServices::default();
                self.free.push(place as u32);
                self.places[target.get()] = NONE;
            }
            (None, next) => self.list[place].first = next,
        }
    }

    /// Returns the services of a target, in the order in which they were added.
    #[inline]
    pub(super) fn services(&self, target: TargetIndex) -> impl Iterator<Item = ServiceIndex> {
        let first = self.get(target).map(|host| host.first);
        let next = |&service: &u32| Some(self.next[service as usize]).filter(|&next| next != NONE);
        iter::successors(first, next).map(ServiceIndex)
    }

    /// Returns the times of a target; `None` if it has no services.
    pub(super) fn get(&self, target: TargetIndex) -> Option<&HostServices> {
        self.place(target).map(|place| &self.list[place])
    }

    /// Returns the same mutably.
    pub(super) fn get_mut(&mut self, target: TargetIndex) -> Option<&mut HostServices> {
        self.place(target).map(|place| &mut self.list[place])
    }

    fn place(&self, target: TargetIndex) -> Option<usize> {
        let place = *self.places.get(target.get())?;
        (place != NONE).then_some(place as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_exists_while_it_has_services() {
        let mut hosts = ServiceHosts::default();
        let [a, b, c, d] = [5, 6, 7, 8].map(TargetIndex);
        let services = [1, 2, 3, 4].map(ServiceIndex);
        assert!(hosts.get(a).is_none());
        hosts.add(a, services[0]);
        hosts.add(a, services[1]);
        hosts.add(c, services[2]);
        hosts.get_mut(a).unwrap().answered = Moment(9);
        hosts.remove(a, services[0]);
        assert!(hosts.services(a).eq([services[1]]));
        hosts.remove(a, services[1]);
        assert!(hosts.get(a).is_none() && hosts.get(b).is_none());
        hosts.add(d, services[3]);
        assert_eq!(hosts.get(d).unwrap().answered, Moment(0));
        hosts.add(d, services[0]);
        hosts.add(d, services[1]);
        hosts.remove(d, services[0]);
        assert!(hosts.services(d).eq([services[3], services[1]]));
    }
}
