//! Tells the API whether the messages about an incident were delivered. It reads the replicated
//! orders, so every monitor of a cluster gives the same answer, whichever monitor has sent them.

use std::sync::Arc;

use arc_swap::ArcSwap;
use heartprobe_incidents::Incident;
use heartprobe_live::{
    delivery::{Delivery, DeliveryState},
    extension::Extension,
    maintenance::Maintenance,
};

use crate::{
    ActionPhase, ActionRule, ActionRules, Trigger,
    decision::incident_orders::subject,
    orders::shared_orders::{ReceiverId, SharedOrders, TargetOrders},
};

#[derive(Debug)]
pub struct Receipts {
    rules: ArcSwap<ActionRules>,
    orders: Arc<SharedOrders>,
    maintenance: Arc<Maintenance>,
}

impl Receipts {
    pub fn new(orders: Arc<SharedOrders>, maintenance: Arc<Maintenance>) -> Self {
        Self { rules: ArcSwap::default(), orders, maintenance }
    }

    pub fn set_rules(&self, rules: ActionRules) {
        self.rules.store(Arc::new(rules));
    }

    /// Returns `None` if the rule owes no message about the incident.
    fn state(&self, rule: &ActionRule, incident: &Incident) -> Option<DeliveryState> {
        let (Trigger::Incidents(severities), false) = (&rule.trigger, rule.dry_run) else {
            return None;
        };
        let id = self.orders.continued.origin(&rule.name, &incident.headline.id);
        let state = match self.orders.get(&rule.name, subject(&id)) {
            Some(orders) if orders.newest.action == ActionPhase::Start => state_of_start(&orders),
            // Another monitor has seen the end first.
            Some(orders) if orders.is_final() => return None,
            _ => rule.covers(severities, incident).then_some(DeliveryState::Pending)?,
        };
        let is_held =
            state == DeliveryState::Pending && rule.is_stopped_by(self.maintenance.hold().is_held);
        Some(if is_held { DeliveryState::Held } else { state })
    }
}

fn state_of_start(orders: &TargetOrders) -> DeliveryState {
    let mut queued = orders.waiting.iter().filter_map(|one| one.incident.as_ref());
    // Not all orders name a receiver. Those of a failover never do.
    let is_accepted =
        orders.accepted_by.map_or_else(|| queued.all(|notice| notice.update), ReceiverId::is_real);
    if is_accepted {
        DeliveryState::Delivered
    } else if orders.has_failed || orders.waiting.is_empty() {
        DeliveryState::Failed
    } else {
        DeliveryState::Pending
    }
}

impl Extension for Receipts {
    fn deliveries(&self, incident: &Incident) -> Vec<Delivery> {
        let delivery = |rule: &Arc<ActionRule>| {
            Some(Delivery { state: self.state(rule, incident)?, rule: rule.name.to_string() })
        };
        self.rules.load().iter().filter_map(delivery).collect()
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_incidents::Severity;
    use heartprobe_live::testing::incident;
    use heartprobe_time::Moment;

    use super::{
        DeliveryState::{Delivered, Failed, Held, Pending},
        *,
    };
    use crate::{DeliveryError, Orders, incident_event, orders::delivery::FailureKind};

    const WEBHOOK: Option<ReceiverId> = Some(ReceiverId(7));
    const COMMAND: Option<ReceiverId> = None;

    /// The orders of a leader, and the receipts of its follower.
    struct Trial {
        orders: Orders,
        receipts: Receipts,
        now: Moment,
    }

    impl Trial {
        fn new(receiver: Option<ReceiverId>) -> Self {
            let mut orders = Orders::new(8, true);
            let now = Moment(0);
            if let Some(receiver) = receiver {
                orders.configure(receiver, false, now);
            }
            let receipts = Receipts::new(Arc::default(), Arc::default());
            receipts.set_rules([ActionRule::pager("page").into()].into());
            Self { orders, receipts, now }
        }

        fn state(&mut self) -> DeliveryState {
            self.now = self.now + std::time::Duration::from_hours(1);
            for orders in self.orders.take_changes() {
                self.receipts.orders.merge(TargetOrders { at: self.now.0, ..orders });
            }
            self.receipts.deliveries(&incident("a"))[0].state
        }

        fn queue(&mut self, is_update: bool) -> DeliveryState {
            let report = (&incident("a")).into();
            let event = incident_event("page", ActionPhase::Start, report, is_update);
            self.orders.add(event, self.now);
            self.state()
        }

        fn attempt(&mut self, result: Result<(), FailureKind>) -> DeliveryState {
            assert_eq!(self.orders.start_messages(1, |_| true, None, self.now).len(), 1);
            self.orders.finish(&subject("a"), result, None, 0.0, self.now);
            self.state()
        }
    }

    #[test]
    fn page_is_delivered_once_accepted_even_if_an_update_fails() {
        for receiver in [WEBHOOK, COMMAND] {
            let mut trial = Trial::new(receiver);
            assert_eq!([trial.state(), trial.queue(false)], [Pending; 2]);
            assert_eq!(trial.attempt(Err(FailureKind::Transient)), Failed);
            assert_eq!(trial.attempt(Ok(())), Delivered);
            assert_eq!(trial.queue(true), Delivered);
            assert_eq!(trial.attempt(Err(FailureKind::Transient)), Delivered);
        }
    }

    #[test]
    fn gateway_error_fails_a_page_but_throttling_does_not() {
        for (failure, expected) in
            [(FailureKind::Gateway, Failed), (FailureKind::Throttled(None), Pending)]
        {
            let mut trial = Trial::new(WEBHOOK);
            trial.queue(false);
            assert_eq!(trial.attempt(Err(failure)), expected);
        }
    }

    #[test]
    fn page_that_a_dry_run_has_logged_is_not_delivered() {
        let mut trial = Trial::new(Some(ReceiverId::DRY_RUN));
        trial.queue(false);
        assert_eq!(trial.attempt(Ok(())), Failed);
    }

    #[test]
    fn refused_page_has_failed() {
        let mut trial = Trial::new(WEBHOOK);
        trial.queue(false);
        assert_eq!(trial.attempt(Err(DeliveryError::refused("400").kind)), Failed);
    }

    #[test]
    fn command_that_was_given_up_has_failed() {
        let mut trial = Trial::new(COMMAND);
        trial.queue(false);
        while trial.orders.is_queued(&subject("a")) {
            assert_eq!(trial.attempt(Err(FailureKind::Transient)), Failed);
        }
    }

    #[test]
    fn hold_shows_for_a_failover_until_it_has_run_and_never_for_a_pager() {
        let mut trial = Trial::new(COMMAND);
        trial.receipts.maintenance.decide(true);
        assert_eq!(trial.state(), Pending);
        let mut failover = ActionRule::pager("page");
        failover.scope.groups = vec!["web".into()];
        trial.receipts.set_rules([failover.into()].into());
        assert_eq!([trial.state(), trial.queue(false)], [Held; 2]);
        assert_eq!(trial.attempt(Ok(())), Delivered);
    }

    #[test]
    fn rule_that_sends_nothing_about_the_incident_is_left_out() {
        let state = |change: fn(&mut ActionRule)| {
            let mut rule = ActionRule::pager("page");
            change(&mut rule);
            Trial::new(WEBHOOK).receipts.state(&rule, &incident("a"))
        };
        assert_eq!(state(|rule| rule.scope.groups = vec!["web".into()]), Some(Pending));
        assert_eq!(state(|rule| rule.scope.groups = vec!["db".into()]), None);
        assert_eq!(state(|rule| rule.dry_run = true), None);
        assert_eq!(state(|rule| rule.trigger = Trigger::Verdicts), None);
        assert_eq!(state(|rule| rule.trigger = Trigger::Incidents(vec![Severity::Warning])), None);
    }
}
