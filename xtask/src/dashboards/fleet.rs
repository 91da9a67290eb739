//! The whole fleet: how many are well, who is not, and how the network is.

use super::{
    figures::{WHOLE_RANGE, worst},
    model::Dashboard,
    panel::{COUNT, Panel, alarm, graph, heatmap, incidents, lines, ranking, stat, states, table},
    query::{count_per_step, peak, per_cluster_by_instance, total, total_by_state, worst_state},
};

/// Returns the dashboard.
pub fn dashboard() -> Dashboard {
    let about = "How many hosts are up, which are not, and how the network is.";
    Dashboard::new("fleet", "Heartprobe: fleet", about)
        .row("Incidents", [incidents("")])
        .row("Now", now())
        .row("Delay and loss", network())
        .row("Hosts", hosts())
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
        alarm("Dead", "Hosts that do not answer, also those behind a dead parent.")
            .query("", &total(r#"heartprobe_targets{state="dead"} or heartprobe_cut_off_targets"#)),
        alarm("Zombies", "Hosts that answer while a service of theirs is dead.")
            .query("", &count("zombie")),
        alarm(
            "Critical, overloaded",
            "Hosts that miss pings, answer late or report too much load.",
        )
        .query("", &count("critical|overloaded")),
        alarm("Unknown", "Hosts that the monitor itself cannot judge.").query(
            "",
            &total(r#"heartprobe_targets{state="unknown"} or -heartprobe_cut_off_targets"#),
        ),
    ]
}

fn hosts() -> [Panel; 4] {
    let down = "max by (group, target) (heartprobe_target_down_seconds)";
    let missed = "max by (group, target) (heartprobe_target_missed > 1)";
    // Hosts that are not dead yet have no down time. They are ranked separately, because missed
    // pings do not compare with seconds.
    let listed = format!("(bottomk(100, {down}) or bottomk(100, {missed} unless {down}))");
    let column = |figure: &str| format!("{figure} and {listed}");
    [
        states("Hosts that are not up", "The highest number of hosts in each state except up.").query(
            "{{state}}",
            &total_by_state(&peak(r#"heartprobe_targets{state!="up"}"#)),
        ),
        states("Changes", "Number of hosts that changed to each state.").query(
            "{{state}}",
            &total_by_state(&count_per_step("heartprobe_state_changes_total")),
        ),
        ranking("Worst groups", "The share of hosts that are dead, behind a dead parent, or zombies. Click one to see its hosts.")
            .unit("percentunit")
            .thresholds("green", &[(0.01, "orange"), (0.25, "red")])
            .leads_to("group", &["group"])
            .newest(
                "{{group}}",
                r#"topk(10, max by (group) (
                    sum without (state) (heartprobe_targets{state=~"dead|zombie"} or heartprobe_cut_off_targets)
                    / sum without (state) (heartprobe_targets)
                ))"#,
            ),
        table("Newest outages", "The last hosts that stopped answering, newest first. Click one to see its page.")
            .size(16, 8)
            .leads_to("target", &["group", "target"])
            .sorted_by("Down for")
            .column("Pings missed", COUNT, &column("max by (group, target) (heartprobe_target_missed)"))
            .column("State", "state", &column(&worst_state("group, target", "heartprobe_target_state")))
            .column("Down for", "dtdurations", &column(down)),
    ]
}

/// Returns a line for each of the worst sites and groups. `figure` takes matchers and a window.
///
/// Their series have only the label `scope`, so the filter is applied to its last part. The second
/// selector matches if there is no filter, or if it is on a label that Prometheus adds.
fn worst_scopes(figure: fn(&str, &str) -> String) -> String {
    let selected = |window| {
        let matchers = [r#"scope=~"(.*,)?$label=($value)""#, r#"scope!~".*,.*", $label=~"$value""#];
        matchers.map(|matchers| figure(matchers, window)).join(" or ")
    };
    worst("scope", &selected("[$__interval]"), &selected(WHOLE_RANGE))
}

fn network() -> [Panel; 3] {
    const SHOWN: &str = "Shows the worst 20 of the time range from each monitor, a minute or two late. \
        HTTP and TLS targets count in their group, and in a site that has nothing else. \
        The filter takes group or a label of the topology.";
    let delay = worst_scopes(|matchers, window| {
        format!(
            r#"quantile_over_time(0.5, heartprobe_scope_rtt_seconds{{{matchers}, percentile="50"}}{window})"#
        )
    });
    let loss = worst_scopes(|matchers, window| {
        format!("avg_over_time(heartprobe_scope_loss_ratio{{{matchers}}}{window})")
    });
    [
        graph("Delay by site and group", &format!("The median round-trip time. {SHOWN}"), "s")
            .of_history()
            .leads_to("zone", &["scope"])
            .query("{{scope}} ({{instance}})", &delay),
        graph(
            "Loss of live hosts by site and group",
            &format!("The fraction of pings that live hosts lost. {SHOWN}"),
            "percentunit",
        )
        .leads_to("zone", &["scope"])
        .query("{{scope}} ({{instance}})", &loss),
        heatmap("Round-trip times", "Number of pongs by round-trip time.")
            .size(24, 6)
            .buckets("heartprobe_rtt_seconds_bucket"),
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
        .column("Hosts", COUNT, &format!("sum by (job_name, state) ({faulty} > 0)")),
    ]
}
