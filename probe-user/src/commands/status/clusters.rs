//! `heartprobe status --all-clusters`.

use std::{fmt, process::ExitCode};

use heartprobe_archive::{ClusterList, ClusterState, ClusterSummary};
use heartprobe_incidents::Severity;
use heartprobe_os::program::{refuse, runtime};
use heartprobe_values::{
    duration::rounded,
    table::{Alignment, write_table},
};
use heartprobe_web::api::summary::FleetSummary;
use hyper::{Method, body::Bytes};

use super::PluginStatus;
use crate::commands::{
    api::{ApiArgs, read},
    verdict_output,
};

/// How many incidents are named above the table.
const NAMED: usize = 10;

/// Runs the command.
pub(super) fn run(api: &ApiArgs) -> anyhow::Result<ExitCode> {
    let answer = async {
        let client = api.client()?;
        let body = client.ask(Method::GET, "archive/clusters", Bytes::new()).await?;
        anyhow::Ok((read::<ClusterList>(&body)?, body, client.options))
    };
    let (ClusterList { clusters }, body, monitor) = match runtime()?.block_on(answer) {
        Ok(answer) => answer,
        Err(error) => {
            let _ = refuse(&error);
            return Ok(ExitCode::from(PluginStatus::Unknown as u8));
        }
    };
    if api.is_json() {
        verdict_output::print(String::from_utf8_lossy(&body))?;
    } else {
        verdict_output::print(fmt::from_fn(|f| write(f, &clusters, &monitor)).to_string())?;
    }
    Ok(ExitCode::from(status(&clusters) as u8))
}

/// Returns why the archive of the monitor's own cluster is behind, if it is.
pub(super) fn archive_problem(fleet: &FleetSummary) -> Option<String> {
    Some(fleet.features.get("archive")?["problem"].as_str()?.to_owned())
}

fn status(clusters: &[ClusterSummary]) -> PluginStatus {
    let any = |holds: fn(&ClusterSummary) -> bool| clusters.iter().any(holds);
    let incidents = clusters.iter().flat_map(|cluster| &cluster.incidents);
    let worst = incidents.map(|incident| incident.severity).max();
    if any(|one| one.state == ClusterState::Silent || one.hosts.down > 0)
        || worst == Some(Severity::Critical)
    {
        PluginStatus::Critical
    } else if any(|one| one.hosts.critical > 0) || worst == Some(Severity::Warning) {
        PluginStatus::Warning
    } else if any(|one| one.state == ClusterState::Stale || one.hosts.unknown > 0)
        || clusters.is_empty()
    {
        PluginStatus::Unknown
    } else {
        PluginStatus::Ok
    }
}

fn write(f: &mut fmt::Formatter<'_>, clusters: &[ClusterSummary], monitor: &str) -> fmt::Result {
    let mut incidents: Vec<_> = clusters
        .iter()
        .flat_map(|cluster| cluster.incidents.iter().map(move |one| (one, &cluster.name)))
        .collect();
    incidents.sort_by_key(|&(one, _)| std::cmp::Reverse((one.severity, one.peak > 1, &one.since)));
    incidents.truncate(NAMED);
    for (incident, cluster) in &incidents {
        writeln!(f, "{} {cluster}: {}", incident.severity.name(), incident.summary)?;
    }
    let open = clusters.iter().map(|cluster| cluster.open_incidents).fold(0, usize::saturating_add);
    if let more @ 1.. = open.saturating_sub(incidents.len()) {
        writeln!(f, "and {more} more: heartprobe incidents --all-clusters{monitor}")?;
    }
    if open > 0 {
        writeln!(f)?;
    }
    let head = [
        "cluster",
        "state",
        "up",
        "critical",
        "down",
        "unknown",
        "maintenance",
        "incidents",
        "page",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(clusters.iter().map(row));
    write_table(f, &rows, Alignment::Left)
}

fn row(cluster: &ClusterSummary) -> [String; 9] {
    let hosts = &cluster.hosts;
    let age = rounded(cluster.age_seconds.saturating_mul(1_000));
    [
        cluster.name.clone(),
        match cluster.state {
            ClusterState::Current => "current".to_owned(),
            ClusterState::Stale => format!("stale, seen {age} ago"),
            ClusterState::Silent => format!("silent for {age}"),
        },
        hosts.up.to_string(),
        hosts.critical.to_string(),
        hosts.down.to_string(),
        hosts.unknown.to_string(),
        hosts.maintenance.to_string(),
        cluster.open_incidents.to_string(),
        cluster.url.clone(),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn later_hosts_of_one_cluster_hide_no_rack_of_another() {
        let cluster = |name: &str, count: usize, peak: u32, since: &str| {
            let incident = json!({"severity": "critical", "summary": format!("{peak} down"), "peak": peak, "since": since});
            serde_json::from_value(json!({
                "name": name, "url": "", "state": "current", "seen": since, "archived": since, "age_seconds": 0,
                "hosts": {"up": 0, "critical": 0, "down": 0, "unknown": 0, "maintenance": 0},
                "open_incidents": count, "incidents": vec![incident; count],
            }))
            .unwrap()
        };
        let clusters = [
            cluster("ams", NAMED, 1, "2026-12-01T03:05:00Z"),
            cluster("fra", 1, 80, "2026-12-01T03:00:00Z"),
        ];
        let text = fmt::from_fn(|f| write(f, &clusters, "")).to_string();
        assert!(text.starts_with("critical fra: 80 down\ncritical ams: 1 down\n"), "{text}");
    }
}
