use std::{collections::HashMap, sync::Arc};

use heartprobe_fleet::{Detail, Fleet, Name, Target};
use heartprobe_rows::table::Table;
use heartprobe_time::Moment;
use heartprobe_values as parse;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::{index::TargetIndex, maps::Fate};

use super::*;
use crate::{snapshot::Live, testing::*, verdicts::Verdict};

#[test]
fn sample_scrape() {
    let text = text(&sample());
    // The rest comes from the registry, with the times of this run.
    let (ours, _) = text.split_once("# HELP heartprobe_build_info").unwrap();
    insta::assert_snapshot!(without_ages(ours));
}

#[test]
fn incident_has_one_series_with_the_labels_of_its_scope() {
    let sample = sample();
    let [open, mut recovering, mut ended] = ["open", "recovering", "ended"].map(incident);
    recovering.affected = 0;
    ended.headline.ended = Some(heartprobe_os::clock::unix_millis());
    sample.live.incidents.publish(vec![open.into(), recovering.into()], vec![ended.into()]);
    let series = &parse(&text(&sample))["heartprobe_incident_affected"].series;
    assert_eq!(series.iter().map(|series| series.2 as u32).collect::<Vec<_>>(), [80, 1, 0]);
    assert_eq!(
        series[0].1,
        "cause=behind tor-r7,exported_kind=edge,id=open,kind=down,rack=r7,scope=rack=r7,severity=critical,since=04:26 UTC,\
         site=fra \"1\",total=81,url=http://mon-1:9862/incidents/open"
    );
    let texts = &parse(&text(&sample))["heartprobe_incident_text"].series;
    assert_eq!(texts.iter().map(|series| series.2 as u32).collect::<Vec<_>>(), [80, 0]);
    assert_eq!(texts[0].1, format!("id=open,text={}", incident("open").summary));
}

#[test]
fn sentences_fit_a_limit_of_200_bytes_on_label_values() {
    let sample = sample();
    let mut open = incident("open");
    open.summary = "ü".repeat(300);
    open.note = "ü".repeat(300);
    open.headline.cause = "ü".repeat(300);
    sample.live.incidents.publish(vec![open.into()], Vec::new());
    let scrape = text(&sample);
    assert_eq!(scrape.matches(&format!("=\"{}…\"", "ü".repeat(98))).count(), 3);
}

#[test]
fn summary_displaces_a_configured_label_only_in_incidents_that_have_it() {
    let sample = sample();
    let [mut stored, mut new] = ["stored", "new"].map(incident);
    for incident in [&mut stored, &mut new] {
        incident.headline.labels = [("summary".to_owned(), "mine".to_owned())].into();
    }
    new.headline.summary = "down".to_owned();
    sample.live.incidents.publish(vec![stored.into(), new.into()], Vec::new());
    let series = &parse(&text(&sample))["heartprobe_incident_affected"].series;
    let labels = series.iter().flat_map(|series| series.1.split(','));
    let labels: Vec<_> = labels.filter(|label| label.contains("summary=")).collect();
    assert_eq!(labels, ["summary=mine", "exported_summary=mine", "summary=down"]);
}

#[test]
fn open_incident_is_reported_with_the_identity_and_time_of_its_working_monitor() {
    const WORKING: &str = "heartprobe_monitor_working_timestamp_seconds";
    let sample = sample();
    let [mut slow, mut ended] = ["slow", "ended"].map(incident);
    slow.headline.kind = heartprobe_incident_types::IncidentKind::Slow;
    slow.headline.facts.slower_than_usual = true;
    ended.headline.ended = Some(clock::unix_millis());
    sample.live.incidents.publish(vec![slow.into()], vec![ended.into()]);
    assert!(parse(&text(&sample))[WORKING].series.is_empty());

    sample.metrics.fitness.set(0, |_| false);
    sample.metrics.fitness.set_tracking(true);
    let families = parse(&text(&sample));
    let identity = format!("cluster_identity={}", sample.live.identity.id());
    assert_eq!(families["heartprobe_monitor_info"].series[0].1, identity);
    let labels = format!("{identity},id=slow,kind=slow,symptom=latency");
    assert_eq!(
        families["heartprobe_incident_reported_timestamp_seconds"].series,
        [(String::new(), labels, families[WORKING].series[0].2)]
    );
}

#[test]
fn rtt_histogram_is_served_for_each_target() {
    let sample = sample();
    let mut fleet = Fleet::clone(&sample.live.fleet.load());
    fleet.detail = Detail::Groups;
    fleet.classes[0].own_histogram = true;
    sample.live.fleet.store(Arc::new(fleet));
    for pong in [(1, 120_000), (2, 95_123)] {
        sample.live.observed.rtt_histograms.observe(TargetIndex(0), pong);
    }
    let text = text(&sample);
    let name = "heartprobe_target_rtt_histogram_seconds";
    let of_target = |line: &&str| line.starts_with(name) && line.contains("web-1.example.org");
    let lines: Vec<_> = text.lines().filter(of_target).collect();
    assert_eq!(lines.len(), SERIES_PER_HISTOGRAM);
    for (le, count) in [("0.00008", 0), ("0.0001", 1), ("0.000125", 2), ("+Inf", 2)] {
        let end = format!(",le=\"{le}\"}} {count}");
        assert!(lines.iter().any(|line| line.ends_with(&end)), "{end}\n{lines:#?}");
    }
    let histograms = &parse(&text)[name];
    assert_eq!(histograms.series.len(), 3 * lines.len(), "of the three targets of that class");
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
            let (_, rest) =
                line.strip_prefix("heartprobe_target_state{")?.split_once("target=\"")?;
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
    sample.live.published.disputes.set(TargetIndex(0), Some("mon-2".into()), Moment(0));
    // This one has just started.
    sample.live.published.disputes.set(TargetIndex(4), Some("mon-2".into()), Moment(u64::MAX));
    let text = text(&sample);
    let series = text.lines().filter(|line| line.starts_with("heartprobe_target_disputed{"));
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
            let family = Family { kind: kind.to_owned(), series: Vec::new() };
            assert!(families.insert(name.to_owned(), family).is_none(), "{name} comes twice");
            name.clone_into(&mut current);
            continue;
        }
        let family = families.get_mut(&current).expect("a type before the first sample");
        let parse::sample::Sample { name, labels, value } =
            parse::sample::Sample::parse(line).expect(line);
        let part = name.strip_prefix(&current).expect(line);
        match family.kind.as_str() {
            "histogram" => assert!(["_bucket", "_sum", "_count"].contains(&part), "{line}"),
            "counter" => assert!(part.is_empty() && name.ends_with("_total"), "{line}"),
            "gauge" => assert!(part.is_empty() && !name.ends_with("_total"), "{line}"),
            kind => panic!("{kind}"),
        }
        let mut labels: Vec<_> =
            labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        labels.sort();
        let series = (part.to_owned(), labels.join(","), value);
        let twice = family.series.iter().any(|(p, l, _)| (p, l) == (&series.0, &series.1));
        assert!(!twice, "{line}");
        family.series.push(series);
    }
    families
}

#[test]
fn text_follows_the_exposition_format() {
    let families = parse(&text(&sample()));
    assert_eq!(families["heartprobe_target_up"].series.len(), 4);
    assert_eq!(families["heartprobe_target_rtt_seconds"].series.len(), 3);
    assert_eq!(families["heartprobe_targets"].series.len(), 2 * State::ALL.len());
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
    assert_eq!(families["heartprobe_pongs_total"].series.len(), Fate::ALL.len());
}

#[test]
fn large_outage_has_few_series_for_each_host() {
    let count = 60_000_usize;
    let target = |number: usize| {
        Some(Target { name: Name::Given(format!("h{number}").into()), ..Target::default() })
    };
    let fleet = Fleet {
        detail: Detail::Exceptions,
        ..Fleet::of_group("web", (0..count).map(target).collect())
    };
    let live = Live::new(Table::in_memory(count as u32).unwrap().into(), count, 1);
    live.fleet.store(fleet.into());
    let slow = TargetIndex(count as u32 - 1);
    for index in (0..count as u32).map(TargetIndex) {
        let state = if index == slow { State::Overloaded } else { State::Dead };
        live.published.verdicts.set(
            index,
            Verdict::new(state, &Cause::Missed(3), Moment(u64::from(index.0 / 59_000) << 30)),
        );
    }
    let text = text(&Exporter { live: live.into(), ..sample() });
    let series =
        |family: &str| text.lines().filter(|line| line.starts_with(family)).collect::<Vec<_>>();
    assert_eq!(series("heartprobe_target_up{").len(), count);
    assert_eq!(series("heartprobe_target_state{").len(), count);
    assert_eq!(series("heartprobe_abridged_targets"), ["heartprobe_abridged_targets 55000"]);
    let newest = series("heartprobe_target_down_seconds{");
    assert_eq!(newest.len(), 1_000);
    assert!(newest[999].contains("h59998"), "{}", newest[999]);
    let pings = series("heartprobe_target_pings_total{");
    assert_eq!(pings.len(), exceptions::MAX_COMPLETE);
    assert!(pings.last().unwrap().contains(&format!("\"h{}\"", slow.0)), "it answers");
}

#[test]
fn held_host_is_cut_off_but_host_of_a_blind_monitor_is_not() {
    for (cause, is_down) in
        [(Cause::MassFailure(Arc::default()), true), (Cause::PingsUnsent, false)]
    {
        let sample = sample();
        let unknown = Verdict::new(State::Unknown, &cause, Moment(0));
        sample.live.published.verdicts.set(TargetIndex(0), unknown);
        for series in [
            r#"heartprobe_cut_off_targets{group="web"} 1"#,
            r#"heartprobe_target_down_seconds{group="web""#,
        ] {
            assert_eq!(text(&sample).contains(series), is_down, "{series}");
        }
    }
}
