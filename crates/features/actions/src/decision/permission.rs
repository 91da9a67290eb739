//! What a monitor may do at a moment. Pure.
//!
//! The leader may be unable to reach the pager, may have `dry_run` on, or may not know of an
//! incident. So any monitor that hears a majority also sends the messages of
//! [pagers](ActionRule::is_pager), in two cases:
//!
//! * A critical incident has opened, or a reported incident has ended, and 15 s later no monitor
//!   has queued a message.
//! * A message of any severity has waited for 15 s, and an attempt to deliver it has failed. If two
//!   attempts in a row fail to reach the receiver, the other monitors also send the messages that
//!   have waited for 15 s without an attempt.
//!
//! The monitors step in 5 s apart. A message can still arrive twice, with the same incident id and
//! `action`. A message that only waits for a slow or rate-limited receiver stays with the leader.
//! So does a command with `groups` or `labels`, because it may be a failover.
//!
//! That backup does not replace the stand-in. Only the stand-in runs such commands, and sends
//! warnings, while nobody leads.
//!
//! A known fault: if a dead link of the monitor and a dead parent together hide most hosts, all
//! actions on verdicts wait for that link. Pages still go out.

use heartprobe_incidents::Severity;
use heartprobe_live::leadership::Term;
use heartprobe_metrics::Unfit;
use heartprobe_time::BootTime;

use crate::{ActionRule, Trigger};

/// What a monitor may do at a moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// Nothing: everything stays as it is.
    Nothing,
    /// Decide, and leave it to the leader to act.
    Decide,
    /// Decide and act.
    Act,
}

impl Permission {
    /// Returns what a monitor may do, given the operator's hold, its own fitness, and its term as the leader.
    pub const fn new(is_held: bool, is_fit: bool, term: Option<Term>) -> Self {
        match term {
            _ if is_held || !is_fit => Self::Nothing,
            Some(_) => Self::Act,
            None => Self::Decide,
        }
    }
}

/// How far a monitor's verdicts can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fitness {
    /// Verdicts are right and on time.
    Fit,
    /// Verdicts are late, but right.
    Late,
    /// A dead host or service may have recovered unnoticed.
    Blind,
}

impl Fitness {
    /// Returns the fitness of a monitor that is fit, or unfit for these reasons.
    pub const fn new(is_fit: bool, reasons: &[Unfit]) -> Self {
        match reasons {
            _ if is_fit => Self::Fit,
            [Unfit::BehindSchedule] => Self::Late,
            _ => Self::Blind,
        }
    }

    /// Returns whether a rule may run. A webhook for verdicts may restart a host, so it must not
    /// get a stale verdict.
    pub fn allows(self, rule: &ActionRule) -> bool {
        match self {
            Self::Fit => true,
            Self::Late => rule.notifies(),
            Self::Blind => rule.trigger != Trigger::Verdicts,
        }
    }
}

/// On what grounds a monitor sends anything for its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mandate {
    /// Another monitor does.
    None,
    /// The monitor leads, and knows what the others have done.
    Leader(Term),
    /// No monitor leads, so this one reports the incidents.
    StandIn,
    /// The monitor hears too few others to know what they have sent, and reports only that.
    CutOff,
}

impl Mandate {
    /// Returns the mandate of a monitor that leads in `term`, or that stands in for a leader.
    pub const fn new(term: Option<Term>, stands_in: bool, hears_majority: bool) -> Self {
        match term {
            None if !stands_in => Self::None,
            _ if !hears_majority => Self::CutOff,
            Some(term) => Self::Leader(term),
            None => Self::StandIn,
        }
    }

    /// Returns the term in which a rule with this trigger may act.
    pub const fn term(self, trigger: &Trigger) -> Option<Term> {
        match (self, trigger) {
            (Self::Leader(term), _) => Some(term),
            (Self::StandIn | Self::CutOff, Trigger::Incidents(_)) => {
                Some(Term { token: None, until: BootTime(u64::MAX) })
            }
            _ => None,
        }
    }
}

impl ActionRule {
    /// Returns whether the rule sends messages, which go on while the monitor is behind schedule.
    pub(crate) fn notifies(&self) -> bool {
        self.trigger != Trigger::Verdicts || self.action.webhook().is_some()
    }

    /// Returns whether several monitors may send its messages, which the receiver matches by their
    /// incident. A failover stays with one monitor.
    pub(crate) fn may_repeat(&self) -> bool {
        !self.dry_run && self.is_pager()
    }

    /// Returns whether the rule must wait. Whoever holds the restarts still wants the pages.
    pub(crate) fn is_stopped_by(&self, is_held: bool) -> bool {
        is_held && !self.is_pager()
    }

    /// Returns whether the rule reports critical incidents.
    pub(crate) fn pages(&self) -> bool {
        !self.dry_run
            && matches!(&self.trigger, Trigger::Incidents(severities) if severities.contains(&Severity::Critical))
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_live::leadership::Leadership;

    use super::*;
    use crate::{Action, Webhook};

    #[test]
    fn webhook_for_verdicts_gets_late_verdicts_but_no_stale_ones() {
        let webhook = Action::Webhook(Webhook {
            urls: Vec::new(),
            client: heartprobe_http::HttpClient::default(),
            secrets: Vec::new(),
            headers: Vec::new(),
            body: None,
            format: None,
            timeout: std::time::Duration::ZERO,
        });
        let pager = ActionRule::pager("pager");
        let [webhook, command] = [webhook, pager.action.clone()]
            .map(|action| ActionRule::sample("rule", Trigger::Verdicts, action));
        let allowed = |reasons: &[Unfit]| {
            let fitness = Fitness::new(reasons.is_empty(), reasons);
            [&pager, &webhook, &command].map(|rule| fitness.allows(rule))
        };
        assert_eq!(allowed(&[]), [true; 3]);
        assert_eq!(allowed(&[Unfit::BehindSchedule]), [true, true, false]);
        for reason in [Unfit::LinkDown, Unfit::ReceiveOverflow, Unfit::Stalled] {
            assert_eq!(allowed(&[reason]), [true, false, false]);
            assert_eq!(allowed(&[reason, Unfit::BehindSchedule]), [true, false, false]);
        }
    }

    #[test]
    fn only_incidents_are_reported_without_a_leader_or_a_majority() {
        let term = Leadership::alone().term(BootTime(0));
        let may_act = |term, stands_in, hears_majority| {
            let mandate = Mandate::new(term, stands_in, hears_majority);
            [Trigger::Verdicts, Trigger::Incidents(Vec::new())]
                .map(|trigger| mandate.term(&trigger).is_some())
        };
        assert_eq!(may_act(term, false, true), [true, true]);
        assert_eq!(may_act(term, false, false), [false, true]);
        assert_eq!(may_act(None, true, true), [false, true]);
        assert_eq!(may_act(None, false, true), [false, false]);
        assert_eq!(may_act(None, false, false), [false, false]);
    }
}
