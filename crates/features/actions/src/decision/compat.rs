//! Continues the messages that an older release has begun.

use heartprobe_incidents::Incident;
use heartprobe_live::incidents::report::IncidentReport;

use super::incident_orders::subject;
use crate::Orders;

/// Describes an incident for its next message. Releases up to 0.3.0 sent no wave. A later message
/// must not add one, because Alertmanager would take it for another alert.
pub(super) fn next_report(incident: &Incident, orders: &Orders) -> IncidentReport {
    let newest = orders.newest(&subject(&incident.headline.id));
    let told = newest.and_then(|event| event.incident.as_ref());
    IncidentReport {
        wave: told.map_or(incident.headline.wave, |told| told.report.wave),
        ..incident.into()
    }
}
