//! Time is evidence too: hosts that fail at once have one cause, even if they share no label.

use std::time::Duration;

use probe_common::index::TargetIndex;

use super::{
    SIMULTANEOUS, assign::Assignment, class_of, interval_of, rate::is_unusual, sort, waiting::Topic,
};
use crate::{
    IncidentKind,
    search::Finding,
    tracker::{Clock, open::OpenIncident},
};

/// This many machines that fail at once have a common cause. Next to a shared outage two are enough, unless they must wait for
/// `incident_after`.
pub(super) const LEAST_SIMULTANEOUS: usize = 4;

/// This many scopes that partly fail at once have a common cause.
const LEAST_PARTIAL_SCOPES: usize = 3;

impl Assignment<'_> {
    fn waits_since(&self, host: TargetIndex) -> Option<Clock> {
        self.hosts.waiting.get(host)?.since
    }

    /// Makes one finding of the hosts that failed at once, unless whole scopes explain them. Returns false if the remaining
    /// `singles` must wait for the verdicts of others.
    pub fn merge_simultaneous(
        &self,
        topic: &Topic,
        findings: &mut Vec<Finding>,
        singles: &mut Vec<TargetIndex>,
        due: &[TargetIndex],
    ) -> bool {
        let due_singles = singles
            .iter()
            .filter(|host| due.binary_search(host).is_ok());
        let first = due_singles
            .filter_map(|&host| Some((self.waits_since(host)?, host)))
            .min();
        let is_partial = |finding: &Finding| {
            topic.service.is_some()
                || 10 * (finding.hosts.len() as u32) < 9 * finding.size
                    && self.dead_parent(topic, &finding.hosts).is_none()
        };
        let partial: Vec<_> = findings
            .iter()
            .filter(|finding| is_partial(finding))
            .collect();
        let in_partial: usize = partial.iter().map(|finding| finding.hosts.len()).sum();
        let Some((since, host)) = first.or_else(|| {
            let hosts = partial
                .iter()
                .flat_map(|finding| &finding.hosts)
                .chain(&*singles);
            hosts
                .filter_map(|&host| Some((self.waits_since(host)?, host)))
                .min()
        }) else {
            return true;
        };
        let interval = interval_of(self.fleet(), host);
        let window = interval * SIMULTANEOUS;
        let is_near = |host: &TargetIndex| {
            self.waits_since(*host)
                .is_none_or(|own| own.abs_diff(since) <= window)
        };
        let mut loose: Vec<_> = singles.iter().copied().filter(is_near).collect();
        let expected = (self.hosts.rate).expected(self.domains().hosts, window, self.ledger.clock);
        let is_fresh = |open: &OpenIncident| {
            !open.headline().is_single() && self.ledger.clock <= open.began + window
        };
        let has_shared_outage = !findings.is_empty() || !self.outages(topic, is_fresh).is_empty();
        // They have just left another incident, or maintenance.
        let has_stayed_down = |&host: &TargetIndex| {
            let out_since = self.hosts.troubles.get(host).and_then(|own| own.out_since);
            out_since.is_some_and(|out_since| Some(out_since + window) < self.waits_since(host))
        };
        let is_one_cause = |loose: &[TargetIndex]| {
            let count = self.machines(topic, loose).len();
            let is_eager = |&host: &TargetIndex| {
                class_of(self.fleet(), host).is_some_and(|class| class.incident_after.is_zero())
            };
            let least = if has_shared_outage && loose.iter().all(is_eager) {
                2
            } else {
                LEAST_SIMULTANEOUS
            };
            count >= least && is_unusual(count, expected)
                || count > 1 && loose.iter().all(has_stayed_down)
        };
        let has_loose = is_one_cause(&loose);
        // Services give no warning, and a silent host may only have lost two pings. Within an interval all verdicts are in.
        let is_open = match topic.kind {
            IncidentKind::Down => {
                has_loose && loose.iter().any(|&host| self.waits_since(host).is_none())
            }
            _ => loose.len() > 1,
        };
        if is_open
            && !self
                .ledger
                .is_due(since + interval.min(Duration::from_secs(10)) * 11 / 10)
        {
            findings.retain(|finding| !(has_loose && is_partial(finding)));
            return false;
        }
        loose.retain(|&host| self.waits_since(host).is_some());
        if !is_one_cause(&loose) {
            loose.clear();
        }
        let least = if topic.service.is_some() {
            2
        } else {
            LEAST_PARTIAL_SCOPES
        };
        if partial.len() >= least || !loose.is_empty() && 10 * loose.len() >= in_partial {
            loose.extend(
                findings
                    .extract_if(.., |finding| is_partial(finding))
                    .flat_map(|finding| finding.hosts),
            );
        }
        if !loose.is_empty() {
            sort(&mut loose);
            singles.retain(|host| loose.binary_search(host).is_err());
            findings.push(self.common_finding(loose));
        }
        true
    }

    /// Returns a finding with the narrowest scope that has all these hosts.
    pub fn common_finding(&self, hosts: Vec<TargetIndex>) -> Finding {
        let domains = self.domains();
        let scope = domains.narrowest(&hosts, &self.step.settings.topology);
        let size = domains.size_of(&scope);
        Finding {
            scope,
            hosts,
            size,
            elsewhere: [0, domains.hosts - size],
        }
    }
}
