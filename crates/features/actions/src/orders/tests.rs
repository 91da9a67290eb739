use heartprobe_verdicts::verdict::State;

use super::*;
use crate::ActionPhase;

const SECOND: u64 = 1_000_000_000;
const FAILED: Result<(), FailureKind> = Err(FailureKind::Transient);

/// An order about a host; `time` tells it from others.
fn order(target: &str, action: ActionPhase, time: u64) -> ActionEvent {
    ActionEvent {
        id: time.to_string(),
        rule: "drain".into(),
        action,
        group: "web".into(),
        target: target.into(),
        service: None,
        address: None,
        labels: BTreeMap::new(),
        from: Some(State::Up.into()),
        to: State::Dead.into(),
        cause: String::new(),
        explanation: Some(String::new()),
        facts: Some(Box::default()),
        since: String::new(),
        time: time.to_string(),
        token: None,
        incident: None,
    }
}

impl Orders {
    /// Starts orders that are not joined.
    fn start(
        &mut self,
        room: usize,
        still_holds: impl Fn(&ActionEvent) -> bool,
        now: Moment,
    ) -> Vec<ActionEvent> {
        let may_start = |orders: &TargetOrders| may_start(orders, &still_holds);
        self.start_messages(room, may_start, None, now).concat()
    }
}

/// The targets that are acted on.
fn active(orders: &Orders) -> Vec<&Subject> {
    let all = orders.all.iter();
    let active = all.filter(|(_, scheduled)| scheduled.orders.newest.action == ActionPhase::Start);
    active.map(|(subject, _)| subject).collect()
}

fn ids(orders: &[ActionEvent]) -> Vec<&str> {
    orders.iter().map(|order| &*order.id).collect()
}

#[test]
fn orders_for_a_target_are_retried_in_order() {
    use ActionPhase::{End, Start};
    let mut orders = Orders::new(8, true);
    orders.add(order("a", Start, 1), Moment(0));
    orders.add(order("a", End, 2), Moment(0));
    orders.add(order("b", Start, 3), Moment(0));
    assert_eq!(ids(&orders.start(9, |_| true, Moment(0))), ["1", "3"]);
    assert!(orders.start(9, |_| true, Moment(SECOND)).is_empty(), "both are being carried out");
    let [a, b] = ["a", "b"].map(|target| order(target, Start, 0).subject());
    let finish = |orders: &mut Orders, subject, result, now| {
        orders.finish(subject, result, None, 1.0, Moment(now * SECOND))
    };
    assert_eq!(finish(&mut orders, &a, FAILED, 1), OrderFate::Failed);
    assert_eq!(finish(&mut orders, &b, Ok(()), 1), OrderFate::Done);
    assert!(orders.start(9, |_| true, Moment(2 * SECOND - 1)).is_empty());
    assert_eq!(ids(&orders.start(9, |_| true, Moment(2 * SECOND))), ["1"]);
    assert_eq!(finish(&mut orders, &a, FAILED, 2), OrderFate::Failed);
    assert!(orders.start(9, |_| true, Moment(4 * SECOND - 1)).is_empty(), "twice as long");
    assert_eq!(ids(&orders.start(9, |_| true, Moment(4 * SECOND))), ["1"]);
    assert_eq!(finish(&mut orders, &a, Ok(()), 5), OrderFate::Done);
    assert_eq!(ids(&orders.start(9, |_| true, Moment(5 * SECOND))), ["2"]);
    assert_eq!(finish(&mut orders, &a, Ok(()), 6), OrderFate::Done);
    assert_eq!(active(&orders), [&b]);
    assert!(orders.start(9, |_| true, Moment(u64::MAX - 1)).is_empty());
}

#[test]
fn failed_start_does_not_delay_the_end() {
    use ActionPhase::{End, Start};
    let subject = order("a", Start, 0).subject();
    let mut orders = Orders::new(1, false);
    let fail = |orders: &mut Orders| orders.finish(&subject, FAILED, None, 1.0, Moment(0));
    // The start waits to be tried again when the target is up.
    orders.add(order("a", Start, 1), Moment(0));
    assert_eq!(ids(&orders.start(1, |_| true, Moment(0))), ["1"]);
    assert_eq!(fail(&mut orders), OrderFate::Failed);
    orders.add(order("a", End, 2), Moment(0));
    assert_eq!(ids(&orders.start(1, |_| true, Moment(0))), ["2"]);
    // The end is still carried out when the target dies again, and fails.
    orders.add(order("a", Start, 3), Moment(0));
    assert_eq!(fail(&mut orders), OrderFate::Dropped);
    assert_eq!(ids(&orders.start(1, |_| true, Moment(0))), ["3"]);
}

#[test]
fn nothing_begins_late_for_a_target_that_is_up_again() {
    use ActionPhase::{End, Start};
    let now = Moment(0);
    let subject = order("a", Start, 0).subject();
    let started = |orders: &mut Orders| -> Vec<String> {
        let started = orders.start(1, |_| true, now).into_iter();
        started.map(|order| order.id).collect()
    };
    let mut orders = Orders::new(2, false);
    orders.add(order("a", Start, 1), now);
    orders.add(order("a", End, 2), now);
    assert!(orders.take_changes()[0].is_done(), "nothing has begun");

    // It may have begun, although it has failed.
    orders.add(order("a", Start, 3), now);
    assert_eq!(started(&mut orders), ["3"]);
    orders.finish(&subject, FAILED, None, 1.0, now);
    orders.add(order("a", End, 4), now);
    assert_eq!(started(&mut orders), ["4"]);

    // Its labels change while the receiver does not answer: what was done with the old ones is ended in any case.
    orders.add(order("a", Start, 5), now);
    orders.add(order("a", End, 6), now);
    assert_eq!(orders.finish(&subject, FAILED, None, 1.0, now), OrderFate::Failed);
    let later = Moment(SECOND);
    assert_eq!(ids(&orders.start(1, |_| true, later)), ["4"]);
    orders.finish(&subject, Ok(()), None, 1.0, now);
    assert_eq!(started(&mut orders), ["6"]);
    orders.finish(&subject, Ok(()), None, 1.0, now);

    // It is up again while that is being done, and then the monitor is killed.
    for is_killed in [false, true] {
        let mut orders = Orders::new(2, false);
        orders.add(order("a", Start, 7), now);
        assert_eq!(started(&mut orders), ["7"]);
        orders.add(order("a", End, 8), now);
        if is_killed {
            let left = orders.left().remove(0);
            orders = Orders::new(2, false);
            orders.take_over(left, None, now);
        } else {
            let fate = orders.finish(&subject, FAILED, None, 1.0, now);
            assert_eq!(fate, OrderFate::Dropped);
        }
        assert_eq!(started(&mut orders), ["8"]);
    }
}

#[test]
fn waiting_orders_are_bounded_and_expire() {
    use ActionPhase::Start;
    let mut orders = Orders::new(4, true);
    let dropped: usize = (0..10).map(|time| orders.add(order("a", Start, time), Moment(0))).sum();
    assert_eq!(dropped, 6);
    let subject = order("a", Start, 0).subject();
    let mut now = Moment(0);
    let mut attempts = 0;
    loop {
        let started = orders.start(1, |_| true, now);
        if started.is_empty() {
            now = now + SECOND;
            continue;
        }
        assert_eq!(started[0].id, "6", "the newest four are kept");
        attempts += 1;
        if orders.finish(&subject, FAILED, None, 0.5, now) == OrderFate::GivenUp {
            break;
        }
    }
    assert_eq!(attempts, MAX_ATTEMPTS);
    assert!((4..9).contains(&(now.0 / SECOND / 3600)), "{now:?}");
    assert_eq!(orders.start(1, |_| true, now)[0].id, "7");

    for target in 0..MAX_TARGETS + 5 {
        orders.add(order(&target.to_string(), Start, 0), Moment(0));
    }
    assert_eq!(orders.waiting().count(), MAX_TARGETS);
}

#[test]
fn next_leader_continues_with_the_orders() {
    use ActionPhase::{End, Start};
    let [mut leader, mut next] = [Orders::new(8, true), Orders::new(8, true)];
    leader.add(order("a", Start, 1), Moment(SECOND));
    leader.add(order("b", Start, 2), Moment(SECOND));
    leader.add(order("c", Start, 3), Moment(SECOND));
    let pass_on = |leader: &mut Orders, next: &mut Orders| {
        for orders in leader.take_changes() {
            assert!(next.take_over(orders, None, Moment(SECOND)));
        }
        assert!(leader.take_changes().is_empty());
    };
    pass_on(&mut leader, &mut next);
    for order in leader.start(2, |_| true, Moment(SECOND)) {
        leader.finish(&order.subject(), Ok(()), None, 0.0, Moment(SECOND));
    }
    leader.add(order("a", End, 4), Moment(SECOND));
    pass_on(&mut leader, &mut next);
    let started = next.start(9, |_| true, Moment(SECOND));
    assert_eq!(ids(&started), ["4", "3"], "1 and 2 are done");
    assert_eq!(active(&next).len(), 2);

    let again = TargetOrders {
        newest: order("a", Start, 5),
        waiting: VecDeque::new(),
        at: 0,
        seen: 0,
        by: 0,
        operator_state: AdminState::Ready,
        accepted_by: None,
        has_failed: false,
    };
    assert!(!next.take_over(again, None, Moment(SECOND)), "it is being carried out");
    next.finish(&started[0].subject(), Ok(()), None, 0.0, Moment(SECOND));
    assert!(next.take_changes()[0].is_done());
    assert!(next.newest(&started[0].subject()).is_none());
}

#[test]
fn orders_survive_a_restart() {
    use ActionPhase::Start;
    let mut orders = Orders::new(1, false);
    orders.add(order("a", Start, 1), Moment(0));
    orders.add(order("b", Start, 2), Moment(0));
    assert_eq!(orders.start(1, |_| true, Moment(0)).len(), 1);
    let subject = order("a", Start, 1).subject();
    let every = Some(Duration::from_secs(10));
    orders.finish(&subject, Ok(()), every, 0.0, Moment(0));
    assert_eq!(orders.start(1, |_| true, Moment(0))[0].id, "2");

    let changes = orders.take_changes();
    let load = |repeat_in| {
        let mut loaded = Orders::new(1, false);
        for orders in changes.clone() {
            loaded.take_over(orders, repeat_in, Moment(0));
        }
        loaded
    };
    let mut loaded = load(None);
    assert_eq!(ids(&loaded.start(9, |_| true, Moment(0))), ["2"], "it had not succeeded");
    assert_eq!(active(&loaded).len(), 2);
    let mut repeated = load(Some(Duration::ZERO));
    assert_eq!(ids(&repeated.start(9, |_| true, Moment(0))), ["1", "2"]);
    repeated.finish(&subject, Ok(()), every, 0.0, Moment(0));
    assert!(repeated.start(9, |_| true, Moment(10 * SECOND - 1)).is_empty());
    assert_eq!(ids(&repeated.start(9, |_| true, Moment(10 * SECOND))), ["1"], "it still holds");
}

#[test]
fn refused_order_does_not_delay_the_next_one() {
    let mut orders = Orders::new(8, true);
    orders.add(order("a", ActionPhase::End, 1), Moment(0));
    orders.add(order("a", ActionPhase::Start, 2), Moment(0));
    let subject = orders.start(1, |_| true, Moment(0))[0].subject();
    let fate = orders.finish(&subject, Err(FailureKind::Refused), None, 1.0, Moment(0));
    assert_eq!(fate, OrderFate::Refused);
    assert_eq!(ids(&orders.start(1, |_| true, Moment(0))), ["2"]);
}

#[test]
fn longest_waiting_order_starts_first() {
    let mut orders = Orders::new(8, true);
    orders.add(order("b", ActionPhase::Start, 1), Moment(0));
    orders.add(order("a", ActionPhase::Start, 2), Moment(1));
    assert_eq!(ids(&orders.start(1, |_| true, Moment(1))), ["1"]);
}

#[test]
fn end_that_a_new_leader_has_delivered_is_repeated_only_to_a_webhook() {
    let event = |action| {
        let mut incident = heartprobe_live::testing::incident("a");
        incident.headline.ended = (action == ActionPhase::End).then_some(1);
        crate::incident_event("tell", action, (&incident).into(), false)
    };
    for receiver in [None, Some(ReceiverId(7))] {
        let mut orders = Orders::new(8, true);
        let now = Moment(0);
        if let Some(receiver) = receiver {
            orders.configure(receiver, false, now);
        }
        orders.add(event(ActionPhase::Start), now);
        let subject = orders.start(1, |_| true, now)[0].subject();
        orders.finish(&subject, Ok(()), None, 0.0, now);
        let mut ended = orders.take_changes().remove(0);
        ended.newest = event(ActionPhase::End);
        orders.take_over(ended, None, Moment(SECOND));
        assert_eq!(orders.is_queued(&subject), receiver.is_some());
    }
}
