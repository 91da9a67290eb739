//! Settings of incidents that are valid, but probably misspelt.

use heartprobe_core::fleet::Fleet;
use heartprobe_incidents::IncidentSettings;
use heartprobe_mesh::MeshSettings;

/// Returns the size of the mesh, or a warning if it has no hosts.
pub(super) fn describe_mesh(mesh: &MeshSettings, fleet: &Fleet) -> String {
    match fleet.iter().filter(|(_, target)| mesh.includes(fleet, target)).count() {
        0 => "warning: the mesh has no hosts: it needs targets with probe: heartprobe that match mesh.hosts".to_owned(),
        hosts => format!(
            "mesh: {hosts} of {} targets, each of which sends up to {:.1} pings/s to others",
            fleet.len(),
            f64::from(mesh.peers) / mesh.interval.as_secs_f64()
        ),
    }
}

pub(super) fn warnings(settings: &IncidentSettings, fleet: &Fleet) -> Vec<String> {
    let mut warnings = Vec::new();
    for level in settings.topology.iter().filter(|level| *level != "group") {
        let lacking = fleet
            .iter()
            .filter(|(_, target)| fleet.all_labels_of(target).all(|label| *label.0 != **level));
        // Some do lack it: a site's router stands in no rack.
        let missing = lacking.count();
        if 2 * missing > fleet.len() {
            warnings.push(format!(
                "topology: {missing} of {} targets have no label {level}",
                fleet.len()
            ));
        }
    }
    for (index, rule) in settings.severities.iter().enumerate() {
        if !fleet.iter().any(|(_, target)| rule.covers(fleet, target)) {
            warnings.push(format!(
                "incidents.severities[{index}] matches no target; check its groups and labels"
            ));
        }
    }
    warnings
}
