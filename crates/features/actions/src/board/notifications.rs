//! Whom an incident has notified, and when. The log still has that after the orders are done.

use std::collections::BTreeMap;

use heartprobe_incidents::Incident;
use heartprobe_live::{
    action_reports::ActionStep::{Ended, Failed, Repeated, Started},
    delivery::{DeliveryState, Notification},
    incidents::report::rfc3339,
};

use super::{ActionBoard, record::ActionRecord};

impl ActionBoard {
    /// Returns the first message of each rule about an incident.
    pub(super) fn notifications(&self, incident: &Incident) -> Vec<Notification> {
        let records = self.log.of_incident(&incident.headline.id);
        let mut by_rule = BTreeMap::<_, Vec<&ActionRecord>>::new();
        for record in &records {
            by_rule.entry(&record.rule).or_default().push(record);
        }
        by_rule.values().filter_map(|records| first_message(records)).collect()
    }
}

fn first_message(records: &[&ActionRecord]) -> Option<Notification> {
    let before_end = records.split(|record| record.step == Ended).next()?;
    let first = before_end.first()?;
    // Only a failure leaves a record. But a restart cuts an attempt short without one, so the
    // first proves nothing if all its repetitions have failed.
    let attempts = before_end.chunk_by(|_, next| !matches!(next.step, Started | Repeated));
    let has_failed = |attempt: &&[&ActionRecord]| attempt.iter().any(|one| one.step == Failed);
    let mut retries = attempts.clone().skip(1).peekable();
    let is_in_doubt = retries.peek().is_some()
        && retries.all(|retry| retry[0].step == Repeated && has_failed(&retry));
    let mut arrived = attempts.filter(|attempt| !has_failed(attempt));
    let delivered = if is_in_doubt { None } else { arrived.next() };
    Some(Notification {
        rule: first.rule.to_string(),
        state: if delivered.is_some() { DeliveryState::Delivered } else { DeliveryState::Failed },
        time: Some(rfc3339(delivered.map_or(first.time, |attempt| attempt[0].time))),
    })
}
