//! Follows the uplinks of this machine's bridges, while they work.

use std::{io, sync::Arc, time::Duration};

use heartprobe_net::network::{Network, PortNeighbours, Uplinks, read_links};
use heartprobe_os::{
    supervisor::{self, Duty},
    threads,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

/// The shortest time between two readings.
const INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a reading lasts this many times as long, because the tables can be large.
const REST: u32 = 100;

/// The longest pause, which matters if a reading was blocked.
const MAX_INTERVAL: Duration = Duration::from_mins(1);

/// Starts a task that reads the bridges' tables, as long as some bridge needs that.
pub(super) fn follow(mut network: watch::Receiver<Arc<Network>>) -> watch::Receiver<Uplinks> {
    let (sender, receiver) = watch::channel(Uplinks::default());
    tokio::spawn(supervisor::task("uplinks", Duty::Auxiliary, async move {
        while !sender.is_closed() {
            let needs_reading = network.wait_for(|network| PortNeighbours::are_needed(network));
            let Ok(network) = needs_reading.await.map(|network| network.clone()) else {
                return;
            };
            let began = Instant::now();
            let uplinks = sender.borrow().clone();
            match threads::run(move || read(uplinks, &network)).await.flatten() {
                Ok(uplinks) => drop(sender.send_replace(uplinks)),
                Err(error) => tracing::debug!("cannot read the tables of bridges: {error}"),
            }
            sleep((began.elapsed() * REST).clamp(INTERVAL, MAX_INTERVAL)).await;
        }
    }));
    receiver
}

fn read(mut uplinks: Uplinks, network: &Network) -> io::Result<Uplinks> {
    let neighbours = PortNeighbours::read(network)?;
    uplinks.learn(&read_links()?, &neighbours, &network.routes.gateways());
    Ok(uplinks)
}
