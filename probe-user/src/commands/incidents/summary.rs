//! Moves the times in an incident's sentence from the monitor's time zone to the reader's.

use heartprobe_incidents::WrittenTime;
use heartprobe_live::incidents::report::IncidentReport;
use jiff::tz::TimeZone;

/// Returns the summary with its times in `zone`.
pub fn in_zone(incident: &IncidentReport, zone: &TimeZone) -> String {
    let times = incident.times.iter();
    times.fold(incident.summary.clone(), |summary, time| {
        let local = WrittenTime::new(time.unix_ms, zone, time.has_date);
        summary.replace(&time.text, &local.text)
    })
}
