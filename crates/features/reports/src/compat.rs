//! Reads the reports of monitors up to 0.9.0, which have a cause only in its stored words.

use heartprobe_verdicts::{cause::CauseFacts, compat::complete};

use crate::types::AvailabilityReport;

/// Returns the cause of the longest outage for people, whichever release has made the report.
pub fn explanation(report: &AvailabilityReport) -> Option<String> {
    let read = || Some(complete(CauseFacts::default(), report.cause.as_ref()?).to_string());
    report.explanation.clone().or_else(read)
}
