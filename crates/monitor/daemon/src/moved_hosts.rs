//! A host that stops answering may only have moved, so its DNS name is resolved again before the
//! host is dead.

use std::sync::Arc;

use heartprobe_fleet::Fleet;
use heartprobe_live::events::Event;
use heartprobe_net::resolve::NameFollower;
use heartprobe_verdicts::verdict::State;
use tokio::sync::broadcast::Receiver;

/// Rechecks the names of the hosts that have become critical or dead since the last call.
pub fn recheck(events: &mut Receiver<Arc<Event>>, fleet: &Fleet, names: &NameFollower) {
    let has_names = names.has_names();
    // In a large outage the stream drops events, which spares the DNS server.
    for event in (0..events.len()).filter_map(|_| events.try_recv().ok()) {
        if has_names
            && matches!(event.to, Some(State::Critical | State::Dead))
            && event.from != event.to
            && let Some(host) = fleet.find(event.subject.target())
            && let Some(target) = fleet.target(host)
            && let Some(name) = target.host_name()
        {
            names.recheck(name);
        }
    }
}
