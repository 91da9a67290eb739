//! All clusters, from the views of the archive. It is the only dashboard that asks PostgreSQL.

use serde_json::{Value, json};

use super::{
    model::Dashboard,
    panel::{Panel, alarm, lines, stat, table},
};

const PLUGIN: &str = "grafana-postgresql-datasource";

const CHOSEN: &str = "cluster IN (${cluster:sqlstring})";
const DAYS: &str = "day BETWEEN $__timeFrom()::date AND $__timeTo()::date";
const AVAILABILITY: &str = "sum(up_seconds) / nullif(sum(up_seconds + down_seconds), 0)";

fn datasource() -> Value {
    json!({"type": PLUGIN, "uid": "${archive}"})
}

/// Returns the dashboard.
pub fn dashboard() -> Value {
    let dashboard = Dashboard::new(
        "archive",
        "Heartprobe: all clusters",
        "Every cluster that writes to the archive.",
    );
    let mut json =
        dashboard.row("Now", present()).row("Availability, in days of UTC", past()).json();
    let variable = |name: &str, label: &str, query: &str, has_all: bool| {
        json!({
            "name": name, "label": label, "type": "query", "datasource": datasource(), "query": query,
            "refresh": 2, "sort": 1, "multi": has_all, "includeAll": has_all,
        })
    };
    let mut cluster =
        variable("cluster", "Cluster", "SELECT cluster FROM heartprobe.clusters", true);
    cluster["current"] = json!({"text": ["All"], "value": ["$__all"]});
    let labels = "SELECT DISTINCT label FROM heartprobe.daily_availability WHERE label <> '' AND day >= current_date - 1";
    json["templating"]["list"] = json!([
        {"name": "archive", "label": "Data source", "type": "datasource", "query": PLUGIN},
        cluster,
        variable("zone", "Zones by", labels, false),
    ]);
    json["annotations"]["list"] = json!([]);
    json["time"]["from"] = "now-30d".into();
    json["refresh"] = "5m".into();
    json
}

fn present() -> [Panel; 5] {
    let of_clusters =
        |columns: &str| format!("SELECT {columns} FROM heartprobe.clusters WHERE {CHOSEN}");
    let link = |title: &str| json!([{"title": title, "url": "${__data.fields.url:raw}", "targetBlank": true}]);
    [
        sql(
            stat("Hosts", "The hosts of these clusters.").size(8, 4),
            &of_clusters("sum(up + critical + down + unknown + maintenance) AS hosts"),
        ),
        sql(
            alarm("Down", "Hosts that are dead, zombies or behind a dead parent.").size(8, 4),
            &of_clusters("sum(down) AS down"),
        ),
        sql(
            alarm("Clusters not current", "Clusters that are silent or stale.").size(8, 4),
            &of_clusters("count(*) FILTER (WHERE state <> 'current') AS clusters"),
        ),
        sql(
            table("Clusters", "Click a cluster to see its own page.")
                .size(24, 8)
                .default("links", link("Show this cluster")),
            &(of_clusters("cluster, state, seen, up, critical, down, unknown, maintenance, url")
                + " ORDER BY cluster"),
        ),
        sql(
            table("Open incidents", "The newest 500. Click one to see its page.")
                .size(24, 8)
                .default("links", link("Show this incident")),
            &format!(
                "SELECT cluster, severity, started, summary, url FROM heartprobe.incidents \
                 WHERE ended IS NULL AND {CHOSEN} ORDER BY started DESC LIMIT 500"
            ),
        ),
    ]
}

fn past() -> [Panel; 3] {
    let days = format!("FROM heartprobe.daily_availability WHERE {DAYS} AND {CHOSEN}");
    let mut daily = sql(
        lines("Daily availability", "The fraction of the known time in which hosts were up.")
            .unit("percentunit")
            .default("decimals", 3),
        &format!(
            "SELECT day::timestamp AT TIME ZONE 'UTC' AS time, cluster AS metric, {AVAILABILITY} AS value \
             {days} AND label = '' GROUP BY 1, 2 ORDER BY 1"
        ),
    );
    daily.json["targets"][0]["format"] = "time_series".into();
    [
        daily,
        sql(
            table(
                "Least available zones",
                "The 100 worst values of the label that is chosen above.",
            ),
            &format!(
                "SELECT value AS zone, round((100 * {AVAILABILITY})::numeric, 3)::text || ' %' AS available, sum(outages) AS outages \
                 {days} AND label = ${{zone:sqlstring}} GROUP BY 1 ORDER BY {AVAILABILITY} LIMIT 100"
            ),
        ),
        sql(
            table("Latest outages", "The last 500 outages of hosts that ended in this period.")
                .size(24, 10),
            &format!(
                "SELECT latest.* FROM heartprobe.clusters chosen, LATERAL (\
                 SELECT cluster, group_name, target, started, ended, planned, cause FROM heartprobe.outages \
                 WHERE cluster = chosen.cluster AND $__timeFilter(ended) ORDER BY ended DESC LIMIT 500\
                 ) latest WHERE chosen.{CHOSEN} ORDER BY ended DESC LIMIT 500"
            ),
        ),
    ]
}

/// Makes a panel ask the archive.
fn sql(mut panel: Panel, query: &str) -> Panel {
    panel.json["datasource"] = datasource();
    panel.json["targets"] = json!([{"refId": "A", "datasource": datasource(), "editorMode": "code", "rawQuery": true, "format": "table", "rawSql": query}]);
    panel.json["transformations"] = json!([]);
    panel
}
