//! The whole fleet: how many are well, who is not, and how the network is.

use super::{
    model::Dashboard,
    panel::{Panel, alarm, heatmap, incidents, lines, ranking, stat, states, table},
    query::{per_cluster_by_instance, total, total_by_state},
};

/// Returns the dashboard.
pub fn dashboard() -> Dashboard {
    let about = "How many hosts are up, which are not, and how the network is.";
    Dashboard::new("fleet", "Heartprobe: fleet", about)
        .row("Incidents", [incidents("")])
        .row("Now", now())
        .row("Hosts", hosts())
        .row("Network", network())
        .row("Jobs", jobs())
}

fn now() -> [Panel; 6] {
    let count = |states| total(&format!(r#"heartprobe_targets{{state=~"{states}"}}"#));
    [
        stat("Hosts", "All targets of the chosen monitors.").query("", &count(".+")),
        stat("Answering", "The share of hosts that are up or overloaded.")
            .unit("percentunit")
            .thresholds("red", &[(0.95, "orange"), (0.99, "green")])
            .query("", &format!("{} / {}", count("up|overloaded"), count(".+"))),
        alarm("Dead", "Hosts that do not answer.").query("", &count("dead")),
        alarm(
            "Zombies",
            "Hosts that answer while a service of theirs is dead.",
        )
        .query("", &count("zombie")),
        alarm(
            "Critical, overloaded",
            "Hosts that miss pings, answer late or report too much load.",
        )
        .query("", &count("critical|overloaded")),
        alarm("Unknown", "Hosts that the monitor itself cannot judge.")
            .query("", &count("unknown")),
    ]
}

fn hosts() -> [Panel; 4] {
    let silent = "bottomk(100, max by (group, target) (heartprobe_target_missed > 1))";
    [
        states("Hosts that are not up", "Number of hosts in each state except up.").query(
            "{{state}}",
            &total_by_state(r#"heartprobe_targets{state!="up"}"#),
        ),
        states("Changes", "Number of hosts that changed to each state.").query(
            "{{state}}",
            &total_by_state("increase(heartprobe_state_changes_total[$__rate_interval])"),
        ),
        ranking("Worst groups", "The share of hosts that are dead or zombies. Click one to see its hosts.")
            .unit("percentunit")
            .thresholds("green", &[(0.01, "orange"), (0.25, "red")])
            .leads_to("group", &["group"])
            .newest(
                "{{group}}",
                r#"topk(10, max by (group) (
                    sum without (state) (heartprobe_targets{state=~"dead|zombie"}) / sum without (state) (heartprobe_targets)
                ))"#,
            ),
        table("Newest outages", "The last hundred hosts that stopped answering, newest first. Click one to see its page.")
            .size(16, 8)
            .leads_to("target", &["group", "target"])
            .sorted_by("Pings missed")
            .column("Pings missed", "short", silent)
            .column("State", "state", &format!("max by (group, target) (heartprobe_target_state) and {silent}")),
    ]
}

fn network() -> [Panel; 4] {
    let quantile = |quantile| {
        format!(
            "histogram_quantile({quantile}, sum by (le) (rate(heartprobe_rtt_seconds_bucket[$__rate_interval])))"
        )
    };
    [
        heatmap("Round-trip times", "Number of pongs by round-trip time.")
            .buckets("sum by (le) (increase(heartprobe_rtt_seconds_bucket[$__rate_interval]))"),
        lines(
            "Round-trip time",
            "Half of the pongs, and 99 % of them, were faster.",
        )
        .unit("s")
        .query("median", &quantile("0.5"))
        .query("99 %", &quantile("0.99")),
        lines(
            "Pings missed",
            "Share of all pings, including those to dead hosts.",
        )
        .unit("percentunit")
        .query(
            "missed",
            "sum(rate(heartprobe_pings_missed_total[$__rate_interval])) / (
                    sum(rate(heartprobe_pings_missed_total[$__rate_interval]))
                    + sum(rate(heartprobe_rtt_seconds_count[$__rate_interval]))
                )",
        ),
        lines(
            "Late pongs",
            "Share of pongs that arrived after late_after.",
        )
        .unit("percentunit")
        .query(
            "late",
            r#"sum(rate(heartprobe_pongs_total{fate="late"}[$__rate_interval]))
                / sum(rate(heartprobe_pongs_total{fate=~"ok|late"}[$__rate_interval]))"#,
        ),
    ]
}

fn jobs() -> [Panel; 2] {
    let jobs = |selector| {
        per_cluster_by_instance(
            "job_name, target, state",
            &format!("heartprobe_job_state{selector}"),
        )
    };
    let faulty = jobs(r#"{state=~"failed|missed|overrun"}"#);
    [
        lines(
            "Jobs by state",
            "Number of jobs in each state. A job counts once for each of its hosts.",
        )
        .query("{{state}}", &format!("sum by (state) ({})", jobs(""))),
        table(
            "Jobs with a fault",
            "The jobs that have failed, did not start or run too long, and on how many hosts.",
        )
        .column(
            "Hosts",
            "short",
            &format!("sum by (job_name, state) ({faulty} > 0)"),
        ),
    ]
}
