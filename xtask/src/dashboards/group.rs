//! One group: delay and loss of its hosts, and its hosts and services by state.

use super::{
    figures::{Hosts, of_answering, worst},
    model::Dashboard,
    panel::{Panel, alarm, graph, heatmap, incidents, ranking, stat, states, table},
    query::{count_per_step, peak, total, total_by_state, worst_state},
    zone::smoke,
};

const HOSTS: Hosts = Hosts::per_step(r#"group="$group""#);

/// Returns the dashboard.
pub fn dashboard() -> Dashboard {
    Dashboard::new("group", "Heartprobe: group", "The hosts of one group, and the worst of them.")
        // The graphs of hosts read the whole time range of every host.
        .refresh("5m")
        .variable("group", "Group", "heartprobe_targets")
        .row("Delay and loss by host", [delay(), loss(), host_table()])
        // An incident of several groups has no label `group`.
        .row("Incidents", [incidents(r#"{group=~"$group|"}"#)])
        .row("Now", now())
        .row("Hosts and services", members())
        .row("Delay and loss of the group", smoke("group=$group"))
        .row("Round-trip times and load", details())
}

fn delay() -> Panel {
    let rank = HOSTS.delay_rank();
    graph("Delay by host", "The median round-trip time of the 20 slowest hosts of the time range. Healthy hosts need metrics.detail: all.", "s")
        .leads_to("target", &["group", "target"])
        .query("{{target}} ({{instance}})", &worst("group, target", &HOSTS.rtt(0.5), &rank))
}

fn loss() -> Panel {
    let rank = HOSTS.loss_rank();
    let loss = HOSTS.during("[$__rate_interval]").loss();
    graph("Loss by host", "The fraction of scheduled pings that were missed in 4 minutes or more, for the 20 hosts that missed the most in the time range. Hosts that never answered rank after all others with loss.", "percentunit")
        .leads_to("target", &["group", "target"])
        .query("{{target}} ({{instance}})", &worst("group, target", &loss, &rank))
}

fn host_table() -> Panel {
    let hosts = HOSTS.during("[5m]");
    let jitter = r#"heartprobe_target_jitter_seconds{group="$group"}"#.to_owned();
    let [median, longest, jitter, loss] = [hosts.rtt(0.5), hosts.rtt(1.0), jitter, hosts.loss()]
        .map(|figure| format!("max by (group, target) ({figure})"));
    let listed =
        [&median, &jitter, &loss].map(|figure| format!("topk(300, {figure})")).join(" or ");
    let column = |figure: &str| format!("{figure} and ({listed})");
    table("Hosts in the last 5 minutes", "The worst 300 hosts by median, by jitter and by loss. Jitter covers the last 90 pings. Of several monitors, the worst counts. Click a heading to sort.")
        .size(24, 9)
        .leads_to("target", &["group", "target"])
        .worst_first("Loss")
        .column("Median", "s", &column(&median))
        .column("Longest scraped", "s", &column(&longest))
        .column("Jitter", "s", &column(&jitter))
        .column("Loss", "percentunit", &column(&loss))
}

fn percentile(percent: u8) -> String {
    format!(r#"max(heartprobe_scope_rtt_seconds{{scope="group=$group", percentile="{percent}"}})"#)
}

fn now() -> [Panel; 6] {
    let count =
        |states| total(&format!(r#"heartprobe_targets{{group="$group", state=~"{states}"}}"#));
    let dead = r#"heartprobe_targets{group="$group", state="dead"} or heartprobe_cut_off_targets{group="$group"}"#;
    [
        stat("Hosts", "All hosts of the group.").query("", &count(".+")),
        stat("Answering", "The share of hosts that are up or overloaded.")
            .unit("percentunit")
            .thresholds("red", &[(0.95, "orange"), (0.99, "green")])
            .query("", &format!("{} / {}", count("up|overloaded"), count(".+"))),
        alarm("Dead", "Hosts that do not answer, also those behind a dead parent.")
            .query("", &total(dead)),
        alarm("Services dead", "Services that stopped sending beats.")
            .query("", &total(r#"heartprobe_services{group="$group", state="dead"}"#)),
        stat(
            "Median round-trip time",
            "Half of the replies of the last full minute were faster, at the slowest monitor.",
        )
        .of_history()
        .query("", &percentile(50)),
        stat(
            "95 % round-trip time",
            "95 % of the replies of the last full minute were faster, at the slowest monitor.",
        )
        .of_history()
        .query("", &percentile(95)),
    ]
}

fn members() -> [Panel; 6] {
    let not_up = |labels, series| format!("topk(100, {} > 1)", worst_state(labels, series));
    [
        states("Hosts that are not up", "The highest number of hosts in each state except up.")
            .size(8, 8)
            .query(
                "{{state}}",
                &total_by_state(&peak(r#"heartprobe_targets{group="$group", state!="up"}"#)),
            ),
        states(
            "Services that are not up",
            "The highest number of services in each state except up.",
        )
        .size(8, 8)
        .query(
            "{{state}}",
            &total_by_state(&peak(r#"heartprobe_services{group="$group", state!="up"}"#)),
        ),
        states("Changes", "Number of hosts that changed to each state.").size(8, 8).query(
            "{{state}}",
            &total_by_state(&count_per_step(r#"heartprobe_state_changes_total{group="$group"}"#)),
        ),
        table("Hosts that are not up", "At most a hundred. Click one to see its host.")
            .leads_to("target", &["group", "target"])
            .column(
                "State",
                "state",
                &not_up("group, target", r#"heartprobe_target_state{group="$group"}"#),
            ),
        table("Services that are not up", "At most a hundred. Click one to see its host.")
            .leads_to("target", &["group", "target"])
            .column(
                "State",
                "state",
                &not_up("group, target, service", r#"heartprobe_service_state{group="$group"}"#),
            ),
        super::agents::by_name(r#"group="$group""#),
    ]
}

fn details() -> [Panel; 2] {
    let load = of_answering(r#"heartprobe_target_cpu_load_ratio{group="$group"}"#);
    [
        heatmap("Round-trip times", "Number of pongs by round-trip time.")
            .size(16, 8)
            .buckets(r#"heartprobe_rtt_seconds_bucket{group="$group"}"#),
        ranking("CPU load", "Of all CPUs, as reported by the newest pong.")
            .unit("percentunit")
            .leads_to("target", &["group", "target"])
            .newest("{{target}}", &format!("topk(10, max by (group, target) ({load}))")),
    ]
}
