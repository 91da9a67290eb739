//! Incidents in words.

use jiff::{Timestamp, tz::TimeZone};
use probe_common::siphash::identity;

use crate::{Headline, Incident, IncidentKind, IncidentScope, Measurement};

/// What texts and links depend on.
#[derive(Clone, Debug)]
pub struct Locale {
    /// The zone of times of day.
    pub zone: TimeZone,
    /// The address of the monitor's page, without a trailing slash.
    pub url: String,
}

impl Locale {
    /// Returns the time of day with the zone, for a time in ms since the Unix epoch.
    pub(crate) fn time_of_day(&self, time: u64) -> String {
        let time = Timestamp::from_millisecond(time as i64).unwrap_or_default();
        time.to_zoned_datetime(self.zone.clone())
            .strftime("%H:%M %Z")
            .to_string()
    }

    /// Gives a new headline its id, its link and its time of day.
    pub(crate) fn complete(&self, draft: Headline) -> Headline {
        // Two monitors must not give one id to different labels.
        let id = format!("{:012x}", identity(&format!("{draft:?}")) >> 16);
        Headline {
            url: format!("{}/incidents/{id}", self.url),
            id,
            since_text: self.time_of_day(draft.since),
            ..draft
        }
    }

    /// Returns an incident in one sentence, such as `rack=r7: 81 of 81 hosts down since 22:05 UTC, behind tor-r7`.
    pub(crate) fn summary(&self, incident: &Incident) -> String {
        let headline = &incident.headline;
        let is_single = matches!(headline.scope, IncidentScope::Target(_));
        let symptom = match (headline.kind, &headline.service) {
            (IncidentKind::Service, Some(service)) if !is_single => format!("without {service}"),
            (IncidentKind::Down | IncidentKind::Service, _) => "down".to_owned(),
            (IncidentKind::Zombie, _) => "alive but not serving".to_owned(),
            (IncidentKind::Loss, _) => "losing pings".to_owned(),
            (IncidentKind::Mtu, _) => "dropping large packets".to_owned(),
            (IncidentKind::Job | IncidentKind::Partition, _) => return incident.summary.clone(),
            (IncidentKind::Flapping, _) => "flapping".to_owned(),
            (IncidentKind::Slow, _) => "overloaded".to_owned(),
            (IncidentKind::Disputed, _) => "only partly reachable".to_owned(),
        };
        let since = &headline.since_text;
        let (count, time) = match incident.recovered {
            Some(until) => (
                incident.peak,
                format!("from {since} to {}", self.time_of_day(until)),
            ),
            None => (incident.affected, format!("since {since}")),
        };
        let hosts = match headline.scope {
            _ if is_single && incident.peak <= 1 => String::new(),
            IncidentScope::Target(_) | IncidentScope::Other => format!("{} ", hosts(count)),
            _ => format!("{} of {} ", number(count), hosts(headline.total.max(count))),
        };
        let scope = headline.scope_text();
        let among = format!(" ({})", hosts.trim_end());
        let among = if hosts.is_empty() { "" } else { &among };
        let mut summary = match incident
            .measurement
            .filter(|_| headline.scope != IncidentScope::Other)
        {
            Some(loss @ Measurement::Loss { .. }) => format!("{scope} {loss}, {time}{among}"),
            Some(measured) => format!("{scope}: {measured}, {time}{among}"),
            None if headline.cause.is_empty() => format!("{scope}: {hosts}{symptom} {time}"),
            None => format!("{scope}: {hosts}{symptom} {time}, {}", headline.cause),
        };
        if incident.withdrawn > 0 {
            summary = format!(
                "{summary}; {} not recovered, but in maintenance or removed",
                number(incident.withdrawn)
            );
        }
        if !incident.successors.is_empty() {
            let scopes: Vec<_> = incident
                .successors
                .iter()
                .map(
                    |next| match next.kind.filter(|&kind| kind != headline.kind) {
                        Some(kind) => format!("{} ({})", next.scope, kind.name()),
                        None => next.scope.clone(),
                    },
                )
                .collect();
            summary = format!("{summary}; continued as {}", scopes.join(" and "));
        }
        summary
    }
}

/// Returns a number with commas: `1,054`.
pub fn number(count: u32) -> String {
    match count {
        ..1_000 => count.to_string(),
        _ => format!("{},{:03}", number(count / 1_000), count % 1_000),
    }
}

/// Returns a number of hosts: `1 host`, `1,054 hosts`.
pub fn hosts(count: u32) -> String {
    format!(
        "{} host{}",
        number(count),
        if count == 1 { "" } else { "s" }
    )
}
