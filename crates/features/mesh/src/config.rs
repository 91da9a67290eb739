//! The key `mesh`.

use std::{fmt, sync::Arc};

use heartprobe_config::section::{Section, SectionSettings};
use heartprobe_fleet::{Fleet, matchers::LabelMatchers};
use heartprobe_yaml::{
    Node, Value, duration,
    problem::{Path, Problems},
    section::{get, mapping, number, port, switch, text},
};

use crate::MeshSettings;

/// The keys of `mesh`.
const KEYS: [&str; 5] = ["peers", "interval", "hosts", "loss_threshold", "port"];

/// The mesh of a configuration; `None`: it is off.
#[derive(Debug, Default)]
pub struct MeshSection(pub Option<MeshSettings>);

impl SectionSettings for MeshSection {
    fn describe(&self, fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(mesh) = &self.0 else {
            return Ok(());
        };
        match fleet
            .iter()
            .filter(|(_, target)| mesh.includes(fleet, target))
            .count()
        {
            0 => writeln!(
                f,
                "warning: the mesh has no hosts: it needs targets with probe: heartprobe that match mesh.hosts"
            ),
            hosts => writeln!(
                f,
                "mesh: {hosts} of {} targets, each of which sends up to {:.1} pings/s to others",
                fleet.len(),
                f64::from(mesh.peers) / mesh.interval.as_secs_f64()
            ),
        }
    }
}

pub(super) const SECTION: Section = Section {
    keys: &["mesh"],
    nested_keys: || KEYS.to_vec(),
    replaces_groups: None,
    read: |file, problems| {
        let has_keys = get(file.entries, "keys").is_some();
        let settings = get(file.entries, "mesh").and_then(|node| read(node, has_keys, problems));
        Arc::new(MeshSection(settings))
    },
};

/// Reads the section; `None`: it is switched off.
fn read(node: &Node, has_keys: bool, problems: &mut Problems) -> Option<MeshSettings> {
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
            &heartprobe_mesh_agent::INTERVALS,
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
    if rate > heartprobe_mesh_agent::MOST_PINGS.into() {
        let what = format!(
            "{rate:.0} pings a second, but an agent sends at most {}; lower peers or raise interval",
            heartprobe_mesh_agent::MOST_PINGS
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

#[cfg(test)]
mod tests;
