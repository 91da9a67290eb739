//! The mesh: sites against sites. Every monitor of a cluster gets the same reports, so `max` counts them once.

use super::{
    model::Dashboard,
    panel::{incidents, lines, matrix},
    query::{peak, per_cluster},
};

const LOSS: &str = "max by (from, to) (heartprobe_mesh_loss_ratio)";
const DELAY: &str = "max by (from, to) (heartprobe_mesh_rtt_seconds)";

/// Returns the dashboard.
pub fn dashboard() -> Dashboard {
    let about =
        "Hosts in the rows ping hosts in the columns. The monitor's page has racks and hosts.";
    let now = [
        matrix("Loss between sites", about, LOSS, "orange", [0.005, 0.1, 0.7]).unit("percentunit"),
        matrix("Delay between sites", about, DELAY, "blue", [0.005, 0.025, 0.1]).unit("s"),
    ];
    let per_step = |metric| {
        format!("max by (from, to) (avg_over_time(heartprobe_mesh_{metric}[$__interval]))")
    };
    let over_time = [
        lines("Loss", "The fraction of pings that are lost between sites.")
            .size(12, 8)
            .unit("percentunit")
            .query("{{from}} to {{to}}", &per_step("loss_ratio")),
        lines("Delay", "The round-trip time between sites.")
            .size(12, 8)
            .unit("s")
            .query("{{from}} to {{to}}", &per_step("rtt_seconds")),
        lines("Paths in trouble", "The loss of zones while they are cut off or lossy.")
            .size(12, 8)
            .unit("percentunit")
            .query(
                "{{scope}}",
                &format!("max by (scope) {}", peak("heartprobe_mesh_path_loss_ratio")),
            ),
        lines("Agents", "Hosts that report, have stopped, only answer, or refuse.")
            .size(12, 8)
            .query(
                "{{state}}",
                &format!("sum by (state) ({})", per_cluster("state", "heartprobe_mesh_agents")),
            ),
    ];
    Dashboard::new(
        "mesh",
        "Heartprobe: mesh",
        "Loss and delay between sites, as hosts measure them.",
    )
    .row("Incidents", [incidents(r#"{scope=~".*<>.*"}"#)])
    .row("Now", now)
    .row("Over time", over_time)
}
