//! The commands that other threads send to a prober.

use std::sync::Arc;

use heartprobe_engine::TransmitQueue;
use heartprobe_fleet::{Fleet, FleetChange};
use heartprobe_kernel::{HopTable, TransmitError, Transmitter};
use heartprobe_net::network::{FrameLoss, Link};
use heartprobe_prober::ProberShare;
use heartprobe_rows::outages::Interface;
use heartprobe_time::Moment;
use heartprobe_verdicts::heard_beat::HeardBeat;
use probe_common::{
    index::{InterfaceIndex, ServiceIndex},
    siphash::Key,
};
use tokio::sync::oneshot;

/// Commands for the thread.
#[derive(Debug)]
pub enum ProberCommand {
    /// Probe this fleet from now on: these steps lead to it from the one before.
    Fleet(Arc<Fleet>, Vec<FleetChange>),
    /// Sign with the first key, accept both.
    Keys([Key; 2]),
    /// These are the links that targets are reached through now, see [`heartprobe_prober::Prober::set_links`].
    Links(Vec<Link>, Arc<[InterfaceIndex]>),
    /// These are all interfaces of the box: pongs and beats may come by any. They were read at this time or later.
    Interfaces(Vec<Interface>, Moment),
    /// An interface has dropped frames.
    FrameLoss(FrameLoss),
    /// Pings of the sockets bear this type of service or traffic class.
    TrafficClass(u8),
    /// Have the kernel send by this interface, which has this Ethernet address, if it can; the answer tells why not.
    Open {
        /// Its index.
        interface: InterfaceIndex,
        /// Its address.
        mac: [u8; 6],
        /// The first CPU from which its driver sends no frames.
        cpu_limit: Option<u32>,
        /// Gets the answer.
        answer: oneshot::Sender<Result<(), TransmitError>>,
    },
    /// Have the kernel no longer send by this interface.
    Close(InterfaceIndex),
    /// Send through these AF_XDP queues to these next hops. Earlier queues are dropped once that is answered.
    Queues(Arc<HopTable>, Vec<TransmitQueue>, oneshot::Sender<()>),
    /// Have the kernel send by this, where an interface is opened for it, or by nothing. What there was before is gone once that
    /// is answered.
    Transmit(Option<Transmitter>, oneshot::Sender<()>),
    /// Have this share of the fleet.
    ProberShare(ProberShare),
    /// Tell the other monitor with this number the newest beat of a service.
    TellBeat(usize, ServiceIndex),
    /// The other monitor with this number tells the newest beat of a service.
    HearBeat(usize, HeardBeat),
    /// End.
    Stop,
}
