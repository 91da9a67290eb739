//! `cargo xtask dashboards`: the files that Grafana reads, made of the panels below and of Prometheus' rules.

mod agents;
mod archive;
mod figures;
mod fleet;
mod group;
mod mesh;
mod model;
mod monitor;
mod panel;
mod query;
mod target;
#[cfg(test)]
mod tests;
mod types;
mod zone;

use std::{fs, path::Path};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::rules;

/// Below the repository's top; mounted as `/etc/grafana/provisioning`.
const FOLDER: &str = "deploy/grafana";

/// Writes the files that are not current.
pub fn write(root: &Path) -> Result<()> {
    for (path, text) in outdated(root)? {
        fs::write(root.join(&path), text).with_context(|| format!("write {path}"))?;
        println!("{path}");
    }
    Ok(())
}

/// Fails unless all files are current and of Grafana's types; returns why the types could not be looked at.
pub fn check(root: &Path) -> Result<Option<&'static str>> {
    let outdated = outdated(root)?;
    let names: Vec<_> = outdated.iter().map(|(path, _)| path.as_str()).collect();
    ensure!(names.is_empty(), "not current: {}; run cargo xtask dashboards", names.join(", "));
    types::check(root)
}

/// Returns the files whose text is another one, with what it should be.
fn outdated(root: &Path) -> Result<Vec<(String, String)>> {
    let mut outdated = Vec::new();
    for (name, content) in files(root)? {
        let path = format!("{FOLDER}/{name}");
        let text = format!("{content:#}\n");
        if fs::read_to_string(root.join(&path)).is_ok_and(|old| old == text) {
            continue;
        }
        outdated.push((path, text));
    }
    Ok(outdated)
}

/// Each file's name and content.
fn files(root: &Path) -> Result<Vec<(String, Value)>> {
    let mut files: Vec<_> = dashboards()
        .into_iter()
        .map(|dashboard| {
            (format!("dashboards/heartprobe/{}.json", dashboard.name()), dashboard.json())
        })
        .collect();
    files.push(("dashboards/heartprobe/archive.json".to_owned(), archive::dashboard()));
    files.push(("alerting/heartprobe.json".to_owned(), rules::for_grafana(root)?));
    Ok(files)
}

fn dashboards() -> [model::Dashboard; 7] {
    [
        fleet::dashboard(),
        group::dashboard(),
        zone::dashboard(),
        mesh::dashboard(),
        target::dashboard(),
        agents::dashboard(),
        monitor::dashboard(),
    ]
}
