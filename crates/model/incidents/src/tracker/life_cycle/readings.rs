//! Translates what is known of a host into the reading of one of its rows.

use heartprobe_fleet::Group;
use heartprobe_verdicts::host::AGENT;
use probe_common::index::TargetIndex;

use crate::{
    HostCondition, IncidentKind, Pattern, ServiceFault, Symptom,
    tracker::{
        clocks::{host::HostState, known::KnownHosts},
        due::{elastic, groups::Groups},
        thresholds::STARTING,
        values::{
            Clock, Debt, FaultId, OpenIncident, Past, Reading, Row, ServiceClock, State, Step,
            Topic,
        },
    },
};

#[derive(Clone, Copy)]
pub struct Reader<'a> {
    pub step: &'a Step<'a>,
    pub known: KnownHosts<'a>,
    pub groups: &'a Groups,
    pub clock: Clock,
}

impl Reader<'_> {
    /// Returns the reading of a listed host, and whether it can change while the host's condition
    /// stays the same.
    pub fn of_host(
        &self,
        open: &OpenIncident,
        host: TargetIndex,
        service: Option<&str>,
        row: &Row,
    ) -> (Reading, bool) {
        let reading = self.of_spare(open, host).unwrap_or_else(|| match service {
            Some(name) => self.of_service(open, host, name, row),
            None => self.of_symptom(open, host, row),
        });
        if reading != Reading::Works {
            return (reading, reading == Reading::Starting);
        }
        // `unknown` is never a recovery.
        let kind = open.headline().kind;
        let is_in_doubt = |service| self.step.view.is_in_doubt(host, service);
        if (kind == IncidentKind::Down || kind.is_of_services())
            && (is_in_doubt(None) || service.is_some() && is_in_doubt(service))
        {
            return (Reading::Hidden, true);
        }
        let is_unproven = || self.may_be_starting(host) || self.is_newly_disputed(host);
        if kind.is_silence() && !row.state.is_released() && is_unproven() {
            return (Reading::Unproven, true);
        }
        (Reading::Works, false)
    }

    /// Returns since when a failing row has had its verdict; `None` if its host is only silent.
    pub fn verdict(&self, kind: IncidentKind, id: &FaultId) -> Option<Clock> {
        let Some(host) = id.host() else {
            return Some(self.clock);
        };
        let clocks = self.known.clocks;
        match id.service() {
            Some(name) => clocks.get(host)?.services.get(name)?.since(),
            None if kind.is_outage() => clocks.down_since(host),
            None => Some(self.clock.saturating_sub(self.step.age_of(clocks.symptom(host)?.since))),
        }
    }

    fn condition(&self, host: TargetIndex) -> &HostCondition {
        match self.known.inventory.unjudged(host) {
            Some(_) => &HostCondition::Unknown,
            None => self.known.clocks.condition(host),
        }
    }

    /// Returns the reading of a host whose symptom `min_up` excuses.
    fn of_spare(&self, open: &OpenIncident, host: TargetIndex) -> Option<Reading> {
        let KnownHosts { fleet, clocks, .. } = self.known;
        if !self.known.is_elastic(host) {
            return None;
        }
        let headline = open.headline();
        let kind = Topic::of_condition(clocks.condition(host))?.kind;
        if headline.pattern != Pattern::Outage || !elastic::heeds(fleet, host, headline.kind) {
            return Some(Reading::Withdrawn);
        }
        if !elastic::heeds(fleet, host, kind) {
            return Some(Reading::Works);
        }
        let is_out = kind.is_outage() && clocks.symptom(host).is_some();
        (is_out && !self.groups.elastic.needs(fleet, host)).then_some(Reading::Withdrawn)
    }

    fn of_symptom(&self, open: &OpenIncident, host: TargetIndex, row: &Row) -> Reading {
        let known = self.known;
        let headline = open.headline();
        let kind = headline.kind;
        let is_ticket = headline.pattern == Pattern::NeverAnswered;
        let state = known.clocks.get(host);
        let condition = self.condition(host);
        let hidden = hidden(kind, row);
        let Some(topic) = Topic::of_condition(condition) else {
            let is_out = state.is_some_and(|state| {
                state.history.silence.since().is_some() || state.is_out() && row.is_affected()
            });
            return match condition {
                HostCondition::Maintenance => Reading::Withdrawn,
                // A host that was renamed or listed again keeps its state until its next verdict.
                HostCondition::Unknown if is_out && kind.is_outage() && !is_ticket => {
                    Reading::Fails
                }
                HostCondition::Unknown => hidden,
                HostCondition::Improving if !kind.is_outage() => hidden,
                _ => Reading::Works,
            };
        };
        match topic.kind {
            _ if is_ticket && known.clocks.history(host).past == Past::Answered => Reading::Works,
            IncidentKind::Unwatched if !kind.is_silence() => Reading::Hidden,
            IncidentKind::Unwatched if known.reaches(headline, host) => Reading::Fails,
            // A tunnel that comes up and passes nothing is still the same outage.
            IncidentKind::Down
                if headline.scope.unwatched_cause() == Some(Symptom::UNREACHABLE)
                    && !is_ticket
                    && row.is_affected()
                    && known.reaches(headline, host) =>
            {
                Reading::Fails
            }
            // The monitor can probe the host again, so a death needs a page of its own.
            IncidentKind::Down if kind == IncidentKind::Unwatched => match condition {
                HostCondition::Symptom(_) if row.is_affected() => Reading::Outgrown,
                _ => hidden,
            },
            current if kind == IncidentKind::Unwatched && current != kind => Reading::Works,
            current if kind == IncidentKind::Down && current.is_of_services() => {
                self.of_returned_host(open, host, row)
            }
            current if current < kind && !matches!(condition, HostCondition::Suspect(_)) => hidden,
            current if current == kind && !topic.matches(headline) => Reading::Works,
            current if current.is_outage() && !known.reaches(headline, host) => Reading::Outgrown,
            current if current == kind => Reading::Fails,
            _ => Reading::Works,
        }
    }

    /// Returns the reading of a host that was down, and now answers with dead services.
    fn of_returned_host(&self, open: &OpenIncident, host: TargetIndex, row: &Row) -> Reading {
        // A firewall that rejects probes lets a host appear now as dead and now as a zombie.
        let state = self.known.clocks.get(host);
        let is_rejected = open.services_of(host).any(|name| name == ServiceFault::PROBE)
            && state.is_some_and(|state| state.services.is_dead(ServiceFault::PROBE));
        if state.is_some_and(HostState::has_only_paged_services) {
            Reading::Works
        } else if !self.known.reaches(open.headline(), host) {
            Reading::Outgrown
        } else if is_rejected {
            Reading::Fails
        } else if row.state.is_released() {
            Reading::Works
        } else if row.state.has_worked() && self.has_had_time_to_start(host) {
            Reading::Outgrown
        } else {
            Reading::Starting
        }
    }

    /// No page has counted a relapse, so it gives a long dead service no more time to start.
    fn has_had_time_to_start(&self, host: TargetIndex) -> bool {
        let Some(state) = self.known.clocks.get(host) else {
            return false;
        };
        let resolve_after = self.step.settings.resolve_after;
        let noticed = state.services.first_noticed();
        noticed.is_some_and(|noticed| noticed + resolve_after <= self.clock)
            && state.history.silence.ended() + STARTING <= self.clock
    }

    /// Services that were unknown behind a dead parent may start minutes after their host.
    fn may_be_starting(&self, host: TargetIndex) -> bool {
        let KnownHosts { fleet, clocks, .. } = self.known;
        let mut services = fleet.services_of(host).map(|(_, service)| &*service.name);
        self.clock < clocks.history(host).silence.ended() + STARTING
            && (*clocks.condition(host) == HostCondition::Unknown
                || services.any(|name| self.step.view.is_in_doubt(host, Some(name))))
    }

    /// A dying host passes through a dispute if the monitors lose it at different times.
    fn is_newly_disputed(&self, host: TargetIndex) -> bool {
        self.known.clocks.symptom(host).is_some_and(|symptom| {
            symptom.kind == IncidentKind::Disputed && self.step.age_of(symptom.since) < STARTING
        })
    }

    fn of_service(&self, open: &OpenIncident, host: TargetIndex, name: &str, row: &Row) -> Reading {
        let headline = open.headline();
        let hidden = hidden(headline.kind, row);
        let state = self.known.clocks.get(host);
        let service = state.and_then(|state| state.services.get(name));
        let is_out = state.is_some_and(HostState::is_out)
            && service.is_some_and(|service| service.since().is_some());
        let kind = match self.condition(host) {
            _ if service.is_some_and(ServiceClock::is_known_dead) => {
                return Reading::Withdrawn;
            }
            HostCondition::Maintenance => return Reading::Withdrawn,
            HostCondition::Unknown if is_out => return Reading::Fails,
            HostCondition::Unknown | HostCondition::Silent => return hidden,
            // A service that restarts has not recovered yet.
            _ if service.is_some_and(|service| service.restarting_since().is_some()) => {
                return hidden;
            }
            HostCondition::Symptom(symptom) => symptom.kind,
            _ => return Reading::Works,
        };
        match (kind, state) {
            (IncidentKind::Unwatched, _) => Reading::Hidden,
            (IncidentKind::Down, _) => hidden,
            (_, Some(state)) if state.services.is_dead(name) => {
                if kind >= headline.kind && !self.known.reaches_with(headline, host, kind) {
                    return Reading::Outgrown;
                }
                self.of_dead_service(open, host, state, row)
            }
            _ => Reading::Works,
        }
    }

    /// While no heartbeat arrived, nobody could know that a service had failed by itself. Once its
    /// host is heard again it is a new fault, but may only be the last to recover.
    fn of_dead_service(
        &self,
        open: &OpenIncident,
        host: TargetIndex,
        state: &HostState,
        row: &Row,
    ) -> Reading {
        let services = &state.services;
        if open.headline().kind != IncidentKind::Zombie
            || !services.fail_without_probe()
            || services.is_dead(AGENT)
        {
            return Reading::Fails;
        }
        let has_row = |service: &str| open.services_of(host).any(|name| name == service);
        let names = || self.known.fleet.services_of(host).map(|(_, service)| &*service.name);
        // Without the service `agent`, blocked heartbeats show in the death of all services.
        let was_unheard = has_row(AGENT)
            || matches!(row.state, State::Starting { .. } | State::Owed(Debt::Outgrown))
            || names().all(has_row);
        if !was_unheard || !names().any(|name| services.works(name)) {
            return Reading::Fails;
        }
        let has_reason =
            || self.step.view.failed_checks(host).is_some_and(|checks| !checks.is_empty());
        if row.state.is_released() || has_row(AGENT) && has_reason() {
            Reading::Outgrown
        } else {
            Reading::Starting
        }
    }

    /// A removed host keeps its page open while its group lacks working hosts, or rule 3 counts it.
    pub fn of_removed(&self, open: &OpenIncident, row: &Row) -> Reading {
        if !row.is_affected() {
            return Reading::Withdrawn;
        }
        let Self { step, known, groups, clock } = *self;
        let headline = open.headline();
        let record = known.inventory.records.0.get(&row.key);
        let Some(record) = record else {
            let may_be_listed = !known.fleet.unread.is_empty();
            return if may_be_listed { Reading::Hidden } else { Reading::Withdrawn };
        };
        let short = groups.short.get(&record.group).map(|shortage| &*shortage.group.name);
        let mut named = open.incident.groups.iter().map(String::as_str);
        let group = short.or_else(|| named.find(|name| Group::key(name) == record.group));
        let mut labels =
            record.removed.as_ref().map_or(&headline.labels, |removed| &removed.labels).clone();
        labels.extend(group.map(|name| ("group".to_owned(), name.to_owned())));
        let is_page = headline.kind.is_outage() && headline.pattern == Pattern::Outage;
        // A group whose services have paged becomes short only at the count after the removal.
        let has_just_left = record.left == Some(clock) && record.services.fail_without_probe();
        if step.view.excuses(row.key, &labels) {
            Reading::Withdrawn
        } else if record.removed.is_some()
            || is_page && group.is_some_and(|name| groups.is_short(name))
        {
            Reading::Fails
        } else if record.left.is_none()
            || has_just_left
            || group.is_some_and(|name| known.fleet.is_incomplete(name))
        {
            Reading::Hidden
        } else {
            Reading::Withdrawn
        }
    }
}

/// Returns the reading of a row that something else hides. An outage that has ended stays ended.
fn hidden(kind: IncidentKind, row: &Row) -> Reading {
    if row.is_affected() || !kind.is_outage() { Reading::Hidden } else { Reading::Works }
}
