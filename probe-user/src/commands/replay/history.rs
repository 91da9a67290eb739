//! Asks a running monitor for its outages and its maintenance.

use std::collections::HashMap;

use heartprobe_fleet::Fleet;
use heartprobe_web::api::{events::EventPage, incidents::IncidentDetail};
use jiff::Timestamp;

use super::{Outages, events, maintenance};
use crate::commands::api::{ApiClient, query};

pub(super) async fn read(
    client: &ApiClient,
    since: &str,
    fleet: &Fleet,
) -> anyhow::Result<Outages> {
    let mut outages = Outages::default();
    let [recent, earlier] = ["since", "until"].map(|name| query([(name, Some(since.to_owned()))]));
    let mut page = all_events(client, &format!("{recent}&maintenance=true&additions=true")).await?;
    // Windows that began earlier may still hold. Only their events have no group.
    let windows = all_events(client, &format!("{earlier}&maintenance=true&group=")).await?;
    page.events.splice(..0, windows.events);
    outages.warnings.extend(page.missing);
    let begins = page.begins.and_then(|time| time.parse::<Timestamp>().ok());
    let begins = begins.map(|time| time.as_millisecond() as u64);
    events::add_outages(&page.events, begins, fleet, &mut outages);

    let mut incidents = HashMap::new();
    let windows = page.events.iter().filter(|event| event.maintenance_until().is_some());
    for id in windows.filter_map(|event| maintenance::incident_id(&event.target)) {
        // A window whose hosts stay unknown gets its warning later.
        let Ok(incident) = client.get::<IncidentDetail>(&format!("incidents/{id}")).await else {
            continue;
        };
        let named = incident.members.len();
        if named < incident.report.peak as usize {
            outages.warnings.push(format!(
                "the maintenance of incident {id} is replayed only for its first {named} hosts"
            ));
        }
        let hosts = incident.members.iter().filter_map(|member| fleet.find(&member.id));
        incidents.insert(id, hosts.collect());
    }
    maintenance::add_recorded(&page.events, &incidents, fleet, &mut outages);
    Ok(outages)
}

/// Returns all pages as one, with the oldest event first.
async fn all_events(client: &ApiClient, filters: &str) -> anyhow::Result<EventPage> {
    let mut events = Vec::new();
    let mut after = None;
    loop {
        let position = query([("limit", Some("1000".to_owned())), ("after", after)]);
        let mut page: EventPage = client.get(&format!("events?{filters}&{position}")).await?;
        events.append(&mut page.events);
        after = page.next.take();
        if after.is_none() {
            events.reverse();
            return Ok(EventPage { events, ..page });
        }
    }
}
