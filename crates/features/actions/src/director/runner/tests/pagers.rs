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

#[test]
fn refused_page_is_retried_while_its_incident_is_open() {
    for refusal in [REFUSED, Err(FailureKind::Gone)] {
        let mut leader = Leader::new(pagerduty("key"));
        leader.show([sized("a", 20)]);
        leader.run(36_000, refusal);
        assert_eq!(leader.follower().run(60, Ok(())), ["start 20"]);
        assert_eq!(leader.run(600, Ok(())), ["start 20"]);

        leader.show([sized("b", 5)]);
        leader.run(100, refusal);
        leader.end("b");
        leader.run(100, refusal);
        assert!(leader.run(600, Ok(())).is_empty());
    }
}

#[test]
fn newer_figures_replace_a_refused_page_and_are_no_update() {
    let mut leader = Leader::new(MessageFormat::Ntfy);
    leader.show([sized("a", 20)]);
    leader.run(100, REFUSED);
    leader.show([sized("a", 50)]);
    leader.run(100, REFUSED);
    assert_eq!(leader.run(600, Ok(())), ["start 50"]);
}

#[test]
fn refused_page_blocks_neither_those_that_it_was_joined_with_nor_later_ones() {
    let mut leader = Leader::new(MessageFormat::Slack);
    let mut open = vec![sized("bad", 90), sized("a", 2), sized("b", 3), sized("c", 4)];
    leader.show(open.clone());
    let mut accepted = leader.run_with_bad(20, REFUSED);
    accepted.sort();
    assert_eq!(accepted, ["start 2", "start 3", "start 4"]);
    for id in 0..50 {
        open.push(sized(&id.to_string(), 1));
        leader.show(open.clone());
        assert_eq!(leader.run_with_bad(1, REFUSED), ["start 1"]);
    }
}

#[test]
fn first_success_makes_all_waiting_pages_due_and_the_worst_goes_first() {
    for failure in [FAILED, REFUSED] {
        for mut leader in [Leader::new(pagerduty("key")), Leader::of(mail())] {
            let mut open = vec![sized("host", 1), sized("rack", 40)];
            leader.show(open.clone());
            leader.run(600, failure);
            open.push(sized("new", 2));
            leader.show(open);
            assert_eq!(leader.run_with_bad(3, failure), ["start 2", "start 40", "start 1"]);
        }
    }
}
