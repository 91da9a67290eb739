//! The rules of Grafana's dashboard linter, and what its provisioning asks for.

use std::collections::HashSet;

use serde_json::Value;

use super::{dashboards, query::of_monitors};

fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value[key].as_str().unwrap_or_else(|| panic!("no text {key}: {value}"))
}

fn list<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value[key].as_array().unwrap_or_else(|| panic!("no list {key}: {value}"))
}

/// Returns all dashboards as Grafana reads them.
fn all() -> Vec<Value> {
    dashboards().into_iter().map(super::model::Dashboard::json).collect()
}

/// Every panel but the headings, with the title of its dashboard.
fn panels() -> Vec<(String, Value)> {
    let of_dashboard = |dashboard: Value| {
        let title = text(&dashboard, "title").to_owned();
        let panels = list(&dashboard, "panels").to_vec();
        let panels = panels.into_iter().filter(|panel| panel["type"] != "row");
        panels.map(move |panel| (format!("{title}: {}", text(&panel, "title")), panel))
    };
    all().into_iter().flat_map(of_dashboard).collect()
}

#[test]
fn provisioning_includes_the_dashboards() {
    let mut uids = HashSet::new();
    for dashboard in all() {
        let uid = text(&dashboard, "uid");
        assert!(uid.len() <= 40 && uids.insert(uid.to_owned()), "{uid}");
        // Provisioning does not resolve `__inputs`.
        assert!(dashboard["id"].is_null() && dashboard.get("__inputs").is_none());
        assert_eq!(dashboard["editable"], false);
    }
}

#[test]
fn data_source_job_and_instance_are_variables() {
    for dashboard in all() {
        let variables = list(&dashboard["templating"], "list");
        let of_name = |name| variables.iter().find(|variable| variable["name"] == name).unwrap();
        assert_eq!(of_name("datasource")["type"], "datasource");
        for name in ["job", "instance"] {
            let variable = of_name(name);
            assert_eq!(variable["multi"], true);
            assert_eq!(variable["allValue"], ".+");
        }
        for variable in variables.iter().filter(|variable| variable["type"] == "query") {
            assert_eq!(variable["refresh"], 2, "when the time range changes");
            assert_eq!(text(&variable["datasource"], "uid"), "${datasource}");
        }
    }
}

#[test]
fn panels_are_side_by_side() {
    for dashboard in all() {
        let mut ids = HashSet::new();
        let mut taken = HashSet::new();
        for panel in list(&dashboard, "panels") {
            assert!(ids.insert(panel["id"].as_u64().unwrap()));
            let [x, y, width, height] =
                ["x", "y", "w", "h"].map(|key| panel["gridPos"][key].as_u64().unwrap());
            assert!(x + width <= 24, "{panel}");
            let places = (x..x + width).flat_map(|x| (y..y + height).map(move |y| (x, y)));
            assert!(places.into_iter().all(|place| taken.insert(place)), "{panel}");
        }
    }
}

#[test]
fn every_panel_has_a_description_and_a_unit() {
    const UNITS: [&str; 7] =
        ["locale", "percentunit", "s", "cps", "dateTimeFromNow", "dtdurations", "bool"];
    for (name, panel) in panels() {
        assert!(
            !text(&panel, "title").is_empty() && text(&panel, "description").ends_with('.'),
            "{name}"
        );
        assert!(UNITS.contains(&text(&panel["fieldConfig"]["defaults"], "unit")), "{name}");
        assert_eq!(text(&panel["datasource"], "uid"), "${datasource}", "{name}");
        assert!(!list(&panel, "targets").is_empty(), "{name}");
    }
}

#[test]
fn queries_select_the_monitor_and_a_suitable_rate_interval() {
    const CHOSEN: &str = "{job=~\"$job\", instance=~\"$instance\"";
    for (name, panel) in panels() {
        for target in list(&panel, "targets") {
            let expression = text(target, "expr");
            for part in expression.split("heartprobe_").skip(1) {
                let at =
                    part.find(|char: char| !char.is_ascii_alphanumeric() && char != '_').unwrap();
                assert!(part[at..].starts_with(CHOSEN), "{name}: {expression}");
            }
            for function in ["rate(", "increase("] {
                for part in expression.split(function).skip(1) {
                    let range = part.split_once('[').unwrap().1;
                    let fits = range.starts_with("$__rate_interval]") && target["interval"] == "1m"
                        || ["5m]", "1h]", "$__range]"].iter().any(|long| range.starts_with(long));
                    assert!(fits, "{name}: {expression}");
                }
            }
        }
    }
}

#[test]
fn buckets_serve_only_heat_maps() {
    for (name, panel) in panels() {
        let has_buckets = panel["targets"].to_string().contains("_bucket");
        assert_eq!(has_buckets, panel["type"] == "heatmap", "{name}");
    }
}

#[test]
fn single_values_are_current_and_warn_if_there_is_none() {
    for (name, panel) in panels() {
        let defaults = &panel["fieldConfig"]["defaults"];
        if panel["type"] == "stat" {
            assert!(
                list(&panel, "targets").iter().all(|target| target["instant"] == true),
                "{name}"
            );
            assert_eq!(defaults["mappings"][0]["options"]["result"]["color"], "orange", "{name}");
        } else if panel["type"] == "bargauge" {
            assert_eq!(defaults["min"], 0, "{name}");
        }
    }
}

#[test]
fn tables_do_not_format_labels_as_numbers() {
    for dashboard in all().into_iter().chain([super::archive::dashboard()]) {
        let panels = list(&dashboard, "panels").iter();
        for table in panels.filter(|panel| panel["type"] == "table") {
            let first = &table["fieldConfig"]["overrides"][0];
            assert_eq!(first["matcher"]["options"], "string", "{table}");
            assert_eq!(first["properties"][0]["value"], "string", "{table}");
        }
    }
}

#[test]
fn links_keep_the_variables() {
    let dashboards = all();
    for (name, panel) in panels() {
        let links = panel["fieldConfig"]["defaults"]["links"].as_array();
        for link in links.into_iter().flatten().filter(|link| text(link, "url").starts_with("/d/"))
        {
            let (place, variables) = text(link, "url").split_once('?').unwrap();
            let uid = place.strip_prefix("/d/").unwrap();
            let dashboard = dashboards.iter().find(|dashboard| dashboard["uid"] == uid);
            let dashboard = dashboard.unwrap_or_else(|| panic!("{name}: {uid}"));
            let has = |name: &str| {
                list(&dashboard["templating"], "list")
                    .iter()
                    .any(|variable| variable["name"] == name)
            };
            for kept in ["datasource", "job", "instance"] {
                assert!(variables.contains(&format!("&${{{kept}:queryparam}}")), "{name}");
            }
            let variables = variables.split('&').filter_map(|part| part.strip_prefix("var-"));
            for variable in variables {
                assert!(variable.ends_with(":percentencode}"), "{name}: {variable}");
                assert!(has(variable.split_once('=').unwrap().0), "{name}: {variable}");
            }
        }
    }
}

#[test]
fn every_metric_is_restricted_to_the_selected_monitors() {
    let chosen = "job=~\"$job\", instance=~\"$instance\", $label=~\"$value|\"";
    assert_eq!(
        of_monitors("rate(heartprobe_a_total[5m]) / heartprobe_b{c=\"d\"}"),
        format!("rate(heartprobe_a_total{{{chosen}}}[5m]) / heartprobe_b{{{chosen}, c=\"d\"}}")
    );
}

#[test]
fn filter_empties_no_total() {
    assert!(of_monitors("heartprobe_target_up").contains(r#"$label=~"$value"}"#));
    assert!(of_monitors("heartprobe_targets").contains(r#"$label=~"$value|"}"#));
    for dashboard in all() {
        let mut variables = list(&dashboard["templating"], "list").iter();
        assert!(variables.all(|variable| variable["type"] != "adhoc"));
    }
}
