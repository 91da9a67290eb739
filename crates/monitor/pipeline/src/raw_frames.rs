//! Hands the probers what they send raw frames with.

use std::sync::Arc;

use heartprobe_engine::TransmitQueue;
use heartprobe_kernel::{HopTable, TransmitError, Transmitter};
use probe_common::index::InterfaceIndex;
use tokio::sync::oneshot;

use super::{
    Monitor,
    prober_command::{EngineCommand, ProberCommand},
};

impl Monitor {
    /// Has the kernel send by these, one for each prober, where an interface is opened for it. Returns when those before are
    /// gone.
    pub async fn set_transmitters(&self, transmitters: Vec<Transmitter>) {
        let mut transmitters = transmitters.into_iter();
        self.ask(|_, done| EngineCommand::Transmit(transmitters.next(), done)).await;
    }

    /// Has each prober, by its number, send through these AF_XDP queues. Returns when no prober holds another queue.
    pub async fn set_queues(
        &self,
        hops: &Arc<HopTable>,
        queues: impl Fn(usize) -> Vec<TransmitQueue>,
    ) {
        self.ask(|prober, done| EngineCommand::Queues(hops.clone(), queues(prober), done)).await;
    }

    /// Has the kernel send by this interface, which has this Ethernet address, if it can. Its driver may send only from the CPUs
    /// below `cpu_limit`.
    ///
    /// # Errors
    /// With why it cannot.
    pub async fn open(
        &self,
        interface: InterfaceIndex,
        mac: [u8; 6],
        cpu_limit: Option<u32>,
    ) -> Result<(), TransmitError> {
        let answers =
            self.ask(|_, answer| EngineCommand::Open { interface, mac, cpu_limit, answer });
        let mut answers = answers.await.into_iter();
        answers.try_for_each(|answer| answer.unwrap_or(Err(TransmitError::Ended)))
    }

    /// Has the kernel no longer send by this interface.
    pub fn close(&self, interface: InterfaceIndex) {
        self.command(|| ProberCommand::Engines(EngineCommand::Close(interface)));
    }

    /// Gives a command to each prober, and returns the answers; `None` for a prober that has ended.
    async fn ask<T>(
        &self,
        mut command: impl FnMut(usize, oneshot::Sender<T>) -> EngineCommand,
    ) -> Vec<Option<T>> {
        let ask = |(number, prober): (usize, &super::Handle)| {
            let (answer, answered) = oneshot::channel();
            prober.command(ProberCommand::Engines(command(number, answer)));
            answered
        };
        let asked: Vec<_> = self.probers.iter().enumerate().map(ask).collect();
        let mut answers = Vec::new();
        for answered in asked {
            answers.push(answered.await.ok());
        }
        answers
    }
}
