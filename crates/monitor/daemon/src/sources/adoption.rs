//! Services that are not configured: the prober reports them, and they are adopted if the configuration allows it.

use std::{collections::HashSet, sync::mpsc};

use heartprobe_config::Beats;
use heartprobe_fleet::{Adopted, Fleet, UnknownServices};
use heartprobe_live::snapshot::Live;
use heartprobe_verdicts::verdict::State;

/// How many reported services can wait to be adopted.
const WAITING: usize = 4096;

/// The adopted services, and those that may follow.
pub struct Adoption {
    unknown_services: mpsc::Receiver<Adopted>,
    sender: UnknownServices,
    services: Vec<Adopted>,
    most: usize,
    limit_logged: bool,
}

impl Adoption {
    /// Creates it without services. The first value is for the prober, which reports unknown services.
    pub fn new(beats: Beats) -> (UnknownServices, Self) {
        let (sender, unknown_services) = UnknownServices::new(WAITING);
        sender.adopt(beats.adopt > 0);
        let adoption = Self {
            unknown_services,
            sender: sender.clone(),
            services: Vec::new(),
            most: beats.adopt as usize,
            limit_logged: false,
        };
        (sender, adoption)
    }

    /// Returns the adopted services.
    pub fn services(&self) -> &[Adopted] {
        &self.services
    }

    /// Adopts the services that were reported since the last call, up to the limit, and at most `left`. Returns whether there were any.
    pub fn update(&mut self, left: impl FnOnce() -> usize) -> bool {
        let before = self.services.len();
        let reported: Vec<_> = self.unknown_services.try_iter().take(WAITING).collect();
        if reported.is_empty() {
            return false;
        }
        let most = self.most.min(before + left());
        let mut known: HashSet<_> = self.services.iter().map(|one| one.identity).collect();
        for service in reported {
            if known.contains(&service.identity) {
                continue;
            }
            if self.services.len() < most {
                known.insert(service.identity);
                self.services.push(service);
            } else if self.most > 0 && !std::mem::replace(&mut self.limit_logged, true) {
                let why = if most < self.most {
                    "this monitor can hold"
                } else {
                    "services.auto_most allows"
                };
                tracing::warn!(
                    "{most} services are adopted; there are more unconfigured services than {why}"
                );
            }
        }
        self.services.len() > before
    }

    /// Stops adopting, because the fleet has reached a limit.
    pub fn stop(&mut self) {
        self.most = self.services.len();
    }

    /// Returns the services that stay adopted after a reload: all that are not dead, up to the new limit.
    pub fn after(&self, beats: Beats, fleet: &Fleet, live: &Live) -> Vec<Adopted> {
        let services = fleet.services();
        let dead: HashSet<_> = services
            .filter(|&(number, _)| live.observed.sessions.state(number) == State::Dead)
            .map(|(_, service)| service.identity)
            .collect();
        let mut services = self.services.clone();
        services.retain(|one| !dead.contains(&one.identity));
        services.truncate(beats.adopt as usize);
        services
    }

    /// Applies a configuration, with the services that stay adopted.
    pub fn set(&mut self, services: Vec<Adopted>, beats: Beats) {
        self.services = services;
        self.sender.adopt(beats.adopt > 0);
        self.most = beats.adopt as usize;
        self.limit_logged = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adoption_stops_at_its_limit_and_when_the_table_is_full() {
        let beats = |adopt| Beats { adopt, ..Beats::default() };
        let (unknown_services, mut adoption) = Adoption::new(beats(3));
        let report = |adoption: &mut Adoption, left: usize| {
            for host in 0..10 {
                let identity = [host, 1];
                let source = [192, 0, 2, 1].into();
                unknown_services.report(Adopted { identity, source });
            }
            adoption.update(|| left);
            adoption.services().len()
        };
        assert_eq!(report(&mut adoption, 100), 3);
        let adopted = adoption.services().to_vec();
        adoption.set(adopted, beats(8));
        assert_eq!(report(&mut adoption, 2), 5, "after a reload that allows more");
        assert_eq!(report(&mut adoption, 0), 5);
        assert_eq!(report(&mut adoption, 100), 8);
    }
}
