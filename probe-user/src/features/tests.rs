use std::{collections::BTreeMap, sync::Arc};

use heartprobe_actions::metrics::ActionMetrics;
use heartprobe_cluster::metrics::{ClusterMetrics, show_leadership};
use heartprobe_config::{section::FeatureSettings, testing};
use heartprobe_feature::{FeatureConfig, MonitorHandle};
use heartprobe_live::testing::{sample, text};
use heartprobe_mesh::{MeshSection, MeshSettings};
use tokio::sync::watch;

use super::*;

/// So that no key is forgotten, and none is described that is not there.
#[test]
fn documentation_describes_every_key() {
    let document = include_str!("../../../docs/reference/configuration.md");
    let described = heartprobe_yaml::manual::documented_keys(document);
    let known = testing::known_keys(&all().sections());
    assert_eq!(described, known);
}

#[test]
fn deployed_example_is_accepted() {
    let example = include_str!("../../../deploy/heartprobe.yml");
    let read = |text| testing::read(text, &all().sections());
    let config = read(example).unwrap();
    assert_eq!(config.targets.len(), 4 + 254 + 1);
    // What it has in comments holds as well, but for the keys, whose files are not there.
    let bare = |line: &str| match line.strip_prefix('#') {
        Some(rest) if !rest.starts_with(' ') || rest.starts_with("  ") => rest.to_owned(),
        _ => line.to_owned(),
    };
    let with_all: Vec<_> = example.lines().map(bare).collect();
    let with_all = with_all.join("\n");
    let said = read(&with_all).unwrap_err();
    assert_eq!(said.lines().count(), 2, "{said}");
    assert!(said.lines().all(|line| line.contains(": keys.")), "{said}");
}

/// `docs/reference/metrics.md` describes each metric under its own heading, with its type, and no others.
#[tokio::test]
async fn documentation_describes_every_metric() {
    let document = include_str!("../../../docs/reference/metrics.md");
    let sample = sample();
    let file = std::path::Path::new("targets/web.yml");
    sample.metrics.files.read("web", file, None);
    let cluster = ClusterMetrics::new(&sample.metrics, &["a".into(), "b".into()], 0);
    cluster.set_members([1, 1, 0], false);
    cluster.show_age(1, false);
    show_leadership(&sample.metrics, || true);
    let actions = ActionMetrics::new(&sample.metrics);
    actions.add("drain");
    actions.suspend(|_| false);
    sample.metrics.events_recorded();
    let config = FeatureConfig {
        settings: FeatureSettings(vec![Arc::new(MeshSection(Some(MeshSettings::default())))]),
        keys: Default::default(),
    };
    let monitor = MonitorHandle {
        live: sample.live.clone(),
        metrics: sample.metrics.clone(),
        leadership: watch::Sender::default().subscribe(),
        members: None,
        storage: None,
    };
    let mut features = all();
    features.attach(&sample.live, &config);
    features.start(&monitor, &config).unwrap();
    let scrape = text(&sample);
    let families = scrape.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    let families: BTreeMap<_, _> = families.collect();
    let mut described: Vec<_> = document
        .lines()
        .filter_map(|line| line.strip_prefix("### `")?.split_once("` · "))
        .map(|(name, kind)| (name.to_owned(), kind.to_owned()))
        .collect();
    let mut written: Vec<_> =
        families.iter().map(|(&name, &kind)| (name.to_owned(), kind.to_owned())).collect();
    described.sort();
    written.sort();
    assert_eq!(described, written);

    let words = document.split(|c: char| c != '_' && !c.is_ascii_alphanumeric());
    for name in words.filter(|word| word.starts_with("heartprobe_")) {
        let family = ["_bucket", "_sum", "_count"]
            .iter()
            .find_map(|part| families.get(name.strip_suffix(part)?))
            .filter(|kind| **kind == "histogram");
        assert!(families.contains_key(name) || family.is_some(), "{name} is no metric");
    }
}
