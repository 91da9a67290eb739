//! A dashboard in the classic JSON that Grafana 10 to 13 read.

use serde_json::{Value, json};

use super::{
    panel::Panel,
    query::{datasource, of_monitors, peak},
};

/// Grafana's grid.
const COLUMNS: u32 = 24;

/// A dashboard whose panels flow from left to right and from top to bottom.
pub struct Dashboard {
    name: &'static str,
    title: &'static str,
    description: &'static str,
    refresh: &'static str,
    variables: Vec<Value>,
    panels: Vec<Value>,
    /// Below all panels so far.
    bottom: u32,
}

impl Dashboard {
    /// Returns an empty one. Its name is that of its file, and with `heartprobe-` before it its uid.
    pub fn new(name: &'static str, title: &'static str, description: &'static str) -> Self {
        let datasource = json!({
            "name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus",
            "current": {"text": "heartprobe", "value": "heartprobe"},
        });
        let labelled = |name: &str, label: &str, query: &str| {
            let mut variable = variable(name, label, query);
            variable["multi"] = true.into();
            variable["includeAll"] = true.into();
            variable["allValue"] = ".+".into();
            variable["current"] = json!({"text": ["All"], "value": ["$__all"]});
            variable
        };
        let job = "label_values(heartprobe_build_info, job)";
        let instance = "label_values(heartprobe_build_info{job=~\"$job\"}, instance)";
        Self {
            name,
            title,
            description,
            refresh: "30s",
            variables: vec![
                datasource,
                labelled("job", "Job", job),
                labelled("instance", "Instance", instance),
                textbox("label", "Filter by label", "group"),
                textbox("value", "Label value", ".*"),
            ],
            panels: Vec::new(),
            bottom: 0,
        }
    }

    /// Returns the name of its file.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// Sets how often Grafana repeats the queries.
    pub const fn refresh(mut self, interval: &'static str) -> Self {
        self.refresh = interval;
        self
    }

    /// Lets the reader choose one value of a label of this selector.
    pub fn variable(mut self, label: &'static str, title: &'static str, selector: &str) -> Self {
        let query = format!("label_values({}, {label})", of_monitors(selector));
        self.variables.push(variable(label, title, &query));
        self
    }

    /// Adds panels below a heading: side by side, and in a new line where there is no room.
    pub fn row(mut self, title: &str, panels: impl IntoIterator<Item = Panel>) -> Self {
        let heading = json!({"type": "row", "title": title, "collapsed": false, "panels": []});
        self.place(heading, (0, self.bottom), (COLUMNS, 1));
        let mut x = 0;
        let mut line = self.bottom;
        for panel in panels {
            if x + panel.width > COLUMNS {
                x = 0;
                line = self.bottom;
            }
            self.place(panel.json, (x, line), (panel.width, panel.height));
            x += panel.width;
        }
        self
    }

    fn place(&mut self, mut json: Value, (x, y): (u32, u32), (width, height): (u32, u32)) {
        json["id"] = (self.panels.len() + 1).into();
        json["gridPos"] = json!({"x": x, "y": y, "w": width, "h": height});
        self.panels.push(json);
        self.bottom = self.bottom.max(y + height);
    }

    /// Returns what Grafana reads.
    pub fn json(self) -> Value {
        json!({
            "id": null,
            "uid": format!("heartprobe-{}", self.name),
            "title": self.title,
            "description": self.description,
            "tags": ["heartprobe"],
            "schemaVersion": 39,
            "editable": false,
            "graphTooltip": 1,
            "time": {"from": "now-6h", "to": "now"},
            "refresh": self.refresh,
            "timezone": "",
            "links": [{
                "type": "dashboards", "title": "Heartprobe", "tags": ["heartprobe"], "asDropdown": false, "icon": "external link",
                "includeVars": true, "keepTime": true, "targetBlank": false, "tooltip": "", "url": "",
            }],
            "annotations": {"list": [incident_annotations()]},
            "templating": {"list": self.variables},
            "panels": self.panels,
        })
    }
}

/// Marks the time of each incident in all graphs. Warnings would crowd them.
fn incident_annotations() -> Value {
    let affected = peak(r#"heartprobe_incident_affected{severity="critical"}"#);
    let query = format!("max by (id, kind, scope, cause) ({affected} > 0)");
    json!({
        "name": "Incidents", "enable": true, "iconColor": "red", "datasource": datasource(),
        "expr": of_monitors(&query), "step": "1m", "titleFormat": "{{scope}}", "textFormat": "{{cause}}", "tagKeys": "kind",
    })
}

/// Returns a part of the filter. Grafana's ad hoc filter would empty every panel whose series lack the label.
fn textbox(name: &str, label: &str, default: &str) -> Value {
    json!({
        "name": name, "label": label, "type": "textbox", "query": default, "current": {"text": default, "value": default},
        "description": "The value is a regular expression. Totals that lack the label, such as the number of hosts for rack, are not filtered.",
    })
}

fn variable(name: &str, label: &str, query: &str) -> Value {
    json!({
        "name": name, "label": label, "type": "query", "datasource": datasource(),
        "query": {"query": query, "refId": name},
        // Anew when the time range changes; in the order of the alphabet.
        "refresh": 2, "sort": 1,
    })
}
