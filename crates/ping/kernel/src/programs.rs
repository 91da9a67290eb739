//! A monitor's programs. They are loaded after the maps, on a separate thread, as far as this kernel accepts them.

use std::{
    os::fd::{AsFd as _, OwnedFd},
    sync::Arc,
};

use aya::{Ebpf, programs::SchedClassifier};

use super::{
    LoadError,
    link::{self, ProgramLink},
    load,
};

/// The programs before they are loaded. Their maps exist.
#[derive(Debug)]
pub struct Loader(pub(super) Ebpf);

/// The programs that this kernel accepted.
#[derive(Debug)]
pub struct Programs {
    ebpf: Ebpf,
    pub(super) receive: OwnedFd,
    /// Why this kernel refused `receive_tc`.
    tc_refusal: Option<Arc<LoadError>>,
    /// The tracepoints that report whether pings of `receive` left. Without them it cannot send.
    pub(super) tracepoints: Result<Arc<[ProgramLink; 2]>, Arc<LoadError>>,
}

impl Loader {
    /// Loads the programs, which can take seconds, because the kernel verifies them. Programs that need missing features are left
    /// out.
    ///
    /// # Errors
    /// If the program that receives pongs cannot be loaded.
    pub fn load(mut self) -> Result<Programs, LoadError> {
        let (receive, tracepoints) = match load::program(&mut self.0, "receive") {
            Ok(receive) => (receive, tracepoints(&mut self.0)),
            Err(refused @ LoadError::Refused { .. }) => {
                (load::program(&mut self.0, "receive_only")?, Err(refused))
            }
            Err(error) => return Err(error),
        };
        if let Err(error) = load::program(&mut self.0, "stamp") {
            tracing::warn!("pings of sockets are stamped by the daemon: {error}");
        }
        Ok(Programs {
            tc_refusal: load::program(&mut self.0, "receive_tc").err().map(Arc::new),
            ebpf: self.0,
            receive,
            tracepoints: tracepoints.map_err(Arc::new),
        })
    }
}

impl Programs {
    /// Returns the program that stamps pings. It has no descriptor if this kernel refused it.
    pub(super) fn stamp(&mut self) -> Option<&mut SchedClassifier> {
        self.ebpf.program_mut("stamp")?.try_into().ok()
    }

    /// Returns the program that receives at TC ingress.
    pub(super) fn receive_tc(&mut self) -> Result<&mut SchedClassifier, Arc<LoadError>> {
        if let Some(refusal) = &self.tc_refusal {
            return Err(refusal.clone());
        }
        let program = self.ebpf.program_mut("receive_tc");
        let program = program.and_then(|program| program.try_into().ok());
        program.ok_or_else(|| Arc::new(load::missing("program", "receive_tc")))
    }
}

/// Attaches the tracepoints.
fn tracepoints(ebpf: &mut Ebpf) -> Result<Arc<[ProgramLink; 2]>, LoadError> {
    let answered = load::program(ebpf, "answered")?;
    let refused = load::program(ebpf, "refused")?;
    let answered = link::tracepoint(answered.as_fd(), c"xdp_devmap_xmit");
    let refused = link::tracepoint(refused.as_fd(), c"xdp_redirect_err");
    Ok(Arc::new([
        answered.map_err(LoadError::Tracepoints)?,
        refused.map_err(LoadError::Tracepoints)?,
    ]))
}
