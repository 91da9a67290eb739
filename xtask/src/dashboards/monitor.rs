//! The monitors themselves: whether they can judge, what they cost, and what goes wrong.

use super::{
    model::Dashboard,
    panel::{COUNT, Panel, alarm, heatmap, lines, stat, table, timeline},
    query::peak,
};

/// Returns the dashboard.
pub fn dashboard() -> Dashboard {
    let about = "Whether the monitors can judge, what they cost, and what goes wrong.";
    Dashboard::new("monitor", "Heartprobe: monitors", about)
        .row("Now", now())
        .row("Cost", cost())
        .row("Pings, pongs and beats", messages())
        .row("Cluster", cluster())
        .row("Versions", [versions()])
}

fn rate(metric: &str) -> String {
    format!("rate(heartprobe_{metric}[$__rate_interval])")
}

fn now() -> [Panel; 6] {
    [
        stat("Fit", "Number of monitors that can judge their hosts.")
            .thresholds("red", &[(1.0, "green")])
            .query("", "sum(heartprobe_monitor_fit)"),
        stat(
            "Ping interval",
            "The real time between two pings of a host, divided by the configured one.",
        )
        .thresholds("green", &[(1.1, "red")])
        .query("", "max(heartprobe_ping_interval_ratio)"),
        stat("Configuration read", "When a configuration was last loaded.")
            .unit("dateTimeFromNow")
            .query("", "1000 * min(heartprobe_config_last_reload_success_timestamp_seconds)"),
        alarm("Old configuration", "Monitors whose newest configuration has an error.")
            .query("", "sum(1 - heartprobe_config_last_reload_successful)"),
        table("Engines", "How each interface sends pings and receives pongs.").size(8, 4).column(
            "Interfaces",
            COUNT,
            "count by (instance, interface, transmit, receive) (heartprobe_engine_info)",
        ),
        timeline("Not able to judge", "Why a monitor could not judge its hosts.")
            .size(24, 6)
            .of_troubles()
            .query("{{reason}} ({{instance}})", &peak("heartprobe_monitor_unfit")),
    ]
}

fn cost() -> [Panel; 2] {
    [
        heatmap("Ping lag", "How late pings are sent.")
            .buckets("heartprobe_ping_lag_seconds_bucket"),
        lines("CPU for verdicts", "Share of one CPU.")
            .unit("percentunit")
            .query("{{instance}}", &rate("evaluation_seconds_sum")),
    ]
}

fn messages() -> [Panel; 6] {
    [
        lines("Pongs", "Everything received at the ports for pings, by fate.")
            .unit("cps")
            .query("{{fate}} ({{instance}})", &rate("pongs_total")),
        lines("Pings", "Pings without an answer, and pings that could not be sent.")
            .unit("cps")
            .query("missed ({{instance}})", &rate("pings_missed_total"))
            .query("unsent ({{instance}})", &rate("pings_unsent_total")),
        lines("Errors from sending", "By the name of the system's error.")
            .unit("cps")
            .query("{{errno}} ({{instance}})", &rate("send_errors_total")),
        lines("Rejections", "ICMP errors received for pings.")
            .unit("cps")
            .query("{{reason}} ({{instance}})", &rate("rejections_total")),
        lines(
            "Losses of the monitor",
            "Packets dropped because a buffer was full, and log lines that could not be written.",
        )
        .unit("cps")
        .query("packets ({{instance}})", &rate("receive_overflows_total"))
        .query("log lines ({{instance}})", &rate("log_lines_lost_total")),
        lines("Beats", "Everything received at the port for beats, by fate.")
            .unit("cps")
            .query("{{fate}} ({{instance}})", &rate("beats_total")),
    ]
}

fn cluster() -> [Panel; 4] {
    [
        stat("Connected", "Monitors that the least connected one hears, itself included.")
            .query("", r#"min(heartprobe_cluster_members{state="live"})"#),
        table("Leader", "The monitor that acts on behalf of all.").size(8, 4).column(
            "Leaders",
            COUNT,
            "heartprobe_cluster_leader == 1",
        ),
        lines("Shares", "Hosts that each monitor probes.")
            .query("{{instance}}", "heartprobe_cluster_share_targets"),
        lines("Votes", "Opinions sent to other monitors.")
            .unit("cps")
            .query("{{instance}}", &rate(r#"cluster_votes_total{direction="sent"}"#)),
    ]
}

fn versions() -> Panel {
    table("Versions", "The monitors and their eBPF programs.").size(24, 4).column(
        "Monitors",
        COUNT,
        "count by (instance, version, ebpf) (heartprobe_build_info)",
    )
}
