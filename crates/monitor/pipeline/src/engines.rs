//! What a prober sends and receives with.

use std::sync::Arc;

use heartprobe_engine::{AfXdpEngine, Engines, KernelEngine};
use heartprobe_fleet::{Fleet, Probe};
use heartprobe_kernel::{TransmitError, Transmitter};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_rows::{
    Observed,
    engine::{Engine, EngineError},
};

use crate::prober_command::EngineCommand;

/// Opens the engine of a [simulated](heartprobe_os::simulation) machine.
#[derive(Clone)]
pub struct SimulatedEngines(pub Arc<OpenEngine>);

type OpenEngine = dyn Fn(Arc<Observed>) -> Box<dyn Engine + Send> + Send + Sync;

pub enum ProberEngines {
    Real(Box<Engines>),
    Simulated(Box<dyn Engine + Send>),
}

impl ProberEngines {
    pub fn real(&mut self) -> Option<&mut Engines> {
        match self {
            Self::Real(engines) => Some(engines),
            Self::Simulated(_) => None,
        }
    }

    pub fn as_engine(&mut self) -> &mut dyn Engine {
        match self {
            Self::Real(engines) => &mut **engines,
            Self::Simulated(engine) => &mut **engine,
        }
    }

    pub fn handle(
        &mut self,
        command: EngineCommand,
        metrics: &Arc<MonitorMetrics>,
    ) -> Result<(), EngineError> {
        let Some(engines) = self.real() else {
            return Ok(());
        };
        match command {
            EngineCommand::Keys(keys) => engines.set_keys(keys),
            EngineCommand::TrafficClass(traffic_class) => engines.set_traffic_class(traffic_class),
            EngineCommand::Open { interface, mac, cpu_limit, answer } => {
                let kernel = engines.kernel.as_mut();
                let opened = kernel.map_or(Ok(()), |kernel| kernel.open(interface, mac, cpu_limit));
                // The caller may have given up.
                let _ = answer.send(opened);
            }
            EngineCommand::Close(interface) => {
                if let Some(kernel) = &mut engines.kernel {
                    kernel.close(interface);
                }
            }
            EngineCommand::Queues(hops, queues, done) => {
                let metrics = metrics.clone();
                engines.af_xdp =
                    (!queues.is_empty()).then(|| AfXdpEngine::new(hops, queues, metrics));
                let _ = done.send(());
            }
            EngineCommand::Transmit(transmitter, done) => {
                engines.kernel = match transmitter {
                    Some(transmitter) => {
                        bind(&transmitter)?;
                        Some(KernelEngine::new(transmitter, metrics.clone()))
                    }
                    None => None,
                };
                let _ = done.send(());
            }
        }
        Ok(())
    }
}

/// Opens what the probes of a new fleet need.
pub fn set_fleet(engines: &mut Engines, fleet: &Arc<Fleet>) {
    let mut classes = fleet.classes.iter();
    if classes.any(|class| class.probe == Probe::Icmp) {
        engines.sockets.open_icmp_sockets();
    }
    engines.connections.set_fleet(fleet);
    engines.sockets.egresses.set_classes(&fleet.classes);
}

/// Binds this thread to the CPU that the transmitter is for, if it is for one alone.
fn bind(transmitter: &Transmitter) -> Result<(), EngineError> {
    match transmitter.bind() {
        Err(TransmitError::Cpu { cpu, error }) => Err(EngineError::Cpu { cpu, error }),
        _ => Ok(()),
    }
}
