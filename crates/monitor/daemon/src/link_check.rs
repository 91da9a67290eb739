//! Reads the carriers of this machine's links when a prober is about to declare a death, see `prober/deaths.rs`.

use std::{sync::Arc, time::Duration};

use heartprobe_live::snapshot::Live;
use heartprobe_net::network::{Link, read_links};
use heartprobe_os::{
    clock,
    supervisor::{self, Duty},
    threads,
};
use heartprobe_time::Moment;
use tokio::{sync::mpsc, time::sleep};

/// The shortest time between two checks: in an outage, each turn of a prober finds deaths.
const PAUSE: Duration = Duration::from_millis(10);

/// The result of a check.
pub(super) struct LinkCheck {
    /// When it began.
    pub(super) at: Moment,
    /// The links; none if netlink is not available.
    pub(super) links: Vec<Link>,
}

/// Starts a task that answers the requests of the probers.
pub(super) fn start(live: Arc<Live>) -> mpsc::Receiver<LinkCheck> {
    let (results, receiver) = mpsc::channel(1);
    tokio::spawn(supervisor::task("link-check", Duty::Auxiliary, async move {
        loop {
            live.observed.probers.link_checks.notified().await;
            let at = clock::monotonic();
            // The log has said at the start that netlink is missing.
            let links = threads::run(read_links).await.flatten().unwrap_or_default();
            if results.send(LinkCheck { at, links }).await.is_err() {
                return;
            }
            sleep(PAUSE).await;
        }
    }));
    receiver
}
