//! The conditions under which an action starts. A command may restart a host or fail a database
//! over, so three rules say when it runs:
//!
//! 1. **A command on verdicts starts only on settled evidence** ([`ActionRule::has_evidence`]). So
//!    does a webhook on verdicts, which may restart a host too. Load balancers do not wait. The
//!    silence of a whole group or path is no evidence ([`ActionRule::awaits_others`]).
//! 2. **A command with `groups` or `labels` follows its hosts**, and not an incident's id
//!    ([`ActionRule::follows_hosts`], [`ActionRule::is_same_failure`]).
//! 3. **A command without these keys is a pager**, and gets every incident of its severities
//!    ([`ActionRule::covers`]).

use heartprobe_fleet::{Fleet, Service, TargetId};
use heartprobe_incidents::{Headline, Incident, IncidentKind, Lack, Pattern, Rule, Severity};
use heartprobe_live::{
    events::Subject,
    overview::{Overview, SubjectReading},
    parent_windows::GRACE,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

use super::{observation::Observation, selection::FLAPPING_WAIT, silence::GroupSilence};
use crate::{
    Action, ActionRule, MessageFormat, ReportedState, Trigger,
    orders::shared_orders::{ReceiverId, TargetOrders},
};

/// Rules with `trigger: verdicts`.
impl ActionRule {
    /// Returns whether it acts on a state. A zombie's service is `dead`, so a rule that names the
    /// service may list either state.
    pub(crate) fn lists(&self, state: State) -> bool {
        self.states.contains(&state.into())
            || state == State::Zombie && !self.scope.services.is_empty() && self.lists(State::Dead)
    }

    /// Returns why it acts on a subject: the state, else loss, else maintenance. `None`: it does not.
    pub(crate) fn reason(
        &self,
        state: State,
        is_lossy: bool,
        in_maintenance: bool,
    ) -> Option<ReportedState> {
        if self.lists(state) {
            return Some(state.into());
        }
        let reasons = [
            is_lossy.then_some(ReportedState::Lossy),
            in_maintenance.then_some(ReportedState::Maintenance),
        ];
        reasons.into_iter().flatten().find(|reason| self.states.contains(reason))
    }

    /// Returns the same from a reading.
    pub(crate) fn reason_for(&self, known: &SubjectReading<'_>) -> Option<ReportedState> {
        self.reason(known.verdict.state(), known.loss.is_some(), known.maintenance.is_some())
    }

    /// Returns whether the rule skips a subject until the maintenance of its host has ended.
    pub(crate) fn waits(&self, in_maintenance: bool) -> bool {
        in_maintenance
            && !self.states.contains(&ReportedState::Maintenance)
            && !self.action.policy().steers
    }

    /// Returns whether a silence holds the rule back for a host, or for its service.
    pub(crate) fn is_silenced(
        &self,
        overview: &Overview<'_>,
        host: TargetIndex,
        service: Option<&Service>,
    ) -> bool {
        if !self.waits(true) {
            return false;
        }
        let incident = match service {
            Some(service) => overview.silence_of_service(service),
            None => overview.silence_of_host(host, |one| self.scope.has_service(one)),
        };
        incident.is_some()
    }

    /// Returns whether the rule skips a subject now, because of maintenance or a silence.
    pub(crate) fn waits_for(
        &self,
        overview: &Overview<'_>,
        subject: &Subject,
        known: &SubjectReading<'_>,
    ) -> bool {
        let service = match subject {
            Subject::Target(_) => None,
            Subject::Service(id) => {
                let mut services = overview.fleet.services_of(known.index).map(|(_, one)| one);
                services.find(|service| service.name == id.service)
            }
        };
        self.waits(known.maintenance.is_some()) || self.is_silenced(overview, known.index, service)
    }

    /// Returns whether an action may start on a subject, for the first time or again. One that is
    /// `unknown` stays as it is.
    pub(crate) fn may_begin(
        &self,
        overview: &Overview<'_>,
        subject: &Subject,
        known: &SubjectReading<'_>,
    ) -> bool {
        !self.waits_for(overview, subject, known)
            && (self.reason_for(known).is_some() || !known.verdict.state().is_up())
    }

    /// Returns whether the action stays in effect while a flapping subject is up. A command without
    /// `end` has no lasting effect, and must start again for the next outage, unless `repeat` does so.
    pub(crate) fn outlasts_flapping(&self) -> bool {
        !matches!(&self.action, Action::Command(command) if command.end.is_empty())
            || self.repeat.is_some_and(|repeat| repeat <= FLAPPING_WAIT)
    }

    /// Returns whether it starts no action on a failure while the host's whole group is silent.
    /// Load balancers have their own rule for that.
    pub(crate) fn spares_silent_groups(&self) -> bool {
        self.trigger == Trigger::Verdicts
            && !self.action.policy().steers
            && self.limits.at_most < 100
    }

    /// Returns whether the silence of a whole group could explain a state that the rule acts on.
    pub(crate) fn doubts(&self, state: State) -> bool {
        self.spares_silent_groups() && !state.is_up() && self.lists(state)
    }

    /// Returns whether the verdict on a host, or on its service, is reliable enough for a start.
    ///
    /// A switch can answer before it forwards, and the only monitor that reached the host may just
    /// be restarting. Both make a healthy host look dead for a while. So does the old verdict of
    /// a host that is listed again.
    pub(crate) fn has_evidence(
        &self,
        observation: &Observation,
        (host, service): (TargetIndex, Option<&Service>),
        state: State,
        now: Moment,
    ) -> bool {
        let is_settled = || {
            let disturbed = observation.last_disturbance(host, service);
            disturbed.is_none_or(|at| now >= at + GRACE)
                && !observation.is_just_added(
                    host,
                    if service.is_some() { State::Zombie } else { state },
                    now,
                )
        };
        let is_failure = !state.is_up() && self.lists(state);
        observation.is_enough(host, service, state, now)
            && (!is_failure || self.action.policy().steers || is_settled())
    }

    /// Returns whether it waits because the silence of a host may not be the host's own. After a
    /// shared silence, hosts return one by one, and may have to boot.
    pub(crate) fn awaits_others(
        &self,
        silence: &GroupSilence,
        host: TargetIndex,
        state: State,
        now: Moment,
    ) -> bool {
        self.doubts(state)
            && (silence.shared_by(host).is_some()
                || silence.is_pending(host)
                || silence.last_outage(host).is_some_and(|at| now < at + GRACE.max(self.wait)))
    }

    /// Returns whether it acts on one target of each group in a shared silence. A webhook may be
    /// the only notification.
    pub(crate) fn reports_shared_silence(&self) -> bool {
        self.action.webhook().is_some()
    }
}

/// Rules with `trigger: incidents`.
impl ActionRule {
    /// Returns whether it is a command for certain hosts, such as a failover.
    pub(crate) fn follows_hosts(&self) -> bool {
        matches!(self.action, Action::Command(_))
            && !(self.scope.groups.is_empty() && self.scope.labels.is_empty())
    }

    /// Returns whether it is a webhook on incidents, or a command on incidents that does not
    /// [follow hosts](Self::follows_hosts). All pagers are treated alike.
    pub(crate) fn is_pager(&self) -> bool {
        self.trigger != Trigger::Verdicts && !self.follows_hosts()
    }

    /// Returns whether the rule, which has these severities, reports an incident.
    pub(crate) fn covers(&self, severities: &[Severity], incident: &Incident) -> bool {
        severities.contains(&incident.headline.severity) && self.selects(incident)
    }

    /// Returns whether `groups` and `labels` select an incident.
    fn selects(&self, incident: &Incident) -> bool {
        let scope = &self.scope;
        let headline = &incident.headline;
        if self.follows_hosts() {
            // No host has failed, or the page of its service has started the command.
            if headline.is_scaled_to_zero() || headline.facts.only_services {
                return false;
            }
        } else if headline.kind == IncidentKind::Unwatched && incident.groups.is_empty() {
            // A fault of the monitor concerns the hosts of every team.
            return true;
        }
        let mut groups = scope.groups.iter();
        let mut labels = scope.labels.iter();
        (scope.groups.is_empty() || groups.any(|group| incident.groups.contains(&**group)))
            && labels.all(|(name, value)| incident.values.contains(name, value))
    }

    /// Returns whether an incident that has taken over hosts delays the command's end. A mild
    /// symptom does so only if the rule asks for its severity.
    pub(crate) fn stays_for(&self, severities: &[Severity], next: &Incident) -> bool {
        (next.headline.kind.is_outage() || severities.contains(&next.headline.severity))
            && self.selects(next)
    }

    /// Returns whether `next`, which has taken over from `earlier`, has no news about the rule's
    /// hosts. News must start the command again, because it may be a team's pager.
    pub(crate) fn is_same_failure(
        &self,
        earlier: &Incident,
        next: &Incident,
        fleet: &Fleet,
    ) -> bool {
        let old = &earlier.headline;
        let new = &next.headline;
        let scope = &self.scope;
        if new.severity > old.severity || has_new_symptom(old, new) {
            return false;
        }
        if new.short_group().is_some() {
            let mut added = next.groups.difference(&earlier.groups);
            return !added.any(|group| scope.groups.is_empty() || scope.has_group(group));
        }
        // A large incident names only its first members.
        let names_all = |incident: &Incident| incident.members.len() >= incident.peak as usize;
        if !names_all(earlier) || !names_all(next) {
            return new.rule == Rule::StillDown || new.is_single() || new.kind != old.kind;
        }
        let may_be_selected = |id: &TargetId| {
            let target = fleet.find(id).and_then(|host| fleet.target(host));
            target.is_none_or(|target| scope.contains(fleet, target))
        };
        let mut added = next.members.iter().filter(|id| !earlier.members.contains(id));
        !added.any(may_be_selected)
    }

    /// Returns whether an incident's size differs enough from the `reported` one for an update: it
    /// has doubled or halved, or the rest of its scope has failed. An update runs `start` again,
    /// which a failover does only for the first of these.
    pub(crate) fn needs_update(&self, reported: u32, incident: &Incident) -> bool {
        let headline = &incident.headline;
        let affected = incident.affected;
        let has_halved = affected > 0 && 2 * affected <= reported;
        let down_before = headline.down_with_excused().saturating_sub(headline.count);
        let has_all =
            (reported + down_before + 1..=affected + down_before).contains(&headline.total);
        affected >= 2 * reported || (has_halved || has_all) && !self.follows_hosts()
    }

    /// Returns whether the first relapse of an outage is news, after so many were `reported`. A
    /// command would run `start` again, so a link that flaps would page twice.
    pub(crate) fn reports_relapse(&self, reported: u32, incident: &Incident) -> bool {
        !matches!(self.action, Action::Command(_))
            && reported == 0
            && incident.relapses() > 0
            && incident.headline.kind.is_outage()
            && 2 * incident.affected > incident.peak
    }

    /// Returns whether a start must not follow the recovery of its incident. A failover may restart
    /// the hosts. A pager still gets its first message, and Alertmanager needs the repetitions.
    pub(crate) fn recovery_cancels_start(&self, orders: &TargetOrders) -> bool {
        !self.is_pager()
            || orders.accepted_by.is_none_or(ReceiverId::is_real)
                && self.action.format() != Some(&MessageFormat::Alertmanager)
    }
}

/// Returns whether a successor reports something that the `old` incident does not explain.
fn has_new_symptom(old: &Headline, new: &Headline) -> bool {
    if old.pattern != Pattern::Outage && new.pattern != old.pattern {
        true
    } else if new.short_group().is_some() {
        let lack = |headline: &Headline| headline.facts.lack.unwrap_or(Lack::TooFew);
        lack(new) < lack(old)
    } else if old.kind.is_of_services() && new.kind.is_of_services() {
        // Hosts also pass on when a further service dies.
        new.rule != Rule::StillDown && (new.service.is_none() || new.service != old.service)
    } else {
        !old.kind.is_silence() && (new.kind.is_silence() || new.kind < old.kind)
    }
}
