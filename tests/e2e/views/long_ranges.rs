//! The dashboards' queries over hours, with made-up series in the virtual time of `promtool`.
//!
//! The series have a sample each minute, which is Prometheus' default. A range of a week has steps of
//! ten minutes.

use std::{fs, ops::Range, process::Command};

use heartprobe_tests::{
    grafana::{self, list},
    require_programs,
};
use serde_json::{Value, json};

/// Returns a metric of one monitor. `values` are in promtool's notation: `1x3` is four times 1.
fn series(name: &str, labels: &str, values: &str) -> Value {
    json!({"series": format!(r#"heartprobe_{name}{{job="j", instance="i", {labels}}}"#), "values": values})
}

fn of_host(name: &str, host: u32, values: &str) -> Value {
    series(&format!("target_{name}"), &format!(r#"group="web", target="{host}""#), values)
}

/// Returns the first query of a panel, for the group `web` and its host 0.
fn query(dashboard: &str, title: &str, step: &str) -> String {
    nth_query(dashboard, title, 0, step)
}

fn nth_query(dashboard: &str, title: &str, position: usize, step: &str) -> String {
    let file = grafana::file(&format!("dashboards/heartprobe/{dashboard}.json"));
    let panel =
        list(&file["panels"]).find(|panel| panel["title"] == title && panel["type"] != "row");
    grafana::expression(&panel.expect(title)["targets"][position], step)
        .replace("$group", "web")
        .replace("$scope", "group=web")
        .replace("$target", "0")
}

/// Applies `max`, `sum` or `count` to the points of each line in the first two hours.
fn over_points(function: &str, dashboard: &str, title: &str, step: &str) -> String {
    format!("{function}_over_time(({})[119m30s:{step}])", query(dashboard, title, step))
}

/// Asserts that the results of each expression add up to its number after two hours.
fn assert_sums(series: &[Value], cases: &[(String, f64)]) {
    let cases = cases.iter().map(|(expression, sum)| {
        json!({"expr": format!("round(1000 * sum({expression}))"), "eval_time": "2h", "exp_samples": [{"labels": "{}", "value": (1e3 * sum).round()}]})
    });
    let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": cases.collect::<Value>()});
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, json!({"tests": [test]}).to_string()).unwrap();
    let output =
        Command::new("promtool").args(["test", "rules"]).arg(file.path()).output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
}

#[test]
fn three_bad_minutes_show_in_a_week() {
    require_programs!("promtool");
    let blip = |usual: f64, bad: f64| format!("{usual}x62 {bad}x2 {usual}x60");
    let dead = r#"group="web", state="dead""#;
    let pair = r#"from="a", to="b""#;
    let input = [
        series("monitor_info", r#"cluster_identity="1""#, "1x125"),
        series("monitor_unfit", r#"reason="stalled""#, &blip(0.0, 1.0)),
        series("targets", dead, &blip(0.0, 20.0)),
        series("services", dead, &blip(0.0, 7.0)),
        series("scope_rtt_seconds", r#"scope="group=web", percentile="95""#, &blip(0.02, 0.6)),
        series("scope_loss_ratio", r#"scope="group=web""#, &blip(0.0, 0.5)),
        series("mesh_loss_ratio", pair, &blip(0.0, 0.5)),
        series("mesh_path_loss_ratio", r#"scope="a<>b""#, &blip(0.0, 0.5)),
        of_host("state", 0, &blip(1.0, 4.0)),
        of_host("path_loss_ratio", 0, &blip(0.0, 0.5)),
    ];
    // The extra second puts exactly ten samples into the step, in every version of Prometheus.
    let cases = [
        ("fleet", "Hosts that are not up", 20.0),
        ("group", "Hosts that are not up", 20.0),
        ("group", "Services that are not up", 7.0),
        ("agents", "Services that are not up", 7.0),
        ("monitor", "Not able to judge", 1.0),
        ("target", "Host", 4.0),
        ("target", "Broken path", 0.5),
        ("zone", "Delay", 0.6),
        ("zone", "Loss", 0.15),
        ("fleet", "Loss of live hosts by site and group", 0.15),
        ("mesh", "Loss", 0.15),
        ("mesh", "Paths in trouble", 0.5),
    ];
    assert_sums(
        &input,
        &cases
            .map(|(dashboard, title, peak)| (over_points("max", dashboard, title, "10m1s"), peak)),
    );
}

#[test]
fn each_event_counts_once() {
    require_programs!("promtool");
    let input = [
        of_host("boots_total", 0, "3x32 4x90"),
        // Twenty deaths during a failed scrape, and two after a restart of the monitor.
        series("state_changes_total", r#"group="web", state="dead""#, "5x29 stale 25x40 0 2x60"),
    ];
    let cases = ["1m", "10m"].map(|step| {
        [("target", "Boots", 1.0), ("group", "Changes", 22.0), ("fleet", "Changes", 22.0)]
            .map(|(dashboard, title, count)| (over_points("sum", dashboard, title, step), count))
    });
    assert_sums(&input, cases.as_flattened());
}

#[test]
fn silent_host_has_a_gap() {
    require_programs!("promtool");
    let gauges = [
        ("Round-trip time", "rtt_seconds"),
        ("One-way delays", "forward_delay_seconds"),
        ("Load", "cpu_load_ratio"),
        ("Clock offset", "clock_offset_seconds"),
    ];
    // Five minutes each: missing pings, unknown, and a zombie, which still answers. The step
    // of the return is left out too, because it can have samples from before.
    let mut input =
        vec![of_host("missed", 0, "0x29 9x4 0x90"), of_host("state", 0, "1x29 3x3 4 6x4 5x4 1x80")];
    input.extend(gauges.map(|(_, metric)| of_host(metric, 0, "0.105x125")));
    let points = |title| over_points("count", "target", title, "1m1ms");
    assert_sums(&input, &gauges.map(|(title, _)| (points(title), 119.0 - 11.0)));
}

#[test]
fn dead_host_has_no_broken_path() {
    require_programs!("promtool");
    // Five minutes each: critical, dead, unknown, and a zombie, which still answers.
    let input = [
        of_host("state", 0, "1x29 3x4 4x4 6x4 5x4 1x80"),
        of_host("path_loss_ratio", 0, "0.5x125"),
    ];
    let points = over_points("count", "target", "Broken path", "1m1ms");
    assert_sums(&input, &[(points, 119.0 - 10.0)]);
}

#[test]
fn group_draws_the_same_twenty_hosts_throughout() {
    require_programs!("promtool");
    // Host 0 is the slowest only at first. Hosts from 30 on are empty addresses.
    let mut input = vec![of_host("rtt_seconds", 0, "40x9 0x115")];
    input.extend((1..30).map(|host| of_host("rtt_seconds", host, &format!("{host}x125"))));
    for host in 0..60 {
        let missed = if host < 30 { host } else { 100 };
        input.push(of_host("scheduled_pings_total", host, "0+100x125"));
        input.push(of_host("scheduled_pings_missed_total", host, &format!("0+{missed}x125")));
    }
    let worst: f64 = (10..30).map(f64::from).sum();
    let cases = [("Delay by host", worst), ("Loss by host", worst / 100.0)];
    assert_sums(
        &input,
        &cases.map(|(title, sum)| (over_points("max", "group", title, "10m"), sum)),
    );
}

#[test]
fn incident_table_quotes_the_current_sentence() {
    require_programs!("promtool");
    let input = [
        series(
            "incident_affected",
            r#"id="1", scope="group=web", cause="now 28 of 30 down""#,
            "28x99 1x25",
        ),
        series("incident_text", r#"id="1", text="28 of 30 hosts down""#, "28x99 stale"),
        series("incident_text", r#"id="1", text="all 30 are back""#, "_x100 0x25"),
        series("incident_affected", r#"id="2", scope="group=db", cause="older monitor""#, "3x125"),
    ];
    let rows = query("fleet", "Open incidents", "1m");
    let row = |text| {
        format!(r#"({rows}) and on (text) label_replace(vector(1), "text", "{text}", "", "")"#)
    };
    let cases = [
        (format!("count({rows})"), 2.0),
        (row("all 30 are back"), 0.0),
        (row("group=db: older monitor"), 3.0),
    ];
    assert_sums(&input, &cases);
}

#[test]
fn reroute_shows_beside_a_farther_monitor() {
    require_programs!("promtool");
    let of_monitor = |(monitor, values)| {
        [
            r#"scope_rtt_seconds{scope="group=web", percentile="50""#,
            r#"target_rtt_seconds{group="web", target="0""#,
        ]
        .map(|start| json!({"series": format!(r#"heartprobe_{start}, job="j", instance="{monitor}"}}"#), "values": values}))
    };
    let input = [("fra", "0.015x60 0.045x65"), ("nyc", "0.075x125")].map(of_monitor);
    let cases = [
        query("fleet", "Delay by site and group", "10m"),
        query("group", "Delay by host", "10m"),
        nth_query("zone", "Delay", 2, "10m"),
    ]
    .map(|lines| {
        (format!("max_over_time(({lines})[2h:10m]) - min_over_time(({lines})[2h:10m])"), 0.03)
    });
    assert_sums(input.as_flattened(), &cases);
}

#[test]
fn zooming_into_an_outage_keeps_the_dead_host() {
    require_programs!("promtool");
    let in_last_hour = |title| query("group", title, "10m").replace("6h", "1h");
    let died = "0x34 0+100x90";
    let never_answered = "0+100x125";
    // The missed pings of 30 live hosts in a minute, the dead hosts, and the sum of all lines.
    for (missed, dead, outage, sum) in
        [(0, 1, died, 1.0), (0, 1, never_answered, 1.0), (1, 1, died, 1.19), (1, 30, died, 10.1)]
    {
        let live = format!("0+{missed}x125");
        let input = (10..40 + dead).flat_map(|host| {
            let [missed, rtt, state] =
                if host < 40 { [&live, "1x125", "1x125"] } else { [outage, "2x125", "4x125"] };
            [
                of_host("scheduled_pings_total", host, "0+100x125"),
                of_host("scheduled_pings_missed_total", host, missed),
                of_host("rtt_seconds", host, rtt),
                of_host("state", host, state),
            ]
        });
        let cases = [(in_last_hour("Loss by host"), sum), (in_last_hour("Delay by host"), 20.0)];
        assert_sums(&input.collect::<Vec<_>>(), &cases);
    }
}

/// Returns the counters of scheduled pings for some hosts.
fn pings(hosts: Range<u32>, all: &str, missed: &str) -> Vec<Value> {
    let counters = |host| {
        [
            of_host("scheduled_pings_total", host, all),
            of_host("scheduled_pings_missed_total", host, missed),
        ]
    };
    hosts.flat_map(counters).collect()
}

fn loss_in_last_hour() -> String {
    query("group", "Loss by host", "10m").replace("6h", "1h")
}

#[test]
fn dead_host_keeps_its_line_after_a_restart_of_the_monitor() {
    require_programs!("promtool");
    // Host 30 dies in minute 70, and the monitor restarts in minute 90.
    let all = "0+100x89 0+100x35";
    let input = [pings(0..30, all, "0+1x89 0+1x35"), pings(30..31, all, "0x69 0+100x19 0+100x35")];
    assert_sums(&input.concat(), &[(loss_in_last_hour(), 1.19)]);
}

#[test]
fn cut_off_hosts_leave_their_places_to_hosts_with_a_line() {
    require_programs!("promtool");
    for missed in ["0x125", "0+1x125"] {
        let input =
            [pings(10..40, "0+100x30 3000x95", "3x125"), pings(40..70, "0+100x125", missed)];
        let lines = format!("count({})", loss_in_last_hour());
        assert_sums(&input.concat(), &[(lines, 20.0)]);
    }
}

#[test]
fn unknown_hides_no_failure_and_up_hides_no_unknown() {
    require_programs!("promtool");
    // One monitor has the host as pending, up or dead. The other two have it as unknown.
    for (state, shown) in [(0, 6.0), (1, 6.0), (4, 4.0)] {
        let mut input =
            vec![of_host("state", 0, &format!("{state}x125")), of_host("missed", 0, "9x125")];
        input.extend(["a", "b"].map(|monitor| {
            json!({"series": format!(r#"heartprobe_target_state{{job="j", instance="{monitor}", group="web", target="0"}}"#), "values": "6x125"})
        }));
        assert_sums(&input, &[(nth_query("fleet", "Newest outages", 1, "1m"), shown)]);
    }
}

#[test]
fn old_outages_leave_room_for_hosts_without_a_down_time() {
    require_programs!("promtool");
    // Two hosts that are not dead yet.
    let mut input = vec![of_host("missed", 100, "2x125"), of_host("missed", 101, "60x125")];
    for metric in ["missed", "down_seconds"] {
        input.extend((0..100).map(|host| of_host(metric, host, "86400x125")));
    }
    let missed = query("fleet", "Newest outages", "1m");
    assert_sums(&input, &[(format!("({missed}) < 86400"), 62.0)]);
}
