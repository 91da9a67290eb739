//! One group: its hosts and services by state, the worst of them, and its round-trip times.

use super::{
    model::Dashboard,
    panel::{Panel, alarm, heatmap, incidents, lines, ranking, stat, states, table},
    query::{total, total_by_state},
    zone::smoke,
};

/// Returns the dashboard.
pub fn dashboard() -> Dashboard {
    Dashboard::new(
        "group",
        "Heartprobe: group",
        "The hosts of one group, and the worst of them.",
    )
    .variable("group", "Group", "heartprobe_targets")
    // An incident of several groups has no label `group`.
    .row("Incidents", [incidents(r#"{group=~"$group|"}"#)])
    .row("Now", now())
    .row("Hosts and services", members())
    .row("The ten worst", worst())
    .row("Delay and loss", smoke("group=$group"))
    .row("Network", network())
}

/// Returns the round-trip time that this share of the pongs keep below.
fn quantile(share: &str) -> String {
    let buckets = r#"rate(heartprobe_rtt_seconds_bucket{group="$group"}[$__rate_interval])"#;
    format!("histogram_quantile({share}, sum by (le) ({buckets}))")
}

fn now() -> [Panel; 6] {
    let count = |states| {
        total(&format!(
            r#"heartprobe_targets{{group="$group", state=~"{states}"}}"#
        ))
    };
    [
        stat("Hosts", "All hosts of the group.").query("", &count(".+")),
        stat("Answering", "The share of hosts that are up or overloaded.")
            .unit("percentunit")
            .thresholds("red", &[(0.95, "orange"), (0.99, "green")])
            .query("", &format!("{} / {}", count("up|overloaded"), count(".+"))),
        alarm("Dead", "Hosts that do not answer.").query("", &count("dead")),
        alarm("Services dead", "Services that stopped sending beats.").query(
            "",
            &total(r#"heartprobe_services{group="$group", state="dead"}"#),
        ),
        stat("Median round-trip time", "Half of the pongs were faster.")
            .unit("s")
            .query("", &quantile("0.5")),
        stat("99 % round-trip time", "99 % of the pongs were faster.")
            .unit("s")
            .query("", &quantile("0.99")),
    ]
}

fn members() -> [Panel; 5] {
    [
        states("Hosts that are not up", "Number of hosts in each state except up.")
            .size(8, 8)
            .query("{{state}}", &total_by_state(r#"heartprobe_targets{group="$group", state!="up"}"#)),
        states("Services that are not up", "Number of services in each state except up.")
            .size(8, 8)
            .query("{{state}}", &total_by_state(r#"heartprobe_services{group="$group", state!="up"}"#)),
        states("Changes", "Number of hosts that changed to each state.").size(8, 8).query(
            "{{state}}",
            &total_by_state(r#"increase(heartprobe_state_changes_total{group="$group"}[$__rate_interval])"#),
        ),
        table("Hosts that are not up", "At most a hundred. Click one to see its host.")
            .leads_to("target", &["group", "target"])
            .column(
                "State",
                "state",
                r#"topk(100, max by (group, target) (heartprobe_target_state{group="$group"} > 1))"#,
            ),
        table("Services that are not up", "At most a hundred. Click one to see its host.")
            .leads_to("target", &["group", "target"])
            .column(
                "State",
                "state",
                r#"topk(100, max by (group, target, service) (heartprobe_service_state{group="$group"} > 1))"#,
            ),
    ]
}

fn worst() -> [Panel; 3] {
    let ranking = |title, description, unit, query: &str| {
        ranking(title, description)
            .unit(unit)
            .leads_to("target", &["group", "target"])
            .newest(
                "{{target}}",
                &format!("topk(10, max by (group, target) ({query}))"),
            )
    };
    [
        ranking(
            "Slowest",
            "The round-trip time of the newest pong, of hosts that answer.",
            "s",
            r#"heartprobe_target_rtt_seconds{group="$group"} and heartprobe_target_up == 1"#,
        ),
        ranking(
            "Loss",
            "Share of pings lost within an hour.",
            "percentunit",
            r#"1 - increase(heartprobe_target_pongs_total{group="$group"}[1h]) / increase(heartprobe_target_pings_total[1h])"#,
        ),
        ranking(
            "CPU load",
            "Of all CPUs, as reported by the newest pong.",
            "percentunit",
            r#"heartprobe_target_cpu_load_ratio{group="$group"}"#,
        ),
    ]
}

fn network() -> [Panel; 2] {
    [
        heatmap("Round-trip times", "Number of pongs by round-trip time.")
            .buckets(r#"sum by (le) (increase(heartprobe_rtt_seconds_bucket{group="$group"}[$__rate_interval]))"#),
        lines("Round-trip time", "Half of the pongs, and 99 % of them, were faster.")
            .unit("s")
            .query("median", &quantile("0.5"))
            .query("99 %", &quantile("0.99")),
    ]
}
