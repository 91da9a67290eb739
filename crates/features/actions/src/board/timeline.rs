//! The steps of actions as rows of an incident's timeline.

use std::sync::Arc;

use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_incidents::{Incident, text::names};
use heartprobe_live::{
    action_reports::IncidentAction,
    incidents::{Incidents, report::rfc3339},
};

use super::{ActionBoard, episode::has_several_hosts, record::ActionRecord};

/// The same step on several hosts within this time makes one row, ms.
const JOINED_WITHIN: u64 = 10_000;

/// How many rows a timeline has at most. The newest ones stay.
const MAX_ROWS: usize = 100;

/// How many hosts a row names.
const NAMED: usize = 3;

struct TimelineRow<'a> {
    first: &'a ActionRecord,
    hosts: Vec<&'a TargetId>,
}

impl TimelineRow<'_> {
    fn may_join(&self, record: &ActionRecord) -> bool {
        let first = self.first;
        (&first.rule, first.method, first.step) == (&record.rule, record.method, record.step)
            && (&first.service, &first.error) == (&record.service, &record.error)
            && first.output == record.output
            && self.hosts.last() != Some(&&record.target)
            && first.target != record.target
    }

    fn describe(mut self, incident: &Incident, fleet: &Fleet) -> IncidentAction {
        let first = self.first;
        self.hosts.sort_unstable();
        self.hosts.dedup();
        self.hosts.retain(|_| !first.is_about_incident());
        let shown = self.hosts.iter().map(|&id| fleet.shown(id.clone()));
        let hosts = names(shown.map(|host| host.to_string()), NAMED);
        let service = first.service.as_ref();
        let service =
            service.filter(|&service| incident.headline.service.as_ref() != Some(service));
        let subject = match (service, has_several_hosts(incident) && !hosts.is_empty()) {
            (Some(service), true) => format!("{service} on {hosts}: "),
            (Some(service), false) => format!("{service}: "),
            (None, true) => format!("{hosts}: "),
            (None, false) => String::new(),
        };
        IncidentAction {
            time: rfc3339(first.time),
            rule: first.rule.to_string(),
            method: first.method,
            step: first.step,
            hosts: self.hosts.len() as u32,
            text: subject + &first.text(),
        }
    }
}

impl ActionBoard {
    /// Returns the actions in the timeline of an incident, oldest first.
    pub fn timeline(
        &self,
        incident: &Incident,
        others: &Incidents,
        fleet: &Fleet,
    ) -> Vec<IncidentAction> {
        let headline = &incident.headline;
        let mut records = self.log.of_incident(&headline.id);
        if headline.is_of_hosts() || headline.short_group().is_some() {
            records.extend(self.of_members(incident, others));
            records.sort_by_key(|record| record.time);
        }
        // The hosts of a small incident each keep their own times.
        let is_large = incident.peak as usize > NAMED || headline.short_group().is_some();
        let mut rows = Vec::<TimelineRow<'_>>::new();
        for record in records.iter().map(Arc::as_ref) {
            let recent = rows.iter_mut().rev().take(MAX_ROWS);
            let mut recent = recent.take_while(|row| record.time - row.first.time < JOINED_WITHIN);
            match recent.find(|row| is_large && row.may_join(record)) {
                Some(row) => row.hosts.push(&record.target),
                None => rows.push(TimelineRow { first: record, hosts: vec![&record.target] }),
            }
        }
        let newest = rows.drain(rows.len().saturating_sub(MAX_ROWS)..);
        newest.map(|row| row.describe(incident, fleet)).collect()
    }
}
