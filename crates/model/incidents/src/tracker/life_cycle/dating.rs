//! Gives incidents of loss and delay the times at which their pings changed. This comes after the
//! grouping, so ids and deadlines keep the times of detection.

use std::time::Duration;

use foldhash::HashSet;

use super::ledger::Ledger;
use crate::{
    Edge, IncidentKind, IncidentScope, Pattern, Timing,
    text::Locale,
    tracker::values::{OpenIncident, Step},
};

/// Single hosts can count as lossy or slow for this much longer than the others after a repair.
const AFTERMATH: Duration = Duration::from_mins(6);

pub fn update(step: &Step<'_>, ledger: &mut Ledger) {
    for open in ledger.open.iter_mut().filter(|open| open.is_changed) {
        let headline = open.headline();
        let is_gradual = match headline.kind {
            IncidentKind::Loss | IncidentKind::Mtu => true,
            // Overloaded hosts have no measurement, and their verdicts have the right times.
            IncidentKind::Slow => {
                open.incident.measurement.is_some() || headline.scope == IncidentScope::Other
            }
            _ => false,
        };
        if is_gradual && headline.is_of_hosts() && headline.pattern == Pattern::Outage {
            if open.is_new {
                date_start(step, open, &ledger.locale);
            }
            date_end(step, open);
        }
    }
}

fn date_start(step: &Step<'_>, open: &mut OpenIncident, locale: &Locale) {
    let hosts: Vec<_> = open.affected().collect();
    let onset = step.view.date(open.headline().kind, &hosts, Edge::Start);
    let is_adopted = open.is_adopted;
    let incident = open.edit();
    let headline = &mut incident.headline;
    incident.onset = match onset {
        // All monitors must export the labels of the one that opened the incident.
        Some(local_onset) if is_adopted => {
            let lead = Duration::from_millis(headline.opened.saturating_sub(headline.since));
            let is_near = |time: u64| {
                Duration::from_millis(time.abs_diff(headline.since)) <= Timing::MAX_ERROR
            };
            if lead > Timing::MAX_ERROR
                || matches!(local_onset, Timing::Dated(time) if is_near(time))
            {
                Some(Timing::Dated(headline.since))
            } else {
                Some(Timing::Noticed)
            }
        }
        Some(Timing::Dated(time)) => {
            headline.since = time.min(headline.opened);
            headline.since_text = locale.time_of_day(headline.since);
            onset
        }
        _ => onset,
    };
}

fn date_end(step: &Step<'_>, open: &mut OpenIncident) {
    let incident = &open.incident;
    let fleet = step.view.fleet();
    if 2 * open.count() > incident.peak {
        open.edit().ending = None;
        return;
    }
    if incident.eased != Some(step.time) {
        return;
    }
    let kind = incident.headline.kind;
    let hosts: Vec<_> = if kind == IncidentKind::Loss {
        // The last few hosts have too few pings to show when the loss ended.
        incident.members.iter().filter_map(|id| fleet.find(id)).collect()
    } else {
        let affected = open.members().filter(|member| member.is_affected);
        let affected: HashSet<_> = affected.map(|member| member.key).collect();
        let recovered = incident.keys.iter().filter(|key| !affected.contains(*key));
        recovered.filter_map(|&key| fleet.find_key(key)).collect()
    };
    let ending = match (incident.ending, step.view.date(kind, &hosts, Edge::End)) {
        (Some(Timing::Usual), _) => return,
        (Some(Timing::Dated(time)), Some(Timing::Noticed)) if step.age_of(time) < AFTERMATH => {
            return;
        }
        // A few spikes delay the recovery of single hosts, which must not move the end for all.
        (Some(Timing::Dated(time)), Some(Timing::Dated(later)))
            if kind == IncidentKind::Slow
                && Duration::from_millis(later.abs_diff(time)) < AFTERMATH =>
        {
            incident.ending
        }
        (_, Some(Timing::Dated(time))) if time < incident.headline.since => Some(Timing::Noticed),
        (_, ending) => ending,
    };
    open.edit().ending = ending;
}
