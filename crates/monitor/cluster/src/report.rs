//! Shows what is known of the monitors: in metrics, and in the log where an operator has to act.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_metrics::Unfit;
use tokio::{sync::watch, time::sleep};

use super::{
    Membership,
    members::{MemberStatus, Members},
};
use crate::metrics::ClusterMetrics;

/// How long fleets may differ before the log says so: files of targets do not change everywhere at the same moment.
const DIFFERENCE: Duration = Duration::from_mins(1);

/// How long votes may be missing before the log says so: monitors that start find each other within seconds.
const UNHEARD: Duration = Duration::from_secs(10);

/// The longest time for which a monitor abstains after a pause.
const MAX_WARM_UP: Duration = Duration::from_secs(30);

/// Whether another monitor's targets are called otherwise than this monitor's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Difference {
    No,
    Since(Instant),
    Logged,
}

/// Follows the monitors of a cluster.
pub struct Reporter {
    membership: Membership,
    members: Arc<watch::Sender<Members>>,
    metrics: Arc<ClusterMetrics>,
    differences: Vec<Difference>,
    /// Which votes are missing, since when, and what the log says of that.
    unheard: (Option<String>, Instant),
    logged: Option<String>,
}

impl Reporter {
    /// Returns a reporter for the monitors of a cluster.
    pub fn new(
        membership: Membership,
        members: Arc<watch::Sender<Members>>,
        metrics: Arc<ClusterMetrics>,
    ) -> Self {
        Self {
            differences: vec![Difference::No; membership.members.len()],
            membership,
            members,
            metrics,
            unheard: (None, Instant::now()),
            logged: None,
        }
    }

    /// Reports at this interval.
    pub async fn run(mut self, interval: Duration) {
        let mut warm = Instant::now();
        loop {
            self.update_fitness(Instant::now() < warm);
            let members = self.members.borrow().clone();
            self.count(&members);
            self.log_unheard(&members, Instant::now());
            let own = self.membership.own;
            for peer in (0..members.len()).filter(|&peer| peer != own) {
                self.metrics.show_age(peer, members[peer].has_left());
                let differs = differ(&members[own], &members[peer]);
                self.metrics.set_fleet_differs(peer, differs);
                if let Some(text) = self.describe_difference(peer, &members, Instant::now()) {
                    tracing::warn!("{text}");
                }
            }
            let slept = Instant::now();
            sleep(interval).await;
            if slept.elapsed() > interval + super::SILENCE {
                // Until its next pings are judged, it holds up the hosts that died during the pause.
                warm = Instant::now() + members[own].warm_up.min(MAX_WARM_UP);
            }
        }
    }

    /// Has the others told whether this monitor is fit.
    fn update_fitness(&self, was_paused: bool) {
        let (mut is_fit, mut reasons) = self.metrics.monitor.fitness.get();
        if was_paused && !reasons.contains(&Unfit::BehindSchedule) {
            is_fit = false;
            reasons.push(Unfit::BehindSchedule);
        }
        self.members.send_if_modified(|members| {
            let own = &members[self.membership.own];
            let is_new = (own.is_fit, &own.reasons) != (is_fit, &reasons);
            if is_new {
                let own = &mut Arc::make_mut(members)[self.membership.own];
                own.is_fit = is_fit;
                own.reasons = reasons;
            }
            is_new
        });
    }

    fn count(&self, members: &Members) {
        let count = |is: fn(&MemberStatus) -> bool| {
            let members = members.iter().filter(|&member| is(member));
            members.count()
        };
        let live = count(|member| member.is_live);
        let left = count(MemberStatus::has_left);
        let states = [live, members.len() - live - left, left];
        let has_quorum = self.membership.rules.has_quorum(members);
        self.metrics.set_members(states, has_quorum);
    }

    /// Logs at `now` which votes have been missing for a while, and that they arrive again.
    fn log_unheard(&mut self, members: &Members, now: Instant) {
        let few = "too few monitors are heard, so no host can be dead here";
        let has_quorum = self.membership.rules.has_quorum(members);
        let parts =
            [(!has_quorum).then(|| few.to_owned()), self.membership.describe_unheard(members)];
        let parts: Vec<_> = parts.into_iter().flatten().collect();
        let unheard = (!parts.is_empty()).then(|| parts.join("; "));
        if unheard != self.unheard.0 {
            self.unheard = (unheard, now);
        }
        let (unheard, since) = &self.unheard;
        if *unheard == self.logged || now - *since < UNHEARD {
            return;
        }
        if let Some(unheard) = unheard {
            tracing::warn!("{unheard}");
        } else {
            tracing::info!("enough monitors are heard again");
        }
        self.logged.clone_from(unheard);
    }

    /// Returns what the log is to say about the fleet of another monitor at `now`, if there is something new.
    pub(super) fn describe_difference(
        &mut self,
        peer: usize,
        members: &Members,
        now: Instant,
    ) -> Option<String> {
        let own = &members[self.membership.own];
        let other = &members[peer];
        if other.is_live && !differ(own, other) {
            self.differences[peer] = Difference::No;
        }
        if !differ(own, other) {
            return None;
        }
        match self.differences[peer] {
            Difference::No => self.differences[peer] = Difference::Since(now),
            Difference::Since(since) if now - since >= DIFFERENCE => {
                self.differences[peer] = Difference::Logged;
                let difference = own.fleet.as_ref()?.describe_difference(other.fleet.as_ref()?);
                return Some(format!(
                    "monitor {} has other groups or targets, so the two do not agree on those: {difference}; compare the \
                     configurations",
                    self.membership.members[peer].name
                ));
            }
            Difference::Since(_) | Difference::Logged => {}
        }
        None
    }
}

/// Tells whether another monitor takes part and has other groups or targets.
fn differ(own: &MemberStatus, other: &MemberStatus) -> bool {
    let fleets = own.fleet.as_ref().zip(other.fleet.as_ref());
    other.is_live && fleets.is_some_and(|(own, other)| own != other)
}
