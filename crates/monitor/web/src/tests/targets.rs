//! Targets and groups, as programs read them.

use std::path::Path;

use heartprobe_fleet::Probe;
use heartprobe_rows::targets::Opinion;
use heartprobe_verdicts::verdict::State;
use serde_json::{Value, json};

use super::*;

pub(super) fn json(server: &Server, path: &str) -> Value {
    let answer = server.get(&format!("/api/v1/{path}"));
    assert_eq!(answer.status, 200, "{path}: {}", answer.text());
    serde_json::from_str(answer.text()).unwrap()
}

#[test]
fn each_target_has_a_state_character_and_a_position() {
    let mut server = Server::start(sample());
    let states = server.get("/api/v1/states");
    let found: serde_json::Value = serde_json::from_str(states.text()).unwrap();
    let groups = &found["groups"];
    assert_eq!(groups[0]["group"], "web");
    assert_eq!(groups[0]["states"], "120");
    assert_eq!(groups[1]["states"], "4");
    assert!(groups[2].is_null(), "a group that is gone: {groups}");

    let second = server.get("/api/v1/targets?group=web&skip=1&limit=1");
    let second: serde_json::Value = serde_json::from_str(second.text()).unwrap();
    assert_eq!(second["targets"][0]["state"], "overloaded");
    assert_eq!(second["fleet"], found["fleet"]);

    let tag = states.headers.split("\r\netag: ").nth(1).unwrap();
    let known = format!("If-None-Match: {}\r\n", tag.lines().next().unwrap());
    let again = server.ask("GET /api/v1/states", &known);
    assert_eq!((again.status, again.text()), (304, ""));
    server.stop();
}

#[test]
fn targets_are_listed_in_each_order_in_pages() {
    let mut server = Server::start(sample());
    let live = server.exporter.live.clone();
    for (number, second) in [(0, 7), (1, 9), (3, 5), (4, 8)] {
        let verdict = live.published.verdicts.get(TargetIndex(number));
        let since = Moment(second * 1_000_000_000);
        live.published.verdicts.set(TargetIndex(number), verdict.at(since));
    }
    for (order, states) in [
        ("newest", ["overloaded", "dead", "up", "pending"]),
        ("worst", ["dead", "overloaded", "pending", "up"]),
        ("slowest", ["pending", "overloaded", "up", "dead"]),
        ("name", ["overloaded", "pending", "dead", "up"]),
    ] {
        let first = json(&server, &format!("targets?order={order}&limit=3"));
        let next = first["next"].as_str().unwrap();
        let last = json(&server, &format!("targets?order={order}&limit=3&after={next}"));
        assert_eq!(last["next"], Value::Null);
        let pages = [first, last];
        let found = pages.iter().flat_map(|page| page["targets"].as_array().unwrap());
        let found: Vec<_> = found.map(|target| target["state"].as_str().unwrap()).collect();
        assert_eq!(found, states, "{order}");
    }
    server.stop();
}

#[test]
fn target_is_described_in_detail() {
    let mut server = Server::start(sample());
    let late = json(&server, "targets/web/192.0.2.11");
    assert_eq!(late["state"], "overloaded");
    assert_eq!(late["opinion"], "overloaded");
    assert_eq!(late["votes"], Value::Array(Vec::new()));
    let lossy = json(&server, "targets/web/%5B2001:db8::7%5D:9000");
    let paths = lossy["paths"].as_array().unwrap();
    assert_eq!(paths.len(), 4);
    assert_eq!(paths[2]["source_port"], lossy["worst_path"]["source_port"]);
    assert_eq!(paths[1]["loss"], 0.0);
    server.stop();
}

#[test]
fn silent_target_tells_nothing_of_the_present() {
    let mut server = Server::start(sample());
    let told = || {
        let target = json(&server, "targets/web/web-1.example.org");
        [&target["rtt_seconds"], &target["cpu_load"]].map(Value::as_f64)
    };
    assert_eq!(told(), [Some(0.000_095_123), Some(0.4)]);
    let states = &server.exporter.live.observed.target_states;
    let dead = Opinion { state: State::Dead, beats: None };
    states.set(TargetIndex(0), states.get(TargetIndex(0)), dead);
    assert_eq!(told(), [None; 2]);
    server.stop();
}

#[test]
fn groups_are_listed_with_their_labels_and_numbers() {
    let mut server = Server::start(sample());
    let groups = json(&server, "groups");
    assert_eq!(groups["groups"].as_array().unwrap().len(), 2, "one is gone");
    assert_eq!(groups["groups"][0]["labels"]["dc"], "ams");
    assert_eq!(groups["groups"][1]["targets"]["dead"], 1);
    assert_eq!(groups["groups"][1]["pings_missed"], 3);
    server.stop();
}

#[test]
fn summary_counts_targets_of_a_group_or_a_label() {
    let mut server = Server::start(sample());
    for (filter, expected) in [
        ("group=web", r#"{"overloaded":1,"pending":1,"up":1}"#),
        ("label=dc=ams", r#"{"overloaded":1,"pending":1,"up":1}"#),
        ("label=group=web,target!=x", r#"{"overloaded":1,"pending":1,"up":1}"#),
        ("label=slot=7%22", r#"{"pending":1}"#),
    ] {
        let summary = server.get(&format!("/api/v1/summary?{filter}"));
        let summary: serde_json::Value = serde_json::from_str(summary.text()).unwrap();
        let groups = summary["groups"].as_array().unwrap();
        let targets: Vec<_> = groups.iter().map(|group| group["targets"].to_string()).collect();
        assert_eq!(targets, [expected], "{filter}");
    }
    server.stop();
}

#[test]
fn summary_tells_of_maintenance_and_of_lists_that_failed() {
    let mut server = Server::start(sample());
    let window = maintenance_of("web-1.example.org");
    server.exporter.live.maintenance.add(window);
    let lists = &server.exporter.metrics.files;
    lists.read("web", Path::new("web.yml"), Some("web.yml: gone\nand more"));
    lists.read("db", Path::new("db.yml"), Some("db.yml: gone"));
    let all = json(&server, "summary");
    assert_eq!(all["failed_lists"].as_array().unwrap().len(), 2);
    let web = json(&server, "summary?group=web");
    assert_eq!(web["failed_lists"], json!(["targets of group web: web.yml: gone"]));
    for summary in [&all, &web] {
        assert_eq!(summary["groups"][0]["maintenance"], json!({"up": 1}));
        let services = &summary["groups"][0]["service_maintenance"];
        assert_eq!(services, &summary["groups"][0]["services"]);
    }
    let others = json(&server, "summary?label=slot=7%22");
    assert_eq!(others["groups"][0]["maintenance"], json!({}));
    server.stop();
}

#[test]
fn icmp_targets_have_no_port() {
    for (probe, shown) in [(Probe::Icmp, "192.0.2.1"), (Probe::Heartprobe, "192.0.2.1:4862")] {
        let target = Target {
            address: Some(SocketAddr::from(([192, 0, 2, 1], 4862)).into()),
            ..Target::default()
        };
        let mut fleet = Fleet::of_group("web", vec![Some(target)]);
        fleet.classes[0].probe = probe;
        let live = Live::new(Arc::new(Table::in_memory(1).unwrap()), 1, 1);
        live.fleet.store(Arc::new(fleet));
        let mut server = Server::start(Exporter {
            live: Arc::new(live),
            metrics: Arc::default(),
            sources: Vec::new(),
        });
        assert_eq!(json(&server, "targets")["targets"][0]["address"], shown);
        server.stop();
    }
}

/// Returns the rows of CSV that the pages in JSON stand for. Both are without `age_seconds`.
fn rows_of_pages(server: &Server, filter: &str) -> Vec<String> {
    let columns = "group target address state since cause flapping maintenance rtt_seconds \
                   jitter_seconds loss";
    let columns: Vec<_> = columns.split(' ').collect();
    let mut rows = vec![columns.join(",")];
    let mut after = String::new();
    loop {
        let page = json(server, &format!("targets?limit=700&{filter}{after}"));
        for target in page["targets"].as_array().unwrap() {
            let cell = |column: usize| match &target[columns[column]] {
                Value::Null => String::new(),
                Value::String(text) => text.clone(),
                Value::Number(number) => number.as_f64().unwrap().to_string(),
                other => other.to_string(),
            };
            let row: [String; 11] = std::array::from_fn(cell);
            rows.push(crate::api::csv::csv(&[row]).trim_end().to_owned());
        }
        match page["next"].as_str() {
            Some(next) => after = format!("&after={next}"),
            None => return rows,
        }
    }
}

fn split_unquoted(text: &str, separator: char) -> Vec<&str> {
    let mut is_quoted = false;
    let parts = text.split(|c| {
        is_quoted ^= c == '"';
        c == separator && !is_quoted
    });
    parts.collect()
}

#[test]
fn csv_has_the_fields_of_all_pages() {
    let racks =
        || crate::testing::labelled((0..2_500).map(|host| ("rack", (host % 2).to_string())));
    for (exporter, filter, count) in [
        (sample(), "", sample().live.fleet.load().len()),
        (racks(), "", 2_500),
        (racks(), "label=rack%3D1", 1_250),
        (racks(), "state=pending", 2_500),
        (racks(), "state=dead", 0),
    ] {
        let mut server = Server::start(exporter);
        let answer = server.get(&format!("/api/v1/targets?format=csv&{filter}"));
        let rows = split_unquoted(answer.text().trim_end(), '\n').into_iter().map(|row| {
            let mut cells = split_unquoted(row, ',');
            let age = cells.remove(5);
            assert!(age == "age_seconds" || age.parse::<f64>().is_ok(), "{row}");
            cells.join(",")
        });
        let rows: Vec<_> = rows.collect();
        assert_eq!(rows, rows_of_pages(&server, filter), "{filter}");
        assert_eq!(rows.len(), 1 + count, "{filter}");
        assert_eq!(server.get("/api/v1/targets?format=csv&group=nobody").status, 404);
        server.stop();
    }
}
