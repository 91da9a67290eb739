//! One host: its states, times, load, services and paths. Each monitor has a line of its own, for each has its own way to the
//! host.

use super::{
    figures::Hosts,
    model::Dashboard,
    panel::{Panel, graph, heatmap, lines, timeline},
    query::{count_per_step, peak},
};

const HOST: Hosts = Hosts::per_step(r#"group="$group", target="$target""#);

/// Returns the dashboard.
pub fn dashboard() -> Dashboard {
    Dashboard::new(
        "target",
        "Heartprobe: host",
        "Everything that the monitors know about one host.",
    )
    .variable("group", "Group", "heartprobe_targets")
    .variable("target", "Host", r#"heartprobe_target_state{group="$group"}"#)
    .row("States", states())
    .row("Network", network())
    .row("Host", host())
}

/// Returns a metric of the chosen host.
fn of_host(metric: &str) -> String {
    format!("heartprobe_{metric}{{{}}}", HOST.matchers)
}

fn states() -> [Panel; 2] {
    [
        timeline("Host", "The verdict of each monitor.")
            .size(24, 4)
            .of_states()
            .query("{{instance}}", &peak(&of_host("target_state"))),
        timeline("Services", "The state of the host's services, by monitor.")
            .size(24, 6)
            .of_states()
            .query("{{service}} ({{instance}})", &peak(&of_host("service_state"))),
    ]
}

fn network() -> [Panel; 6] {
    let counters = HOST.during("[$__rate_interval]");
    // A dead or unknown host keeps its worst path for minutes. A zombie (5) still answers.
    let path_loss = format!(
        "{} unless min_over_time({}[$__interval]) >= 4 != 5",
        peak(&of_host("target_path_loss_ratio")),
        of_host("target_state")
    );
    [
        graph("Round-trip time", "Only the newest pong of each scrape counts. A silent host has a gap.", "s")
            .query("median ({{instance}})", &HOST.rtt(0.5))
            .query("longest ({{instance}})", &HOST.rtt(1.0)),
        graph("Loss and late pongs", "The fraction of scheduled pings that were missed, and of pongs that arrived after late_after. Each point covers 4 minutes or more.", "percentunit")
            .query("lost ({{instance}})", &counters.loss())
            .query("late ({{instance}})", &format!("clamp_max({}, 1)", counters.fraction("late_total", "pongs_total"))),
        graph("Jitter", "The mean difference between consecutive round-trip times of the last 90 pings.", "s")
            .query("{{instance}}", &HOST.mean("jitter_seconds")),
        heatmap("Round-trip times", "Number of pongs by round-trip time. Needs rtt_histogram: target.")
            .buckets(&of_host("target_rtt_histogram_seconds_bucket")),
        lines(
            "One-way delays",
            "The time to the host and the time back. Needs synchronised clocks on monitor and host.",
        )
        .unit("s")
        .query("to the host ({{instance}})", &HOST.mean("forward_delay_seconds"))
        .query("back ({{instance}})", &HOST.mean("return_delay_seconds")),
        lines("Broken path", "Loss on the worst of several paths to the host. Empty if all paths are equally good.")
            .unit("percentunit")
            .query("loss ({{instance}})", &path_loss),
    ]
}

fn host() -> [Panel; 4] {
    let rate = |metric| format!("rate({}[$__rate_interval])", of_host(metric));
    [
        lines("Load", "As reported by the newest pong.")
            .unit("percentunit")
            .query("CPU ({{instance}})", &HOST.mean("cpu_load_ratio"))
            .query("memory ({{instance}})", &HOST.mean("memory_used_ratio")),
        lines("Clock offset", "How far the host's clock is ahead of the monitor's.")
            .unit("s")
            .query("{{instance}}", &HOST.mean("clock_offset_seconds")),
        lines("Boots", "How often the host has rebooted.")
            .bars("blue")
            .default("decimals", 0)
            .query("{{instance}}", &count_per_step(&of_host("target_boots_total"))),
        lines("Beats", "Beats received from each service per second, and beats lost.")
            .unit("cps")
            .query("{{service}} ({{instance}})", &rate("service_beats_total"))
            .query("{{service}}, lost ({{instance}})", &rate("service_beats_lost_total")),
    ]
}
