//! When an action is repeated after a restart or a change of the leader.

use super::*;

/// Returns a command that is repeated after so many seconds.
fn command(repeat: u64) -> Arc<ActionRule> {
    Arc::new(ActionRule { repeat: Some(Duration::from_secs(repeat)), ..ActionRule::pager("tell") })
}

impl Leader {
    /// Returns a monitor that leads from `now` on, and knows one incident.
    fn with_rule(rule: Arc<ActionRule>, now: Moment) -> Self {
        let mut leader = Self::of(rule);
        leader.now = now;
        leader.show([sized("a", 1)]);
        leader
    }

    /// Returns how often the action runs in the next seconds.
    fn runs(&mut self, seconds: u64) -> usize {
        self.run(seconds, Ok(())).len()
    }
}

#[test]
fn successor_counts_repeat_from_the_last_run() {
    let mut leader = Leader::with_rule(command(120), Moment(0));
    assert_eq!(leader.runs(10), 1);
    leader.runner.save();
    assert_eq!(leader.runs(130), 1, "at 121 s");
    // Frequent restarts must not put the repetition off either.
    for (seconds, runs) in [(50, 0), (45, 0), (10, 1), (110, 0), (15, 1)] {
        let mut next = Leader::with_rule(command(120), leader.now);
        for orders in leader.runner.save().unwrap() {
            next.live.extensions.board::<SharedOrders>().merge(orders);
        }
        assert_eq!(next.runs(seconds), runs, "until {:?}", next.now);
        leader = next;
    }
}

#[test]
fn successor_refreshes_alertmanager_at_once() {
    let rule = rule(MessageFormat::Alertmanager, &["http://a/"]);
    let mut leader = Leader::with_rule(rule.clone(), Moment(0));
    assert_eq!(leader.runs(10), 1);
    let mut next = Leader::with_rule(rule, leader.now);
    next.hear(&leader);
    assert_eq!(next.runs(1), 1);
}
