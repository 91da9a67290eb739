//! The series of incidents. Alert rules need nothing else, so it carries their text in labels that never change.

use std::{
    io::{self, Write},
    sync::Arc,
};

use heartprobe_incidents::Incident;

use super::text::Text;

const NAME: &str = "heartprobe_incident_affected";

pub(super) fn write(
    text: &mut Text<'_, impl Write>,
    incidents: &[Arc<Incident>],
) -> io::Result<()> {
    text.family(
        NAME,
        "gauge",
        "Hosts in an incident: at least 1 while it is open, 0 for a while after its end.",
    );
    for incident in incidents {
        let headline = &incident.headline;
        let (scope, total) = (headline.scope_text(), headline.total.to_string());
        let own = [
            ("kind", headline.kind.name()),
            ("scope", &scope),
            ("severity", headline.severity.name()),
            ("id", &headline.id),
            ("total", &total),
            ("since", &headline.since_text),
            ("cause", &headline.cause),
            ("url", &headline.url),
        ];
        let shared = headline.labels.iter().map(|(name, value)| {
            // As Prometheus resolves conflicts.
            let mut free = name.clone();
            while own.iter().any(|(own, _)| *own == free)
                || free != *name && headline.labels.contains_key(&free)
            {
                free.insert_str(0, "exported_");
            }
            (free.into(), value.as_str().into())
        });
        text.push(&super::text::series(NAME, own));
        text.labels(&shared.collect::<Vec<_>>());
        text.number(if headline.ended.is_some() {
            0
        } else {
            incident.affected.max(1)
        });
        text.end()?;
    }
    Ok(())
}
