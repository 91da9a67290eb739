//! A monitor's state with a little of everything, for tests.

#![expect(clippy::unwrap_used, reason = "a helper of tests")]

use std::{num::NonZeroU16, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Detail, Fleet, Group, Index, Name, Service, Target};
use heartprobe_metrics::{EngineReason, InterfaceEngine, MonitorMetrics, Receive, Transmit};
use heartprobe_rows::{received::ReceiveCounters, table::Table, targets::Opinion};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    session::SessionPolicy,
    verdict::{Outcome, Policy, State},
};
use probe_common::{
    beat::BeatFate,
    index::{ClassIndex, ServiceIndex, TargetIndex},
    maps::Fate,
    ports::Ports,
    row::Row,
    wire::Message,
};

use crate::{
    exposition::{Exporter, ScrapePart},
    snapshot::Live,
    verdicts::Verdict,
};

const LATE_AFTER: Duration = Duration::from_millis(250);

fn class(group: u32) -> Class {
    Class { group, late_after: LATE_AFTER, ..Class::default() }
}

fn group(name: &str, labels: &[(&str, &str)]) -> Group {
    let labels = labels.iter().map(|&(name, value)| (name.into(), value.into()));
    Group { name: name.into(), labels: labels.collect(), gone: false, min_up: None }
}

fn target(name: Option<&str>, address: Option<&str>, class: u16) -> Target {
    Target {
        name: name.map_or(Name::Address, |name| Name::Given(name.into())),
        address: address.map(|at| at.parse().unwrap()),
        class: ClassIndex(class),
        ..Target::default()
    }
}

fn service(target: u32, name: &str, identity: [u64; 2]) -> Service {
    Service::new(
        TargetIndex(target),
        name.into(),
        identity,
        SessionPolicy { timeout: 0, interval: 0, critical_after: 2 },
    )
}

/// Records a pong of the last ping.
fn pong(row: &Row, rtt: Duration) {
    let late = rtt > LATE_AFTER;
    assert!(row.record(row.sent(), rtt.as_nanos() as u32, late, 4_000 << 16 | 0xffff, 7));
}

/// Three of four beats of the first service arrive, from its second sender; the other service is dead.
fn beat(live: &Live) {
    let [first, _, third] = [0, 1, 2].map(ServiceIndex);
    let row = live.observed.sessions.row(live.observed.table.rows(), first);
    row.assign_service([11, 1]);
    row.open_session(&Message::beat(11, 1, 1, 9, 0), 1);
    for seq in [2, 4] {
        row.record_beat(&Message::beat(11, 1, seq, 9, 0), 1);
    }
    live.observed.sessions.set_lost(first, 1);
    live.observed.sessions.count_restart(first);
    let verdicts = &live.published.service_verdicts;
    verdicts.set(first, Verdict::new(State::Up, &Cause::Beats, Moment(0)));
    verdicts.set(third, Verdict::new(State::Dead, &Cause::SessionEnded, Moment(0)));
}

/// Makes one target good, one late and one dead.
fn judge(live: &Live, metrics: &MonitorMetrics) {
    let judge = |number, outcome| {
        let target = TargetIndex(number);
        let before = live.observed.target_states.get(target);
        let after = before.after(outcome, Policy::default());
        let opinion = Opinion { state: after.state, beats: (number == 0).then_some(true) };
        live.observed.target_states.set(target, after, opinion);
        if after.state != before.state {
            let verdict = Verdict::new(after.state, &Cause::Missed(after.missed), Moment(0));
            live.published.verdicts.set(target, verdict);
            metrics.count_change(if number == 4 { 2 } else { 0 }, after.state);
        }
        match outcome {
            Outcome::Late => live.observed.target_states.count_late(target),
            Outcome::Missed => metrics.count_missed(2, before.state),
            _ => {}
        }
    };
    for (number, outcome) in [
        (0, Outcome::Good),
        (1, Outcome::Late),
        (1, Outcome::Late),
        (4, Outcome::Missed),
        (4, Outcome::Missed),
        (4, Outcome::Missed),
    ] {
        judge(number, outcome);
    }
}

/// Returns an exporter with three groups, one of them removed, with names that need escaping, a removed target, and one that
/// never answered.
pub fn sample() -> Exporter {
    let mut gone = group("old", &[]);
    gone.gone = true;
    let fleet = Fleet {
        version: 1,
        detail: Detail::All,
        groups: vec![
            group("web", &[("dc", "ams"), ("rack", "a\\b \"c\"\nd")]),
            gone,
            group("größe \"<x>\"", &[]),
        ],
        classes: vec![class(0), class(2)],
        labels: vec![[("slot".into(), "7\"".into())].into()].into(),
        targets: vec![
            Some(target(Some("web-1.example.org"), Some("192.0.2.10:4862"), 0)),
            Some(target(None, Some("192.0.2.11:4862"), 0)),
            None,
            Some(Target { labels: 1, ..target(None, Some("[2001:db8::7]:9000"), 0) }),
            Some(target(Some("a\"b\\c\nd"), None, 1)),
        ]
        .into(),
        services: vec![
            Some(service(0, "post\"gres", [11, 1])),
            None,
            Some(service(4, "backup", [44, 2])),
        ],
        index: Index::default(),
        part: None,
        ..Fleet::default()
    };
    let live = Live::new(Arc::new(Table::in_memory(11).unwrap()), 8, 4);
    let ports =
        Ports { first: [40_000, 50_000].map(NonZeroU16::new), paths: 4, probers: 1, beats: None };
    live.ports.set(ports).unwrap();
    for ping in 0..80 {
        if ping % 4 == 2 && ping >= 20 {
            live.observed.paths.record_miss(TargetIndex(3), ping % 4);
        } else {
            live.observed.paths.record_answer(TargetIndex(3), ping % 4);
        }
    }
    let metrics = MonitorMetrics::new();
    metrics.set_groups(&fleet.groups);
    live.fleet.store(Arc::new(fleet));

    let rows = live.observed.table.rows();
    for (number, rtts) in
        [(0, &[120_000, 95_123][..]), (1, &[300_000_000, 301_000_000]), (3, &[1_000_000_007])]
    {
        for &rtt in rtts {
            rows[number].open();
            live.observed.target_states.count_ping(TargetIndex(number as u32));
            pong(&rows[number], Duration::from_nanos(rtt));
        }
    }
    rows[4].open();
    live.observed.target_states.count_ping(TargetIndex(4));
    judge(&live, &metrics);
    beat(&live);

    let sockets = ReceiveCounters::default();
    sockets.count_beat(BeatFate::Ok);
    sockets.count_beat(BeatFate::Stranger);
    sockets.count(Fate::Ok);
    sockets.count(Fate::Malformed);
    sockets.observe(0, 95_123);
    let kernel = ReceiveCounters::default();
    kernel.count(Fate::Ok);
    kernel.count(Fate::Late);
    kernel.observe(0, 20_000);
    kernel.observe(0, 2_000_000_001);
    metrics.set_engines(vec![
        InterfaceEngine {
            interface: "eth0".to_owned(),
            transmit: Transmit::Socket,
            transmit_reason: EngineReason::LowRate,
            receive: Receive::XdpGeneric,
            receive_reason: EngineReason::Configured,
            receive_obstacle: None,
        },
        InterfaceEngine::loopback(),
    ]);
    Exporter {
        live: Arc::new(live),
        metrics: Arc::new(metrics),
        sources: vec![Arc::new(sockets), Arc::new(kernel)],
    }
}

/// Returns the whole text of `exporter`.
pub fn text(exporter: &Exporter) -> String {
    text_of(exporter, ScrapePart::All)
}

/// Returns the text of one part.
pub fn text_of(exporter: &Exporter, part: ScrapePart) -> String {
    let mut text = Vec::new();
    exporter.write(&mut text, part).unwrap();
    String::from_utf8(text).unwrap()
}

/// Returns the text without values that differ from scrape to scrape: the ages of a beat and an outage.
pub fn without_ages(text: &str) -> String {
    let is_age = |line: &&str| {
        line.starts_with("heartprobe_service_beat_age_seconds{")
            || line.starts_with("heartprobe_target_down_seconds{")
    };
    assert_eq!(text.lines().filter(is_age).count(), 2);
    let others: Vec<_> = text.lines().filter(|line| !is_age(line)).collect();
    others.join("\n")
}

/// Returns an open incident of a rack.
pub fn incident(id: &str) -> heartprobe_incident_types::Incident {
    let incident = serde_json::json!({
        "headline": {
            "id": id, "kind": "down", "service": null, "scope": {"labels": [["rack", "r7"]]}, "severity": "critical",
            "since": 1_798_000_000_000_u64, "since_text": "04:26 UTC", "opened": 1_798_000_001_000_u64, "total": 81,
            "cause": "behind tor-r7", "labels": {"rack": "r7", "site": "fra \"1\"", "kind": "edge"},
            "url": format!("http://mon-1:9862/incidents/{id}"), "ended": null,
        },
        "summary": "rack=r7: 80 of 81 hosts down since 04:26 UTC, behind tor-r7", "affected": 80, "peak": 80, "recovered": null,
        "withdrawn": 0, "groups": ["web"], "values": {"rack": ["r7"]}, "members": [{"group": "web", "target": "web-1.example.org"}],
        "timeline": [{"time": 1_798_000_001_000_u64, "affected": 80}],
        "evidence": {"elsewhere": [0, 900], "parent": null, "behind": 0, "path": null}, "follows": [], "successors": [],
    });
    serde_json::from_value(incident).expect("the format of the archive")
}
