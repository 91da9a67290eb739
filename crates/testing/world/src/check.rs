//! Compares what happened in the world with what the pager and the restarter received.
//!
//! The checker knows no verdicts and imports nothing from the product. Its times are those of the
//! manual. Where a monitor cannot know the truth, [`truth`] has a set of hosts that are certainly
//! down and a larger one that may be, and each check takes the one that favours the monitor.

mod alerts;
mod backoff;
mod balancer;
mod claims;
mod commands;
mod continuity;
mod counts;
mod deadlines;
mod details;
mod emergencies;
mod groups;
mod independence;
mod pages;
mod recoveries;
mod repeats;
mod restarts;
mod service_rules;
mod service_tests;
mod settling;
pub mod silences;
mod tests;
mod truth;
mod votes;

use std::fmt;

use self::truth::Truth;
pub use self::{continuity::Continuity, independence::Comparison};
use crate::{
    messages::unended,
    play::Record,
    scenario::{Scenario, Seconds, clock_time},
};

/// A dead host is known within 16 s, and the verdicts of one outage are gathered for up to 5 s.
const DETECTION: Seconds = 21;
/// The time from a due page to the pager. Another monitor steps in after 15 s.
const DELIVERY: Seconds = 25;
const MINUTE: Seconds = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Promise {
    /// Every lasting outage reaches its owner's pager in time.
    OutagePages,
    /// Half of a failure domain pages at once, and so does the last host of a group.
    EmergencyPages,
    /// Nothing is called recovered while it is down.
    TrueRecovery,
    /// No host that was reachable throughout is paged as down.
    NoFalsePage,
    /// Nor is it restarted.
    NoFalseRestart,
    NoRestartInMaintenance,
    /// One outage starts an action once.
    OneRestart,
    /// A dead host is restarted, unless the limit may prevent that.
    DeathRestarts,
    /// An action keeps to `at_most`.
    RestartLimit,
    /// Within `at_most`, a host that fails to serve leaves the load balancer in its detection time.
    FailureDrains,
    /// A service's rule drains no host on which it works, and none if it works nowhere.
    NoFalseDrain,
    /// One failure of its hosts starts a failover once, and nothing else does.
    OneFailover,
    /// The number of pages is bounded.
    FewPages,
    TrueCounts,
    /// Each reason, count, drain and restart in a message agrees with the world at that moment.
    TrueDetails,
    /// Neither a lasting failure of one service nor an outage that has ended affects a later fault.
    Independence,
    /// A restart of monitors only delays pages, commands and drains.
    Continuity,
    /// A silence holds back updates and restarts for its faults, and changes no drain.
    QuietSilence,
    /// All alerts and actions end after the world has healed.
    AlertsEnd,
    NoPanic,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Violation {
    pub at: Seconds,
    pub promise: Promise,
    pub text: String,
}

impl Promise {
    const fn broken(self, at: Seconds, text: String) -> Violation {
        Violation { at, promise: self, text }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} BREAKS {:?}: {}", clock_time(self.at), self.promise, self.text)
    }
}

/// Returns the first violation of each promise, the earliest first.
pub fn all(scenario: &Scenario, record: &Record) -> Vec<Violation> {
    if let Some(panic) = &record.panic {
        return vec![Promise::NoPanic.broken(record.length, panic.replace('\n', " "))];
    }
    let truth = Truth::new(scenario, record.length);
    let mut alerts = alerts::collect(scenario, &record.messages);
    silences::annotate(&truth, record, &mut alerts);
    let held_back = silences::held_back(&truth, record, &alerts);
    let mut found = deadlines::check(&truth, &alerts);
    found.extend(groups::check(&truth, &alerts));
    found.extend(pages::check(&truth, &alerts));
    found.extend(repeats::check(&truth, &alerts));
    found.extend(recoveries::check(&truth, &alerts));
    found.extend(counts::check(&truth, &alerts));
    found.extend(details::check(&truth, &alerts, record));
    found.extend(service_rules::check(&truth, record));
    found.extend(restarts::check(&truth, &record.messages, &held_back));
    found.extend(silences::check(&truth, &alerts, &record.messages));
    found.extend(balancer::check(&truth, &record.backends));
    found.extend(commands::check(&truth, &alerts, &record.commands));
    for start in [unended(&record.messages), record.commands.unended()].concat() {
        // A monitor cannot end what it has forgotten.
        if !truth.during(start.written()..=record.length).any(|facts| facts.has_amnesia) {
            let text = format!("nothing ends \"{start}\"");
            found.push(Promise::AlertsEnd.broken(record.length, text));
        }
    }
    found.sort_by_key(|violation| (violation.promise, violation.at));
    found.dedup_by_key(|violation| violation.promise);
    found.sort();
    found
}
