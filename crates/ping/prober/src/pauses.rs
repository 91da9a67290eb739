//! A host may have recovered during a pause of the monitor, so its earlier misses prove nothing.

use std::time::Duration;

use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::{PingState, State};

use super::Prober;

impl Prober {
    /// Forgets the missed pings of hosts that are not dead, as `critical_after` unsent pings do.
    /// A pause that skipped fewer pings changes nothing, or frequent stalls would hide a death.
    pub(super) fn forget_misses(&mut self, pause: Duration, now: Moment) {
        let observed = self.observed.clone();
        for target in observed.target_states.troubled(self.fleet.targets.len()) {
            let class = &self.fleet.classes[observed.table.rows()[target].class().get()];
            let before = observed.target_states.get(target);
            let is_long = pause >= class.interval * u32::from(class.policy.critical_after);
            if !is_long || before.missed == 0 || !self.has_target(target) {
                continue;
            }
            let state = match before.state {
                State::Dead => continue,
                State::Critical => State::Unknown,
                state => state,
            };
            self.conclude(target, PingState::in_state(state), now);
        }
    }
}
