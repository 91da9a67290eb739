//! A silence holds back the commands for its faults, and changes nothing else.
//!
//! The pager here has no format, so it sees a silenced incident as open. All other checks therefore
//! apply as without a silence, and show that it hides no other fault.

use super::{
    DELIVERY, DETECTION, MINUTE, Promise, Violation,
    alerts::Alert,
    truth::{Truth, before},
};
use crate::{
    fleet::{Set, describe, with_label},
    messages::Message,
    play::Record,
    scenario::{Fault, Scenario, Seconds},
};

/// A silence reaches all monitors and their rules within this time.
const SPREAD: Seconds = 5;

/// Tells the alerts of their silences.
pub fn annotate(truth: &Truth<'_>, record: &Record, alerts: &mut [Alert<'_>]) {
    for silence in &record.silences {
        for alert in alerts.iter_mut().filter(|one| one.starts[0].body.target == silence.incident) {
            let end = silence.planned_end;
            alert.silenced = Some(silence.since);
            // Nobody has confirmed a silence that a monitor loses at once.
            let may_be_lost = !truth.is_calm(silence.since..=silence.since + SPREAD);
            alert.unsilenced =
                if may_be_lost { Some(silence.since) } else { silence.has_ended.then_some(end) };
            alert.is_void = !may_be_lost && silence.has_ended && truth.is_calm(end..=end + SPREAD);
        }
    }
}

/// Returns by second the hosts whose restart a silence may hold back.
pub fn held_back(truth: &Truth<'_>, record: &Record, alerts: &[Alert<'_>]) -> Vec<Set> {
    let mut held = vec![0; truth.seconds.len()];
    for silence in &record.silences {
        let alert = alerts.iter().find(|alert| alert.starts[0].body.target == silence.incident);
        // The pager may not have got the incident.
        let Some(alert) = alert else {
            held[silence.since as usize..].fill(Set::MAX);
            continue;
        };
        let period = alert.written.saturating_sub(DETECTION)..=silence.since + MINUTE;
        let hosts = alert.hosts & truth.ever(period, |facts| alert.may_have_symptom(facts));
        for now in (silence.since..record.length).take_while(|&now| alert.is_open(now)) {
            held[now as usize] |= hosts;
        }
    }
    held
}

/// No restart begins for a host of a silenced page, and the pager gets no update of it.
pub fn check(truth: &Truth<'_>, alerts: &[Alert<'_>], messages: &[Message]) -> Vec<Violation> {
    let mut found = Vec::new();
    for alert in alerts {
        let Some(since) = alert.silenced else {
            continue;
        };
        let is_silenced = |message: &&Message| {
            let time = message.written();
            message.is_start()
                && time > since + SPREAD
                && alert.unsilenced.is_none_or(|end| time < end)
                && alert.is_open(time)
                && truth.is_calm(before(since, DELIVERY))
                && !truth.during(since..=time).any(|facts| facts.has_amnesia)
        };
        if let Some(update) = alert.starts.iter().copied().find(is_silenced) {
            found.push(alert.breaks(Promise::QuietSilence, update.received, "is sent again"));
        }
        let restarts = messages.iter().filter(|message| message.body.incident.is_none());
        for restart in restarts.filter(is_silenced) {
            let host = with_label("target", &restart.body.target);
            let has_successor = alerts.iter().any(|next| {
                (alert.written + 1..=restart.received + DELIVERY).contains(&next.written)
                    && next.hosts & host != 0
            });
            let stayed_dead = truth.always(alert.written..=restart.received, |facts| {
                facts.dead & facts.listed_everywhere & !facts.relisted & !facts.excused
            });
            let is_counted = alert.suspects(truth).count_ones() <= alert.notice.affected;
            if alert.announced(truth) & stayed_dead & host != 0 && is_counted && !has_successor {
                let text = format!("is silenced, but {} is restarted", describe(host));
                found.push(alert.breaks(Promise::QuietSilence, restart.received, &text));
            }
        }
    }
    found
}

/// Returns the scenario without its silences, if it has any and also steers a load balancer.
pub fn without_silences(scenario: &Scenario, record: &Record) -> Option<Scenario> {
    let steers = scenario.settings.balancer || scenario.settings.service_rules;
    let mut plain = scenario.clone();
    plain.events.retain(|event| event.fault != Fault::Silence);
    (steers && !record.silences.is_empty()).then_some(plain)
}

/// Compares numbers of hosts, because jitter decides which ones get the slots of `at_most`.
pub fn compare_drains(silenced: &Record, plain: &Record) -> Option<Violation> {
    let counts = |record: &Record, now: Seconds| {
        [&record.backends, &record.drained]
            .map(|sets| sets.get(now as usize).map(|set| set.count_ones()))
    };
    let differs = |now| counts(silenced, now) != counts(plain, now);
    let end = silenced.length.min(plain.length).saturating_sub(DETECTION);
    let time = (0..end).find(|&time| (time..=time + DETECTION).all(differs))?;
    let [with, without] = [silenced, plain].map(|record| counts(record, time + DETECTION));
    let text = format!("backends and drains are {with:?}, but without silences {without:?}");
    Some(Promise::QuietSilence.broken(time, text))
}
