//! The programs on a monitor's interfaces: one that receives, at XDP or TC ingress, and `stamp` at TC egress.
//!
//! Many drivers reset the NIC when a native XDP program comes or goes. So nothing here detaches one that works.

use std::{os::fd::AsFd as _, time::Duration};

use aya::programs::{SchedClassifier, TcAttachType};
use heartprobe_os::clock;
use probe_common::index::InterfaceIndex;

use super::{
    AttachError, Kernel, Mode, Programs, XdpMode,
    filter::Filter,
    index_of,
    link::{self, ProgramLink},
};

/// How long a TC filter keeps receiving after the last call of [`Kernel::repair`].
const LEASE: Duration = Duration::from_secs(5);

/// Where a program receives pongs and beats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hook {
    /// At TC ingress.
    Tc,
    /// At XDP.
    Xdp(Mode),
}

/// How an interface is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attached {
    /// How pongs are received.
    pub receive: Hook,
    /// Whether pings are stamped when they leave. If not, they have the time at which the daemon sent them.
    pub stamp: bool,
}

#[derive(Debug)]
pub(super) struct AttachedInterface {
    name: Box<str>,
    index: InterfaceIndex,
    pub(super) receive: (Hook, Attachment),
    pub(super) stamp: Option<Attachment>,
}

/// How a program is attached. Dropping it detaches the program.
#[derive(Debug)]
pub(super) enum Attachment {
    Link(ProgramLink),
    /// Before Linux 6.6 there are no links for TC.
    Filter(Filter),
}

impl Attachment {
    /// Attaches a TC program by a link, or by a filter with this handle.
    fn tc(
        program: &mut SchedClassifier,
        (interface, index): (&str, InterfaceIndex),
        direction: TcAttachType,
        handle: u16,
    ) -> Result<Self, AttachError> {
        let refused = |error| AttachError::Filter(interface.to_owned(), error);
        let fd = program.fd().map_err(refused)?;
        match link::tc(fd.as_fd(), interface, index, direction) {
            Ok(link) => return Ok(Self::Link(link)),
            Err(error) => tracing::debug!("{error}; trying a TC filter"),
        }
        let filter = Filter::attach(program, interface, direction, handle);
        filter.map(Self::Filter).map_err(refused)
    }

    fn is_intact(&self, program: Option<&mut SchedClassifier>) -> bool {
        match self {
            Self::Link(link) => link.is_intact(),
            Self::Filter(filter) => program.is_none_or(|program| filter.is_intact(program)),
        }
    }
}

impl AttachedInterface {
    fn attached(&self) -> Attached {
        Attached { receive: self.receive.0, stamp: self.stamp.is_some() }
    }
}

fn attach_stamp(
    programs: &mut Programs,
    interface: (&str, InterfaceIndex),
    handle: u16,
) -> Option<Attachment> {
    let stamp = Attachment::tc(programs.stamp()?, interface, TcAttachType::Egress, handle);
    stamp.inspect_err(|error| tracing::debug!("{error}")).ok()
}

impl Kernel {
    /// Receives by XDP at an interface, and stamps pings there. A receiver at TC ingress is replaced without a gap; one at XDP stays.
    pub fn attach(&mut self, interface: &str, want: XdpMode) -> Result<Attached, AttachError> {
        let programs = self.programs.as_ref().ok_or(AttachError::Loading)?;
        let index = index_of(interface)?;
        if let Some(attached) = self.attached(index).filter(|at| at.receive != Hook::Tc) {
            return Ok(attached);
        }
        let (mode, link) = link::xdp(programs.receive.as_fd(), interface, index, want)?;
        Ok(self.set_receiver((interface, index), Hook::Xdp(mode), Attachment::Link(link)))
    }

    /// Receives at TC ingress of an interface, and stamps pings there. Any receiver that is attached stays.
    pub fn attach_tc(&mut self, interface: &str) -> Result<Attached, AttachError> {
        match self.attached(index_of(interface)?) {
            Some(attached) => Ok(attached),
            None => self.switch_to_tc(interface),
        }
    }

    /// Works like [`Self::attach_tc`], but replaces a receiver at XDP, which may reset the NIC.
    /// That receiver stays if TC fails.
    pub fn switch_to_tc(&mut self, interface: &str) -> Result<Attached, AttachError> {
        let programs = self.programs.as_mut().ok_or(AttachError::Loading)?;
        let index = index_of(interface)?;
        let place = (interface, index);
        let program = programs.receive_tc().map_err(AttachError::Unloaded)?;
        let attachment = Attachment::tc(program, place, TcAttachType::Ingress, self.filter_handle)?;
        let attached = self.set_receiver(place, Hook::Tc, attachment);
        self.renew_lease();
        Ok(attached)
    }

    fn set_receiver(
        &mut self,
        (name, index): (&str, InterfaceIndex),
        hook: Hook,
        attachment: Attachment,
    ) -> Attached {
        let old = self.interfaces.iter().position(|old| old.index == index);
        let stamp = match old {
            Some(old) => self.interfaces.swap_remove(old).stamp,
            None => self
                .programs
                .as_mut()
                .and_then(|all| attach_stamp(all, (name, index), self.filter_handle)),
        };
        let new =
            AttachedInterface { name: name.into(), index, receive: (hook, attachment), stamp };
        let attached = new.attached();
        self.interfaces.push(new);
        attached
    }

    /// Returns how an interface is used, if programs are attached to it.
    pub fn attached(&self, index: InterfaceIndex) -> Option<Attached> {
        let mut interfaces = self.interfaces.iter();
        Some(interfaces.find(|known| known.index == index)?.attached())
    }

    /// Detaches the programs from an interface.
    pub fn detach(&mut self, interface: &str) {
        self.interfaces.retain(|known| &*known.name != interface);
    }

    /// Forgets interfaces that were removed, and returns the names of those from which another process has detached a program. A
    /// lost `stamp` is attached again at once; a lost receiver is for the caller to attach. To be called every few seconds.
    pub fn repair(&mut self) -> Vec<Box<str>> {
        let Some(programs) = &mut self.programs else {
            return Vec::new();
        };
        let mut lost = Vec::new();
        self.interfaces.retain_mut(|known| {
            // It may have been renamed.
            match link::name_of(known.index) {
                Ok(Some(name)) => known.name = name.into(),
                Ok(None) => return false,
                Err(_) => return true,
            }
            let receives = known.receive.1.is_intact(programs.receive_tc().ok());
            let stamp = known.stamp.as_ref();
            let stamps = stamp.is_none_or(|stamp| stamp.is_intact(programs.stamp()));
            if !receives || !stamps {
                lost.push(known.name.clone());
            }
            if receives && !stamps {
                // Dropping the old filter later would remove the new one.
                known.stamp = None;
                known.stamp =
                    attach_stamp(programs, (&known.name, known.index), self.filter_handle);
            }
            receives
        });
        self.renew_lease();
        lost
    }

    fn renew_lease(&mut self) {
        let mut receivers = self.interfaces.iter().map(|known| &known.receive.1);
        let has_filter = receivers.any(|receiver| matches!(receiver, Attachment::Filter(_)));
        let until = if has_filter { (clock::monotonic() + LEASE).0 } else { 0 };
        // If it fails, the sockets receive.
        let _ = self.lease.set(0, &until, 0);
    }
}
