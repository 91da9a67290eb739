//! Services and the agents that beat for them.

use super::{
    figures::of_answering,
    model::Dashboard,
    panel::{COUNT, Panel, lines, ranking, states, table},
    query::{peak, per_cluster, total_by_state},
};

/// Returns the dashboard.
pub fn dashboard() -> Dashboard {
    let about = "Services, their beats, and the load that hosts report.";
    Dashboard::new("agents", "Heartprobe: agents", about)
        .row("Services", services())
        .row("Beats", beats())
        .row("The ten worst", worst())
}

/// Returns a row for each name of a service. `matcher` selects groups.
pub fn by_name(matcher: &str) -> Panel {
    let series = |states: &str| format!("heartprobe_services_by_name{{{matcher}, {states}}}");
    let up = series(r#"state="up""#);
    let all = series(r#"state!="""#);
    let now = |series: &str| {
        let per_group = format!("sum without (state) ({series})");
        format!("sum by (service) ({})", per_cluster("group, service", &per_group))
    };
    let over_time = |series: &str| format!("sum by (service) (sum_over_time({series}[$__range]))");
    table(
        "Services by name",
        "On how many hosts each service is up now, and for which fraction of the time range it was up. Maintenance is not left out.",
    )
    .size(24, 8)
    .column("Up", COUNT, &now(&up))
    .column("Hosts", COUNT, &now(&all))
    .column("Up in the time range", "percentunit", &format!("{} / {}", over_time(&up), over_time(&all)))
    // Grafana would round 99.96 % to 100.0 %, which hides an outage of one host among many.
    .column_decimals(3)
    .sorted_by("Up in the time range")
}

fn services() -> [Panel; 3] {
    [
        by_name(r#"group!="""#),
        states(
            "Services that are not up",
            "The highest number of services in each state except up.",
        )
        .query("{{state}}", &total_by_state(&peak(r#"heartprobe_services{state!="up"}"#))),
        table(
            "Dead services",
            "At most a hundred, with the time since their last beat. Click one to see its host.",
        )
        .leads_to("target", &["group", "target"])
        .column(
            "Last beat",
            "dtdurations",
            "topk(100, max by (group, target, service) (
                    heartprobe_service_beat_age_seconds and heartprobe_service_state == 4
                ))",
        ),
    ]
}

fn beats() -> [Panel; 2] {
    let rate = |metric| format!("sum(rate(heartprobe_{metric}_total[$__rate_interval]))");
    let lost = rate("service_beats_lost");
    [
        lines("Beats", "Everything received at the port for beats, by fate.")
            .unit("cps")
            .query("{{fate}}", "sum by (fate) (rate(heartprobe_beats_total[$__rate_interval]))")
            .query("acks sent", &rate("acks")),
        lines("Beats lost", "Share of beats that were sent but not received.")
            .unit("percentunit")
            .query("lost", &format!("{lost} / ({lost} + {})", rate("service_beats"))),
    ]
}

fn worst() -> [Panel; 3] {
    let load = |title, description, metric| {
        let load = of_answering(&format!("heartprobe_target_{metric}_ratio"));
        ranking(title, description)
            .unit("percentunit")
            .leads_to("target", &["group", "target"])
            .newest("{{target}}", &format!("topk(10, max by (group, target) ({load}))"))
    };
    [
        ranking("Restarts", "How often services restarted within an hour.")
            .leads_to("target", &["group", "target"])
            .newest(
                "{{service}} on {{target}}",
                "topk(10, max by (group, target, service) (round(increase(heartprobe_service_restarts_total[1h]))))",
            ),
        load("CPU load", "Of all CPUs, as reported by the newest pong.", "cpu_load"),
        load("Memory used", "Memory that is not available without swapping, as reported by the newest pong.", "memory_used"),
    ]
}
