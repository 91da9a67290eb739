//! Settings of incidents that are valid, but probably misspelt.

use heartprobe_fleet::Fleet;
use heartprobe_incidents::IncidentSettings;

pub(super) fn warnings(settings: &IncidentSettings, fleet: &Fleet) -> Vec<String> {
    let mut warnings = Vec::new();
    for level in settings.topology.iter().filter(|level| *level != "group") {
        let lacking = fleet
            .iter()
            .filter(|(_, target)| fleet.all_labels_of(target).all(|label| *label.0 != **level));
        // Some do lack it: a site's router stands in no rack. If all do, the monitor warns.
        let missing = lacking.count();
        if 2 * missing > fleet.len() && missing < fleet.len() {
            warnings.push(format!(
                "topology: {missing} of {} targets have no label {level}",
                fleet.len()
            ));
        }
    }
    warnings
}
