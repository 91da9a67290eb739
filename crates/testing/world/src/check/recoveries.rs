//! Nothing resolves while it is broken, or before it has been well for `resolve_after`.

use super::{Promise, Violation, alerts::Alert, truth::Truth};
use crate::{
    fleet::{SERVICES, Set, describe},
    scenario::Seconds,
};

pub fn check(truth: &Truth<'_>, alerts: &[Alert<'_>]) -> Vec<Violation> {
    let check = |alert: &Alert<'_>| {
        let end = alert.end.filter(|end| end.is_recovery())?;
        let time = end.written();
        let never_well = truth.always(alert.written..=time, |facts| alert.have_symptom(facts));
        let failing = alert.announced(truth) & never_well | alert.unresolved(truth, time);
        let left = failing & !taken_over(alerts, alert, time);
        let text = format!("is called recovered, but these are not: {}", describe(left));
        (left != 0).then(|| alert.breaks(Promise::TrueRecovery, end.received, &text))
    };
    alerts.iter().filter_map(check).collect()
}

/// Returns the hosts that have another page for the same failure when an alert ends. The page of a
/// host says nothing about its services.
fn taken_over(alerts: &[Alert<'_>], alert: &Alert<'_>, end: Seconds) -> Set {
    let others = alerts.iter().filter(|other| {
        let has_ended = other
            .end
            .is_some_and(|message| message.written() + u32::from(!message.is_recovery()) <= end);
        let is_alike = alert.is_about_hosts() && other.is_about_hosts()
            || SERVICES
                .iter()
                .any(|service| alert.is_about_service(service) && other.is_about_service(service));
        other.is_page() && is_alike && other.written <= end + 1 && !has_ended
    });
    others.fold(0, |all, other| all | other.hosts)
}
