//! `heartprobe incidents --all-clusters`.

use heartprobe_archive::ArchivedIncidents;
use jiff::ZonedDateTime;

use super::{head, row, table};

/// Returns the incidents as a table, the newest last.
pub(super) fn text(page: &ArchivedIncidents) -> String {
    if page.incidents.is_empty() {
        return "no such incident in any cluster\n".to_owned();
    }
    let mut incidents: Vec<_> = page.incidents.iter().collect();
    incidents.sort_by_key(|one| &one.incident.since);
    let now = ZonedDateTime::now();
    let mut rows = vec![with_cluster("cluster", head(&now))];
    rows.extend(
        incidents.into_iter().map(|one| with_cluster(&one.cluster, row(&one.incident, &now))),
    );
    table(&rows, page.next.is_some())
}

fn with_cluster(cluster: &str, row: [String; 9]) -> [String; 10] {
    let mut cells = std::iter::once(cluster.to_owned()).chain(row);
    std::array::from_fn(|_| cells.next().unwrap_or_default())
}
