//! The part of a host's downtime for which an incident is to blame.

use std::ops::Range;

use heartprobe_time::time_set::TimeSet;
use heartprobe_verdicts::{availability::StateTimeline, verdict::State};

use super::FleetHistory;

/// An outage that began up to this long before an incident counts for the incident, because the
/// host was critical first, ms.
const LEAD: u64 = 60_000;

/// What an incident says about one of its hosts. Times are ms by the wall clock.
#[derive(Clone, Debug)]
pub struct IncidentPart<'a> {
    /// When the incident lasted.
    pub time: Range<u64>,
    /// An outage that outlasts the incident counts for it until this time at most.
    pub latest_end: u64,
    /// The services that failed; empty if the incident is about the whole host.
    pub services: Vec<&'a str>,
}

impl FleetHistory {
    /// Returns for how long a target was down because of an incident, ms. The time that counts for
    /// its `predecessor` is left out.
    pub fn downtime(
        &self,
        number: u32,
        incident: &IncidentPart<'_>,
        predecessor: Option<&IncidentPart<'_>>,
    ) -> u64 {
        let (timeline, maintenance) = self.timeline_of(number, State::Up);
        let taken = predecessor.map_or(0, |earlier| self.charged(number, &timeline, earlier).0.end);
        let (time, outages) = self.charged(number, &timeline, incident);
        let start = time.start.max(taken).min(time.end);
        let counter = timeline.counter(&self.coverage, &maintenance, self.roster_begun());
        outages.within(start..time.end).map(|outage| counter.count(&outage).down).sum()
    }

    /// Returns the time in which a target counts for an incident, and all outages of its fault.
    fn charged(
        &self,
        number: u32,
        timeline: &StateTimeline,
        incident: &IncidentPart<'_>,
    ) -> (Range<u64>, TimeSet) {
        let time = self.epochs.steady(&incident.time, &self.recorded);
        let latest =
            self.epochs.steady(&(incident.time.start..incident.latest_end), &self.recorded);
        let services = self.blamed_timelines(number, &incident.services);
        let blamed = if services.is_empty() { std::slice::from_ref(timeline) } else { &services };
        let outages = blamed.iter().flat_map(StateTimeline::outages);

        let leads = outages.clone().filter(|&(_, cause)| !self.is_earlier_fault(cause));
        let leads: TimeSet = leads.map(|(time, _)| time).collect();
        let mut leads = leads.within(time.start.saturating_sub(LEAD)..time.end);
        let lead = leads.find(|outage| outage.end > time.start);
        let start = lead.map_or(time.start, |outage| outage.start.min(time.start));

        let recoveries = blamed.iter().filter_map(|timeline| timeline.end_of_outage(time.end));
        let mut end = recoveries.fold(time.end, u64::max).min(latest.end);
        if end > time.end && incident.services.is_empty() {
            end = end.min(self.return_as_zombie(number, time.end));
        }
        let end = end.min(self.member_until(number).unwrap_or(0));
        (start..end, outages.map(|(time, _)| time).collect())
    }

    /// Returns the first moment from `since` on at which a host was down only for its services.
    fn return_as_zombie(&self, host: u32, since: u64) -> u64 {
        // The report of a service needs the host's own timeline too.
        let mut timeline = self.timelines.get(host);
        timeline.end(State::Up, self.now, &self.gaps);
        let later = timeline.outages().filter(|(time, _)| time.end > since);
        let faults = later.filter(|&(_, cause)| self.cause(cause).facts.kind.is_of_services());
        faults.map(|(time, _)| time.start.max(since)).min().unwrap_or(u64::MAX)
    }

    /// Returns the timelines of those of the `services` that have events on a host.
    fn blamed_timelines(&self, host: u32, services: &[&str]) -> Vec<StateTimeline> {
        let known = services.iter().filter_map(|&name| self.blamed.get(name));
        let known = known.filter(|timelines| timelines.contains(host));
        let ended = known.map(|timelines| {
            let mut timeline = timelines.get(host);
            timeline.end(State::Up, self.now, &self.gaps);
            timeline
        });
        ended.collect()
    }

    /// Returns whether a host was down for its services, which does not lead up to its own death.
    fn is_earlier_fault(&self, cause: u32) -> bool {
        self.service.is_none() && self.cause(cause).facts.kind.is_of_services()
    }
}
