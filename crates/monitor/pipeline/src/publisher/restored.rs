//! When a lone monitor replaces the verdicts of its last run.

use heartprobe_os::clock;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::TargetIndex;

use super::{Publisher, TargetOrService};
use crate::restored::outweighs;

impl Publisher {
    /// Returns whether a verdict of the last run stays, although the prober has a first opinion now. A host that answers is still
    /// a zombie while one of its services has not been heard since.
    pub(super) fn keeps_restored(
        &mut self,
        number: TargetOrService,
        opinion: State,
        cause: &Cause,
    ) -> bool {
        let row = number.row(&self.live);
        if !self.last_run.verdicts.has(row) {
            return false;
        }
        let restored = self.state(number);
        let stays = match number {
            TargetOrService::Target(target) if opinion.is_up() => {
                restored == State::Zombie && self.has_restored_service(target)
            }
            _ if restored == State::Zombie && self.has_fallen_silent(number, cause) => false,
            _ if opinion == State::Unknown && self.may_have_namesakes_beats(number) => false,
            _ => outweighs(restored, opinion, cause),
        };
        if !stays {
            self.last_run.verdicts.remove(row);
        } else if opinion == State::Dead {
            self.wait_for_end(number, cause.clone());
        } else if let (TargetOrService::Target(host), State::Zombie, State::Unknown) =
            (number, restored, opinion)
        {
            self.last_run.unreachable_zombies.insert(host, cause.clone());
        }
        stays
    }

    /// Returns whether a zombie misses pings, although only its services had failed. It must turn
    /// `critical` with its neighbours, or else it would page alone after them. The prober
    /// reports these causes only after `critical_after` misses, as for any other zombie.
    fn has_fallen_silent(&self, zombie: TargetOrService, cause: &Cause) -> bool {
        matches!(
            self.verdict(zombie).bare_cause(),
            Cause::ServiceSilent(_) | Cause::FailureReported(_)
        ) && matches!(cause, Cause::Missed(_) | Cause::Rejected(..) | Cause::NoNeighbour(_))
    }

    /// Returns whether a service, or a host without pings, is `unknown` because heartbeats arrive
    /// that may be its own. That replaces `dead` within one run too.
    fn may_have_namesakes_beats(&self, number: TargetOrService) -> bool {
        let sessions = &self.live.observed.sessions;
        let is_ambiguous = |service| sessions.is_ambiguous(service, clock::monotonic());
        match number {
            TargetOrService::Service(service) => is_ambiguous(service),
            TargetOrService::Target(host) => {
                self.class_of(number).is_some_and(|class| !class.pinged)
                    && self.fleet.services_of(host).any(|(service, _)| is_ambiguous(service))
            }
        }
    }

    fn has_restored_service(&self, target: TargetIndex) -> bool {
        let mut services = self.fleet.services_of(target);
        services.any(|(service, _)| {
            self.last_run.verdicts.has(TargetOrService::Service(service).row(&self.live))
        })
    }

    /// Judges a host at `at` that was only a zombie because of a service that has just been judged again.
    pub(super) fn judge_restored_host(&mut self, target: TargetIndex, at: Moment) {
        let number = TargetOrService::Target(target);
        let opinion = self.live.observed.target_states.opinion(target).state;
        if self.last_run.verdicts.has(target.0)
            && opinion.is_up()
            && !self.keeps_restored(number, opinion, &Cause::Answers)
        {
            self.judge(number, opinion, Cause::Answers, at);
        }
    }

    /// Makes the restored zombies `unknown` that still cannot be probed after the grace period.
    pub(super) fn end_unreachable_zombies(&mut self, now: Moment) {
        let zombies = std::mem::take(&mut self.last_run.unreachable_zombies);
        if zombies.is_empty() {
            return;
        }
        for (host, cause) in zombies {
            let opinion = self.live.observed.target_states.opinion(host).state;
            if self.last_run.verdicts.has(host.0) && opinion == State::Unknown {
                self.last_run.verdicts.remove(host.0);
                self.judge(TargetOrService::Target(host), opinion, cause, now);
            }
        }
        self.finish();
    }

    /// Returns the verdict on a host that answers again while a service is dead from the last run.
    /// The prober does not know that death, and would call the host `up`.
    pub(super) fn resume_zombie(
        &mut self,
        number: TargetOrService,
        opinion: State,
    ) -> Option<(State, Cause)> {
        let TargetOrService::Target(host) = number else {
            return None;
        };
        if !opinion.is_up() || !matches!(self.state(number), State::Unknown | State::Critical) {
            return None;
        }
        let dead = self.fleet.services_of(host).filter(|&(service, _)| {
            let service = TargetOrService::Service(service);
            self.state(service) == State::Dead
                && self.last_run.verdicts.has(service.row(&self.live))
        });
        let causes = dead.map(|(index, service)| {
            match self.verdict(TargetOrService::Service(index)).bare_cause() {
                Cause::FailureReported(_) => Cause::FailureReported(service.name.clone()),
                _ => Cause::ServiceSilent(service.name.clone()),
            }
        });
        // Like the prober, prefer a reported failure.
        let cause = causes.min_by_key(|cause| matches!(cause, Cause::ServiceSilent(_)))?;
        self.last_run.verdicts.insert(host.0);
        Some((State::Zombie, cause))
    }
}
