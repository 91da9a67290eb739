//! Answers of the API for tests, which name only the fields that matter to them.

use heartprobe_web::api::summary::{FleetSummary, GroupSummary};
use serde_json::{Value, json};

/// Returns the summary of a fit monitor with these fields.
pub fn fleet_summary(fields: Value) -> FleetSummary {
    let usual = json!({
        "fit": true, "mass_failures": [], "incidents": [], "new_incidents": 0,
        "actions_held": false, "failed_lists": [], "groups": [],
    });
    serde_json::from_value(with(usual, fields)).unwrap()
}

/// Returns the summary of the group `web` with these fields.
pub fn group_summary(fields: Value) -> GroupSummary {
    let usual = json!({
        "group": "web", "targets": {}, "lossy": 0, "services": {}, "maintenance": {},
        "service_maintenance": {}, "behind": 0, "known_dead": 0,
    });
    serde_json::from_value(with(usual, fields)).unwrap()
}

fn with(mut object: Value, fields: Value) -> Value {
    let Value::Object(fields) = fields else { panic!("no object: {fields}") };
    object.as_object_mut().unwrap().extend(fields);
    object
}
