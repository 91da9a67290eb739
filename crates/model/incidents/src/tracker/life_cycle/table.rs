//! Applies the readings of one review to the rows of an incident, and finds its relapses.

use std::{mem::discriminant, time::Duration};

use probe_common::index::TargetIndex;

use crate::{
    IncidentKind,
    tracker::{
        thresholds::MIN_SHARED_HOSTS,
        values::{
            Clock, FaultId, OpenIncident, Reading, Relapse, Review, Row, State, Subject,
            count_subjects,
        },
    },
};

#[derive(Default)]
pub struct Refreshed {
    /// The hosts whose need for an incident may have changed.
    pub touched: Vec<TargetIndex>,
    /// The faults that have just ended. The page has accounted for their downtime.
    pub released: Vec<FaultId>,
}

/// Reads and advances each row, and drops those that have worked for `linger`. `verdict` returns
/// since when a failing row has had its verdict; `None` if its host is only silent.
pub fn refresh(
    open: &mut OpenIncident,
    (clock, time): (Clock, u64),
    linger: Duration,
    verdict: impl Fn(&FaultId) -> Option<Clock>,
    mut read: impl FnMut(&OpenIncident, &FaultId, &Row) -> Reading,
) -> Refreshed {
    let failure = if open.has_lost_its_silence() { Reading::Outgrown } else { Reading::Fails };
    let readings = open.rows.iter().map(|(id, row)| match read(open, id, row) {
        Reading::Fails => failure,
        reading => reading,
    });
    let readings: Vec<_> = readings.collect();
    let relapse = find_relapse(open, &readings, &verdict, clock, linger);
    open.relapse_end = match relapse {
        Relapse::Confirmed(until) => Some(until),
        _ => None,
    };
    let is_start_over = open.rows.values().zip(&readings).any(|(row, &reading)| {
        reading == Reading::Starting
            && matches!(row.state, State::Starting { until } if until <= clock)
    });
    let review = Review { clock, linger, relapse, is_start_over };

    let mut refreshed = Refreshed::default();
    let mut ended = Vec::new();
    let mut next_review = None::<Clock>;
    let mut is_changed = false;
    let mut readings = readings.into_iter();
    open.rows.retain(|id, row| {
        let before = *row;
        let reading = readings.next().expect("each row has a reading");
        row.advance(reading, || verdict(id), review);
        let stays = row.expiry(linger).is_none_or(|expiry| clock < expiry);
        let timer = row.timer(linger).filter(|&timer| clock < timer);
        next_review = next_review.into_iter().chain(timer).min();
        is_changed |= !stays || row.is_affected() != before.is_affected();

        let is_as_before = discriminant(&row.state) == discriminant(&before.state)
            && before.reading.unwrap_or(Reading::Fails) == reading;
        if !stays || !is_as_before {
            refreshed.touched.extend(id.host());
        }
        if before.is_affected() && !row.is_affected() && !row.state.is_owed() {
            ended.push((id.subject, row.key, reading == Reading::Withdrawn));
        }
        let was_paged = !before.state.has_worked() || matches!(before.state, State::Excused { .. });
        if was_paged && reading == Reading::Works {
            refreshed.released.push(id.clone());
        }
        stays
    });
    open.next_review = next_review;
    open.is_changed |= is_changed;
    note_ends(open, &ended, (clock, time));
    refreshed
}

/// Gives the rows of these sorted hosts a second reading.
pub fn mark(open: &mut OpenIncident, hosts: &[TargetIndex], reading: Reading, review: Review) {
    let rows = open.among(hosts).into_iter();
    // Another service of such a host may work.
    let rows = rows.filter(|(_, id, row)| {
        id.service().is_none() || row.is_failing() || reading == Reading::Works
    });
    let ids: Vec<_> = rows.map(|(_, id, _)| id.clone()).collect();
    for id in ids {
        open.rows.entry(id).and_modify(|row| row.advance(reading, || None, review));
    }
}

/// An incident relapses if its only subject fails again, or if more than half of its peak do.
fn find_relapse(
    open: &OpenIncident,
    readings: &[Reading],
    verdict: impl Fn(&FaultId) -> Option<Clock>,
    clock: Clock,
    linger: Duration,
) -> Relapse {
    let headline = open.headline();
    if headline.pattern.ticket().is_some() {
        return Relapse::Joins;
    }
    let rows = open.rows.iter().zip(readings);
    let failing = rows.filter_map(|(row, reading)| (*reading == Reading::Fails).then_some(row));
    let again = failing.clone().filter(|(_, row)| row.state.has_worked());
    if again.clone().next().is_none() {
        return Relapse::No;
    }
    // Hosts that never came back do not count. But a mild symptom comes and goes on single
    // hosts while its cause lasts.
    let has_deadline = headline.kind.is_outage() || headline.kind == IncidentKind::Partition;
    let evidence = failing.filter(|(_, row)| row.state.has_worked() || !has_deadline);
    // The peak of a path or of one group counts its hosts.
    let is_alone = headline.is_single() || !headline.is_of_hosts() && !open.has_several_groups();
    let is_most = |subjects| is_alone || 2 * subjects > open.incident.peak;

    if !is_most(count_subjects(evidence.clone())) {
        let is_few = count_subjects(again) < MIN_SHARED_HOSTS;
        let is_echo = headline.kind == IncidentKind::Loss && is_few;
        return if is_echo { Relapse::Echo } else { Relapse::No };
    }
    if !is_most(count_subjects(evidence.filter(|(id, _)| verdict(id).is_some()))) {
        return Relapse::Possible;
    }
    if !has_deadline {
        return Relapse::Joins;
    }
    if let Some(until) = open.relapse_end {
        return Relapse::Confirmed(until);
    }
    let verdicts = again.filter_map(|(id, row)| {
        let verdict = verdict(id);
        row.may_relapse(verdict, clock).then_some(verdict)?
    });
    Relapse::Confirmed(verdicts.min().unwrap_or(clock) + linger)
}

/// Counts the subjects whose last affected row has `ended`, each with its key and whether it was
/// withdrawn.
fn note_ends(open: &mut OpenIncident, ended: &[(Subject, u64, bool)], (clock, time): (Clock, u64)) {
    let mut withdrawn = 0;
    let mut has_recovery = false;
    for rows in ended.chunk_by(|one, other| one.0 == other.0) {
        let (subject, key, _) = rows[0];
        if open.rows_of(subject).any(|(_, row)| row.is_affected()) {
            continue;
        }
        if rows.iter().any(|&(.., is_withdrawn)| is_withdrawn) {
            withdrawn += u32::from(open.withdrawn.insert(key));
        } else {
            has_recovery = true;
        }
    }
    if withdrawn > 0 {
        let incident = open.edit();
        incident.withdrawn = (incident.withdrawn + withdrawn).min(incident.peak);
    }
    note_recovery(open, clock);
    if has_recovery && open.recovered.is_some() {
        open.edit().eased = Some(time);
    }
}

pub fn note_recovery(open: &mut OpenIncident, clock: Clock) {
    let is_few = 2 * open.count() <= open.incident.peak;
    open.recovered = is_few.then(|| open.recovered.unwrap_or(clock));
}
