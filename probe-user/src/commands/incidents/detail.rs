//! `heartprobe incidents ID`: one incident, as its page shows it.

use std::fmt;

use heartprobe_incidents::{
    Reference,
    text::{hosts, number, subject},
};
use heartprobe_values::table::{Alignment, write_table};
use heartprobe_web::api::incidents::{IncidentDetail, IncidentMember};
use jiff::ZonedDateTime;

use super::{local, notified, open_silence, period, summary};

/// How many members are listed, so that the first step stays on the screen.
const LISTED: usize = 20;

/// Returns the facts, the timeline and the members of an incident. Times are in the zone of `now`.
pub(super) fn text(incident: &IncidentDetail, now: &ZonedDateTime) -> String {
    let report = &incident.report;
    let text = fmt::from_fn(|f| {
        let summary = summary::in_zone(report, now.time_zone());
        writeln!(f, "{} {summary}\n", report.severity.name())?;
        write_table(f, &facts(incident, now), Alignment::Left)?;
        writeln!(f)?;
        write_table(f, &timeline(incident, now), Alignment::Left)?;
        if incident.members.is_empty() {
            return Ok(());
        }
        let head = ["state now", "host", "why"].map(str::to_owned);
        let members = incident.members.iter().take(LISTED).map(member);
        let rows: Vec<_> = [head].into_iter().chain(members).collect();
        writeln!(f)?;
        write_table(f, &rows, Alignment::Left)?;
        let known = incident.members.len();
        match known.max(report.peak as usize) - known.min(LISTED) {
            0 => Ok(()),
            more => writeln!(f, "and {} more", number(more as u32)),
        }
    });
    text.to_string()
}

fn facts(incident: &IncidentDetail, now: &ZonedDateTime) -> Vec<[String; 2]> {
    let report = &incident.report;
    let evidence = &incident.report.evidence;
    let references = |all: &[Reference]| {
        let all =
            all.iter().map(|one| format!("{} ({})", subject(&one.scope, one.ambiguous), one.id));
        Some(all.collect::<Vec<_>>().join(", "))
    };
    let parent = evidence.parent.as_ref().map(|parent| {
        let behind = hosts(evidence.behind);
        format!("{}/{}, with {behind} behind it", parent.group, parent.target)
    });
    let elsewhere = evidence.elsewhere.filter(|&[_, all]| all > 0);
    let elsewhere = elsewhere.map(|[some, all]| {
        format!("{} of {} had the same symptom when it opened", number(some), hosts(all))
    });
    let labels = report.labels.iter();
    let labels: Vec<_> = labels.map(|(name, value)| format!("{name}={value}")).collect();
    let affected = format!("{} now, {} at most", number(report.affected), number(report.peak));
    let facts = [
        ("state", open_silence(report).map(ToString::to_string)),
        ("first step", incident.first_step.clone()),
        (
            "tried",
            report
                .tried
                .as_ref()
                .map(|tried| tried.sentence(|time| local(time, now).strftime("%R").to_string())),
        ),
        ("id", Some(report.id.clone())),
        ("scope", Some(report.scope.clone())),
        ("kind", Some(report.kind.name().to_owned())),
        (
            "rule",
            (!report.reason.is_empty()).then(|| format!("{}: {}", report.rule, report.reason)),
        ),
        ("when", Some(period(report, now))),
        ("notified", notified(report, now)),
        ("affected", (report.peak > 1 && !report.is_of_restarts()).then_some(affected)),
        ("dead parent", parent),
        ("trace", evidence.path.clone()),
        ("elsewhere", elsewhere),
        ("follows", references(&report.follows)),
        ("continued as", references(&report.successors)),
        ("shared labels", Some(labels.join(", "))),
        ("page", Some(report.url.clone())),
    ];
    let known = facts.into_iter().filter_map(|(name, value)| {
        Some([name.to_owned(), value.filter(|value| !value.is_empty())?])
    });
    known.collect()
}

fn timeline(incident: &IncidentDetail, now: &ZonedDateTime) -> Vec<[String; 2]> {
    let report = &incident.report;
    let milestones = incident.timeline.iter().enumerate().map(|(at, milestone)| {
        // The end of an outage leaves out the hosts that stay down.
        let is_past_end = report.until.as_ref().is_some_and(|until| *until < milestone.time);
        let is_moved = report.continued || is_past_end && !report.successors.is_empty();
        let event = match (at, milestone.affected) {
            (_, 0) if milestone.withdrawn || report.has_withdrawn() => {
                "none affected; hosts were removed or are in maintenance".to_owned()
            }
            (_, 0) if is_moved => "continued in another incident".to_owned(),
            (_, 0) if report.is_now_usual() => "the new delay now counts as usual".to_owned(),
            (_, 0) if report.ending.is_some() => "recovery noticed".to_owned(),
            (_, 0) => "recovered".to_owned(),
            (_, count) if report.is_of_restarts() => format!("{} restarted", number(count)),
            (0, affected) => format!("opened: {} affected", number(affected)),
            (_, affected) => format!("{} affected", number(affected)),
        };
        (&milestone.time, event)
    });
    let [is_noticed, _] = report.are_only_noticed();
    let first = if is_noticed { "noticed" } else { "first symptom" };
    let silence = report.silenced.as_ref().or(incident.ended_silence.as_ref());
    let silence_end = silence.and_then(|silence| silence.until.as_ref());
    let events = [(&report.since, first.to_owned())]
        .into_iter()
        .chain(silence.map(|silence| (&silence.since, silence.to_string())))
        .chain(silence_end.map(|time| (time, "the silence was ended".to_owned())))
        .chain(milestones)
        .chain(incident.actions.iter().map(|action| (&action.time, action.text.clone())))
        .chain(report.ended.iter().map(|time| (time, "closed".to_owned())));
    let mut events: Vec<_> = events.collect();
    // Times in this form sort as text.
    events.sort_by_key(|&(time, _)| time);
    events
        .into_iter()
        .map(|(time, event)| [local(time, now).strftime("%F %T").to_string(), event])
        .collect()
}

fn member(member: &IncidentMember) -> [String; 3] {
    let state = match member.state {
        _ if member.behind => "down",
        Some(state) => state.name(),
        None => "removed",
    };
    [
        state.to_owned(),
        format!("{}/{}", member.id.group, member.id.target),
        member.cause.clone().unwrap_or_default(),
    ]
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::incident;
    use jiff::tz::{TimeZone, offset};
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn incident_is_shown_with_its_first_step_timeline_and_hosts() {
        let incident = IncidentDetail {
            serving: Vec::new(),
            silences: Vec::new(),
            ended_silence: None,
            report: (&incident("a1")).into(),
            members: from_value(json!([
                {"group": "switch", "target": "tor-r7", "state": "dead", "behind": false, "cause": "3 missed in a row"},
                {"group": "web", "target": "web-1", "state": "unknown", "behind": true, "cause": "behind tor-r7, which is dead"},
            ]))
            .unwrap(),
            timeline: from_value(json!([{"time": "2026-12-23T04:26:41Z", "affected": 80}])).unwrap(),
            actions: from_value(json!([{
                "time": "2026-12-23T04:26:40.500Z", "rule": "drain", "method": "drain", "step": "started", "hosts": 1,
                "text": "web-1: drained by rule drain",
            }]))
            .unwrap(),
            selector: Vec::new(),
            first_step: Some("Check tor-r7.".into()),
        };
        let now = "2026-12-23T12:00:00Z".parse::<jiff::Timestamp>().unwrap();
        assert_eq!(
            text(&incident, &now.to_zoned_datetime(TimeZone::fixed(offset(1)))),
            r#"critical rack=r7: 80 of 81 hosts down since 05:26 +01, behind tor-r7

first step     Check tor-r7.
id             a1
scope          rack=r7
kind           down
when           since 05:26
affected       80 now, 80 at most
elsewhere      0 of 900 hosts had the same symptom when it opened
shared labels  kind=edge, rack=r7, site=fra "1"
page           http://mon-1:9862/incidents/a1

2026-12-23 05:26:40  first symptom
2026-12-23 05:26:40  web-1: drained by rule drain
2026-12-23 05:26:41  opened: 80 affected

state now  host           why
dead       switch/tor-r7  3 missed in a row
down       web/web-1      behind tor-r7, which is dead
and 78 more
"#
        );
    }
}
