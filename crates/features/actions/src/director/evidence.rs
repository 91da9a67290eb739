//! Collects what rules on verdicts must know before they trust a verdict.

use heartprobe_live::{overview::Overview, snapshot::Live};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use super::{Director, RULE_INTERVAL};
use crate::Trigger;

impl Director {
    /// Shows the observations the fleet, the returns of its parents and its silent groups, also
    /// while actions are held.
    pub(super) fn follow_parents(&mut self, overview: &Overview<'_>, now: Moment) {
        let returns = self.parent_returns.follow(overview, now);
        for observation in &mut self.observations {
            observation.follow(&overview.fleet, now);
            observation.set_returns(returns.clone());
        }
        self.follow_silence(overview, now);
    }

    /// Reads the verdicts again whenever the rules may be about to, because a large outage has many.
    fn follow_silence(&mut self, overview: &Overview<'_>, now: Moment) {
        let (sequence, evaluated) = self.last_poll;
        let is_due = sequence != self.options.live.whole_events().sequence()
            || now >= evaluated + RULE_INTERVAL;
        if is_due && self.runners.iter().any(|runner| runner.rule.spares_silent_groups()) {
            let [steering, notifying] = &mut self.observations;
            steering.silence.follow(overview, now);
            notifying.silence.clone_from(&steering.silence);
        }
    }

    /// Shows the observations how this monitor's own pings to dead hosts fare.
    pub(super) fn follow_dead(&mut self, live: &Live, now: Moment) {
        if now < self.followed_dead + RULE_INTERVAL || !self.reads_verdicts() {
            return;
        }
        self.followed_dead = now;
        let overview = live.overview();
        let fleet = &overview.fleet;
        let dead = overview.not_up().into_iter().filter_map(|index| {
            let own = if overview.is_shared() {
                overview.own.fleet.find_key(fleet.key_of(fleet.target(index)?))?
            } else {
                index
            };
            let pings = live.observed.target_states.get(own);
            [pings.state, overview.verdict(index).state()]
                .contains(&State::Dead)
                .then_some((index, pings))
        });
        let dead: Vec<_> = dead.collect();
        let [steering, notifying] = &mut self.observations;
        steering.follow(fleet, now);
        steering.follow_dead(&dead, now);
        notifying.follow(fleet, now);
        notifying.copy_dead(steering);
        if self.shared_orders.are_shared() {
            steering.share_stale(now);
        }
    }

    fn reads_verdicts(&self) -> bool {
        self.runners.iter().any(|runner| runner.rule.trigger == Trigger::Verdicts)
    }
}
