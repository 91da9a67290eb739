//! Publishes the events that are about no single target: maintenance, and changes of the fleet.

use heartprobe_fleet::TargetId;
use heartprobe_live::{
    events::{Event, Subject},
    fleet_changes::FleetChanges,
    snapshot::Live,
};
use heartprobe_os::clock;
use heartprobe_verdicts::cause::Cause;

/// Publishes the changes of the fleet that are due.
pub(super) fn publish_fleet_changes(live: &Live, changes: &FleetChanges) {
    // The history records nothing before the monitor is ready.
    if !live.observed.probers.is_ready() {
        return;
    }
    for (source, counts) in changes.take(clock::monotonic()) {
        publish(live, source, Cause::FleetChanged(counts.to_string().into()));
    }
}

/// Publishes an event without a group and without states. `subject` stands in its target.
pub(super) fn publish(live: &Live, subject: &str, cause: Cause) {
    let event = Event {
        sequence: 0,
        at: clock::monotonic(),
        time: clock::realtime(),
        // No group has an empty name.
        subject: Subject::Target(TargetId { group: "".into(), target: subject.into() }),
        labels: Default::default(),
        from: None,
        to: None,
        cause,
        is_flapping: false,
        is_restated: false,
        address: None,
    };
    if let Some(shared) = live.shared.get() {
        shared.events.publish(event.clone());
    }
    live.events.publish(event);
}
