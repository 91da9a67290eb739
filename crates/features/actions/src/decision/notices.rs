//! Decides which messages a rule with `trigger: incidents` sends. They become orders, so they are retried, saved and replicated like
//! those about hosts.
//!
//! A monitor that was cut off or paused listens to the others for 3 s before it sends a message
//! about an incident. It sends no start or update for an incident that has ended meanwhile, and
//! lists the incidents that it missed.

use std::{
    collections::{HashMap, HashSet},
    time::{Duration, SystemTime},
};

use heartprobe_incidents::{Incident, IncidentKind, Severity};
use heartprobe_live::{
    incidents::{Incidents, report::IncidentReport},
    snapshot::Live,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use super::{
    compat::next_report,
    handover::Handovers,
    incident_orders::{UNKNOWN, subject},
};
use crate::{
    ActionEvent, ActionPhase, ActionRule, MessageFormat, Orders, board::ActionBoard,
    orders::event::IncidentNotice,
};

/// How long the size of an incident must be steady before it is reported: when it has doubled, and when it has halved. An outage
/// that recovers within the latter sends only its end.
const GROWN: Duration = Duration::from_secs(5);
const SHRUNK: Duration = Duration::from_mins(1);

/// An incident that never stops changing is reported after this time.
const MAX_WAIT: Duration = Duration::from_mins(2);

/// Followers can open one incident twice. They agree on one of the two within this time.
const RACE: Duration = Duration::from_secs(2);

/// Returns the order for a message about an incident.
pub fn incident_event(
    rule: &str,
    action: ActionPhase,
    mut report: IncidentReport,
    update: bool,
) -> ActionEvent {
    // The rule was removed, the monitor has lost the incident, or a silence ends its alert.
    if action == ActionPhase::End && report.until.is_none() {
        report.summary += "; no longer reported here, although no recovery was seen";
    }
    let state = match report.kind {
        _ if action == ActionPhase::End && !report.has_recovered() => State::Unknown,
        _ if action == ActionPhase::End || report.is_of_restarts() => State::Up,
        IncidentKind::Down
        | IncidentKind::Job
        | IncidentKind::Partition
        | IncidentKind::Cluster => State::Dead,
        IncidentKind::Zombie | IncidentKind::Service => State::Zombie,
        IncidentKind::Slow => State::Overloaded,
        IncidentKind::Loss
        | IncidentKind::Mtu
        | IncidentKind::Flapping
        | IncidentKind::Disputed
        | IncidentKind::Certificate => State::Critical,
        IncidentKind::Unwatched | IncidentKind::Unknown => State::Unknown,
    };
    let event = ActionEvent::new(rule, action, &subject(&report.id), SystemTime::now());
    ActionEvent {
        labels: report.labels.clone(),
        to: state.into(),
        cause: report.summary.clone(),
        explanation: None,
        facts: None,
        since: report.since.clone(),
        incident: Some(Box::new(IncidentNotice { report, update, output: None })),
        ..event
    }
}

/// Returns the only message that a rule sends about a silence, unless it has been sent.
///
/// A command or a webhook without a format gets none, because any `start` may page or fail over.
fn silence_notice(rule: &ActionRule, incident: &Incident, orders: &Orders) -> Option<ActionEvent> {
    let subject = subject(&incident.headline.id);
    let newest = orders.newest(&subject).filter(|event| event.action == ActionPhase::Start)?;
    let format = rule.action.format()?;
    let mut report = next_report(incident, orders);
    if *format == MessageFormat::Alertmanager {
        // Its alerts cannot be acknowledged.
        if let Some(silence) = &report.silenced {
            report.summary = format!("{}; {silence}", report.summary);
        }
        return Some(incident_event(&rule.name, ActionPhase::End, report, false));
    }
    let is_told = newest.incident.as_ref()?.report.silenced.is_some();
    let is_due = report.silenced.is_some() && !is_told && !orders.is_unheard(&subject);
    is_due.then(|| incident_event(&rule.name, ActionPhase::Start, report, true))
}

/// Adds the output of the failed run to a message about an open incident.
pub fn add_output(event: &mut ActionEvent, live: &Live) {
    let incidents = live.incidents.current();
    if event.action == ActionPhase::Start
        && let Some(notice) = &mut event.incident
        && notice.silence().is_none()
        && let Some(incident) = incidents.find(&notice.report.id)
    {
        let extensions = live.extensions.all();
        notice.output =
            extensions.iter().find_map(|extension| extension.output(&incident.headline));
    }
}

/// Adds to a message what has been tried for the hosts of its incident.
pub fn add_tried(event: &mut ActionEvent, live: &Live) {
    let incidents = live.incidents.current();
    if let Some(notice) = &mut event.incident
        && notice.report.tried.is_none()
        && let Some(incident) = incidents.find(&notice.report.id)
    {
        ActionBoard::of(live).add_tried_to_page(&mut notice.report, incident, &live.incidents);
        event.cause.clone_from(&notice.report.summary);
    }
}

/// A rule's observations of the incidents that it may report.
#[derive(Debug, Default)]
pub struct Notices {
    pub handovers: Handovers,
    open: HashMap<String, Watch>,
    /// Since when reported incidents have been unknown.
    unknown: HashMap<String, Moment>,
}

#[derive(Debug)]
struct Watch {
    first_seen: Moment,
    affected: u32,
    changed: Moment,
    /// Since when the incident's size has differed enough from the last message for an update.
    differs: Option<Moment>,
    is_muted: bool,
    /// How many of the incident's reasons are already known.
    reasons: Option<u32>,
}

impl Notices {
    /// Notes that the incidents may be out of date at `now`, so that their figures have to be steady again before an update.
    pub fn interrupt(&mut self, now: Moment) {
        for watch in self.open.values_mut() {
            watch.changed = now;
            watch.differs = None;
        }
        self.unknown.clear();
    }

    /// Returns whether an incident stays open only to see whether the recovery lasts.
    pub fn is_recovering(&self, id: &str) -> bool {
        let affected = self.open.get(id).map(|watch| watch.affected);
        affected.max(self.handovers.affected(id)) == Some(0)
    }

    /// Returns whether somebody has silenced an open incident.
    pub fn is_muted(&self, id: &str) -> bool {
        self.open.get(id).is_some_and(|watch| watch.is_muted)
    }

    /// Returns the messages that are due at `now`, given the `orders` so far.
    pub fn due(
        &mut self,
        rule: &ActionRule,
        severities: &[Severity],
        incidents: &Incidents,
        orders: &Orders,
        now: Moment,
    ) -> Vec<ActionEvent> {
        let has_passed =
            |since: Moment, time: Duration| u128::from(now.since(since)) >= time.as_nanos();
        let takes_updates = rule.action.format().is_none_or(MessageFormat::takes_updates);
        let mut watches = std::mem::take(&mut self.open);
        let mut due = Vec::new();
        let mut racing = HashSet::new();
        for incident in incidents.open.iter().filter(|incident| rule.covers(severities, incident)) {
            let id = &incident.headline.id;
            let affected = incident.affected;
            let mut watch = watches.remove(id).unwrap_or(Watch {
                first_seen: now,
                affected,
                changed: now,
                differs: None,
                is_muted: false,
                reasons: incident.reasons,
            });
            let has_new_reason = watch.reasons.is_some() && incident.reasons > watch.reasons;
            watch.reasons = incident.reasons;
            if std::mem::replace(&mut watch.affected, affected) != affected {
                watch.changed = now;
            }
            let subject = subject(id);
            let wait = rule.wait.max(RACE * u32::from(incident.headline.is_of_follower));
            if incident.is_muted() {
                due.extend(silence_notice(rule, incident, orders));
                self.open.insert(id.clone(), Watch { is_muted: true, ..watch });
                continue;
            }
            let update = match orders.newest(&subject) {
                None if affected == 0 || self.handovers.continued().contains_key(id) => None,
                None if has_passed(watch.first_seen, wait) => Some(false),
                None => {
                    if rule.wait.is_zero() {
                        racing.insert(incident.headline.scope_text());
                    }
                    None
                }
                Some(_) if orders.is_owed(&subject) => (affected > 0).then_some(false),
                Some(ActionEvent { action: ActionPhase::Start, .. })
                    if has_new_reason && takes_updates =>
                {
                    Some(!orders.is_unheard(&subject))
                }
                Some(ActionEvent { action: ActionPhase::Start, incident: Some(told), .. }) => {
                    let has_relapsed = rule.reports_relapse(told.report.relapses, incident);
                    let told = told.report.affected;
                    let steady = if affected > told || has_relapsed { GROWN } else { SHRUNK };
                    let differs = has_relapsed || rule.needs_update(told, incident);
                    watch.differs = differs.then(|| watch.differs.unwrap_or(now));
                    watch
                        .differs
                        .filter(|&since| {
                            has_passed(watch.changed, steady) || has_passed(since, MAX_WAIT)
                        })
                        // To a receiver that refused the start, the incident is new.
                        .map(|_| !orders.is_unheard(&subject))
                        .filter(|&is_update| takes_updates || !is_update)
                }
                Some(_) => None,
            };
            due.extend(update.map(|update| {
                incident_event(
                    &rule.name,
                    ActionPhase::Start,
                    next_report(incident, orders),
                    update,
                )
            }));
            self.open.insert(id.clone(), watch);
        }
        due.extend(self.ends(rule, incidents, orders, &racing, now));
        due
    }

    /// Returns the ends that are due. `racing` has the scopes whose first message is about to go.
    fn ends(
        &mut self,
        rule: &ActionRule,
        incidents: &Incidents,
        orders: &Orders,
        racing: &HashSet<String>,
        now: Moment,
    ) -> Vec<ActionEvent> {
        let unknown = std::mem::take(&mut self.unknown);
        let mut due = Vec::new();
        for told in orders.started().filter_map(|event| event.incident.as_deref()) {
            let id = &told.report.id;
            match self.handovers.find(incidents, id) {
                _ if self.handovers.affected(id).is_some() => {}
                Some(incident) if incident.headline.ended.is_none() => {}
                // The page for the hosts that are still down goes first. Twins share their scope.
                Some(ended)
                    if ended
                        .successors
                        .iter()
                        .any(|successor| racing.contains(&successor.scope)) => {}
                Some(ended) => due.push(incident_event(
                    &rule.name,
                    ActionPhase::End,
                    self.handovers.conclude(next_report(ended, orders)),
                    false,
                )),
                None => match unknown.get(id).copied().unwrap_or(now) {
                    since if now >= since + UNKNOWN => due.push(incident_event(
                        &rule.name,
                        ActionPhase::End,
                        told.report.clone(),
                        false,
                    )),
                    since => drop(self.unknown.insert(id.clone(), since)),
                },
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_live::{incidents::IncidentBoard, testing::incident};

    use super::*;
    use crate::{Action, Webhook};

    struct Trial {
        rule: ActionRule,
        board: IncidentBoard,
        notices: Notices,
        orders: Orders,
        second: u64,
    }

    impl Trial {
        fn new() -> Self {
            let rule = ActionRule::pager("tell");
            Self {
                rule,
                board: IncidentBoard::default(),
                notices: Notices::default(),
                orders: Orders::new(8, true),
                second: 0,
            }
        }

        /// Shows the incident with so many hosts.
        fn show(&self, affected: u32) {
            self.board.publish(vec![Incident { affected, ..incident("a") }.into()], Vec::new());
        }

        /// Returns the messages of the next seconds.
        fn run(&mut self, seconds: u64) -> Vec<String> {
            let mut messages = Vec::new();
            for _ in 0..seconds {
                self.second += 1;
                let now = Moment(self.second * 1_000_000_000);
                for event in self.notices.due(
                    &self.rule,
                    &[Severity::Critical],
                    &self.board.current(),
                    &self.orders,
                    now,
                ) {
                    let notice = event.incident.as_ref().unwrap();
                    messages.push(format!(
                        "{} {}",
                        if notice.update { "update" } else { event.action.name() },
                        notice.report.affected
                    ));
                    self.orders.add(event, now);
                }
            }
            messages
        }
    }

    #[test]
    fn each_further_reason_sends_an_update() {
        let mut trial = Trial::new();
        for (reasons, expected) in [(1, "start 1"), (2, "update 1"), (0, ""), (1, "update 1")] {
            let shown = Incident { affected: 1, reasons: Some(reasons), ..incident("a") };
            trial.board.publish(vec![shown.into()], Vec::new());
            assert_eq!(trial.run(100).join(", "), expected);
        }
    }

    #[test]
    fn incident_is_reported_when_it_opens_doubles_halves_and_ends() {
        let mut trial = Trial::new();
        for (affected, seconds, expected) in [
            (20, 5, "start 20"),
            (39, 300, ""),
            (80, 10, "update 80"),
            (30, 30, ""),
            (0, 300, ""),
            (40, 70, "update 40"),
        ] {
            trial.show(affected);
            assert_eq!(trial.run(seconds).join(", "), expected);
        }
        let mut ended = Incident { affected: 0, ..incident("a") };
        ended.headline.ended = Some(1);
        trial.board.publish(Vec::new(), vec![ended.into()]);
        assert_eq!(trial.run(300), ["end 0"]);
    }

    #[test]
    fn chat_hears_of_the_first_relapse_and_a_command_of_none() {
        for (is_command, expected) in [(false, ["update 20", ""]), (true, ["", ""])] {
            let mut trial = Trial::new();
            if !is_command {
                trial.rule.action = Action::Webhook(Webhook {
                    urls: Vec::new(),
                    client: heartprobe_http::HttpClient::default(),
                    secrets: Vec::new(),
                    headers: Vec::new(),
                    body: None,
                    format: Some(MessageFormat::Slack),
                    timeout: Duration::ZERO,
                });
            }
            trial.show(20);
            trial.run(5);
            let messages = [1, 2].map(|repeats| {
                trial.show(0);
                trial.run(60);
                let relapsed = Incident { affected: 20, peak: 20, repeats, ..incident("a") };
                trial.board.publish(vec![relapsed.into()], Vec::new());
                trial.run(10).join(", ")
            });
            assert_eq!(messages, expected);
        }
    }

    #[test]
    fn update_follows_when_the_rest_of_the_scope_has_failed() {
        for (down_before, expected) in
            [(0, ["start 9", "", "update 12"]), (1, ["start 9", "update 11", ""])]
        {
            let mut trial = Trial::new();
            let messages = [9, 11, 12].map(|affected| {
                let mut incident = Incident { affected, ..incident("a") };
                incident.headline.total = 12;
                incident.headline.count = 9;
                incident.headline.scope = heartprobe_incidents::IncidentScope::Fleet;
                // That host is in a window.
                incident.headline.down = 9;
                incident.headline.add_total(9 + down_before, 12);
                trial.board.publish(vec![incident.into()], Vec::new());
                trial.run(10).join(", ")
            });
            assert_eq!(messages, expected);
        }
    }

    #[test]
    fn new_leader_neither_repeats_nor_ends_what_it_adopts_late() {
        let mut trial = Trial::new();
        trial.show(20);
        trial.run(1);
        (trial.board, trial.notices) = Default::default();
        assert!(trial.run(30).is_empty());
        trial.show(20);
        assert!(trial.run(300).is_empty());
        trial.board = IncidentBoard::default();
        assert_eq!(trial.run(70), ["end 20"]);
    }

    #[test]
    fn end_waits_for_the_page_of_a_followers_successor_but_not_for_the_rules_duration() {
        let messages = |wait| {
            let mut trial = Trial::new();
            trial.rule.wait = Duration::from_secs(wait);
            trial.show(20);
            trial.run(20);
            let mut ended = incident("a");
            let mut next = incident("b");
            ended.affected = 0;
            ended.headline.ended = Some(1);
            next.affected = 1;
            next.headline.is_of_follower = true;
            ended.successors.push(heartprobe_incidents::Reference {
                ambiguous: false,
                id: "twin-of-b".into(),
                scope: next.headline.scope_text(),
                kind: None,
            });
            trial.board.publish(vec![next.into()], vec![ended.into()]);
            [trial.run(2).join(", "), trial.run(20).join(", ")]
        };
        assert_eq!(messages(0), ["", "start 1, end 0"]);
        assert_eq!(messages(10), ["end 0", "start 1"]);
    }

    #[test]
    fn end_has_the_wave_of_its_start() {
        let mut trial = Trial::new();
        let mut second = incident("a");
        second.headline.wave = 1;
        assert_eq!(next_report(&second, &trial.orders).wave, 1);
        trial.show(20);
        trial.run(1);
        assert_eq!(next_report(&second, &trial.orders).wave, 0);
    }

    #[test]
    fn narrowed_command_ignores_faults_of_the_monitor() {
        let mut fault = incident("a");
        fault.headline.kind = IncidentKind::Unwatched;
        (fault.groups, fault.values) = Default::default();
        let runs = |narrow: fn(&mut ActionRule)| {
            let mut rule = ActionRule::pager("failover");
            narrow(&mut rule);
            rule.covers(&Severity::ALL, &fault)
        };
        assert!(runs(|_| {}));
        assert!(!runs(|rule| rule.scope.groups = vec!["web".into()]));
        assert!(!runs(|rule| rule.scope.labels = [("rack".into(), "r7".into())].into()));
    }

    #[test]
    fn group_that_lacks_only_services_starts_a_pager_but_no_second_failover() {
        let mut page = incident("a");
        page.groups = ["web".to_owned()].into();
        let mut failover = ActionRule::pager("failover");
        failover.scope.groups = vec!["web".into()];
        assert!(failover.covers(&Severity::ALL, &page));
        page.headline.facts.only_services = true;
        assert!(!failover.covers(&Severity::ALL, &page));
        assert!(ActionRule::pager("sms").covers(&Severity::ALL, &page));
    }

    #[test]
    fn group_that_scales_to_zero_starts_a_pager_but_no_failover() {
        use heartprobe_incidents::{Headline, IncidentScope, Lack, Rule};

        for (lack, group, commands) in [
            (Lack::NoneWorking, Some("web"), 1),
            (Lack::ScaledToZero, Some("web"), 0),
            (Lack::ScaledToZero, None, 1),
        ] {
            let mut trial = Trial::new();
            let mut page = incident("a");
            trial.rule.scope.groups.extend(group.map(Box::from));
            page.headline = Headline {
                scope: IncidentScope::Labels([("group".into(), "web".into())].into()),
                rule: Rule::NoneUp,
                total: 0,
                ..page.headline
            };
            page.headline.facts.lack = Some(lack);
            trial.board.publish(vec![page.into()], Vec::new());
            assert_eq!(trial.run(30).len(), commands);
        }
    }

    #[test]
    fn rule_selects_by_group_label_and_duration() {
        let with = |change: fn(&mut ActionRule)| {
            let mut trial = Trial::new();
            change(&mut trial.rule);
            trial.show(20);
            trial.run(30).len()
        };
        assert_eq!(with(|rule| rule.scope.groups = vec!["web".into()]), 1);
        assert_eq!(with(|rule| rule.scope.groups = vec!["db".into()]), 0);
        assert_eq!(with(|rule| rule.scope.labels = [("rack".into(), "r7".into())].into()), 1);
        assert_eq!(with(|rule| rule.scope.labels = [("rack".into(), "r8".into())].into()), 0);
        assert_eq!(with(|rule| rule.wait = Duration::from_mins(1)), 0);
    }
}
