//! A page arrives, whatever its receiver has answered before.

use super::*;

const REFUSED: Result<(), FailureKind> = Err(FailureKind::Refused);
const FAILED: Result<(), FailureKind> = Err(FailureKind::Transient);

impl Leader {
    /// Returns what is accepted in the next seconds, by a receiver that takes one message a second
    /// and gives this answer to every message that has the incident `bad`.
    fn run_with_bad(&mut self, seconds: u64, answer: Result<(), FailureKind>) -> Vec<String> {
        let mut accepted = Vec::new();
        for _ in 0..seconds {
            let messages = self.start(1);
            if messages.iter().flatten().any(|order| order.target == "bad") {
                self.finish(&messages, answer);
            } else {
                accepted.extend(self.finish(&messages, Ok(())));
            }
        }
        accepted
    }
}

#[test]
fn rule_cannot_notify_until_each_failed_message_is_delivered() {
    let mut leader = Leader::new(pagerduty("key"));
    leader.show([sized("bad", 20)]);
    leader.run(100, FAILED);
    leader.show([sized("bad", 20), sized("other", 1)]);
    assert_eq!(leader.run_with_bad(1, FAILED), ["start 1"]);
    assert_eq!(leader.runner.undelivered(), Some("Transient"));
    leader.run(300, Ok(()));
    assert_eq!(leader.runner.undelivered(), None);
}

#[test]
fn dropped_message_counts_until_another_arrives_but_the_warning_about_it_does_not() {
    let mut leader = Leader::new(pagerduty("key"));
    leader.show([sized("a", 20)]);
    leader.run(1, Ok(()));
    leader.end("a");
    assert_eq!(leader.run(300, REFUSED), ["end 0"]);
    assert_eq!(leader.runner.undelivered(), Some("Refused"));

    let mut warning = sized("bad", 1);
    warning.headline.scope = IncidentScope::Unwatched("notifications".into());
    leader.show([warning, sized("b", 2)]);
    assert_eq!(leader.run_with_bad(300, FAILED), ["start 2"]);
    assert_eq!(leader.runner.undelivered(), None);
}

#[test]
fn command_is_retried_for_a_whole_outage_and_by_followers_unless_it_may_be_a_failover() {
    for (rule, expected) in [(mail(), &["start 20"][..]), (failover(), &[])] {
        let mut leader = Leader::of(rule.clone());
        leader.show([sized("a", 20)]);
        leader.run(1, FAILED);
        let mut follower = Leader::of(rule);
        follower.runner.leads = false;
        follower.runner.set_backup_place(Some(0));
        follower.show([sized("a", 20)]);
        follower.hear(&leader);
        assert_eq!(follower.run(60, Ok(())), expected);

        leader.run(36_000, FAILED);
        assert_eq!(leader.run(600, Ok(())), expected);
    }
}
