//! What has happened more than once in an incident: relapses, crashes and restarts.

use crate::{
    Incident, Pattern,
    text::{hosts, names, number},
};

/// How many services the sentence of a flapping host names.
const NAMED_SERVICES: usize = 3;

impl Incident {
    /// Returns how often most of its hosts recovered and then failed again.
    pub fn relapses(&self) -> u32 {
        match self.headline.pattern {
            Pattern::Restarts => 0,
            _ => self.repeats,
        }
    }

    /// Returns whether it is about hosts that answer, but whose services keep failing.
    pub fn has_flapping_services(&self) -> bool {
        let outages = self.flap_outages.as_ref();
        self.crash_loop.is_some() || outages.is_some_and(|outages| !outages.services.is_empty())
    }

    /// Returns a clause such as `down 8 times in 5 min`, `api failed 13 times in 4 min` or
    /// `45 hosts restarted in 12 min`, if one applies.
    pub(crate) fn repeats_clause(&self) -> Option<String> {
        let headline = &self.headline;
        let bound = if headline.is_single() { "" } else { "up to " };
        if let Some(crashes) = &self.crash_loop {
            let count = number(crashes.failures);
            let time = length(crashes.millis);
            let service = &crashes.service;
            return Some(format!("{service} failed {bound}{count} times in {time}"));
        }
        if let Some(outages) = &self.flap_outages {
            let count = number(outages.count);
            let time = length(outages.millis);
            let services = names(outages.services.iter().cloned(), NAMED_SERVICES);
            let lead = if services.is_empty() { "" } else { " of " };
            return Some(format!("{bound}{count} outages{lead}{services} in {time}"));
        }
        let count = self.repeats;
        let time = length(self.repeated.saturating_sub(headline.since));
        (count > 0).then(|| match (headline.pattern, &headline.service) {
            (Pattern::Restarts, Some(service)) => {
                format!("{} restarted {service} in {time}", hosts(count))
            }
            (Pattern::Restarts, None) => format!("{} restarted in {time}", hosts(count)),
            _ if headline.kind.is_outage() => format!("down {} times in {time}", count + 1),
            _ if count == 1 => "recovered once in between".to_owned(),
            _ => format!("recovered {count} times in between"),
        })
    }

    /// Returns what a relapse has replaced, or what followed a recovery instead of a relapse.
    pub(crate) fn relapse_clause(&self) -> Option<&'static str> {
        if self.became_unknown {
            Some("recovered in between, and then became unknown")
        } else if self.relapses() > 0 && self.measurement.is_some() {
            Some("the figure is that of the last period")
        } else {
            None
        }
    }
}

fn length(millis: u64) -> String {
    match millis.div_ceil(60_000) {
        minutes @ ..120 => format!("{} min", minutes.max(1)),
        minutes => format!("{} h", (minutes + 30) / 60),
    }
}
