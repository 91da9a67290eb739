//! When an action is repeated after a restart, a change of the leader, or a reload.

use super::*;

/// Returns a command that is repeated after so many seconds.
fn command(repeat: Option<u64>) -> Arc<ActionRule> {
    Arc::new(ActionRule {
        repeat: repeat.map(Duration::from_secs),
        ..ActionRule::pager("tell")
    })
}

impl Leader {
    /// Returns a monitor that leads from `now` on, and knows one incident.
    fn with_rule(rule: Arc<ActionRule>, now: Moment) -> Self {
        let mut leader = Self::new(MessageFormat::Slack);
        leader.runner = RuleRunner::new(0, rule, leader.live.extensions.board());
        (leader.runner.leads, leader.now) = (true, now);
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
    let mut leader = Leader::with_rule(command(Some(120)), Moment(0));
    assert_eq!(leader.runs(10), 1);
    leader.runner.save();
    assert_eq!(leader.runs(130), 1, "at 121 s");
    // Frequent restarts must not put the repetition off either.
    for (seconds, runs) in [(50, 0), (45, 0), (10, 1), (110, 0), (15, 1)] {
        let mut next = Leader::with_rule(command(Some(120)), leader.now);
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

#[test]
fn changed_repeat_applies_to_an_action_that_is_in_effect() {
    for (before, after, runs) in [
        (None, Some(60), [0, 1]),
        (Some(3600), Some(60), [0, 1]),
        (Some(40), Some(60), [0, 1]),
        (Some(40), None, [0, 0]),
    ] {
        let mut leader = Leader::with_rule(command(before), Moment(0));
        assert_eq!(leader.runs(30), 1);
        leader.runner.follow(command(after), leader.now);
        let found = [leader.runs(25), leader.runs(10)];
        assert_eq!(found, runs, "{before:?} to {after:?}");
    }
}
