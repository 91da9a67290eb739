//! The kinds of panels that the dashboards are made of.

use serde_json::{Value, json};

use super::query::{count_per_step, datasource, of_monitors};

/// The unit of plain numbers. `short` would show 2,025 hosts as "2.03 K".
pub const COUNT: &str = "locale";

/// The states of hosts and services: number, name and colour.
const STATES: [(u8, &str, &str); 7] = [
    (0, "pending", "blue"),
    (1, "up", "green"),
    (2, "overloaded", "yellow"),
    (3, "critical", "orange"),
    (4, "dead", "red"),
    (5, "zombie", "purple"),
    (6, "unknown", "gray"),
];

/// A panel; it still needs its place.
pub struct Panel {
    /// Of 24 columns.
    pub width: u32,
    /// Of some 30 pixels each.
    pub height: u32,
    /// What Grafana reads.
    pub json: Value,
}

/// Returns one number.
pub fn stat(title: &str, description: &str) -> Panel {
    let options = json!({
        "colorMode": "value", "graphMode": "none", "justifyMode": "auto", "orientation": "auto", "textMode": "auto",
        "wideLayout": true, "showPercentChange": false, "percentChangeColorMode": "standard", "reduceOptions": last(),
    });
    // Without a value the monitor may be dead: that must not look like a healthy 0.
    let missing = json!([{"type": "special", "options": {"match": "null+nan", "result": {"text": "no data", "color": "orange", "index": 0}}}]);
    Panel::new("stat", title, description, &options).size(4, 4).default("mappings", missing)
}

/// Returns one number that should be 0.
pub fn alarm(title: &str, description: &str) -> Panel {
    stat(title, description).thresholds("green", &[(1.0, "red")])
}

/// Lines over time.
pub fn lines(title: &str, description: &str) -> Panel {
    let options = json!({
        "legend": {"displayMode": "list", "placement": "bottom", "showLegend": true, "calcs": []},
        "tooltip": {"mode": "multi", "sort": "desc"},
    });
    Panel::new("timeseries", title, description, &options).custom("fillOpacity", 10)
}

/// Lines of a figure that starts at 0. They have no fill, which would hide other lines.
pub fn graph(title: &str, description: &str, unit: &str) -> Panel {
    let panel = lines(title, description).unit(unit).default("min", 0).custom("fillOpacity", 0);
    if unit == "percentunit" {
        // Grafana would scale a flat 0 to 10,000 %.
        return panel.custom("axisSoftMax", 0.01);
    }
    panel
}

/// An area for each state, in its colour. They are not stacked, because a host that dies is both
/// `critical` and `dead` within one step.
pub fn states(title: &str, description: &str) -> Panel {
    let colour = |(_, name, colour): (u8, &str, &str)| {
        let colour = json!({"mode": "fixed", "fixedColor": colour});
        by_name(name, &[("color", colour)])
    };
    let mut panel = lines(title, description)
        .custom("lineInterpolation", "stepBefore")
        .custom("fillOpacity", 40)
        .default("min", 0)
        .default("decimals", 0);
    panel.json["fieldConfig"]["overrides"] = STATES.into_iter().map(colour).collect();
    panel
}

/// Returns a bar for each series, with its newest value.
pub fn ranking(title: &str, description: &str) -> Panel {
    let options = json!({
        "displayMode": "basic", "orientation": "horizontal", "valueMode": "color", "showUnfilled": true, "sizing": "auto",
        "namePlacement": "auto", "minVizHeight": 16, "minVizWidth": 8, "maxVizHeight": 300, "reduceOptions": last(),
        "legend": {"displayMode": "list", "placement": "bottom", "showLegend": false, "calcs": []},
    });
    // Grafana's default scale runs from the smallest value to the largest, so that the smallest has no bar.
    Panel::new("bargauge", title, description, &options).size(8, 8).default("min", 0)
}

/// Returns how many fell into each bucket of a histogram, over time.
pub fn heatmap(title: &str, description: &str) -> Panel {
    let options = json!({
        "calculate": false, "cellGap": 0, "showValue": "never",
        "color": {"mode": "scheme", "scheme": "Oranges", "fill": "orange", "steps": 64, "exponent": 0.5, "reverse": false},
        "exemplars": {"color": "red"}, "legend": {"show": true}, "rowsFrame": {"layout": "auto"},
        "tooltip": {"mode": "single", "yHistogram": true}, "yAxis": {"axisPlacement": "left", "unit": "s"},
    });
    Panel::new("heatmap", title, description, &options)
}

/// Returns the state of each series over time.
pub fn timeline(title: &str, description: &str) -> Panel {
    let options = json!({
        "mergeValues": true, "showValue": "auto", "alignValue": "left", "rowHeight": 0.9,
        "legend": {"displayMode": "list", "placement": "bottom", "showLegend": false, "calcs": []},
        "tooltip": {"mode": "single", "sort": "none"},
    });
    Panel::new("state-timeline", title, description, &options).custom("fillOpacity", 80)
}

/// Returns a row for each series; columns are its labels and the value of each query.
pub fn table(title: &str, description: &str) -> Panel {
    let options = json!({"showHeader": true, "cellHeight": "sm", "frameIndex": 0});
    let mut panel = Panel::new("table", title, description, &options);
    // The panel's unit would show the rack 1201 as "1,201".
    panel.json["fieldConfig"]["overrides"] = json!([
        {"matcher": {"id": "byType", "options": "string"}, "properties": [{"id": "unit", "value": "string"}]},
    ]);
    panel.json["transformations"] = json!([
        {"id": "merge", "options": {}},
        {"id": "organize", "options": {"excludeByName": {"Time": true}, "indexByName": {}, "renameByName": {}}},
    ]);
    panel
}

/// Returns a table with a row for each value of the label `from`, and a column for each of `to`. From each of the `steps` on, cells
/// get a darker shade of one colour.
pub fn matrix(title: &str, description: &str, query: &str, colour: &str, steps: [f64; 3]) -> Panel {
    let shades = ["super-light", "semi-dark", "dark"].map(|shade| format!("{shade}-{colour}"));
    let steps: Vec<_> = steps.into_iter().zip(shades.iter().map(String::as_str)).collect();
    let mut panel = table(title, description)
        .size(12, 10)
        .default("noValue", "-")
        .thresholds("transparent", &steps)
        .custom("cellOptions", json!({"type": "color-background", "mode": "basic"}))
        .target(query, json!({"range": false, "instant": true, "format": "table"}));
    let options = json!({"rowField": "from", "columnField": "to", "valueField": "Value", "emptyValue": "null"});
    panel.json["transformations"] = json!([{"id": "groupingToMatrix", "options": options}]);
    panel
}

/// Returns the open incidents that match a selector such as `{group="$group"}`, which may be empty.
pub fn incidents(selector: &str) -> Panel {
    let open = |label| {
        format!(
            "max by (id, severity, kind, since, url{label}) (heartprobe_incident_affected{selector} > 0)"
        )
    };
    // The label `cause` dates from the opening. It serves only monitors that export no sentence.
    let query = format!(
        r#"0 * {} + on (id) group_left (text) topk by (id) (1, heartprobe_incident_text)
        or on (id) max without (scope, cause) (label_join({}, "text", ": ", "scope", "cause"))"#,
        open(""),
        open(", scope, cause")
    );
    let mut panel = table("Open incidents", "One row for each cause. Click one to see its page on the monitor.")
        .size(24, 6)
        .default("noValue", "-")
        .default("links", json!([{"title": "Show this incident", "url": "${__data.fields.url:raw}", "targetBlank": true}]))
        .column("Affected", COUNT, &query);
    let organize = &mut panel.json["transformations"][1]["options"];
    organize["indexByName"] =
        json!({"severity": 0, "text": 1, "kind": 2, "Value": 3, "since": 4, "url": 5});
    organize["excludeByName"]["id"] = true.into();
    if let Some(overrides) = panel.json["fieldConfig"]["overrides"].as_array_mut() {
        overrides.push(by_name(
            "text",
            &[("displayName", json!("Incident")), ("custom.minWidth", json!(700))],
        ));
    }
    panel.worst_first("Affected")
}

fn last() -> Value {
    json!({"calcs": ["last"], "fields": "", "values": false})
}

fn by_name(name: &str, properties: &[(&str, Value)]) -> Value {
    let properties: Vec<_> =
        properties.iter().map(|(id, value)| json!({"id": id, "value": value})).collect();
    json!({"matcher": {"id": "byName", "options": name}, "properties": properties})
}

/// Shows numbers of states as names.
fn state_names() -> Value {
    let name = |(number, name, colour): (u8, &str, &str)| {
        let shown = json!({"text": name, "color": colour, "index": number});
        (number.to_string(), shown)
    };
    let options: serde_json::Map<_, _> = STATES.into_iter().map(name).collect();
    json!([{"type": "value", "options": options}])
}

impl Panel {
    fn new(kind: &str, title: &str, description: &str, options: &Value) -> Self {
        let green = json!({"color": "green", "value": null});
        let defaults = json!({
            "unit": COUNT, "color": {"mode": "palette-classic"}, "mappings": [], "custom": {},
            "thresholds": {"mode": "absolute", "steps": [green]},
        });
        Self {
            width: 12,
            height: 8,
            json: json!({
                "type": kind, "title": title, "description": description, "datasource": datasource(), "options": options,
                "fieldConfig": {"defaults": defaults, "overrides": []}, "targets": [],
            }),
        }
    }

    /// Its width in columns of 24, and its height.
    pub const fn size(mut self, width: u32, height: u32) -> Self {
        self.width = width;
        self.height = height;
        self
    }

    /// Returns the unit of its values, by Grafana's name.
    pub fn unit(self, unit: &str) -> Self {
        let is_bounded = self.json["type"] == "bargauge" && unit == "percentunit";
        let panel = if is_bounded { self.default("max", 1) } else { self };
        panel.default("unit", unit)
    }

    /// Colours values from these on: red is bad.
    pub fn thresholds(self, first: &str, others: &[(f64, &str)]) -> Self {
        let mut steps = vec![json!({"color": first, "value": null})];
        steps.extend(others.iter().map(|(value, colour)| json!({"color": colour, "value": value})));
        self.default("thresholds", json!({"mode": "absolute", "steps": steps}))
            .default("color", json!({"mode": "thresholds"}))
    }

    /// Draws each of these pairs of series as the area between them, in one colour.
    pub fn bands(self, colour: &str, pairs: &[[&str; 2]]) -> Self {
        let mut panel = self.custom("fillOpacity", 0).custom("lineWidth", 2);
        let band = |[upper, lower]: &[&str; 2]| {
            let thin = ("custom.lineWidth", json!(0));
            let colour = ("color", json!({"mode": "fixed", "fixedColor": colour}));
            let fill = [
                colour.clone(),
                ("custom.fillBelowTo", json!(lower)),
                ("custom.fillOpacity", json!(20)),
                thin.clone(),
            ];
            [by_name(upper, &fill), by_name(lower, &[colour, thin])]
        };
        panel.json["fieldConfig"]["overrides"] = pairs.iter().flat_map(band).collect();
        panel
    }

    /// Draws bars of one colour.
    pub fn bars(self, colour: &str) -> Self {
        self.coloured(colour).custom("drawStyle", "bars").custom("fillOpacity", 80)
    }

    fn coloured(self, colour: &str) -> Self {
        self.default("color", json!({"mode": "fixed", "fixedColor": colour})).default("min", 0)
    }

    /// Its values are times of the history, which end at 4.29 s.
    pub fn of_history(mut self) -> Self {
        let capped = json!({"type": "range", "options": {"from": 4.29, "to": 4.3, "result": {"text": "at least 4.29 s", "index": 1}}});
        if let Some(mappings) = self.json["fieldConfig"]["defaults"]["mappings"].as_array_mut() {
            mappings.push(capped);
        }
        self.unit("s")
    }

    /// Its values are numbers of states.
    pub fn of_states(self) -> Self {
        self.default("mappings", state_names())
    }

    /// Its values are 0 for good and 1 for bad.
    pub fn of_troubles(self) -> Self {
        let options = json!({
            "0": {"text": "no", "color": "green", "index": 0}, "1": {"text": "yes", "color": "red", "index": 1},
        });
        self.default("mappings", json!([{"type": "value", "options": options}]))
    }

    /// Makes a click on a series lead to the dashboard of its group or target, which the labels tell.
    pub fn leads_to(self, dashboard: &str, labels: &[&str]) -> Self {
        // A table has the labels in its columns, any other panel beside its values.
        let place = if self.json["type"] == "table" { "__data.fields" } else { "__field.labels" };
        let variables: Vec<_> = labels
            .iter()
            .map(|label| format!("var-{label}=${{{place}.{label}:percentencode}}"))
            .collect();
        let url = format!(
            "/d/heartprobe-{dashboard}?${{__url_time_range}}&${{datasource:queryparam}}\
             &${{job:queryparam}}&${{instance:queryparam}}&{}",
            variables.join("&")
        );
        self.default("links", json!([{"title": format!("Show this {dashboard}"), "url": url}]))
    }

    /// Shows what a query gives over time, or now if the panel is one number. `legend` may name labels: `{{group}}`.
    pub fn query(self, legend: &str, expression: &str) -> Self {
        if self.json["type"] == "stat" {
            return self.newest(legend, expression);
        }
        self.target(expression, json!({"legendFormat": legend, "range": true, "instant": false}))
    }

    /// Shows what a query gives now.
    pub fn newest(self, legend: &str, expression: &str) -> Self {
        self.target(expression, json!({"legendFormat": legend, "range": false, "instant": true}))
    }

    /// Shows the buckets of a histogram.
    pub fn buckets(self, series: &str) -> Self {
        let format =
            json!({"legendFormat": "{{le}}", "range": true, "instant": false, "format": "heatmap"});
        self.target(&format!("sum by (le) {}", count_per_step(series)), format)
    }

    /// Sorts the rows of a table by this column, the smallest first.
    pub fn sorted_by(mut self, column: &str) -> Self {
        self.json["options"]["sortBy"] = json!([{"displayName": column, "desc": false}]);
        self
    }

    /// Sorts the rows of a table by this column, the largest first.
    pub fn worst_first(mut self, column: &str) -> Self {
        self.json["options"]["sortBy"] = json!([{"displayName": column, "desc": true}]);
        self
    }

    /// Fills a column of a table with what a query gives now, shown in this unit; `state` shows numbers of states as names.
    pub fn column(mut self, title: &str, unit: &str, expression: &str) -> Self {
        let format = json!({"range": false, "instant": true, "format": "table"});
        self = self.target(expression, format);
        let mut properties = vec![("displayName", json!(title))];
        if unit == "state" {
            properties.push(("mappings", state_names()));
            properties.push(("custom.cellOptions", json!({"type": "color-text"})));
        } else {
            properties.push(("unit", json!(unit)));
        }
        // Grafana calls the column of the first query `Value` if there is no other.
        let letter = letter(self.queries() - 1);
        let names = [format!("Value #{letter}"), "Value".to_owned()];
        let names = &names[..if letter == "A" { 2 } else { 1 }];
        if let Some(overrides) = self.json["fieldConfig"]["overrides"].as_array_mut() {
            overrides.extend(names.iter().map(|name| by_name(name, &properties)));
        }
        self
    }

    /// Sets the decimals of the newest column.
    pub fn column_decimals(mut self, decimals: u8) -> Self {
        let name = format!("Value #{}", letter(self.queries() - 1));
        if let Some(overrides) = self.json["fieldConfig"]["overrides"].as_array_mut() {
            overrides.push(by_name(&name, &[("decimals", json!(decimals))]));
        }
        self
    }

    fn queries(&self) -> usize {
        self.json["targets"].as_array().map_or(0, Vec::len)
    }

    fn target(mut self, expression: &str, mut query: Value) -> Self {
        query["refId"] = letter(self.queries()).into();
        let words: Vec<_> = expression.split_whitespace().collect();
        query["expr"] = of_monitors(&words.join(" ")).into();
        query["datasource"] = datasource();
        let needs_scrape =
            expression.contains("$__interval") && self.json["type"] != "state-timeline";
        if needs_scrape || expression.contains("$__rate_interval") {
            // Grafana assumes a scrape every 15 s, but Prometheus' default is a minute. A rate
            // needs two samples, and Grafana makes its range four times this step.
            query["interval"] = "1m".into();
        }
        query["editorMode"] = "code".into();
        if let Some(targets) = self.json["targets"].as_array_mut() {
            targets.push(query);
        }
        self
    }

    /// Sets a default of its fields.
    pub fn default(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.json["fieldConfig"]["defaults"][key] = value.into();
        self
    }

    fn custom(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.json["fieldConfig"]["defaults"]["custom"][key] = value.into();
        self
    }
}

/// `A` for the first query, and so on.
fn letter(number: usize) -> String {
    char::from(b'A' + number as u8).to_string()
}
