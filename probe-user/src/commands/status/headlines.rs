//! The open incidents in `status` and `top`. The monitor sorts them: what is down first, and the
//! silenced ones last.

use heartprobe_incidents::{
    IncidentKind, Severity,
    text::{hosts, number},
};
use heartprobe_live::incidents::report::IncidentReport;
use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::summary::FleetSummary;

use crate::commands::words::local_time;

/// How many incidents are named where lines are scarce.
const FEW: usize = 3;

/// How many are named elsewhere.
const MANY: usize = 10;

fn lasting(fleet: &FleetSummary) -> Vec<&IncidentReport> {
    let incidents = fleet.incidents.iter();
    incidents.filter(|incident| incident.until.is_none()).collect()
}

fn line(incident: &IncidentReport) -> String {
    // The total holds only for the moment of the page.
    let summary = incident.lasting_summary.as_ref().unwrap_or(&incident.summary);
    match (&incident.silenced, &incident.tried) {
        // A narrow terminal cuts the end of the line.
        (Some(silence), _) => format!("[{silence}] {summary}"),
        (None, Some(tried)) => {
            format!("{} {summary}; {}", incident.severity.name(), tried.sentence(local_time))
        }
        (None, None) => format!("{} {summary}", incident.severity.name()),
    }
}

/// Returns a line for each of the first incidents, and one with the number of the others.
fn lines(incidents: &[&IncidentReport], most: usize, monitor: &str) -> Vec<String> {
    let (named, others) = incidents.split_at(most.min(incidents.len()));
    let is_critical =
        |one: &&IncidentReport| one.severity == Severity::Critical && one.silenced.is_none();
    let critical = match others.iter().copied().filter(is_critical).count() {
        0 => String::new(),
        count => format!(" ({count} critical)"),
    };
    let more = (!others.is_empty())
        .then(|| format!("and {} more{critical}: heartprobe incidents{monitor}", others.len()));
    named.iter().map(|incident| line(incident)).chain(more).collect()
}

/// Counts and names the hosts that are down, unless the first incident has them all. Its line would
/// otherwise pass for the whole outage. The web UI has the same rule in `down.js`.
pub(super) fn down(fleet: &FleetSummary) -> Option<String> {
    let down = fleet.down.as_ref()?;
    // Unwatched hosts do not count as down.
    let first = lasting(fleet).into_iter().next();
    let first = first.filter(|one| one.kind.is_outage() && one.kind != IncidentKind::Unwatched);
    if first.is_some_and(|first| first.affected as usize >= down.count) {
        return None;
    }
    let all = State::ALL.map(|state| fleet.targets(state)).into_iter().fold(0, u64::saturating_add);
    let names: Vec<_> = down.targets.iter().map(ToString::to_string).collect();
    let more = match down.count.saturating_sub(names.len()) {
        0 => String::new(),
        more => format!(" and {} more", number(more as u32)),
    };
    let count = number(down.count as u32);
    Some(format!("down now: {count} of {}: {}{more}", hosts(all as u32), names.join(", ")))
}

/// Returns the first few incidents, a sentence each. Commands have the options `monitor`, which lead to the same monitor.
pub(super) fn short(fleet: &FleetSummary, monitor: &str) -> impl Iterator<Item = String> {
    lines(&lasting(fleet), FEW, monitor).into_iter()
}

/// Returns a paragraph with the worst incidents, some silenced ones, and the command that shows the
/// first; empty if none is open.
pub(super) fn text(fleet: &FleetSummary, monitor: &str) -> String {
    let lasting = lasting(fleet);
    let Some(first) = lasting.first() else {
        return String::new();
    };
    let (others, silenced) =
        lasting.split_at(lasting.partition_point(|incident| incident.silenced.is_none()));
    let mut text = lines(others, MANY, monitor);
    text.extend(lines(silenced, MANY, monitor));
    let text = text.join("\n");
    format!("{text}\nfirst step: heartprobe incidents {}{monitor}\n\n", first.id)
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::incident;

    use super::*;

    #[test]
    fn ten_incidents_are_named_whatever_their_age() {
        let mut fleet = crate::commands::samples::fleet_summary(serde_json::json!({}));
        assert_eq!(text(&fleet, ""), "");
        let report = |id: String| IncidentReport { summary: id.clone(), ..(&incident(&id)).into() };
        fleet.incidents = ('a'..='m').map(String::from).map(report).collect();
        fleet.incidents[11].severity = Severity::Warning;
        fleet.incidents[12].until = Some(String::new());
        let text = text(&fleet, " --url U");
        let end = "critical j\nand 2 more (1 critical): heartprobe incidents --url U\n\
                   first step: heartprobe incidents a --url U\n\n";
        assert!(text.starts_with("critical a\n") && text.ends_with(end), "{text}");
        assert_eq!(
            short(&fleet, "").last().unwrap(),
            "and 9 more (8 critical): heartprobe incidents"
        );
    }
}
