//! One zone of the topology, or one group: the smoke graph of its delay and loss.

use super::{
    model::Dashboard,
    panel::{Panel, graph},
};

/// Returns the dashboard.
pub fn dashboard() -> Dashboard {
    Dashboard::new("zone", "Heartprobe: zone", "Delay and loss of one site, rack or group.")
        .variable("scope", "Zone", "heartprobe_scope_loss_ratio")
        .row("Delay and loss", smoke("$scope"))
}

/// Returns the smoke graph of a scope. Grafana finds a band by its name, so only the median and
/// the loss can have a line for each monitor.
pub fn smoke(scope: &str) -> [Panel; 2] {
    // A step can have many minutes. The outer band takes their extremes, so that a short peak shows.
    let percentile = |percent: u8, of_minutes: f64| {
        let minutes =
            format!(r#"heartprobe_scope_rtt_seconds{{scope="{scope}", percentile="{percent}"}}"#);
        let by = if percent == 50 { " by (instance) " } else { "" };
        format!("max{by}(quantile_over_time({of_minutes}, {minutes}[$__interval]))")
    };
    let loss = format!(
        r#"max by (instance) (avg_over_time(heartprobe_scope_loss_ratio{{scope="{scope}"}}[$__interval]))"#
    );
    let about = "The median round-trip time, within the range of half of the replies, and of 90 %. \
                 If a point covers several minutes, the outer band is that of the extreme ones. \
                 The bands are those of the slowest chosen instance. \
                 HTTP and TLS targets count in their group, and in a zone that has nothing else.";
    [
        graph("Delay", about, "s")
            .size(24, 10)
            .of_history()
            .query("95 %", &percentile(95, 1.0))
            .query("75 %", &percentile(75, 0.5))
            .query("median ({{instance}})", &percentile(50, 0.5))
            .query("25 %", &percentile(25, 0.5))
            .query("5 %", &percentile(5, 0.0))
            .bands("blue", &[["95 %", "5 %"], ["75 %", "25 %"]]),
        graph("Loss", "The fraction of pings that live hosts lost.", "percentunit")
            .size(24, 5)
            .query("lost ({{instance}})", &loss),
    ]
}
