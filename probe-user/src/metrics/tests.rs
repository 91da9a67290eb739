use std::{collections::HashMap, num::NonZeroU16, time::Duration};

use probe_common::{
    beat::BeatFate,
    index::{ClassIndex, ServiceIndex, TargetIndex},
    maps::Fate,
    ports::Ports,
    row::Row,
    wire::Message,
};

use super::*;
use crate::{
    core::{
        cause::Cause,
        session::SessionPolicy,
        time::Moment,
        verdict::{Outcome, Policy, State},
    },
    fleet::{Class, Detail, Fleet, Group, Index, Name, Service, Target},
    metrics::received::ReceiveCounters,
    state::{table::Table, targets::Opinion, verdicts::Verdict},
};

const LATE_AFTER: Duration = Duration::from_millis(250);

fn class(group: u32) -> Class {
    Class {
        group,
        late_after: LATE_AFTER,
        ..Class::default()
    }
}

fn group(name: &str, labels: &[(&str, &str)]) -> Group {
    let labels = labels
        .iter()
        .map(|&(name, value)| (name.into(), value.into()));
    Group {
        name: name.into(),
        labels: labels.collect(),
        gone: false,
    }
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
    Service {
        target: TargetIndex(target),
        name: name.into(),
        identity,
        policy: SessionPolicy {
            timeout: 0,
            interval: 0,
            critical_after: 2,
        },
    }
}

/// Records a pong of the last ping.
fn pong(row: &Row, rtt: Duration) {
    let late = rtt > LATE_AFTER;
    assert!(row.record(
        row.sent(),
        rtt.as_nanos() as u32,
        late,
        4_000 << 16 | 0xffff,
        7
    ));
}

/// Three of four beats of the first service arrive, from its second sender; the other service is dead.
fn beat(live: &Live) {
    let [first, _, third] = [0, 1, 2].map(ServiceIndex);
    let row = live.sessions.row(live.table.rows(), first);
    row.assign_service([11, 1]);
    row.open_session(&Message::beat(11, 1, 1, 9, 0), 1);
    for seq in [2, 4] {
        row.record_beat(&Message::beat(11, 1, seq, 9, 0), 1);
    }
    live.sessions.set_lost(first, 1);
    live.sessions.count_restart(first);
    let verdicts = &live.service_verdicts;
    verdicts.set(first, Verdict::new(State::Up, &Cause::Beats, Moment(0)));
    verdicts.set(
        third,
        Verdict::new(State::Dead, &Cause::SessionEnded, Moment(0)),
    );
}

/// Makes one target good, one late and one dead.
fn judge(live: &Live, metrics: &MonitorMetrics) {
    let judge = |number, outcome| {
        let target = TargetIndex(number);
        let before = live.target_states.get(target);
        let after = before.after(outcome, Policy::default());
        let opinion = Opinion {
            state: after.state,
            beats: (number == 0).then_some(true),
        };
        live.target_states.set(target, after, opinion);
        if after.state != before.state {
            let verdict = Verdict::new(after.state, &Cause::Missed(after.missed), Moment(0));
            live.verdicts.set(target, verdict);
            metrics.count_change(if number == 4 { 2 } else { 0 }, after.state);
        }
        match outcome {
            Outcome::Late => live.target_states.count_late(target),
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
        unread: Arc::default(),
        version: 1,
        detail: Detail::All,
        groups: vec![
            group("web", &[("dc", "ams"), ("rack", "a\\b \"c\"\nd")]),
            gone,
            group("größe \"<x>\"", &[]),
        ],
        classes: vec![class(0), class(2)],
        labels: vec![[("slot".into(), "7\"".into())].into()],
        targets: vec![
            Some(target(
                Some("web-1.example.org"),
                Some("192.0.2.10:4862"),
                0,
            )),
            Some(target(None, Some("192.0.2.11:4862"), 0)),
            None,
            Some(Target {
                labels: 1,
                ..target(None, Some("[2001:db8::7]:9000"), 0)
            }),
            Some(target(Some("a\"b\\c\nd"), None, 1)),
        ],
        services: vec![
            Some(service(0, "post\"gres", [11, 1])),
            None,
            Some(service(4, "backup", [44, 2])),
        ],
        index: Index::default(),
        part: None,
    };
    let live = Live::new(Arc::new(Table::in_memory(11).unwrap()), 8, 4);
    let ports = Ports {
        first: [40_000, 50_000].map(NonZeroU16::new),
        paths: 4,
        probers: 1,
        beats: None,
    };
    live.ports.set(ports).unwrap();
    for ping in 0..80 {
        if ping % 4 == 2 && ping >= 20 {
            live.paths.record_miss(TargetIndex(3), ping % 4);
        } else {
            live.paths.record_answer(TargetIndex(3), ping % 4);
        }
    }
    let metrics = MonitorMetrics::new();
    metrics.set_groups(&fleet.groups);
    live.fleet.store(Arc::new(fleet));

    let rows = live.table.rows();
    for (number, rtts) in [
        (0, &[120_000, 95_123][..]),
        (1, &[300_000_000, 301_000_000]),
        (3, &[1_000_000_007]),
    ] {
        for &rtt in rtts {
            rows[number].open();
            live.target_states.count_ping(TargetIndex(number as u32));
            pong(&rows[number], Duration::from_nanos(rtt));
        }
    }
    rows[4].open();
    live.target_states.count_ping(TargetIndex(4));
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
    let mut text = Vec::new();
    exporter.write(&mut text).unwrap();
    String::from_utf8(text).unwrap()
}

/// Returns the text without values that differ from scrape to scrape: the age of the last beat.
pub fn without_ages(text: &str) -> String {
    let is_age = |line: &&str| line.starts_with("heartprobe_service_beat_age_seconds{");
    assert_eq!(text.lines().filter(is_age).count(), 1);
    let others: Vec<_> = text.lines().filter(|line| !is_age(line)).collect();
    others.join("\n")
}

#[test]
fn sample_scrape() {
    let text = text(&sample());
    // The rest comes from the registry, with the times of this run.
    let (ours, _) = text.split_once("# HELP heartprobe_build_info").unwrap();
    insta::assert_snapshot!(without_ages(ours));
}

#[test]
fn rtt_histogram_is_served_for_each_target() {
    let sample = sample();
    let mut fleet = Fleet::clone(&sample.live.fleet.load());
    fleet.detail = Detail::Groups;
    fleet.classes[0].own_histogram = true;
    sample.live.fleet.store(Arc::new(fleet));
    for pong in [(1, 120_000), (2, 95_123)] {
        sample.live.rtt_histograms.observe(TargetIndex(0), pong);
    }
    let text = text(&sample);
    let name = "heartprobe_target_rtt_histogram_seconds";
    let of_target = |line: &&str| line.starts_with(name) && line.contains("web-1.example.org");
    let lines: Vec<_> = text.lines().filter(of_target).collect();
    assert_eq!(lines.len(), exposition::SERIES_PER_HISTOGRAM);
    for (le, count) in [("0.00008", 0), ("0.0001", 1), ("0.000125", 2), ("+Inf", 2)] {
        let end = format!(",le=\"{le}\"}} {count}");
        assert!(
            lines.iter().any(|line| line.ends_with(&end)),
            "{end}\n{lines:#?}"
        );
    }
    let histograms = &parse(&text)[name];
    assert_eq!(
        histograms.series.len(),
        3 * lines.len(),
        "of the three targets of that class"
    );
}

#[test]
fn detail_decides_which_targets_have_series() {
    let targets = |detail| {
        let sample = sample();
        let mut fleet = Fleet::clone(&sample.live.fleet.load());
        fleet.detail = detail;
        sample.live.fleet.store(Arc::new(fleet));
        let text = text(&sample);
        assert!(text.contains("heartprobe_targets{group=\"web\",state=\"up\"} "));
        let of_state = text.lines().filter_map(|line| {
            let (_, rest) = line
                .strip_prefix("heartprobe_target_state{")?
                .split_once("target=\"")?;
            rest.split_once('"').map(|(target, _)| target.to_owned())
        });
        of_state.collect::<Vec<_>>()
    };
    assert_eq!(targets(Detail::All).len(), 4);
    // One is late, one has a broken path, one is dead, and the other is up.
    assert_eq!(targets(Detail::Exceptions).len(), 3);
    assert!(!targets(Detail::Exceptions).contains(&"web-1.example.org".to_owned()));
    assert!(targets(Detail::Groups).is_empty());
}

#[test]
fn only_lasting_disagreement_has_a_series() {
    let sample = sample();
    sample.live.disputes.set(TargetIndex(0), true, Moment(0));
    // This one has just started.
    sample
        .live
        .disputes
        .set(TargetIndex(4), true, Moment(u64::MAX));
    let text = text(&sample);
    let series = text
        .lines()
        .filter(|line| line.starts_with("heartprobe_target_disputed{"));
    let series: Vec<_> = series.collect();
    assert_eq!(series.len(), 1, "{series:?}");
    assert!(series[0].contains("target=\"web-1.example.org\""));
}

/// A family in the text: its type, its series and their values.
struct Family {
    kind: String,
    series: Vec<(String, String, f64)>,
}

/// Parses the text format strictly.
fn parse(text: &str) -> HashMap<String, Family> {
    assert!(text.ends_with('\n'));
    let mut families: HashMap<String, Family> = HashMap::new();
    let mut current = String::new();
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            let (name, help) = help.split_once(' ').expect(line);
            assert!(!help.is_empty(), "{line}");
            let kind = lines.next().unwrap().strip_prefix("# TYPE ").expect(line);
            let (typed, kind) = kind.split_once(' ').unwrap();
            assert_eq!(name, typed);
            let family = Family {
                kind: kind.to_owned(),
                series: Vec::new(),
            };
            assert!(
                families.insert(name.to_owned(), family).is_none(),
                "{name} comes twice"
            );
            name.clone_into(&mut current);
            continue;
        }
        let family = families
            .get_mut(&current)
            .expect("a type before the first sample");
        let name_len = line.find(['{', ' ']).expect(line);
        let (name, rest) = line.split_at(name_len);
        let part = name.strip_prefix(&current).expect(line);
        match family.kind.as_str() {
            "histogram" => assert!(["_bucket", "_sum", "_count"].contains(&part), "{line}"),
            "counter" => assert!(part.is_empty() && name.ends_with("_total"), "{line}"),
            "gauge" => assert!(part.is_empty() && !name.ends_with("_total"), "{line}"),
            kind => panic!("{kind}"),
        }
        let (labels, value) = labels(rest);
        let value = value.strip_prefix(' ').expect(line).parse().expect(line);
        let series = (part.to_owned(), labels, value);
        let twice = family
            .series
            .iter()
            .any(|(p, l, _)| (p, l) == (&series.0, &series.1));
        assert!(!twice, "{line}");
        family.series.push(series);
    }
    families
}

/// Splits labels from the rest; quotes and line feeds in a value must be escaped.
fn labels(rest: &str) -> (String, &str) {
    let Some(mut rest) = rest.strip_prefix('{') else {
        return (String::new(), rest);
    };
    let mut labels = Vec::new();
    loop {
        let (name, value) = rest.split_once("=\"").expect(rest);
        let valid = |c: char| c == '_' || c.is_ascii_alphanumeric();
        assert!(name.chars().all(valid), "{name:?} in {rest}");
        let mut escaped = false;
        let end = value.find(|c| match c {
            _ if escaped => {
                escaped = false;
                assert!(['\\', '"', 'n'].contains(&c), "{value}");
                false
            }
            '\\' => {
                escaped = true;
                false
            }
            c => c == '"',
        });
        let (value, after) = value.split_at(end.expect(rest));
        labels.push(format!("{name}={value}"));
        match after.split_at(2) {
            ("\",", more) => rest = more,
            ("\"}", more) => {
                let count = labels.len();
                labels.sort();
                labels.dedup_by_key(|label| label.split('=').next().map(str::to_owned));
                assert_eq!(labels.len(), count, "a label twice: {labels:?}");
                return (labels.join(","), more);
            }
            _ => panic!("{after}"),
        }
    }
}

#[test]
fn text_follows_the_exposition_format() {
    let families = parse(&text(&sample()));
    assert_eq!(families["heartprobe_target_up"].series.len(), 4);
    assert_eq!(families["heartprobe_target_rtt_seconds"].series.len(), 3);
    assert_eq!(
        families["heartprobe_targets"].series.len(),
        2 * State::ALL.len()
    );
}

#[test]
fn histograms_add_up() {
    for (name, family) in parse(&text(&sample())) {
        if family.kind != "histogram" {
            continue;
        }
        let mut last = 0.0;
        for (part, labels, value) in &family.series {
            if part == "_bucket" {
                assert!(*value >= last, "{name} {labels}");
                last = *value;
            } else if part == "_count" {
                assert!((value - last).abs() < 0.5, "{name} {labels}");
                last = 0.0;
            }
        }
    }
}

#[test]
fn empty_fleet_has_metrics() {
    let exporter = Exporter {
        live: Arc::new(Live::new(Arc::new(Table::in_memory(0).unwrap()), 0, 1)),
        metrics: Arc::default(),
        sources: Vec::new(),
    };
    let families = parse(&text(&exporter));
    assert!(families["heartprobe_target_up"].series.is_empty());
    assert_eq!(
        families["heartprobe_pongs_total"].series.len(),
        Fate::ALL.len()
    );
}

/// `docs/metrics.md` describes each metric under its own heading, with its type, and no others.
#[test]
fn documentation_describes_every_metric() {
    let document = include_str!("../../../docs/metrics.md");
    let sample = sample();
    let file = std::path::Path::new("targets/web.yml");
    sample.metrics.files.read("web", file, None);
    let cluster = ClusterMetrics::new(&sample.metrics, &["a".into(), "b".into()], 0);
    cluster.set_members([1, 1, 0], false);
    cluster.show_age(1, false);
    sample.metrics.show_leadership(|| true);
    let actions = ActionMetrics::new(&sample.metrics);
    actions.add("drain");
    actions.suspend(|_| false);
    sample.metrics.events_recorded();
    let families = parse(&text(&sample));
    let mut described: Vec<_> = document
        .lines()
        .filter_map(|line| line.strip_prefix("### `")?.split_once("` · "))
        .map(|(name, kind)| (name.to_owned(), kind.to_owned()))
        .collect();
    let mut written: Vec<_> = families
        .iter()
        .map(|(name, family)| (name.clone(), family.kind.clone()))
        .collect();
    described.sort();
    written.sort();
    assert_eq!(described, written);

    let words = document.split(|c: char| c != '_' && !c.is_ascii_alphanumeric());
    for name in words.filter(|word| word.starts_with("heartprobe_")) {
        let family = ["_bucket", "_sum", "_count"]
            .iter()
            .find_map(|part| families.get(name.strip_suffix(part)?))
            .filter(|family| family.kind == "histogram");
        assert!(
            families.contains_key(name) || family.is_some(),
            "{name} is no metric"
        );
    }
}
