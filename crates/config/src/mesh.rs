//! The key `mesh`.

use heartprobe_core::parse::matchers::LabelMatchers;
use heartprobe_mesh::MeshSettings;
use heartprobe_yaml::{
    Node, Value, duration,
    problem::{Path, Problems},
    section::{get, mapping, number, port, switch, text},
};

/// The keys of `mesh`.
pub(super) const KEYS: [&str; 5] = ["peers", "interval", "hosts", "loss_threshold", "port"];

/// Reads the section; `None`: it is switched off.
pub(super) fn read(node: &Node, has_keys: bool, problems: &mut Problems) -> Option<MeshSettings> {
    let (path, usual) = (Path::Top.key("mesh"), MeshSettings::default());
    let entries = match node.value {
        Value::Text(_) => switch(node, &path, problems)?.then_some(&[][..])?,
        _ => mapping(node, &path, &KEYS, problems)?,
    };
    if !has_keys {
        let what = "needs keys, because agents accept peers only from a monitor that has the fleet's key; create one with: heartprobe keygen --out key";
        problems.add(node.place, path, what);
    }
    let peers = get(entries, "peers").and_then(|node| {
        let (path, range) = (path.key("peers"), MeshSettings::PEERS);
        let peers = number(node, &path, problems)?;
        if !range.contains(&peers) {
            problems.add(
                node.place,
                path,
                format!(
                    "{peers} is out of range: expected {} to {}",
                    range.start(),
                    range.end()
                ),
            );
        }
        range.contains(&peers).then_some(peers)
    });
    let interval = get(entries, "interval").and_then(|node| {
        duration::read_in(
            node,
            &path.key("interval"),
            &MeshSettings::INTERVALS,
            problems,
        )
    });
    let selector = get(entries, "hosts").and_then(|node| {
        let path = path.key("hosts");
        if matches!(node.value, Value::Map(_)) {
            problems.add(
                node.place,
                path,
                "expected a selector in quotes, such as \"env=prod, rack!=r7\"",
            );
            return None;
        }
        let selector = LabelMatchers::try_from(text(node, &path, problems)?.to_owned());
        selector
            .map_err(|what| problems.add(node.place, path, what))
            .ok()
    });
    let threshold = get(entries, "loss_threshold")
        .and_then(|node| read_fraction(node, &path.key("loss_threshold"), problems));
    let settings = MeshSettings {
        peers: peers.unwrap_or(usual.peers),
        interval: interval.unwrap_or(usual.interval),
        selector,
        loss_threshold: threshold.unwrap_or(usual.loss_threshold),
        port: get(entries, "port")
            .and_then(|node| port(node, &path.key("port"), problems))
            .unwrap_or(usual.port),
    };
    let rate = f64::from(settings.peers) / settings.interval.as_secs_f64();
    if rate > MeshSettings::MOST_PINGS.into() {
        let what = format!(
            "{rate:.0} pings a second, but an agent sends at most {}; lower peers or raise interval",
            MeshSettings::MOST_PINGS
        );
        problems.add(node.place, path, what);
    }
    Some(settings)
}

/// Reads a percentage, which may have decimals.
fn read_fraction(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<f32> {
    let written = text(node, path, problems)?;
    let percent = written
        .strip_suffix('%')
        .and_then(|number| number.trim_end().parse::<f32>().ok());
    let percent = percent.filter(|percent| (0.1..=50.0).contains(percent));
    if percent.is_none() {
        problems.add(
            node.place,
            path,
            format!("invalid percentage {written:?}: expected 0.1% to 50%, with the percent sign"),
        );
    }
    percent.map(|percent| percent / 100.0)
}
