//! Every count in a message is true.

use super::{
    DELIVERY, DETECTION, Promise, Violation,
    alerts::Alert,
    truth::{Facts, Truth, before},
};
use crate::{
    fleet::{IN_GROUP, widen},
    messages::{Message, Notice},
    scenario::Fault,
};

pub fn check(truth: &Truth<'_>, alerts: &[Alert<'_>]) -> Vec<Violation> {
    let mut found = Vec::new();
    for alert in alerts {
        for &message in &alert.starts {
            let notice = message.body.incident.as_ref().expect("a message of an alert");
            let wrong = wrong_size(truth, alert, message, notice)
                .or_else(|| wrong_names(notice))
                .or_else(|| wrong_tally(truth, alert));
            found.extend(wrong.map(|text| {
                Promise::TrueCounts
                    .broken(message.received, format!("[{}] {text}", message.body.target))
            }));
        }
    }
    found
}

fn wrong_size(
    truth: &Truth<'_>,
    alert: &Alert<'_>,
    message: &Message,
    notice: &Notice,
) -> Option<String> {
    if alert.scope == 0 {
        return None;
    }
    let size = alert.scope.count_ones();
    if notice.total > size {
        return Some(format!("gives {} hosts to a scope of {size}", notice.total));
    }
    // A member counts until it is well, whichever symptom it has by then.
    let unwell = |facts: &Facts| alert.may_have_symptom(facts) | facts.maybe_unwell();
    let most = (alert.hosts
        & truth.believed(message.written(), alert.evidence_window(truth), unwell))
    .count_ones();
    (alert.is_page() && notice.affected > most).then(|| {
        format!("counts {} hosts, but at most {most} with its labels fail", notice.affected)
    })
}

fn wrong_names(notice: &Notice) -> Option<String> {
    let (_, names) = notice.summary.split_once("; affected: ")?;
    let words = names.split(';').next()?.split([' ', ',', '/']);
    let named =
        words.fold(0, |all, word| all | crate::fleet::with_label("target", word)).count_ones();
    (named > notice.affected)
        .then(|| format!("counts {} hosts, and names {named}", notice.affected))
}

/// Checks a total such as "now 70 of 741 down".
fn wrong_tally(truth: &Truth<'_>, alert: &Alert<'_>) -> Option<String> {
    let tally = &alert.notice.tally;
    let (down, total) = alert.notice.totals()?;
    // The page of a lone host gives the total of its group.
    let scope = match alert.scope.count_ones() {
        1 => widen(alert.scope, &*IN_GROUP),
        _ => alert.scope,
    };
    let moved = truth.scenario.hosts_with(Fault::MoveToGroup);
    let widest = if scope & moved == 0 { scope } else { scope | moved };
    let unwell = |facts: &Facts| alert.may_have_symptom(facts) | facts.maybe_unwell();
    let most = (widest & truth.believed(alert.written, DETECTION + DELIVERY, unwell)).count_ones();
    let dead = truth.always(before(alert.written, DETECTION + DELIVERY), |facts| {
        facts.dead & facts.watched & facts.listed_everywhere & !facts.excused & !facts.relisted
    });
    let is_plain = alert.notice.kind == "down"
        && scope & moved == 0
        && !alert.notice.scope.starts_with("network=");
    let least =
        if is_plain { (scope & dead & !truth.scenario.settings.elastic()).count_ones() } else { 0 };
    let size = widest.count_ones();
    (total > size || down > total || down > most || down < least)
        .then(|| format!("says {tally:?}, but {least} to {most} of {size} are"))
}
