//! The interface between a prober and its engines. It is defined here so that the prober builds without eBPF.

use std::{io, net::SocketAddr};

use heartprobe_time::Moment;
use heartprobe_verdicts::connection::{ConnectionResult, FailureDetail};
use probe_common::{
    address::Address,
    beat::{Beat, BeatFate},
    index::{InterfaceIndex, TargetIndex},
    maps::ProbePolicy,
    pong::Pong,
    row::Row,
    wire::Message,
    witness::{WitnessRequest, WitnessResult},
};

use crate::{
    in_flight::Departure, key_id::KeyId, outages::Port, rejections::RejectedPing, table::Table,
};

/// Pings per system call. In a larger batch the first ping would wait for the last, which inflates round-trip times where no eBPF
/// program stamps them.
pub const BATCH: usize = 64;

/// Sends pings, and receives pongs and beats.
pub trait Engine {
    /// Sends the next ping to each of `targets` that this engine can reach, and appends the results to `departures`. The class selects
    /// the kind of ping. Unreachable targets stay in `targets`.
    ///
    /// # Errors
    /// If it cannot continue.
    fn send(
        &mut self,
        table: &Table,
        classes: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Result<(), EngineError>;

    /// Returns whether [`Self::send`] may use raw frames, which bypass the network stack.
    fn sends_raw_frames(&self) -> bool {
        false
    }

    /// Like [`Self::send`], but without raw frames. It is not for TCP, TLS and HTTP probes.
    ///
    /// # Errors
    /// If it cannot continue.
    fn send_by_socket(
        &mut self,
        table: &Table,
        classes: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Result<(), EngineError> {
        self.send(table, classes, targets, departures)
    }

    /// Reads as many waiting messages as one turn has time for. Records pongs in their rows, and
    /// passes each beat with a valid tag to `handler`.
    ///
    /// # Errors
    /// If nothing can be received any more: continuing would make every host dead.
    fn receive(
        &mut self,
        table: &Table,
        classes: &[ProbePolicy],
        handler: &mut dyn BeatHandler,
    ) -> Result<EngineProgress, EngineError>;

    /// Returns the overdue replies that were read since the last call. By default there are none.
    fn overdue_replies(&mut self) -> Vec<OverdueReply> {
        Vec::new()
    }

    /// Returns the TCP and HTTP probes whose timeout has ended since the last call, in the order of their ends. By default there are
    /// none.
    ///
    /// # Errors
    /// If no more will end.
    fn ended_connections(&mut self) -> Result<Vec<EndedConnection>, EngineError> {
        Ok(Vec::new())
    }

    /// Sends requests to witnesses, which are asked to ping a silent target, and returns the reports that have arrived. The default
    /// does nothing.
    fn ask_witnesses(&mut self, _requests: &[(SocketAddr, WitnessRequest)]) -> Vec<WitnessReport> {
        Vec::new()
    }
}

/// A valid reply that came after its timeout. It may be a duplicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OverdueReply {
    /// Its target.
    pub target: TargetIndex,
    /// Its sequence number.
    pub seq: u32,
    /// Its round-trip time.
    pub rtt_ns: u64,
    /// When it arrived.
    pub at: Moment,
}

impl OverdueReply {
    /// Returns `None` if the pong came in time, or not from the target of `row`.
    pub fn of(
        pong: &Pong,
        row: &Row,
        class: &ProbePolicy,
        source: (Address, u16),
        at: Moment,
    ) -> Option<Self> {
        let &Message { seq, time, .. } = pong.message();
        let target = pong.target();
        let rtt_ns = at.since(Moment(time));
        let is_overdue = rtt_ns > u64::from(class.timeout_ns) && row.address() == Some(source);
        is_overdue.then_some(Self { target, seq, rtt_ns, at })
    }
}

/// A TCP or HTTP probe that is ready to be judged. An answer is already in its row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedConnection {
    /// Its target.
    pub target: TargetIndex,
    /// Its sequence number.
    pub seq: u32,
    /// When it was due.
    pub at: Moment,
    /// What became of it.
    pub result: ConnectionResult,
    /// What else is known of a failure.
    pub detail: Option<FailureDetail>,
}

/// What a witness reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WitnessReport {
    /// Who reports.
    pub witness: SocketAddr,
    /// The number of the request.
    pub number: u32,
    /// What became of it.
    pub result: WitnessResult,
}

/// Takes the beats that an engine has read.
pub trait BeatHandler {
    /// Announces the identities in the next beats, so that their cache misses can overlap.
    fn prefetch(&self, identities: &[[u64; 2]]);

    /// Judges a beat, and returns the answer to send, if there is one.
    fn receive(&mut self, beat: &Beat, arrival: Arrival) -> (BeatFate, Option<Message>);
}

/// How far an engine has read.
#[derive(Clone, Debug)]
pub struct EngineProgress {
    /// All pongs that arrived before this time have been read.
    pub pongs_until: Moment,
    /// All beats that arrived before this time have been read.
    pub beats_until: Moment,
    /// Ports that lost messages, because the buffer of their socket was full.
    pub overflows: Vec<Port>,
    /// Pings that came back within ICMP errors.
    pub rejected: Vec<RejectedPing>,
}

/// Why an engine cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The sockets cannot be read.
    #[error(transparent)]
    Sockets(#[from] io::Error),
    /// The process may no longer use the CPU that a prober is bound to.
    #[error("CPU {cpu} is no longer allowed: {error}")]
    Cpu {
        /// Its number.
        cpu: u32,
        /// What the system call returned.
        error: io::Error,
    },
}

/// Where and when a beat arrived.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// Its source.
    pub source: SocketAddr,
    /// The interface by which it arrived.
    pub interface: InterfaceIndex,
    /// When it arrived.
    pub at: Moment,
    /// The key that signed it.
    pub key: Option<KeyId>,
}
