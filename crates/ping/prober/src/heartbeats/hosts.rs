//! Targets with services, and the times of pings that are needed to judge both together.

use heartprobe_time::Moment;
use probe_common::index::{ServiceIndex, TargetIndex};
use smallvec::SmallVec;

/// All targets with services.
#[derive(Default)]
pub(super) struct ServiceHosts {
    /// For each target its place in `list`, or [`NONE`] without services. Empty if no target has any.
    places: Vec<u32>,
    list: Vec<HostServices>,
    free: Vec<u32>,
}

const NONE: u32 = u32::MAX;

/// A target with services.
#[derive(Default)]
pub(super) struct HostServices {
    pub(super) services: SmallVec<[ServiceIndex; 2]>,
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
        if self.places[at] == NONE {
            self.places[at] = self.free.pop().unwrap_or_else(|| {
                self.list.push(HostServices::default());
                self.list.len() as u32 - 1
            });
        }
        self.list[self.places[at] as usize].services.push(service);
    }

    pub(super) fn remove(&mut self, target: TargetIndex, service: ServiceIndex) {
        let Some(place) = self.place(target) else {
            return;
        };
        let host = &mut self.list[place];
        host.services.retain(|&mut known| known != service);
        if host.services.is_empty() {
            *host = HostServices::default();
            self.free.push(place as u32);
            self.places[target.get()] = NONE;
        }
    }

    /// Returns the services and times of a target; `None` if it has no services.
    pub(super) fn get(&self, target: TargetIndex) -> Option<&HostServices> {
        self.place(target).map(|place| &self.list[place])
    }

    /// Returns the host's services mutably.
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
        assert_eq!(hosts.get(a).unwrap().services[..], services[1..2]);
        hosts.remove(a, services[1]);
        assert!(hosts.get(a).is_none() && hosts.get(b).is_none());
        hosts.add(d, services[3]);
        let reused = hosts.get(d).unwrap();
        assert_eq!(
            (reused.answered, &*reused.services),
            (Moment(0), &services[3..])
        );
    }
}
