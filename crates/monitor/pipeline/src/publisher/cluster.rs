//! What the other monitors of a cluster add to verdicts.

use std::{sync::Arc, time::Duration};

use heartprobe_cluster::PeerMessage;
use heartprobe_fleet::TargetId;
use heartprobe_os::clock;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::TargetIndex;

use super::{ClusterVerdicts, LINES, Publisher, TargetOrService};

/// How often lasting disputes are looked for.
const DISPUTE_INTERVAL: Duration = Duration::from_secs(1);

impl Publisher {
    pub(super) fn votes(&self, target: &TargetId) -> Vec<(usize, State)> {
        let Some(cluster) = &self.cluster else {
            return Vec::new();
        };
        let now = clock::monotonic();
        match self.fleet.find(target) {
            Some(target) => cluster.votes(target.0, now),
            None => cluster.votes_elsewhere(target.key(), now),
        }
    }

    /// Makes a verdict of the last run this monitor's own opinion, if it was down. Returns whether it was.
    pub(super) fn restore_opinion(&mut self, number: TargetOrService) -> bool {
        let verdict = self.verdict(number);
        let state = verdict.state();
        let is_down = matches!(state, State::Dead | State::Zombie);
        let Some(cluster) = self.cluster.as_mut().filter(|_| is_down) else {
            return false;
        };
        let cause = number.cause(verdict, &self.fleet, &self.live.published.service_verdicts);
        cluster.restore_opinion(number.row(&self.live), state, cause);
        true
    }

    /// Ends the grace period at `now`: restored verdicts and mass failures are judged again, since the other monitors have had
    /// time to vote.
    pub(super) fn end_restored(&mut self, now: Moment) {
        if now < self.last_run.until {
            return;
        }
        self.suspects.end_restored(&self.live, &self.fleet);
        if self.cluster.is_none() {
            return self.end_unreachable_zombies(now);
        }
        let rows = self.last_run.verdicts.take();
        for &row in &rows {
            self.update_from_cluster(TargetOrService::of_row(row, &self.live), now);
        }
        if !rows.is_empty() {
            self.finish();
        }
    }

    /// Judges this monitor's shard again when the last votes of a lost monitor have expired.
    pub(super) fn expire_votes(&mut self, now: Moment) {
        let rows = self.cluster.as_mut().map(|cluster| cluster.expire(now));
        let Some(rows) = rows.filter(|rows| !rows.is_empty()) else {
            return;
        };
        self.offset = clock::offset();
        for row in rows {
            self.update_from_cluster(TargetOrService::of_row(row, &self.live), now);
        }
        self.finish();
    }

    /// Takes in what another monitor says.
    pub(super) fn receive(&mut self, message: PeerMessage) {
        self.offset = clock::offset();
        let now = clock::monotonic();
        let Some(cluster) = &mut self.cluster else {
            return;
        };
        for row in cluster.receive(message, now) {
            self.update_from_cluster(TargetOrService::of_row(row, &self.live), now);
        }
        self.note_votes(now);
        self.finish();
        if now >= self.next_dispute_check {
            self.next_dispute_check = now + DISPUTE_INTERVAL.as_nanos() as u64;
            self.log_disputes(now);
        }
    }

    /// Logs the targets that some monitors have reached and others have not for longer than they need to find a dead host.
    fn log_disputes(&self, now: Moment) {
        let lasts = |target, since| {
            let class = self.fleet.target(target).map(|target| self.fleet.class_of(target));
            let found = class.map(|class| class.time_to_miss(class.policy.dead_after));
            found.is_some_and(|found| u128::from(now.since(since)) > found.as_nanos())
        };
        let disputed = self.live.published.disputes.report(lasts);
        for &index in disputed.iter().take(LINES) {
            if let (Some(cluster), Some(target)) = (&self.cluster, self.fleet.target(index)) {
                let reached = [State::Up, State::Overloaded, State::Zombie];
                tracing::warn!(
                    "{}: reached by {}, not by {}",
                    self.fleet.id_of(target),
                    cluster.voters(index.0, &reached, now),
                    self.live.published.disputes.missed_by(index).unwrap_or_default()
                );
            }
        }
        if disputed.len() > LINES {
            let more = disputed.len() - LINES;
            tracing::warn!("and {more} more targets that only some monitors reach");
        }
    }

    /// Recomputes the cluster's verdict on a target or service at `now`.
    pub(super) fn update_from_cluster(&mut self, number: TargetOrService, now: Moment) {
        let before = self.state(number);
        let Some((state, cause, is_disputed)) = self.verdict_of_cluster(number, before, now) else {
            return;
        };
        let row = number.row(&self.live);
        if self.last_run.verdicts.has(row) {
            let own = |cluster: &ClusterVerdicts| cluster.own_opinion(row);
            let is_open = match state {
                // After a start the others are not heard yet.
                State::Pending | State::Unknown => true,
                // A monitor that does not know a new target yet casts no vote against it, which looks like `up`.
                State::Up => self.cluster.as_deref().map(own) == Some(State::Pending),
                _ => false,
            };
            if is_open && now < self.last_run.until {
                return;
            }
            self.last_run.verdicts.remove(row);
        }
        self.judge(number, state, cause, now);
        match number {
            TargetOrService::Target(target) => {
                let missed_by = self.missed_by(target, state, is_disputed, now);
                self.live.published.disputes.set(target, missed_by, now);
            }
            TargetOrService::Service(_) if (before == State::Dead) != (state == State::Dead) => {
                if let Some(target) = number.target_index(&self.fleet) {
                    self.update_from_cluster(TargetOrService::Target(target), now);
                }
            }
            TargetOrService::Service(_) => {}
        }
    }

    /// Returns the names of the monitors that miss a target which others reach. A monitor that misses a parent votes `unknown` on
    /// the hosts behind it, and misses these too.
    fn missed_by(
        &self,
        target: TargetIndex,
        state: State,
        is_disputed: bool,
        now: Moment,
    ) -> Option<Arc<str>> {
        let silent: &[State] = if is_disputed {
            &[State::Critical, State::Dead]
        } else if state.is_up() && self.has_disputed_ancestor(target) {
            &[State::Unknown]
        } else {
            return None;
        };
        let names = self.cluster.as_ref()?.voters(target.0, silent, now);
        (!names.is_empty()).then(|| names.into())
    }

    fn has_disputed_ancestor(&self, target: TargetIndex) -> bool {
        let target = self.fleet.target(target);
        let parents = target.map_or(&[][..], |target| self.fleet.parents(target.class));
        parents.iter().flatten().any(|&parent| {
            self.live.published.disputes.missed_by(parent).is_some()
                || self.has_disputed_ancestor(parent)
        })
    }

    /// Returns the verdict of the cluster at `now`, why, and whether some monitors reach the target and others do not; `None`:
    /// there is no cluster.
    pub(super) fn verdict_of_cluster(
        &mut self,
        number: TargetOrService,
        before: State,
        now: Moment,
    ) -> Option<(State, Cause, bool)> {
        let row = number.row(&self.live);
        let cluster = self.cluster.as_mut()?;
        let (mut state, mut cause, is_disputed) = cluster.verdict(row, before, now);
        if let TargetOrService::Target(host) = number {
            (state, cause) = cluster.correct_by_services((state, cause), &self.fleet, host, now);
        }
        match number {
            TargetOrService::Target(target) if state.is_up() || state == State::Zombie => {
                if let Some(dead) = self.cause_of_zombie(target, now)
                    && (state == State::Zombie || self.is_zombie_to_some(target, now))
                {
                    state = State::Zombie;
                    cause = dead;
                }
            }
            TargetOrService::Target(_) => {}
            TargetOrService::Service(service) => {
                if let (Cause::FailureReported(name), Some(service)) =
                    (&mut cause, self.fleet.service(service))
                {
                    *name = service.name.clone();
                }
            }
        }
        Some((state, cause, is_disputed))
    }

    /// Returns whether a host is a zombie to some monitors at `now`. The others may never have received the beats of its dead
    /// service.
    fn is_zombie_to_some(&self, target: TargetIndex, now: Moment) -> bool {
        let cluster = self.cluster.as_ref();
        let votes = cluster.map(|cluster| cluster.votes(target.0, now));
        let mut votes = votes.into_iter().flatten();
        votes.any(|(_, state)| state == State::Zombie)
    }

    /// Returns why a host that lives is a zombie at `now`, whichever monitors say so; `None` if none of its services is dead.
    fn cause_of_zombie(&mut self, target: TargetIndex, now: Moment) -> Option<Cause> {
        let cluster = self.cluster.as_mut()?;
        let mut services = self.fleet.services_of(target);
        services.find_map(|(number, service)| {
            let before = self.live.published.service_verdicts.get(number).state();
            match cluster.verdict(TargetOrService::Service(number).row(&self.live), before, now) {
                (State::Dead, Cause::FailureReported(_), _) => {
                    Some(Cause::FailureReported(service.name.clone()))
                }
                (State::Dead, ..) => Some(Cause::ServiceSilent(service.name.clone())),
                _ => None,
            }
        })
    }
}
