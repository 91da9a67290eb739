//! Rules for incidents in virtual time: what their receivers get.

use std::time::{Duration, SystemTime};

use heartprobe_incidents::{Incident, IncidentScope, Severity};
use heartprobe_live::{snapshot::Live, testing::incident};
use heartprobe_rows::table::Table;
use heartprobe_time::BootTime;

use super::*;
use crate::{Action, RoutingKey, Webhook};

mod pagers;
mod repeats;

const TERM: Term = Term { token: None, until: BootTime(u64::MAX) };

fn rule(format: MessageFormat, urls: &[&str]) -> Arc<ActionRule> {
    let action = Action::Webhook(Webhook {
        urls: urls.iter().map(|url| url.parse().unwrap()).collect(),
        client: heartprobe_http::HttpClient::default(),
        secrets: Vec::new(),
        headers: Vec::new(),
        body: None,
        format: Some(format),
        timeout: Duration::ZERO,
    });
    Arc::new(ActionRule {
        repeat: action.default_repeat(),
        ..ActionRule::sample("tell", Trigger::Incidents(Severity::ALL.into()), action)
    })
}

/// Returns a command that pages.
fn mail() -> Arc<ActionRule> {
    ActionRule::pager("tell").into()
}

/// Returns a command for the incidents of the sample's group.
fn failover() -> Arc<ActionRule> {
    let mut rule = ActionRule::pager("tell");
    rule.scope.groups = vec!["web".into()];
    rule.into()
}

fn pagerduty(key: &str) -> MessageFormat {
    MessageFormat::PagerDuty(RoutingKey(key.into()))
}

fn sized(id: &str, affected: u32) -> Incident {
    Incident { affected, ..incident(id) }
}

/// A monitor that leads, with one rule.
struct Leader {
    live: Live,
    runner: RuleRunner,
    now: Moment,
}

impl Leader {
    fn new(format: MessageFormat) -> Self {
        Self::of(rule(format, &["http://a/"]))
    }

    fn of(rule: Arc<ActionRule>) -> Self {
        let live = Live::new(Table::in_memory(1).unwrap().into(), 1, 1);
        let mut runner = RuleRunner::new(0, rule, live.extensions.board::<SharedOrders>());
        runner.leads = true;
        Self { live, runner, now: Moment(0) }
    }

    /// Returns another monitor, or this one after a restart, that knows these orders and incidents.
    fn successor(&self, format: MessageFormat) -> Self {
        let next = Self::new(format);
        next.hear(self);
        let open = self.live.incidents.current().open.clone();
        next.live.incidents.publish(open, Vec::new());
        next
    }

    fn hear(&self, other: &Self) {
        for orders in other.live.extensions.board::<SharedOrders>().of("tell") {
            self.live.extensions.board::<SharedOrders>().merge(orders);
        }
    }

    fn show(&self, open: impl IntoIterator<Item = Incident>) {
        let open = open.into_iter().map(Arc::new).collect();
        self.live.incidents.publish(open, Vec::new());
    }

    fn end(&self, id: &str) {
        let mut ended = sized(id, 0);
        ended.headline.ended = Some(1);
        self.live.incidents.publish(Vec::new(), vec![ended.into()]);
    }

    /// Returns up to `most` messages of the next second.
    fn start(&mut self, most: usize) -> Vec<Vec<ActionEvent>> {
        self.now = self.now + 1_000_000_000;
        let runner = &mut self.runner;
        let now = self.now;
        runner.poll_incidents(&self.live, false, now);
        let overview = self.live.overview();
        let observation = Observation::default();
        runner.start(TERM, most, &overview, &observation, |_| false, now)
    }

    /// Answers messages, and returns their orders as text.
    fn finish(
        &mut self,
        messages: &[Vec<ActionEvent>],
        result: Result<(), FailureKind>,
    ) -> Vec<String> {
        for message in messages {
            let subjects: Vec<_> = message.iter().map(ActionEvent::subject).collect();
            self.runner.finish(&subjects, result.map_err(Into::into), 1.0, self.now);
        }
        let text = |event: &ActionEvent| {
            let notice = event.incident.as_ref().unwrap();
            let word = if notice.update { "update" } else { event.action.name() };
            format!("{word} {}", notice.report.affected)
        };
        messages.iter().flatten().map(text).collect()
    }

    /// Returns what is sent in the next seconds to a receiver that always gives this answer.
    fn run(&mut self, seconds: u64, result: Result<(), FailureKind>) -> Vec<String> {
        let second = |_| {
            let messages = self.start(usize::MAX);
            self.finish(&messages, result)
        };
        (0..seconds).flat_map(second).collect()
    }

    fn reload(&mut self) {
        self.runner.follow(self.runner.rule.clone(), self.now);
    }
}

#[test]
fn waiting_incidents_are_joined_and_the_worst_goes_first() {
    for (format, messages, most_bytes) in [
        (MessageFormat::Slack, 3, 4_300),
        (MessageFormat::Teams, 2, 13_000),
        (MessageFormat::Discord, 5, 2_100),
        (MessageFormat::Ntfy, 2, 4_096),
        (pagerduty("k"), 89, 1_000),
    ] {
        let mut leader = Leader::new(format.clone());
        let mut warning = sized("warning", 500);
        warning.headline.severity = Severity::Warning;
        let singles = (0..87).map(|host| sized(&host.to_string(), 1));
        let waiting: Vec<_> = singles.chain([warning]).collect();
        leader.show(waiting.clone());
        leader.start(0);
        leader.show(waiting.into_iter().chain([sized("rack", 81)]));
        let mut sent = Vec::new();
        while let [message] = &*leader.start(1) {
            let body = format.body(message, SystemTime::now()).unwrap();
            assert!(body.len() <= most_bytes, "{format:?}: {}", body.len());
            assert_eq!(body.matches("hosts down").count(), message.len());
            sent.push(leader.finish(std::slice::from_ref(message), Ok(())));
        }
        assert_eq!(sent.len(), messages, "{format:?}");
        let expected = [&["start 81"][..], &["start 1"; 87], &["start 500"]];
        assert_eq!(sent.concat(), expected.concat(), "{format:?}");
    }
}

#[test]
fn pagerduty_is_triggered_once() {
    let mut leader = Leader::new(pagerduty("k"));
    let mut sent = Vec::new();
    for affected in [20, 60, 5] {
        leader.show([sized("a", affected)]);
        sent.extend(leader.run(200, Ok(())));
    }
    leader.end("a");
    sent.extend(leader.run(200, Ok(())));
    assert_eq!(sent, ["start 20", "end 0"]);
}

#[test]
fn refused_start_is_sent_at_once_after_a_reload_or_restart() {
    let mut leader = Leader::new(MessageFormat::Ntfy);
    leader.show([sized("a", 20)]);
    leader.run(600, Err(FailureKind::Refused));
    let mut restarted = leader.successor(MessageFormat::Ntfy);
    assert_eq!(restarted.run(1, Ok(())), ["start 20"]);
    leader.reload();
    assert_eq!(leader.run(1, Ok(())), ["start 20"]);
    leader.reload();
    assert!(leader.run(200, Ok(())).is_empty());
    let mut restarted = leader.successor(MessageFormat::Ntfy);
    assert!(restarted.run(200, Ok(())).is_empty());
}

#[test]
fn failed_start_is_tried_at_once_after_a_reload() {
    let mut leader = Leader::new(MessageFormat::Ntfy);
    leader.show([sized("a", 20)]);
    leader.run(600, Err(FailureKind::Transient));
    leader.reload();
    assert_eq!(leader.run(1, Ok(())), ["start 20"]);
    assert!(leader.run(600, Ok(())).is_empty());
}

#[test]
fn page_is_retried_for_as_long_as_its_incident_is_open() {
    const TEN_HOURS: u64 = 36_000;
    let mut leader = Leader::new(MessageFormat::Ntfy);
    leader.show([sized("a", 20)]);
    leader.run(TEN_HOURS, Err(FailureKind::Transient));
    assert_eq!(leader.run(600, Ok(())), ["start 20"]);

    leader.end("a");
    leader.run(TEN_HOURS, Err(FailureKind::Transient));
    assert!(leader.run(600, Ok(())).is_empty());
}

#[test]
fn reminders_pause_while_all_hosts_are_back() {
    // Alertmanager needs the repetitions to keep the alert.
    for (format, while_back) in [(MessageFormat::Slack, 0), (MessageFormat::Alertmanager, 3)] {
        let mut leader = Leader::new(format);
        Arc::make_mut(&mut leader.runner.rule).repeat = Some(Duration::from_secs(100));
        for (affected, messages) in [(1, 3), (0, while_back), (1, 3)] {
            leader.show([sized("a", affected)]);
            assert_eq!(leader.run(300, Ok(())), vec!["start 1"; messages]);
        }
    }
}

#[test]
fn only_the_first_message_of_a_pager_is_retried_after_the_recovery() {
    let failure = Err(FailureKind::Transient);
    let chat = rule(MessageFormat::Slack, &["http://a/"]);
    for (rule, first, expected) in [
        (failover(), failure, &[][..]),
        (chat.clone(), Ok(()), &[]),
        (chat, failure, &["start 1"]),
        (mail(), Ok(()), &[]),
        (mail(), failure, &["start 1"]),
    ] {
        let mut leader = Leader::of(rule);
        Arc::make_mut(&mut leader.runner.rule).repeat = Some(Duration::from_secs(100));
        leader.show([sized("a", 1)]);
        leader.run(1, first);
        assert!(!leader.run(200, failure).is_empty());
        leader.show([sized("a", 0)]);
        assert_eq!(leader.run(300, Ok(())), expected);
        let mut ended = sized("a", 0);
        ended.headline.ended = Some(1);
        ended.recovered = Some(1);
        leader.live.incidents.publish(Vec::new(), vec![ended.into()]);
        assert_eq!(leader.run(300, Ok(())), ["end 0"]);
    }
}

#[test]
fn another_routing_key_is_another_receiver_but_another_instance_is_not() {
    let mut leader = Leader::new(pagerduty("old"));
    leader.show([sized("a", 20)]);
    leader.run(1, Ok(()));
    let new = rule(pagerduty("new"), &["http://a/"]);
    assert!(!leader.runner.may_follow(&new));
    let mut restarted = leader.successor(pagerduty("new"));
    assert_eq!(restarted.run(200, Ok(())), ["start 20"]);

    let runner = Leader::new(MessageFormat::Alertmanager).runner;
    let follows = |urls| runner.may_follow(&rule(MessageFormat::Alertmanager, urls));
    assert!(follows(&["http://b/", "http://a/"]) && !follows(&["http://b/"]));
}

#[test]
fn end_reaches_every_alertmanager_and_is_repeated_for_a_while() {
    let mut leader = Leader::new(MessageFormat::Alertmanager);
    leader.show([sized("a", 20)]);
    assert_eq!(leader.run(150, Err(FailureKind::Partial)), ["start 20"; 3]);
    leader.end("a");
    assert_eq!(leader.run(4, Err(FailureKind::Partial)), ["end 0"; 3]);
    assert_eq!(leader.run(3_600, Ok(())), ["end 0"; 15]);
    assert!(leader.runner.orders.newest(&incident_subject()).is_none());
}

fn incident_subject() -> Subject {
    incident_event("tell", ActionPhase::End, (&incident("a")).into(), false).subject()
}

#[test]
fn returned_leader_sends_nothing_about_an_incident_that_has_ended() {
    // Its last message was delivered, waits for a retry, or is still under way. A message
    // that may have arrived after the end needs another end.
    for (answer, expected) in [
        (Some(Ok(())), &["end 0"][..]),
        (Some(Err(FailureKind::Transient)), &[]),
        (None, &["end 0"]),
    ] {
        let mut first = Leader::new(MessageFormat::Slack);
        first.show([sized("a", 20)]);
        first.run(1, Ok(()));
        let mut second = first.successor(MessageFormat::Slack);
        second.end("a");
        assert_eq!(second.run(9, Ok(())), ["end 0"]);

        first.show([sized("a", 80)]);
        let update = (0..9).map(|_| first.start(1)).find(|sent| !sent.is_empty());
        let update = update.unwrap();
        if let Some(answer) = answer {
            first.finish(&update, answer);
        }
        second.hear(&first);
        first.hear(&second);
        if answer.is_none() {
            first.finish(&update, Err(FailureKind::Transient));
        }
        assert_eq!(first.run(200, Ok(())), expected, "{answer:?}");
        assert!(second.run(200, Ok(())).is_empty(), "{answer:?}");
    }
}

#[test]
fn figures_from_before_a_gap_are_no_update() {
    let mut first = Leader::new(MessageFormat::Slack);
    first.show([sized("a", 20)]);
    first.run(200, Ok(()));
    let mut second = first.successor(MessageFormat::Slack);
    second.show([sized("a", 60)]);
    assert_eq!(second.run(9, Ok(())), ["update 60"]);
    first.hear(&second);
    first.runner.poll_incidents(&first.live, true, first.now);
    assert!(first.run(9, Ok(())).is_empty());
}

impl Leader {
    fn follower(&self) -> Self {
        let mut follower = self.successor(pagerduty("key"));
        follower.runner.set_backup_place(Some(0));
        follower
    }

    /// Returns the first messages of the next minute, and after how many seconds they start.
    fn first_messages(&mut self) -> Option<(u32, Vec<Vec<ActionEvent>>)> {
        (0..60).map(|second| (second, self.start(1))).find(|(_, messages)| !messages.is_empty())
    }
}

#[test]
fn follower_leaves_a_slow_receiver_to_the_leader_and_delivers_what_failed() {
    let mut leader = Leader::new(pagerduty("outdated"));
    leader.show([sized("a", 1)]);
    let slow = leader.start(1);
    let mut follower = leader.follower();
    assert_eq!(follower.first_messages(), None);

    leader.finish(&slow, Err(FailureKind::Throttled(None)));
    follower.hear(&leader);
    assert_eq!(follower.first_messages(), None);

    let (_, failing) = leader.first_messages().unwrap();
    leader.finish(&failing, Err(FailureKind::Transient));
    follower.hear(&leader);
    let (_, retry) = leader.first_messages().unwrap();
    assert_eq!(follower.first_messages(), Some((0, slow.clone())));
    follower.finish(&slow, Ok(()));
    leader.hear(&follower);
    leader.finish(&retry, Err(FailureKind::Transient));
    assert_eq!(leader.first_messages(), None);
}

#[test]
fn one_failed_message_with_several_incidents_leaves_the_queue_with_the_leader() {
    let mut leader = Leader::new(MessageFormat::Slack);
    leader.show((0..200).map(|host| sized(&host.to_string(), 1)));
    let message = leader.start(1);
    let joined = message[0].len();
    assert!((2..200).contains(&joined), "{joined}");
    leader.finish(&message, Err(FailureKind::Transient));
    assert_eq!(leader.follower().run(20, Ok(())).len(), joined);
}

#[test]
fn follower_delivers_the_whole_queue_of_a_leader_that_cannot_reach_the_receiver() {
    for failure in [FailureKind::Transient, FailureKind::Gateway] {
        let mut leader = Leader::new(pagerduty("key"));
        leader.show((0..30).map(|host| sized(&host.to_string(), 1)));
        // A single failure leaves the other messages with the leader.
        for expected in [1, 30] {
            let message = leader.start(1);
            leader.finish(&message, Err(failure));
            assert_eq!(leader.follower().run(20, Ok(())).len(), expected);
        }
    }
}

#[test]
fn follower_pages_once_for_an_incident_that_the_leader_lacks() {
    for result in [Ok(()), Err(FailureKind::Refused)] {
        let mut leader = Leader::new(pagerduty("key"));
        let mut follower = leader.follower();
        follower.show([sized("a", 1)]);
        leader.live.incidents.hear(sized("a", 1).headline, Moment(0));
        let (delay, page) = follower.first_messages().unwrap();
        assert_eq!(delay, 15);
        leader.hear(&follower);
        assert_eq!(leader.first_messages(), None);
        assert_eq!(follower.runner.save().unwrap()[0].newest.id, page[0][0].id);
        follower.finish(&page, result);
        leader.hear(&follower);
        if result.is_err() {
            assert_eq!(leader.first_messages(), Some((0, page.clone())));
            leader.finish(&page, Ok(()));
            follower.hear(&leader);
        }
        for _ in 0..2 {
            assert_eq!([leader.first_messages(), follower.first_messages()], [None, None]);
        }
    }
}

/// Returns a leader with a dry run and an open incident.
fn dry_leader() -> Leader {
    let mut leader = Leader::new(pagerduty("key"));
    let dry = ActionRule {
        dry_run: true,
        ..Arc::unwrap_or_clone(rule(pagerduty("key"), &["http://a/"]))
    };
    leader.runner.follow(dry.into(), leader.now);
    leader.show([sized("a", 20)]);
    leader
}

#[test]
fn dry_run_ends_what_it_has_logged_before_a_restart() {
    let mut first = dry_leader();
    let mut restarted = dry_leader();
    assert_eq!(first.run(1, Ok(())), ["start 20"]);
    for orders in first.runner.save().unwrap() {
        let shared = restarted.live.extensions.board::<SharedOrders>();
        shared.merge(orders);
    }
    assert!(restarted.run(9, Ok(())).is_empty());
    restarted.end("a");
    assert_eq!(restarted.run(9, Ok(())), ["end 0"]);
    let saved = restarted.runner.save().unwrap();
    assert!(saved.iter().all(TargetOrders::is_done));
}

#[test]
fn follower_sends_what_the_leader_only_logs() {
    let mut leader = dry_leader();
    let mut follower = leader.follower();
    let mut exchange = |leader: &mut Leader, is_over| {
        if is_over {
            leader.end("a");
            follower.end("a");
        }
        let second = |_| {
            leader.run(1, Ok(()));
            follower.hear(leader);
            let sent = follower.run(1, Ok(()));
            leader.hear(&follower);
            sent
        };
        (0..60).flat_map(second).collect::<Vec<_>>()
    };
    assert_eq!(exchange(&mut leader, false), ["start 20"]);
    assert_eq!(exchange(&mut leader, true), ["end 0"]);
}
