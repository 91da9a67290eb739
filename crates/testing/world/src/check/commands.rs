//! A command without `groups` gets every page. One with `groups` follows its hosts.

use super::{
    DETECTION, Promise, Violation,
    alerts::Alert,
    truth::{Facts, Truth},
};
use crate::{
    fleet::{DATABASES, Set},
    messages::Commands,
};

pub fn check(truth: &Truth<'_>, alerts: &[Alert<'_>], commands: &Commands) -> Vec<Violation> {
    let mut found = Vec::new();
    let pages = alerts.iter().filter(|alert| truth.scenario.settings.commands && alert.is_page());
    // Followers back up only webhooks.
    for page in pages.filter(|alert| truth.is_calm(alert.written..=alert.written + DETECTION)) {
        let id = &page.starts[0].body.target;
        if !commands.sms.iter().any(|message| message.is_start() && message.body.target == *id) {
            found.push(page.breaks(Promise::OutagePages, page.written, "does not reach sms"));
        }
        if page.hosts & failed(truth, truth.at(page.written)) != 0 && commands.failover.is_empty() {
            found.push(page.breaks(Promise::OneFailover, page.written, "starts no failover"));
        }
    }
    let failed = |facts: &Facts| failed(truth, facts);
    for (number, order) in commands.failover.iter().enumerate() {
        let first = commands.failover[0].received;
        let now = order.received;
        let steps = truth.seconds[..=now as usize].windows(2);
        let failures = steps.filter(|pair| failed(&pair[1]) & !failed(&pair[0]) != 0).count();
        let (promise, text) = match failures {
            0 => (Promise::OneFailover, "runs although no database has failed"),
            1 if order.is_start() && number > 0 => (Promise::OneFailover, "starts again"),
            1 if order.is_recovery() && truth.always(first..=now, failed) != 0 => {
                (Promise::TrueRecovery, "ends during the outage")
            }
            _ => continue,
        };
        found.push(promise.broken(now, format!("the failover {text}")));
    }
    found
}

/// Returns the databases that are out of service. Only an elastic group misses unlisted hosts.
fn failed(truth: &Truth<'_>, facts: &Facts) -> Set {
    let missing = truth.scenario.settings.elastic() & !facts.listed_anywhere;
    facts.stopped.iter().fold(facts.down | missing, |all, stopped| all | stopped) & *DATABASES
}
