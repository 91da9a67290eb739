//! The open incidents in `status` and `top`. The monitor sorts them: the new ones first.

use heartprobe_live::incidents::report::IncidentReport;
use heartprobe_web::api::summary::FleetSummary;

use crate::commands::words::local_time;

/// How many incidents are named where lines are scarce, and how many older ones follow the new ones elsewhere.
const FEW: usize = 3;

/// How many new incidents are named.
const NEW: usize = 10;

fn lasting(fleet: &FleetSummary) -> Vec<&IncidentReport> {
    let incidents = fleet.incidents.iter();
    incidents.filter(|incident| incident.until.is_none()).collect()
}

fn line(incident: &IncidentReport) -> String {
    // The total holds only for the moment of the page.
    let summary = incident.lasting_summary.as_ref().unwrap_or(&incident.summary);
    format!("{} {summary}", incident.severity.name())
}

/// Returns a line for each of the first incidents, and one with the number of the others.
fn lines(incidents: &[&IncidentReport], most: usize, monitor: &str) -> Vec<String> {
    let (named, others) = incidents.split_at(most.min(incidents.len()));
    let more = (!others.is_empty())
        .then(|| format!("and {} more: heartprobe incidents{monitor}", others.len()));
    let named = named.iter().map(|incident| match &incident.tried {
        Some(tried) => format!("{}; {}", line(incident), tried.sentence(local_time)),
        None => line(incident),
    });
    named.chain(more).collect()
}

/// Returns the first few incidents, a sentence each. Commands have the options `monitor`, which lead to the same monitor.
pub(super) fn short(fleet: &FleetSummary, monitor: &str) -> impl Iterator<Item = String> {
    lines(&lasting(fleet), FEW, monitor).into_iter()
}

/// Returns a paragraph with the new incidents, some older ones, and the command that shows the first; empty if none is open.
pub(super) fn text(fleet: &FleetSummary, monitor: &str) -> String {
    let lasting = lasting(fleet);
    let Some(first) = lasting.first() else {
        return String::new();
    };
    let (new, older) = lasting.split_at(fleet.new_incidents.min(lasting.len()));
    let mut text = lines(new, NEW, monitor);
    if !new.is_empty() && !older.is_empty() {
        text.push("open for more than an hour:".to_owned());
    }
    text.extend(lines(older, FEW, monitor));
    let text = text.join("\n");
    format!("{text}\nfirst step: heartprobe incidents {}{monitor}\n\n", first.id)
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::incident;

    use super::*;

    #[test]
    fn all_new_incidents_are_named_and_few_old_ones_follow() {
        let mut fleet = crate::commands::samples::fleet_summary(serde_json::json!({}));
        assert_eq!(text(&fleet, ""), "");
        let report = |id: &str| IncidentReport { summary: id.to_owned(), ..(&incident(id)).into() };
        fleet.incidents = ["a", "b", "c", "d", "v", "w", "x", "y", "z"].map(report).into();
        fleet.incidents[8].until = Some(String::new());
        fleet.new_incidents = 4;
        assert_eq!(
            text(&fleet, " --url U"),
            "critical a\ncritical b\ncritical c\ncritical d\n\
             open for more than an hour:\ncritical v\ncritical w\ncritical x\nand 1 more: heartprobe incidents --url U\n\
             first step: heartprobe incidents a --url U\n\n"
        );
        assert_eq!(short(&fleet, "").last().unwrap(), "and 5 more: heartprobe incidents");
    }
}
