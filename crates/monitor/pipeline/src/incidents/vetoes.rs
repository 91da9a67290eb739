//! Shows the tracker the majority's verdict on hosts that only unsigned answers keep alive. The
//! published verdicts stay as they are, so these hosts page, but no action restarts them.

use std::{
    collections::{BTreeMap, HashSet},
    time::Duration,
};

use heartprobe_cluster::evidence::{Evidence, EvidenceBoard, EvidenceSet};
use heartprobe_fleet::{Class, Probe};
use heartprobe_live::{overview::Overview, readings::TargetReading, verdicts::Verdict};
use heartprobe_verdicts::{cause::Cause, verdict::State};

use crate::cluster_verdicts::{VetoBoard, VetoedHost};

/// The time for votes and evidence to reach the other monitors.
const EXCHANGE_TIME: Duration = Duration::from_secs(2);

/// How long a heartbeat from before a veto counts, so that a daily service hides no outage.
const MAX_BEAT_AGE: Duration = Duration::from_mins(2);

/// The results of the last step.
#[derive(Default)]
pub struct UnsignedVetoes {
    own_evidence: EvidenceSet,
    /// The keys of the hosts whose veto was overruled.
    overruled: HashSet<u64>,
}

impl UnsignedVetoes {
    /// Shares this monitor's evidence, and puts the majority's verdicts into `overview`.
    pub fn overrule(&mut self, overview: &mut Overview<'_>) {
        let boards = &overview.own.live.extensions;
        let fleet = &overview.fleet;
        let board = boards.board::<EvidenceBoard>();
        let last = std::mem::take(self);
        let mut verdicts = BTreeMap::new();
        for (key, host) in boards.board::<VetoBoard>().all() {
            let found = fleet.find_key(key);
            let Some((index, target)) = found.zip(found.and_then(|at| fleet.target(at))) else {
                continue;
            };
            let age = overview.own.age(host.since);
            let has_lasted = age > time_to_agree(fleet.class_of(target));
            if host.may_be_recovery && !has_lasted {
                continue;
            }
            if let Some(reading) = overview.reading(index) {
                let own = evidence_of(&reading, host, age).map(|evidence| (evidence, key));
                self.own_evidence.extend(own);
            }
            let voters_with = |evidence| {
                let monitors = board.monitors_with(evidence, key).iter();
                monitors.filter(|&monitor| host.voters.contains(monitor)).collect()
            };
            let Some(state) = host.veto.overrule(voters_with, last.overruled.contains(&key)) else {
                continue;
            };
            let votes = host.veto.votes();
            let cause = Cause::ReachableFrom(votes.reached(), votes.decided());
            if has_lasted {
                self.overruled.insert(key);
                verdicts.insert(index, Verdict::new(state, &cause, host.since));
            } else if overview.verdict(index).state().is_up() {
                // A silent host helps to find the scope, so that a rack pages once.
                verdicts.insert(index, Verdict::new(State::Critical, &cause, host.since));
            }
        }
        for change in self.own_evidence.symmetric_difference(&last.own_evidence) {
            board.set(change.0, change.1, self.own_evidence.contains(change));
        }
        overview.replace_verdicts(verdicts);
    }
}

/// Returns the time after which all monitors vote `up` on a host that is back.
fn time_to_agree(class: &Class) -> Duration {
    class.time_to_recover() + EXCHANGE_TIME
}

/// Returns what this monitor's vote rests on. The veto has this `age`.
fn evidence_of(
    reading: &TargetReading<'_>,
    host: VetoedHost,
    age: Duration,
) -> impl Iterator<Item = Evidence> + use<> {
    let class = reading.class;
    let opinion = reading.opinion();
    let answers = class.pinged && (opinion.is_up() || opinion == State::Zombie);
    let probe_fails = answers && reading.missed() >= class.policy.dead_after;
    let beats_arrive = reading.services().any(|service| {
        service.verdict.state() == State::Up
            && service.beat_age().is_some_and(|beat| beat < age.max(MAX_BEAT_AGE))
    });
    let is_signed = class.probe == Probe::Heartprobe && !probe_fails
        || beats_arrive && host.veto.is_against_silence();
    let evidence = [
        (answers && !is_signed).then_some(Evidence::Unsigned),
        probe_fails.then_some(Evidence::ProbeFails),
        host.is_behind_dead_parent.then_some(Evidence::BehindDeadParent),
    ];
    evidence.into_iter().flatten()
}
