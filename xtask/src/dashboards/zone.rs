//! One zone of the topology, or one group: the smoke graph of its delay and loss.

use super::{
    model::Dashboard,
    panel::{Panel, lines},
};

/// Returns the dashboard.
pub fn dashboard() -> Dashboard {
    Dashboard::new(
        "zone",
        "Heartprobe: zone",
        "Delay and loss of one site, rack or group.",
    )
    .variable("scope", "Zone", "heartprobe_scope_loss_ratio")
    .row("Delay and loss", smoke("$scope"))
}

/// Returns the smoke graph of a scope. Of several monitors, the worst one counts.
pub fn smoke(scope: &str) -> [Panel; 2] {
    let percentile = |percentile: u8| {
        format!(
            r#"max(heartprobe_scope_rtt_seconds{{scope="{scope}", percentile="{percentile}"}})"#
        )
    };
    [
        lines(
            "Delay",
            "The median round-trip time, within the range of half of the replies, and of 90 %.",
        )
        .size(24, 10)
        .unit("s")
        .query("95 %", &percentile(95))
        .query("75 %", &percentile(75))
        .query("median", &percentile(50))
        .query("25 %", &percentile(25))
        .query("5 %", &percentile(5))
        .bands("blue", &[["95 %", "5 %"], ["75 %", "25 %"]]),
        lines("Loss", "The fraction of pings that live hosts lost.")
            .size(24, 5)
            .unit("percentunit")
            .bars("orange")
            .query(
                "lost",
                &format!(r#"max(heartprobe_scope_loss_ratio{{scope="{scope}"}})"#),
            ),
    ]
}
