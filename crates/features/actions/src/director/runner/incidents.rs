//! Decides which messages a rule with `trigger: incidents` queues, and which this monitor sends.

use heartprobe_cluster::faults::FaultSource;
use heartprobe_incidents::{Finding, IncidentScope};
use heartprobe_live::snapshot::Live;
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use super::{backup::Backup, journal::Journal, writer::OrderWriter};
use crate::{
    ActionEvent, ActionPhase, ActionRule, Orders, Trigger,
    decision::notices::{Notices, add_output, add_tried},
    orders::shared_orders::TargetOrders,
};

/// What a pager, or a command for the incidents of certain hosts, knows besides its orders.
#[derive(Default)]
pub struct IncidentWatch {
    pub notices: Notices,
    /// What it sends in place of the leader.
    pub backup: Backup,
    /// Whether it may report nothing but the loss of the quorum.
    pub is_cut_off: bool,
    /// Why a message was dropped, unless another has arrived since.
    pub lost: Option<String>,
}

impl IncidentWatch {
    /// Queues the messages that are due at `now`. Returns how many were dropped because too many
    /// wait.
    pub fn queue(
        &mut self,
        rule: &ActionRule,
        orders: &mut Orders,
        journal: &mut Journal,
        live: &Live,
        leads: bool,
        now: Moment,
    ) -> usize {
        let Trigger::Incidents(severities) = &rule.trigger else {
            return 0;
        };
        let board = &live.incidents;
        let incidents = board.current();
        let handovers = &mut self.notices.handovers;
        handovers.follow(rule, severities, &incidents, orders, &live.whole_fleet(), now);
        journal.show_continued(rule, handovers.continued());
        let mut due = self.notices.due(rule, severities, &incidents, orders, now);
        // The tracker may lack an incident's hosts, or may not have taken in its end yet.
        due.retain(|event| match event.action {
            ActionPhase::Start => {
                !journal.is_final(event) && !board.has_ended_elsewhere(&event.target)
            }
            ActionPhase::End => {
                event.is_final()
                    || self.notices.is_muted(&event.target)
                    || !board.is_open_elsewhere(&event.target)
            }
        });
        due.retain(|event| self.may_report(event));
        if !leads {
            // The backup remembers its messages by their final ids.
            for event in &mut due {
                orders.identify_end(event);
            }
            due = self.backup.take(due, orders, |id| board.first_heard(id), now);
        }
        let mut dropped = 0;
        for mut event in due {
            add_tried(&mut event, live);
            if rule.sends_output {
                add_output(&mut event, live);
            }
            let subject = event.subject();
            if event.action == ActionPhase::End && event.to == State::Up.into() {
                orders.cancel_starts(&subject, |orders| rule.recovery_cancels_start(orders));
            }
            let mut writer = OrderWriter::new(rule, orders, now);
            writer.add(event);
            dropped += writer.dropped;
            if !leads || self.is_cut_off {
                // Or else the leader would send it too.
                journal.withhold(orders, &subject);
            }
        }
        dropped
    }

    /// Returns whether this monitor may send the next of these orders at `now`.
    pub fn may_send(
        &self,
        rule: &ActionRule,
        orders: &TargetOrders,
        leads: bool,
        now: Moment,
    ) -> bool {
        let id = &orders.newest.target;
        let mut waiting = orders.waiting.iter().filter_map(|event| event.incident.as_deref());
        let is_muted =
            self.notices.is_muted(id) && waiting.all(|notice| notice.silence().is_none());
        let is_needless = (is_muted || self.notices.is_recovering(id))
            && orders.newest.action == ActionPhase::Start
            && rule.recovery_cancels_start(orders);
        self.may_report(&orders.newest)
            && !is_needless
            && (leads || self.backup.may_send(orders, now))
    }

    /// Returns the error of a message that waits after a failure, or else of one that was dropped.
    pub fn undelivered<'a>(&'a self, orders: &'a Orders) -> Option<&'a str> {
        let waiting = orders.failures().find(|(order, _)| is_evidence(order));
        waiting.map(|(_, failure)| &*failure.error).or(self.lost.as_deref())
    }

    fn may_report(&self, event: &ActionEvent) -> bool {
        !self.is_cut_off || is_about(event, Finding::QUORUM)
    }
}

/// Returns whether the failure of a message shows that its rule cannot notify. The warning that
/// says so does not count, or it could keep itself open for ever.
pub fn is_evidence(event: &ActionEvent) -> bool {
    !is_about(event, FaultSource::Notifications.cause())
}

/// Returns whether a message is about this fault of the monitor.
fn is_about(event: &ActionEvent, fault: &str) -> bool {
    let scope = IncidentScope::Unwatched(fault.to_owned()).to_string();
    event.incident.as_ref().is_some_and(|notice| notice.report.scope == scope)
}
