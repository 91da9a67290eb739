//! What the verdicts on a host's services mean for incidents.

use std::time::Duration;

use heartprobe_cluster::faults::Faults;
use heartprobe_fleet::Service;
use heartprobe_incidents::{ServiceFault, ServiceState};
use heartprobe_live::verdicts::Verdict;
use heartprobe_os::clock;
use heartprobe_verdicts::{cause::Cause, host::AGENT, verdict::State};
use probe_common::index::TargetIndex;

use super::LiveView;

/// How long a dead service waits for others of its host that are overdue, so that one page names all.
const SIBLING_WAIT: Duration = Duration::from_secs(5);

/// The allowance of a restart that only other monitors have heard announced. Their verdict
/// usually ends it earlier.
const UNKNOWN_RESTART_TIME: Duration = Duration::from_hours(24);

impl LiveView<'_> {
    fn services(&self, host: TargetIndex) -> impl Iterator<Item = (Verdict, &Service)> {
        let services = self.overview.fleet.services_of(host);
        services.map(|(number, service)| (self.overview.service_verdict(number), service))
    }

    fn dead_services(&self, host: TargetIndex) -> impl Iterator<Item = (Verdict, &Service)> {
        self.services(host).filter(|(verdict, _)| verdict.state() == State::Dead)
    }

    pub(super) fn lacks_verdict(&self, host: TargetIndex, service: &str) -> bool {
        self.services(host).any(|(verdict, candidate)| {
            let is_in_doubt = || match verdict.state() {
                State::Unknown | State::Pending => !self.is_up_at_another_address(candidate),
                // It may be restarting, which only its observers hear.
                State::Critical => self.overview.service_reading(candidate).is_none(),
                _ => false,
            };
            *candidate.name == *service && is_in_doubt()
        })
    }

    /// Returns whether a host without pings is only another address of a host that is up.
    pub(super) fn is_second_address(&self, host: TargetIndex) -> bool {
        self.overview.reading(host).is_some_and(|reading| !reading.class.pinged)
            && self.services(host).all(|(_, service)| self.is_up_at_another_address(service))
    }

    /// Returns whether a namesake has this service up, under the boot of this host's own pongs.
    /// Without that boot, the namesake's return ends only an outage that its silence began.
    /// Containers share a boot too, so a service that has had its own sender must return itself.
    fn is_up_at_another_address(&self, service: &Service) -> bool {
        // Rows are numbered by this monitor's own part of the fleet.
        let fleet = &self.overview.own.fleet;
        let observed = &self.live.observed;
        let rows = observed.table.rows();
        let sessions = &observed.sessions;
        let Some(host) = self.overview.reading(service.target) else {
            return false;
        };
        let service_on = |target: TargetIndex| {
            let mut services = fleet.services_of(target);
            services.find_map(|(number, candidate)| {
                (candidate.identity == service.identity).then_some(number)
            })
        };
        let boot = rows[host.index].boot();
        let knows_boot = host.class.pinged && host.answers() && boot != 0;
        let may_be_alias = service_on(host.index).is_some_and(|number| {
            sessions.state(number) == State::Unknown
                && !sessions.is_heard(number)
                && (knows_boot || sessions.died_with_namesake(number))
        });
        if !may_be_alias {
            return false;
        }
        let namesakes = fleet.named(&host.target.label().to_string());
        namesakes.into_iter().filter_map(service_on).any(|other| {
            sessions.state(other).is_up()
                && (!knows_boot || sessions.row(rows, other).boot() == boot)
        })
    }

    fn is_excused(&self, service: &Service) -> bool {
        let fleet = &self.overview.fleet;
        let mut windows =
            self.windows.iter().filter(|window| window.service() == Some(&service.name));
        windows.any(|window| {
            fleet.host_of(service).is_some_and(|host| window.lists(fleet.key_of(host)))
        })
    }

    /// Returns the hosts on which a window excuses a service. Their conditions change with the
    /// window and with their pings, while their verdicts stay.
    pub(super) fn with_excused_services(&self) -> Vec<TargetIndex> {
        if self.windows.iter().all(|window| window.service().is_none()) {
            return Vec::new();
        }
        let services = self.overview.services_other_than_up();
        services
            .filter(|&(number, service)| {
                self.overview.service_verdict(number).state() == State::Dead
                    && self.is_excused(service)
            })
            .map(|(_, service)| service.target)
            .collect()
    }

    /// Returns the newest verdict on a dead service of a host that no window excuses.
    pub(super) fn last_death(&self, host: TargetIndex) -> Option<Verdict> {
        let dead = self.dead_services(host).filter(|(_, service)| !self.is_excused(service));
        dead.map(|(verdict, _)| verdict).max_by_key(|verdict| verdict.since())
    }

    /// Returns whether a service has just died, and another one of its host is about to.
    pub(super) fn awaits_siblings(&self, host: TargetIndex) -> bool {
        let is_new = |verdict: Verdict| self.overview.own.age(verdict.since()) < SIBLING_WAIT;
        self.services(host).any(|(other, _)| other.bare_cause() == Cause::BeatsOverdue)
            && self.last_death(host).is_some_and(is_new)
    }

    /// Returns whether a host is a zombie because of its reflector, port or URL.
    pub(super) fn probe_fails(&self, host: TargetIndex) -> bool {
        let verdict = self.overview.verdict(host);
        // The cause of a verdict stays that of its beginning, which may be a known dead service.
        let is_refused = || {
            self.overview
                .reading(host)
                .is_some_and(|reading| reading.missed() >= reading.class.policy.dead_after)
        };
        verdict.state() == State::Zombie
            && (verdict.bare_cause() == Cause::PortClosed
                || self.dead_services(host).next().is_none()
                || self.dead_services(host).all(|(_, service)| self.is_excused(service))
                    && is_refused())
    }

    /// Returns whether a host is a zombie only by the verdict of the last run, although the
    /// services that caused it have recovered since. Its first ping will tell whether anything else
    /// fails.
    pub(super) fn has_outdated_verdict(&self, host: TargetIndex) -> bool {
        let verdict = self.overview.verdict(host);
        verdict.state() == State::Zombie
            && self.age(verdict) == self.uptime
            && self.live.shared.get().is_none()
            && verdict.bare_cause().dead_service().is_some()
            && self.services(host).next().is_some()
            && self.dead_services(host).next().is_none()
            && self.overview.reading(host).is_some_and(|reading| reading.opinion() != State::Zombie)
    }

    pub(super) fn faults_of(&self, host: TargetIndex) -> Vec<ServiceFault> {
        let services = self.overview.fleet.services_of(host);
        let faults = services.filter_map(|(number, service)| {
            let verdict = self.overview.service_verdict(number);
            let state = match (verdict.state(), self.announced(verdict, service)) {
                (State::Dead | State::Unknown, _) if self.is_excused(service) => {
                    ServiceState::KnownDead
                }
                (State::Dead, _) => ServiceState::Dead,
                (_, time)
                    if self.overview.failed_restart(number).is_some()
                        && !self.is_excused(service) =>
                {
                    ServiceState::FailedRestarting(time.unwrap_or(UNKNOWN_RESTART_TIME))
                }
                (_, time) => ServiceState::Restarting(time?),
            };
            Some(ServiceFault {
                name: service.name.clone(),
                state,
                since: (state == ServiceState::Dead).then(|| self.since(verdict)),
            })
        });
        let probe = self.probe_fails(host).then(|| {
            let verdict = self.overview.verdict(host);
            // A verdict that a service began says nothing about when the probe failed.
            let is_of_probe = verdict.bare_cause().dead_service().is_none();
            ServiceFault {
                name: ServiceFault::PROBE.into(),
                state: ServiceState::Dead,
                since: is_of_probe.then(|| self.since(verdict)),
            }
        });
        faults.chain(probe).collect()
    }

    /// Returns the length of the restart that a service is in. Only its observers know that.
    fn announced(&self, verdict: Verdict, service: &Service) -> Option<Duration> {
        (verdict.state() == State::Critical)
            .then(|| self.overview.service_reading(service)?.restart_time())?
            .filter(|time| !time.is_zero())
    }

    /// Returns the allowance of a silent host in an announced restart. It is at least the time that
    /// an unannounced one would take to be found dead.
    pub(super) fn host_restart_time(&self, host: TargetIndex) -> Option<Duration> {
        let fleet = &self.overview.fleet;
        let state = self.overview.verdict(host).state();
        let class = fleet.class_of(fleet.target(host).filter(|_| state == State::Critical)?);
        let covering =
            self.services(host).filter(|(_, service)| !class.pinged || *service.name == *AGENT);
        let announced =
            covering.filter_map(|(verdict, service)| self.announced(verdict, service)).max()?;
        let sessions = class
            .services
            .iter()
            .filter(|_| !class.pinged)
            .map(|service| Duration::from_nanos(service.policy.limits(0).timeout));
        sessions.chain([announced, class.time_to_miss(class.policy.dead_after.max(2))]).max()
    }

    /// Returns whether the ticket for namesakes explains why a host without pings is unknown. It
    /// may be the second address of a healthy host, so it must not page as unreachable.
    pub(super) fn has_namesake_ticket(&self, host: TargetIndex) -> bool {
        let fleet = &self.overview.fleet;
        fleet.target(host).is_some_and(|target| !fleet.class_of(target).pinged)
            && self
                .services(host)
                .any(|(_, service)| fleet.beat_sources(service).namesake.is_some())
            && !self.unwatched.is_unfit()
            && self.live.extensions.board::<Faults>().has_namesakes(clock::monotonic())
    }

    /// Returns the verdict on a service whose heartbeats are lost to a flood or a dead link, or go
    /// to a monitor that is away.
    pub(super) fn hidden_service(&self, host: TargetIndex) -> Option<Verdict> {
        self.services(host).map(|(verdict, _)| verdict).find(|verdict| {
            verdict.state() == State::Unknown
                && (matches!(verdict.bare_cause(), Cause::TooFewHeard(..))
                    || self.unwatched.is_unfit()
                    || self.has_lost_only_beats(host))
        })
    }
}
