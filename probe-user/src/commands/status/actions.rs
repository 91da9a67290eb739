//! What `status` and `top` say of actions.

use heartprobe_incidents::text::number;
use heartprobe_web::api::summary::FleetSummary;

/// Returns a sentence for each rule that fails or is held back, and one that names the hosts that
/// are up but drained.
pub(super) fn notes(fleet: &FleetSummary) -> impl Iterator<Item = String> {
    let lists = ["actions_failing", "actions_limited"].map(|name| fleet.features.get(name));
    let notes = lists.into_iter().flatten().filter_map(|notes| notes.as_array());
    let notes = notes.flatten().filter_map(|note| Some(note.as_str()?.to_owned()));
    let drained = fleet.up_but_drained.as_ref().map(|drained| {
        let names: Vec<_> = drained.targets.iter().map(ToString::to_string).collect();
        let more = match drained.count.saturating_sub(names.len()) {
            0 => String::new(),
            more => format!(" and {} more", number(more as u32)),
        };
        format!("up but drained: {}{more}", names.join(", "))
    });
    notes.chain(drained)
}
