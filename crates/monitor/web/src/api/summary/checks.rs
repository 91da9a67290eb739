//! The most common reasons why checks fail, also before an incident opens.

use std::{cmp::Reverse, collections::BTreeMap, fmt};

use heartprobe_fleet::ShownTarget;
use heartprobe_incident_types::text::number;
use heartprobe_live::overview::Overview;
use heartprobe_verdicts::{check_failure::FailedCheck, verdict::State};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

/// How many reasons are listed.
const MAX_REASONS: usize = 5;

/// The hosts on which the check of one service fails for one reason.
#[derive(Debug, Serialize, Deserialize)]
pub struct FailingHosts {
    /// How many they are.
    pub hosts: u32,
    /// One of them.
    pub first: ShownTarget,
    /// Its check. It has an output only if that is the same for all.
    pub check: FailedCheck,
}

impl FailingHosts {
    /// Finds the most common reasons on the `wanted` hosts that are not in maintenance.
    pub(super) fn find(overview: &Overview<'_>, wanted: Option<&[TargetIndex]>) -> Vec<Self> {
        let failures = &overview.own.live.check_failures;
        if failures.is_empty() {
            return Vec::new();
        }
        let fleet = &overview.fleet;
        let mut by_reason = BTreeMap::new();
        for (index, service) in overview.services_other_than_up() {
            let host = service.target;
            let cause = || overview.service_verdict(index).bare_cause();
            // This also skips the many services of a dead site.
            if !matches!(overview.verdict(host).state(), State::Dead | State::Unknown)
                && !overview.maintenance.contains_key(&host)
                && wanted.is_none_or(|wanted| wanted.binary_search(&host).is_ok())
                && let Some(failure) = failures.behind(&cause(), fleet, service)
                && let Some(target) = fleet.target(host)
            {
                let reason = (&service.name, failure.kind, failure.number, failure.program.clone());
                let alike = by_reason.entry(reason).or_insert_with(|| Self {
                    hosts: 0,
                    first: fleet.shown(fleet.id_of(target)),
                    check: FailedCheck {
                        service: (*service.name).into(),
                        failure: (*failure).clone(),
                    },
                });
                alike.hosts += 1;
                if alike.check.failure.output != failure.output {
                    alike.check.failure.output = Box::default();
                }
            }
        }
        let mut found: Vec<_> = by_reason.into_values().collect();
        found.sort_by_key(|alike| Reverse(alike.hosts));
        found.truncate(MAX_REASONS);
        found
    }
}

/// As in `app on web-5 and 2 more: HTTP 503`.
impl fmt::Display for FailingHosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.check.service, self.first)?;
        if self.hosts > 1 {
            write!(f, " and {} more", number(self.hosts - 1))?;
        }
        write!(f, ": {}", self.check.failure)
    }
}
