//! The configuration of blackbox_exporter (<https://github.com/prometheus/blackbox_exporter>).

use std::{path::Path, time::Duration};

use heartprobe_yaml::{
    Entry, duration,
    problem::{self, Problems},
    section::{get, named_values, text},
};

use super::{document, output::on_one_line};

/// A module that pings.
pub struct PingModule {
    pub name: String,
    pub timeout: Option<Duration>,
    /// What else it says.
    pub others: Vec<String>,
}

/// Reads the modules that ping. A file of Prometheus has none.
pub fn read(source: &str, _: &Path, problems: &mut Problems) -> Option<Vec<PingModule>> {
    let top = document::parse(source, problems)?;
    let example = "{modules: ..}";
    let entries = named_values(&top, &problem::Path::Top, example, problems)?;
    let Some(modules) = get(entries, "modules") else {
        return Some(Vec::new());
    };
    let path = problem::Path::Top.key("modules");
    let mut read = Vec::new();
    for Entry { key, node, .. } in named_values(modules, &path, "{icmp: ..}", problems)? {
        let path = path.key(key);
        let module = named_values(node, &path, "{prober: icmp}", problems)?;
        let prober = get(module, "prober");
        let prober = prober.and_then(|node| text(node, &path.key("prober"), problems));
        if prober != Some("icmp") {
            continue;
        }
        let timeout = get(module, "timeout");
        let timeout = timeout.and_then(|node| duration::read(node, &path.key("timeout"), problems));
        let path = path.key("icmp");
        let others = get(module, "icmp").map_or(Some(&[][..]), |node| {
            named_values(node, &path, "{ttl: 64}", problems)
        })?;
        let others = others
            .iter()
            .map(|Entry { key, node, .. }| (key, on_one_line(node)));
        let others = others.map(|(key, value)| format!("{key}: {value}"));
        read.push(PingModule {
            name: key.clone(),
            // 0 means none there.
            timeout: timeout.filter(|timeout| !timeout.is_zero()),
            // IPv4 is preferred here, too.
            others: others
                .filter(|one| one != "preferred_ip_protocol: ip4")
                .collect(),
        });
    }
    Some(read)
}
