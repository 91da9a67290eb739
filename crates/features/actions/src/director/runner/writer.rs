//! Turns the decisions of a rule into orders.

use std::time::SystemTime;

use heartprobe_live::{events::Subject, overview::Overview};
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::CauseFacts, verdict::State};

use crate::{
    ActionEvent, ActionPhase, ActionRule, Orders, ReportedState,
    decision::announcements::RuleVerdicts,
};

/// Adds orders at one moment.
pub struct OrderWriter<'a> {
    rule: &'a ActionRule,
    orders: &'a mut Orders,
    now: Moment,
    /// How many orders were dropped because too many wait.
    pub dropped: usize,
}

impl<'a> OrderWriter<'a> {
    pub const fn new(rule: &'a ActionRule, orders: &'a mut Orders, now: Moment) -> Self {
        Self { rule, orders, now, dropped: 0 }
    }

    const fn verdicts<'b>(&'b self, overview: &'b Overview<'b>) -> RuleVerdicts<'b> {
        RuleVerdicts { rule: self.rule, overview, now: self.now }
    }

    /// Restarts the action on a target whose labels or address have changed, if the receiver takes it for another target now.
    pub fn renew(&mut self, overview: &Overview<'_>, subject: &Subject) {
        let (Some(known), Some(before)) = (overview.find(subject), self.orders.newest(subject))
        else {
            return;
        };
        let renewed = before.clone().about(&overview.fleet, known.target);
        let waits = self.rule.waits_for(overview, subject, &known);
        if waits || !self.rule.action.distinguishes(before, &renewed) {
            return;
        }
        self.order(overview, subject, ActionPhase::End, None);
        let new = ActionEvent::new(&self.rule.name, ActionPhase::Start, subject, SystemTime::now());
        self.add(ActionEvent { id: new.id, time: new.time, ..renewed });
    }

    /// Adds another order if the state of a target that the rule acts on has changed.
    pub fn follow(&mut self, overview: &Overview<'_>, subject: &Subject) {
        let known = self.verdicts(overview).find(subject);
        let known = known.filter(|known| !self.rule.waits_for(overview, subject, known));
        let reason = known.and_then(|known| self.rule.reason_for(&known));
        let reported = self.orders.newest(subject).map(|order| order.to);
        if reason.is_some() && reported != reason {
            let from = reported.and_then(ReportedState::state);
            self.order(overview, subject, ActionPhase::Start, from);
        }
    }

    /// Adds an order, with what is known of its target.
    pub fn order(
        &mut self,
        overview: &Overview<'_>,
        subject: &Subject,
        action: ActionPhase,
        from: Option<State>,
    ) {
        let mut event = ActionEvent::new(&self.rule.name, action, subject, SystemTime::now());
        if let Some(known) = self.verdicts(overview).find(subject) {
            event = event.about(&overview.fleet, known.target);
            event.to = known.verdict.state().into();
            let reason = self.rule.reason_for(&known).filter(|_| action == ActionPhase::Start);
            event.to = reason.unwrap_or(event.to);
            event.set_cause(match (event.to, known.maintenance, known.loss) {
                (ReportedState::Maintenance, Some(window), _) => {
                    CauseFacts::of_text(&window.reason)
                }
                (ReportedState::Lossy, _, Some(loss)) => {
                    CauseFacts::of_text(&format!("loses {:.0} % of pings", 100.0 * loss))
                }
                _ => known.cause.facts(),
            });
            let since = overview.time(known.verdict.since());
            event.since = humantime::format_rfc3339_millis(since).to_string();
        }
        if action == ActionPhase::End
            && let Some(start) = self.orders.newest(subject)
        {
            // Only with the values of its start it undoes that.
            event.address = start.address;
            event.labels.clone_from(&start.labels);
        }
        let reported = || Some(self.orders.newest(subject)?.to);
        event.from = from.map(ReportedState::from).or_else(reported);
        self.add(event);
    }

    /// Adds an order, and logs it.
    pub fn add(&mut self, mut event: ActionEvent) {
        self.orders.identify_end(&mut event);
        let about = match event.incident {
            Some(_) => format!("incident {}: ", event.target),
            None => format!("{}: {}, ", event.subject(), event.to.name()),
        };
        tracing::info!(
            rule = event.rule,
            id = event.id,
            "action {}{}: {} {about}{}",
            event.rule,
            if self.rule.dry_run { " (dry run)" } else { "" },
            event.action.name(),
            event.explanation.as_ref().unwrap_or(&event.cause)
        );
        self.dropped += self.orders.add(event, self.now);
    }
}
