//! Compares every panel of delay, jitter or loss with the truth. A panel's title and legend say which
//! figure it claims to show, so a new panel is checked without a change here, or fails as unknown.

use std::collections::BTreeMap;

use heartprobe_tests::{
    grafana::{self, list},
    prometheus::Prometheus,
};
use serde_json::Value;

use super::{
    Comparison, DELAY, EXACT, JITTER, LOSS, Minute,
    links::{self, Host},
    truth::{Bounds, Misses, Truth},
};

/// The step of a graph, s.
const STEP: u32 = 40;

/// The parts of a metric's name that make a query one of delay, jitter or loss.
const MEASURES: [&str; 6] =
    ["_rtt_", "_delay_", "_jitter_", "scope_loss", "missed_total", "pongs_total"];

#[derive(Clone, Copy, PartialEq)]
enum Figure {
    Quantile(f64),
    /// 0 is the way to the host, and 1 the way back.
    OneWay(usize),
    Jitter,
    Loss,
    Late,
    Buckets,
}

impl Figure {
    fn named(name: &str) -> Option<Self> {
        let name = name.to_lowercase();
        Some(match name.split(' ').collect::<Vec<_>>()[..] {
            ["{{le}}"] => Self::Buckets,
            [percent, "%", ..] => Self::Quantile(percent.parse::<f64>().ok()? / 100.0),
            ["median" | "delay", ..] => Self::Quantile(0.5),
            ["longest", ..] => Self::Quantile(1.0),
            ["to", "the", "host", ..] => Self::OneWay(0),
            ["back", ..] => Self::OneWay(1),
            ["jitter", ..] => Self::Jitter,
            ["loss" | "lost" | "missed", ..] => Self::Loss,
            ["late", ..] => Self::Late,
            _ => return None,
        })
    }
}

/// Returns the legend of a query, or the heading of its column.
fn legend<'a>(panel: &'a Value, target: &'a Value) -> &'a str {
    let column = format!("Value #{}", target["refId"].as_str().unwrap());
    let settings =
        list(&panel["fieldConfig"]["overrides"]).find(|one| one["matcher"]["options"] == column);
    settings.map_or(&target["legendFormat"], |one| &one["properties"][0]["value"]).as_str().unwrap()
}

fn number(value: &Value) -> f64 {
    value.as_str().unwrap().parse().unwrap()
}

/// Returns a query of a dashboard whose variables select this scope.
fn expression(dashboard: &str, target: &Value, scope: &str, step: u32) -> String {
    let host = links::hosts_of(scope).next().unwrap();
    let filter = if dashboard == "fleet" { scope } else { "group=.*" };
    grafana::filtered_expression(target, &format!("{step}s"), filter.split_once('=').unwrap())
        .replace("$scope", scope)
        .replace("$group", host.group)
        .replace("$target", &host.address.to_string())
}

/// Returns when each successful scrape began and ended.
pub fn scrapes(prometheus: &Prometheus<'_>) -> Vec<Bounds> {
    let [ups, durations] = ["up[1h]", "scrape_duration_seconds[1h]"]
        .map(|query| Value::from(prometheus.ask(query).unwrap_or_default()));
    let all = list(&ups[0]["values"]).zip(list(&durations[0]["values"]));
    all.filter(|(up, _)| up[1] == "1")
        .map(|(up, duration)| {
            [0.0, number(&duration[1]) + 0.05].map(|after| up[0].as_f64().unwrap() + after)
        })
        .collect()
}

pub struct Panels<'a> {
    pub prometheus: &'a Prometheus<'a>,
    pub truth: &'a Truth,
    pub one_way: [Truth; 2],
    /// The dashboards are read at the last of these.
    pub scrapes: &'a [Bounds],
    /// The last full minute at that time.
    pub minute: Minute,
}

impl Panels<'_> {
    pub fn compare(&self, comparison: &mut Comparison) {
        let groups = links::GROUPS.map(|(group, _)| format!("group={group}"));
        let filters = ["group=.*", "group=icmp", "site=metro"].map(String::from);
        for (dashboard, scopes) in [
            ("fleet", filters.into()),
            ("group", groups.into()),
            ("zone", links::scopes()),
            ("target", links::all_hosts().map(Host::scope).collect()),
        ] {
            let file = grafana::file(&format!("dashboards/heartprobe/{dashboard}.json"));
            for panel in list(&file["panels"]) {
                let is_measure = |target: &&Value| {
                    MEASURES.iter().any(|part| target["expr"].to_string().contains(part))
                };
                for target in list(&panel["targets"]).filter(is_measure) {
                    for scope in &scopes {
                        self.compare_query(dashboard, [panel, target], scope, comparison);
                    }
                }
            }
        }
        self.compare_gaps(comparison);
    }

    /// Returns the values of a query by the host, zone or bucket of their series.
    fn ask(&self, query: &str, time: f64, scope: &str) -> BTreeMap<String, f64> {
        let results =
            self.prometheus.ask_at(time, query).unwrap_or_else(|error| panic!("{query}: {error}"));
        let values = results.iter().map(|result| {
            let label = |name: &str| result["metric"][name].as_str();
            let other = label("scope").or(label("le")).unwrap_or(scope);
            let name =
                label("target").map_or_else(|| other.to_owned(), |host| format!("target={host}"));
            (name, number(&result["value"][1]))
        });
        values.collect()
    }

    fn compare_query(
        &self,
        dashboard: &str,
        [panel, target]: [&Value; 2],
        scope: &str,
        comparison: &mut Comparison,
    ) {
        let title = panel["title"].as_str().unwrap();
        let legend = legend(panel, target);
        let place = format!("{dashboard} dashboard, {title}, {legend}");
        let Some(figure) = Figure::named(legend).or_else(|| Figure::named(title)) else {
            comparison.errors.push(format!("{place}: unknown figure"));
            return;
        };
        // The history and jitter have windows of their own, so a single scrape is read. One-way
        // delays are compared for a single pong.
        let is_history = target["expr"].to_string().contains("heartprobe_scope_");
        let step = if is_history || matches!(figure, Figure::Jitter | Figure::OneWay(_)) {
            1
        } else {
            STEP
        };
        let query = expression(dashboard, target, scope, step);
        let now = *self.scrapes.last().unwrap();
        let start = now[0] - f64::from(if panel["type"] == "table" { 300 } else { STEP });
        // Just after the scrape, because versions of Prometheus differ about a window's start.
        let (before, scrapes) =
            self.scrapes.split_at(self.scrapes.partition_point(|scrape| scrape[0] < start + 0.01));
        let mut shown = self.ask(&query, now[0] + 0.01, scope);
        let truth = self.truth;
        if figure == Figure::Buckets {
            // Histograms of groups have no site to filter by.
            let scope = if scope.starts_with("site=") { "group=.*" } else { scope };
            if shown.is_empty() {
                comparison.errors.push(format!("{place}, {scope}: empty"));
            }
            for (bound, count) in shown {
                let replies = truth.replies(
                    scope,
                    [*before.last().unwrap(), now],
                    [0.0, bound.parse().unwrap()],
                );
                comparison.add(
                    &place,
                    &format!("{scope} up to {bound}"),
                    Some(count),
                    Some(replies),
                    EXACT,
                );
            }
            return;
        }
        let lines = if query.contains("by (group, target)") {
            links::hosts_of(scope).map(Host::scope).collect()
        } else if is_history && scope == "group=.*" {
            links::scopes()
        } else {
            vec![scope.to_owned()]
        };
        for line in &lines {
            let value = shown.remove(line);
            let (bounds, tolerance) = match figure {
                Figure::Quantile(quantile) if is_history => {
                    (self.minute.quantile(truth, line, quantile), DELAY)
                }
                Figure::Quantile(_) if value.is_none() && truth.is_silent(line, [start; 2]) => {
                    continue;
                }
                Figure::Quantile(quantile) => {
                    (truth.quantile(line, scrapes, f64::INFINITY, quantile), DELAY)
                }
                Figure::Loss if is_history => (self.minute.loss(truth, line), LOSS),
                Figure::Loss => (truth.loss(line, [scrapes[0], now], Misses::All), LOSS),
                Figure::Late => (truth.late(line, [scrapes[0], now]), LOSS),
                _ if value.is_none() && truth.is_silent(line, now) => continue,
                Figure::OneWay(way) => {
                    let at = [now[0] - 1.0, now[1]];
                    (self.one_way[way].quantile(line, &[at], f64::INFINITY, 0.5), DELAY)
                }
                _ => (truth.jitter(line, [now[0] - 1.0, now[1]]), JITTER),
            };
            comparison.add(&place, line, value, bounds, tolerance);
        }
        for (line, value) in shown {
            comparison.add(&place, &line, Some(value), None, EXACT);
        }
    }

    /// A host has no delay, jitter or load at the end of its first outage.
    fn compare_gaps(&self, comparison: &mut Comparison) {
        let file = grafana::file("dashboards/heartprobe/target.json");
        let titles = ["Round-trip time", "Jitter", "One-way delays", "Load"];
        for panel in list(&file["panels"])
            .filter(|panel| titles.iter().any(|title| panel["title"] == *title))
        {
            for host in links::hosts_of("site=outages").map(Host::scope) {
                let query = expression("target", &panel["targets"][0], &host, 5);
                let shown = self.ask(&query, self.truth.outage_times(&host)[11], &host);
                let place = format!("target dashboard, gap in {}", panel["title"]);
                comparison.add(&place, &host, shown.get(&host).copied(), None, EXACT);
            }
        }
    }
}
