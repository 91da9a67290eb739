//! Finds the target that a path names, also after a proxy has rewritten the path.
//!
//! A name is one segment, with `%2F` for its slashes. nginx decodes them and merges repeated ones,
//! so `sites/http:%2F%2Fa%2Fb` arrives as `sites/http:/a/b`. Routes therefore end in a wildcard.

use heartprobe_fleet::{Fleet, TargetId};
use probe_common::index::TargetIndex;

/// Returns the targets that `GROUP/REST` names. A proxy may have made that of one name with a
/// slash, which can be in several groups.
pub fn find(fleet: &Fleet, group: &str, rest: &str) -> Vec<TargetIndex> {
    let written = TargetId { group: group.into(), target: rest.into() };
    if let Some(exact) = fleet.find_written(&written) {
        return vec![exact];
    }
    fleet.named(&restore(fleet, format!("{group}/{rest}")))
}

/// Returns a name from a path, with the second slash of its scheme if a target needs that.
pub(crate) fn restore(fleet: &Fleet, name: String) -> String {
    let restored = name.replace(":/", "://");
    let is_meant =
        restored != name && fleet.named(&name).is_empty() && !fleet.named(&restored).is_empty();
    if is_meant { restored } else { name }
}
