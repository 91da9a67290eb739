//! How orders are matched with their incidents.

use std::time::Duration;

use heartprobe_fleet::TargetId;
use heartprobe_live::events::Subject;

/// How long a reported incident may be unknown here before it counts as ended. A new leader may
/// still adopt it.
pub const UNKNOWN: Duration = Duration::from_mins(1);

/// Returns the key of an incident's orders. No group has an empty name.
pub fn subject(id: &str) -> Subject {
    Subject::Target(TargetId { group: "".into(), target: id.into() })
}
