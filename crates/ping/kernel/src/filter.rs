//! Attaches TC programs as filters of the `clsact` qdisc, for kernels without links for TC (before Linux 6.6).
//!
//! Such a filter survives a killed daemon, and the next daemon on that interface replaces it. Meanwhile it does nothing: `stamp`
//! stamps only pings of its own epoch, and `receive_tc` needs a lease.

use std::{ffi::CString, num::NonZeroU16};

use aya::programs::{
    ProgramError, SchedClassifier, TcAttachType,
    tc::{self, NlOptions, SchedClassifierLink, TcAttach, TcError, TcHandle},
};
use probe_common::wire::BEAT_PORT;

/// The priority at egress, and at ingress if filters of another kind hold [`FIRST`].
const PRIORITY: u16 = 4862;

/// The priority at ingress: programs such as Cilium's let no later filter see a packet.
const FIRST: u16 = 1;

/// The handle of the filters of `check-kernel`, which must not replace those of a running monitor.
pub(super) const HANDLE_OF_CHECKS: u16 = 2;

/// Returns the handle of a monitor's filters, derived from its port for beats. That port is unique on the machine, and stable across
/// restarts.
pub(super) fn handle(beat_port: Option<NonZeroU16>) -> u16 {
    match beat_port.map(u16::from) {
        // Earlier versions leave their filter behind with this handle.
        Some(BEAT_PORT) => 1,
        port => port.unwrap_or(u16::MAX),
    }
}

/// A filter on an interface. Dropping it removes it; the qdisc stays, because others may use it.
#[derive(Debug)]
pub(super) struct Filter {
    place: FilterPlace,
    _link: SchedClassifierLink,
}

#[derive(Debug)]
struct FilterPlace {
    interface: CString,
    parent: TcHandle,
    priority: u16,
    handle: TcHandle,
}

impl Filter {
    /// Attaches the program, and replaces the filter of a killed daemon that had the same handle.
    pub(super) fn attach(
        program: &mut SchedClassifier,
        interface: &str,
        direction: TcAttachType,
        handle: u16,
    ) -> Result<Self, ProgramError> {
        let interface = CString::new(interface).map_err(TcError::from)?;
        let parent = TcHandle::from(direction);
        // It fails if the qdisc exists. If it cannot be created, the filter's error says so.
        let _ = tc::qdisc_add_clsact(&interface);
        let is_ingress = direction == TcAttachType::Ingress;
        let mut attach = |priority| {
            // Others use low handles at the first priority.
            let handle = TcHandle::new(if is_ingress { PRIORITY } else { 0 }, handle);
            let old = SchedClassifierLink::attached(&interface, parent, priority, handle, None);
            drop(old);
            let place = FilterPlace { interface: interface.clone(), parent, priority, handle };
            Ok(Self { _link: place.create(program)?, place })
        };
        if is_ingress && let Ok(filter) = attach(FIRST) {
            return Ok(filter);
        }
        attach(PRIORITY)
    }

    /// Returns whether the filter is still there.
    pub(super) fn is_intact(&self, program: &mut SchedClassifier) -> bool {
        self.place.create(program).is_err()
    }
}

impl FilterPlace {
    fn create(&self, program: &mut SchedClassifier) -> Result<SchedClassifierLink, ProgramError> {
        let options = NlOptions { priority: self.priority, handle: self.handle, classid: None };
        let place = TcAttach::Netlink { parent: self.parent, options };
        let link = program.attach(&self.interface, place)?;
        program.take_link(link)
    }
}
