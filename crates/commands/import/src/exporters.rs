//! Says that the places from which blackbox_exporter probed are lost.

use std::{collections::BTreeSet, net::IpAddr};

use heartprobe_incident_types::text::names;

use super::output::ImportedGroup;

/// Stands for each spelling of the local machine.
const LOCAL: &str = "localhost";

const ADVICE: &str = "To probe from several places, run a monitor in each as a cluster \
    (guides/cluster.md), or turn on the mesh (guides/delay.md).";

/// Returns the host of an address or a URL.
fn host(address: &str) -> String {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    let authority = address.split('/').next().unwrap_or_default();
    let host = match authority.rsplit_once(':') {
        Some((host, _)) if !host.contains(':') || host.ends_with(']') => host,
        _ => authority,
    };
    let host = host.trim_matches(['[', ']']);
    if host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) {
        LOCAL.to_owned()
    } else {
        host.to_ascii_lowercase()
    }
}

/// Records that an `exporter` probed a target of a group.
pub fn add(group: &mut ImportedGroup, exporter: &str, target: &str) {
    if host(target) == LOCAL && host(exporter) != LOCAL {
        group.note(format!(
            "not imported: {target} as seen from {exporter}: that is now the monitor itself; \
             write the host's address"
        ));
    }
    group.exporters.insert(exporter.to_owned());
}

/// Names the exporters of each group, unless all of them run on one host.
pub fn name_several(groups: &mut [ImportedGroup]) {
    let exporters = groups.iter().flat_map(|group| &group.exporters);
    let hosts: BTreeSet<_> = exporters.map(|exporter| host(exporter)).collect();
    if hosts.len() < 2 {
        return;
    }
    let probed = groups.iter_mut().filter(|group| !group.exporters.is_empty());
    for (number, group) in probed.enumerate() {
        let exporters = names(group.exporters.iter().cloned(), usize::MAX);
        group.note(format!(
            "not imported: probes from {exporters}: the monitor probes from its own place"
        ));
        if number == 0 {
            group.note(ADVICE.to_owned());
        }
    }
}
