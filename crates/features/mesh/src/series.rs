//! The series of the mesh: for pairs of sites, and for smaller zones only while they are in trouble.

use std::{collections::BTreeMap, io, sync::atomic::Ordering::Relaxed};

use heartprobe_incident_types::{IncidentKind, Measurement, MeshScope};
use heartprobe_live::exposition::text::Text;

use crate::{
    Received,
    board::{MeshBoard, MeshSummary},
    matrix::MatrixCell,
};

pub(super) fn write(text: &mut Text<'_>, board: &MeshBoard) -> io::Result<()> {
    let Some(summary) = board.summary.load_full() else {
        return Ok(());
    };
    let name = "heartprobe_mesh_agents";
    let agents = summary.agents;
    text.family(name, "gauge", "Hosts of the mesh, by what they contribute.");
    for (state, count) in [
        ("reporting", agents.reporting),
        ("silent", agents.silent),
        ("passive", agents.passive),
        ("refusing", agents.refusing),
    ] {
        text.series(name, [("state", state)]);
        text.number(count);
        text.end()?;
    }
    let name = "heartprobe_mesh_reports_total";
    text.family(name, "counter", "Reports of agents, by what became of them.");
    for (fate, count) in Received::ALL.iter().zip(&board.reports) {
        text.series(name, [("fate", fate.name())]);
        text.number(count.load(Relaxed));
        text.end()?;
    }
    let help = "Fraction of the pings from one site to another that are lost.";
    write_sites(text, &summary, ["heartprobe_mesh_loss_ratio", help], |cell| Some(cell.loss))?;
    let help = "Round-trip time from one site to another.";
    write_sites(text, &summary, ["heartprobe_mesh_rtt_seconds", help], |cell| cell.delay_seconds)?;
    write_paths(text, &summary)
}

fn write_sites(
    text: &mut Text<'_>,
    summary: &MeshSummary,
    [name, help]: [&str; 2],
    value: fn(&MatrixCell) -> Option<f32>,
) -> io::Result<()> {
    text.family(name, "gauge", help);
    let Some(sites) = &summary.sites else {
        return Ok(());
    };
    for (cell, value) in sites.cells.iter().filter_map(|cell| Some((cell, value(cell)?))) {
        let [from, to] = [&sites.rows[cell.row as usize], &sites.columns[cell.column as usize]];
        // A site can be called as the hosts without one are shown.
        let [from, to] =
            [from, to].map(|site| site.zone.split_once('=').map_or("", |(_, value)| value));
        text.series(name, [("from", from), ("to", to)]);
        text.push(value.to_string().as_bytes());
        text.end()?;
    }
    Ok(())
}

fn write_paths(text: &mut Text<'_>, summary: &MeshSummary) -> io::Result<()> {
    let name = "heartprobe_mesh_path_loss_ratio";
    text.family(
        name,
        "gauge",
        "Fraction of lost pings between zones, while that path is cut or lossy.",
    );
    let of_zones =
        summary.findings.broken.iter().filter(|path| !matches!(path.scope, MeshScope::Host(_)));
    let losses = of_zones.filter_map(|path| match (path.kind, path.measurement) {
        (IncidentKind::Partition, _) => Some((path.scope.to_string(), 1_000)),
        (_, Some(Measurement::Loss { permille, .. })) => Some((path.scope.to_string(), permille)),
        _ => None,
    });
    for (scope, permille) in losses.collect::<BTreeMap<_, _>>() {
        text.series(name, [("scope", &scope)]);
        text.ratio(f64::from(permille) / 1e3);
        text.end()?;
    }
    Ok(())
}
