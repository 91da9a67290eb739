//! The demo without a terminal: a line for each change.

use std::{collections::BTreeMap, time::Duration};

use heartprobe_os::stdout;
use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::{
    delays::DelayReport,
    events::{EventPage, ListedEvent},
    summary::FleetSummary,
};
use tokio::time::sleep;

use super::story::Story;
use crate::commands::{
    api::ApiClient,
    events::PrintedEvents,
    words::{loss, millis},
};

const POLL: Duration = Duration::from_secs(1);

/// The demo's rules act on this group.
const ACTIONS: &str = "events?group=db&actions=true&since=1m&limit=1000";

/// How many of the slowest hosts are named.
const SLOWEST: usize = 3;

/// Prints the story and what the monitor reports, until either the output or the monitor fails.
pub async fn print(api: &ApiClient, story: &Story) -> anyhow::Result<()> {
    let mut last_lines = Vec::new();
    let mut open_scopes = BTreeMap::new();
    let mut has_printed_delays = false;
    let mut printed = PrintedEvents::default();
    loop {
        sleep(POLL).await;
        let fleet: FleetSummary = api.get("summary").await?;
        let seconds = story.seconds();
        let print =
            |line: &str| stdout::line(format_args!("{}:{:02} {line}", seconds / 60, seconds % 60));

        let all: u64 = State::ALL.map(|state| fleet.targets(state)).iter().sum();
        let timing = fleet.timing.iter();
        let mut lines: Vec<_> = timing.map(|timing| format!("Replies are {timing}")).collect();
        lines.push(story.scene().to_string());
        lines.push(format!("    {} of {all} hosts are up", fleet.targets(State::Up)));
        for line in lines.iter().filter(|line| !last_lines.contains(*line)) {
            print(line)?;
        }
        last_lines = lines;

        if !has_printed_delays && fleet.targets(State::Up) > all / 2 {
            has_printed_delays = true;
            for line in delay_lines(&api.get("delays").await?) {
                print(&line)?;
            }
        }

        let page: EventPage<ListedEvent> = api.get(ACTIONS).await?;
        for ListedEvent { event, action, .. } in printed.add(page.events).iter().rev() {
            if action.is_some() {
                print(&format!("    {}: {}", event.target, event.explanation()))?;
            }
        }

        let mut ended = std::mem::take(&mut open_scopes);
        for incident in fleet.incidents {
            if ended.remove(&incident.id).is_none() {
                print(&format!("    {} incident: {}", incident.severity.name(), incident.summary))?;
            }
            open_scopes.insert(incident.id, incident.subject);
        }
        for scope in ended.values() {
            print(&format!("    resolved: {scope}"))?;
        }
    }
}

/// Returns a line for each group, and one for the slowest hosts.
fn delay_lines(delays: &DelayReport) -> Vec<String> {
    let groups = delays.groups.iter().map(|group| {
        format!(
            "    {:<6}  median {} ms, 99th percentile {} ms, loss {}",
            group.group,
            millis(group.figures.rtt_median_seconds),
            millis(group.figures.rtt_p99_seconds),
            loss(group.figures.loss)
        )
    });
    let slowest = delays.slowest.iter().take(SLOWEST);
    let slowest = slowest.map(|host| format!("{} {} ms", host.id.target, millis(host.rtt_seconds)));
    let slowest = format!("    slowest: {}", slowest.collect::<Vec<_>>().join(", "));
    groups.chain([slowest]).collect()
}
