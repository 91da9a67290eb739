//! What a command with `groups` gets when its hosts pass from the incident `a` to `b`.

use std::time::Duration;

use heartprobe_incidents::{IncidentKind, IncidentScope, Lack, Rule};
use heartprobe_live::{incidents::IncidentBoard, testing::incident};

use super::*;
use crate::decision::notices::Notices;

type Change = fn(&mut Incident, &mut Incident);

/// Returns the messages after the handover, and those after the end of `b`.
fn messages(change: Change) -> [String; 2] {
    let mut rule = ActionRule::pager("failover");
    rule.scope.groups = vec!["web".into()];
    let [mut first, mut next] =
        ["a", "b"].map(|id| Incident { affected: 1, peak: 1, ..incident(id) });
    change(&mut first, &mut next);
    let mut notices = Notices::default();
    let mut orders = Orders::new(8, true);
    let mut now = Moment(0);
    let mut show = |open: Option<&Incident>, ended: Option<&Incident>| {
        // A new board has forgotten the incidents that ended earlier.
        let board = IncidentBoard::default();
        let fleet = Fleet::default();
        let ended = ended.cloned().map(|mut incident| {
            incident.affected = 0;
            incident.recovered = Some(1);
            incident.headline.ended = Some(1);
            Arc::new(incident)
        });
        board.publish(Vec::from_iter(open.cloned().map(Arc::new)), Vec::from_iter(ended));
        let incidents = board.current();
        let mut texts = Vec::new();
        for _ in 0..200 {
            now = now + Duration::from_secs(1);
            notices.handovers.follow(&rule, &Severity::ALL, &incidents, &orders, &fleet, now);
            for notice in notices.due(&rule, &Severity::ALL, &incidents, &orders, now) {
                texts.push(format!(
                    "{} {} {}",
                    notice.action.name(),
                    notice.target,
                    notice.to.name()
                ));
                orders.add(notice, now);
            }
        }
        texts.join(", ")
    };
    assert!(show(Some(&first), None).starts_with("start a"));
    first.affected = 1;
    assert_eq!(show(Some(&first), None), "");
    first.successors.push(next.headline.reference());
    [show(Some(&next), Some(&first)), show(None, Some(&next))]
}

fn make_short(incident: &mut Incident, lack: Lack) {
    let headline = &mut incident.headline;
    headline.scope = IncidentScope::label("group", "*");
    headline.rule = Rule::MinUp;
    headline.total = 0;
    headline.facts.lack = Some(lack);
}

#[test]
fn same_failure_gets_one_start_and_one_end() {
    let changes: [Change; 5] = [
        |_, _| {},
        |_, next| next.headline.kind = IncidentKind::Service,
        |first, _| first.headline.kind = IncidentKind::Unwatched,
        |first, next| {
            first.affected = 900;
            first.peak = 900;
            next.headline.rule = Rule::StillDown;
        },
        |first, next| {
            make_short(first, Lack::TooFew);
            make_short(next, Lack::TooFew);
        },
    ];
    for change in changes {
        assert_eq!(messages(change), ["", "end a up"]);
    }
}

#[test]
fn news_starts_the_command_again_but_does_not_end_it() {
    let changes: [Change; 6] = [
        |_, next| next.members[0].target = "web-2".into(),
        |_, next| next.peak = 900,
        |first, _| first.headline.severity = Severity::Warning,
        |first, _| first.headline.kind = IncidentKind::Loss,
        |first, _| first.headline.pattern = heartprobe_incidents::Pattern::NeverAnswered,
        |first, next| {
            make_short(first, Lack::TooFew);
            make_short(next, Lack::NoneWorking);
        },
    ];
    for change in changes {
        assert_eq!(messages(change), ["start b dead", "end a up, end b up"]);
    }
}

#[test]
fn hosts_of_other_groups_do_not_delay_the_end() {
    let change: Change = |first, next| (first.eased, next.groups) = (Some(1), ["db".into()].into());
    assert_eq!(messages(change), ["end a up", ""]);
}

#[test]
fn removal_from_the_successor_is_no_recovery() {
    assert_eq!(messages(|_, next| next.withdrawn = 1), ["", "end a unknown"]);
}
