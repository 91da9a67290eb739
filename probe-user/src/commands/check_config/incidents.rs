//! Settings of incidents that are valid, but probably misspelt.

use heartprobe_fleet::Fleet;
use heartprobe_incidents::IncidentSettings;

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
    if let Some(label) = &settings.owner_label
        && fleet.iter().all(|(_, target)| fleet.label_of(target, label).is_none())
    {
        warnings.push(format!(
            "incidents.owner_label: no target has the label {label}, so one owner's page can cover another's hosts; check its spelling"
        ));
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
