//! A host may have recovered during a pause of the monitor, so its earlier misses prove nothing.

use std::{collections::BTreeSet, time::Duration};

use heartprobe_time::{BootTime, Moment};
use heartprobe_verdicts::verdict::{PingState, State};
use probe_common::index::TargetIndex;

use crate::Prober;

/// The targets whose misses were forgotten, and that have not answered since.
pub(crate) type ExcusedTargets = BTreeSet<TargetIndex>;

impl Prober {
    /// Checks whether the monitor was paused since its last turn.
    pub(crate) fn excuse_pause(&mut self, now: Moment, boot_time: BootTime) {
        if let Some(pause) = self.context.outages.measure_turn(now, boot_time) {
            self.context.interruptions.pause(pause, now);
            self.forget_misses(pause, now);
        }
    }

    /// Forgets the missed pings of hosts that are not dead, as `critical_after` unsent pings do.
    /// That happens only once until a host answers, or repeated pauses would hide its death.
    fn forget_misses(&mut self, pause: Duration, now: Moment) {
        let observed = self.context.observed.clone();
        for target in observed.target_states.troubled(self.context.fleet.targets.len()) {
            let class = &self.context.fleet.classes[observed.table.rows()[target].class().get()];
            let before = observed.target_states.get(target);
            let is_long = pause >= class.interval * u32::from(class.policy.critical_after);
            if !is_long || before.missed == 0 || !self.context.has_target(target) {
                continue;
            }
            let state = match before.state {
                State::Dead => continue,
                State::Critical => State::Unknown,
                state => state,
            };
            if self.excused.insert(target) {
                self.conclude(target, PingState::in_state(state), now);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use heartprobe_fleet::{Fleet, Target, UnknownServices, difference};
    use heartprobe_metrics::MonitorMetrics;
    use heartprobe_rows::{Observed, table::Table};
    use heartprobe_verdicts::verdict::Outcome;
    use probe_common::ports::Ports;

    use super::*;
    use crate::ProberShare;

    #[test]
    fn repeated_pauses_forget_misses_once_until_the_host_answers() {
        let table = Arc::new(Table::in_memory(1).unwrap());
        let now = Moment(0);
        let mut prober = Prober::new(
            Arc::new(Observed::new(table, 1, 1)),
            Arc::new(MonitorMetrics::new()),
            Ports::default(),
            UnknownServices::default(),
            ProberShare { prober: 0, of: 1 },
            now,
        );
        let host = Target { address: Some(([192, 0, 2, 1], 4862).into()), ..Target::default() };
        let target = TargetIndex(0);
        let class = host.class;
        let fleet = Fleet::of_group("g", vec![Some(host)]).succeed(&prober.context.fleet, &[]);
        let steps = difference(&prober.context.fleet, &fleet);
        prober.set_fleet(Arc::new(fleet), steps);
        prober.change(now);
        let good = Outcome::Good;
        let miss = Outcome::Missed;
        let missed = [good, miss, miss, good, miss, miss, miss, miss].map(|outcome| {
            prober.judge(target, class, outcome, now);
            prober.forget_misses(Duration::from_mins(1), now);
            prober.context.observed.target_states.get(target).missed
        });
        assert_eq!(missed, [0, 0, 1, 0, 0, 1, 2, 3]);
    }
}
