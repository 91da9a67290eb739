//! Reads from the verdicts what a load balancer's rule needs to know of its hosts.

use std::{cell::LazyCell, collections::HashSet};

use heartprobe_fleet::Target;
use heartprobe_live::events::Subject;
use heartprobe_verdicts::{cause::Cause, verdict::State};

use super::view::{RuleReading, RuleView, SubjectIndex};
use crate::{
    ReportedState,
    decision::{
        announcements::RuleVerdicts,
        awaited::AwaitedServices,
        drain::Health,
        standing::{Evidence, Sighting},
    },
    kinds::rule_targets::RuleTargets,
};

/// `wait` is for how long a host must match, ns.
pub fn sighting(
    view: &RuleView<'_>,
    reading: &RuleReading,
    awaited: &AwaitedServices,
    is_flapping: bool,
    wait: u64,
) -> Sighting {
    let now = view.verdicts.now;
    let since = reading.verdict.since();
    let since = |reason| match reason {
        ReportedState::Lossy => now,
        // A host that has long been up needs no wait, but must not overtake an earlier window.
        ReportedState::Maintenance => since.max(now.saturating_sub(wait)),
        _ => since,
    };
    Sighting {
        evidence: evidence(view.verdicts, reading, awaited),
        reason: reading.reason.map(|reason| (reason, since(reason))),
        is_fresh: reading.has_evidence,
        in_window: reading.in_window,
        is_flapping,
    }
}

fn evidence(
    verdicts: RuleVerdicts<'_>,
    reading: &RuleReading,
    awaited: &AwaitedServices,
) -> Evidence {
    let RuleVerdicts { rule, overview, .. } = verdicts;
    let host = reading.host;
    let is_host = matches!(reading.index, SubjectIndex::Target(_));
    let is_cut_off = || {
        matches!(overview.verdict(host).bare_cause(), Cause::MassFailure(_))
            || overview.is_behind_dead_parent(host)
    };
    let has_failed_check = || {
        let mut services = verdicts.services_of(host).map(|(service, _)| service);
        match reading.index {
            SubjectIndex::Target(_) => services.any(|one| overview.failed_restart(one).is_some()),
            SubjectIndex::Service(service) => overview.failed_restart(service).is_some(),
        }
    };
    Evidence::Verdict(match reading.verdict.state() {
        _ if reading.is_restarting && verdicts.is_alive(host) && has_failed_check() => {
            Health::Zombie
        }
        _ if reading.is_restarting => Health::Restarting,
        State::Zombie => Health::Zombie,
        State::Dead if !is_host && verdicts.is_alive(host) => Health::Zombie,
        State::Dead => Health::Dead,
        State::Critical if rule.lists(State::Critical) => Health::Critical,
        State::Unknown if is_cut_off() => Health::CutOff,
        // A target that is no longer judged would never be seen to recover.
        _ if !overview.fleet.judges(host) => Health::Up,
        State::Pending => return Evidence::Pending,
        State::Critical | State::Unknown => return Evidence::Inconclusive,
        // After a reboot, a host answers pings before its services can take traffic.
        _ if is_host
            && (verdicts.has_dead_service(host) || verdicts.has_restarting_service(host)) =>
        {
            return Evidence::Inconclusive;
        }
        _ if is_host && awaited.any_unheard(verdicts, host) => return Evidence::Pending,
        State::Up | State::Overloaded => Health::Up,
    })
}

/// Returns the `suspects` that have been added since the `last` result, and whose services are not
/// up. A host that has only got another name is new if it was out of service.
pub fn new_hosts(
    view: &RuleView<'_>,
    last: &RuleTargets,
    suspects: &[SubjectIndex],
) -> Vec<Subject> {
    let verdicts = view.verdicts;
    let overview = view.verdicts.overview;
    let awaits_services =
        |host| view.covers(SubjectIndex::Target(host)) && verdicts.awaits_services(host);
    let Some(old) = &last.fleet else {
        // With shards, the last run knew only its own.
        let added = overview.own.live.last_run.new_targets.get();
        let added = added.filter(|_| !overview.is_shared()).into_iter().flatten();
        let added = added.filter(|id| overview.fleet.find(id).is_some_and(awaits_services));
        return added.cloned().map(Subject::Target).collect();
    };
    let address = |host: &Target| host.address.map(|at| at.ip());
    let served = LazyCell::new(|| {
        let mut served: HashSet<_> = old.iter().filter_map(|(_, host)| address(host)).collect();
        for subject in last.active.iter().chain(&last.unheard) {
            let host = old.find(subject.target()).and_then(|host| old.target(host));
            host.and_then(address).map(|address| served.remove(&address));
        }
        served
    });
    let added = suspects.iter().filter_map(|&index| {
        let SubjectIndex::Target(host) = index else {
            return None;
        };
        let target = overview.fleet.target(host).filter(|_| awaits_services(host))?;
        let id = overview.fleet.id_of(target);
        let is_known = old.is_incomplete(&id.group)
            || old.find(&id).is_some()
            || address(target).is_some_and(|address| served.contains(&address));
        (!is_known).then_some(Subject::Target(id))
    });
    added.collect()
}
