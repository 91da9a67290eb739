//! The queues of an interface through which probers send.

use std::{
    io,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use heartprobe_kernel::test_frame;
use heartprobe_net::xdp_socket::{FlushError, XdpSocket};
use probe_common::index::InterfaceIndex;

/// How many queues are tried, if other sockets hold them.
const MAX_QUEUES: u32 = 64;

/// Why an interface cannot be used with AF_XDP.
#[derive(Debug, thiserror::Error)]
pub enum QueueError {
    /// Other sockets hold all queues. The kernel releases those of a process some time after its end.
    #[error("other AF_XDP sockets hold all of its queues")]
    Taken,
    /// The test frame did not reach the driver.
    #[error(transparent)]
    Test(#[from] FlushError),
    /// The kernel refuses the socket.
    #[error("{}", advice(.0))]
    Socket(io::Error),
}

fn advice(error: &io::Error) -> String {
    let advice = match error.raw_os_error() {
        Some(libc::EPERM | libc::EACCES) => "AF_XDP needs root or the capability CAP_NET_RAW",
        Some(libc::EAFNOSUPPORT) => {
            "this kernel has no AF_XDP, or a sandbox denies it (RestrictAddressFamilies)"
        }
        Some(libc::ENOBUFS) => {
            "AF_XDP needs more locked memory: raise ulimit -l (LimitMEMLOCK), or grant CAP_IPC_LOCK"
        }
        _ => return format!("cannot open an AF_XDP socket: {error}"),
    };
    advice.to_owned()
}

/// A socket on one queue. Probers share it if the interface has fewer queues than there are probers.
///
/// Closing a socket waits for the kernel, so the daemon must hold a clone until the probers have dropped theirs.
#[derive(Clone, Debug)]
pub struct TransmitQueue(Arc<SharedQueue>);

#[derive(Debug)]
struct SharedQueue {
    interface: InterfaceIndex,
    socket: Mutex<XdpSocket>,
    has_failed: AtomicBool,
}

impl TransmitQueue {
    /// Returns its interface.
    pub fn interface(&self) -> InterfaceIndex {
        self.0.interface
    }

    /// Returns whether the interface has refused frames. The queue must then be opened again.
    pub fn has_failed(&self) -> bool {
        self.0.has_failed.load(Relaxed)
    }

    pub(super) fn fail(&self) {
        self.0.has_failed.store(true, Relaxed);
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, XdpSocket> {
        let socket = self.0.socket.lock();
        socket.unwrap_or_else(PoisonError::into_inner)
    }
}

/// Opens up to `wanted` free queues of an interface with this Ethernet address, and sends a harmless test frame through each.
///
/// # Errors
/// If there is none that works.
pub fn open_queues(
    interface: InterfaceIndex,
    mac: [u8; 6],
    wanted: usize,
) -> Result<Vec<TransmitQueue>, QueueError> {
    let mut queues = Vec::new();
    let mut failure = QueueError::Taken;
    for number in 0..MAX_QUEUES {
        match open(interface, number, mac) {
            Ok(queue) => queues.push(queue),
            Err(QueueError::Taken) => {}
            // There are no more queues.
            Err(QueueError::Socket(error))
                if number > 0 && error.kind() == io::ErrorKind::InvalidInput =>
            {
                break;
            }
            Err(error) => {
                failure = error;
                break;
            }
        }
        if queues.len() == wanted {
            break;
        }
    }
    if queues.is_empty() {
        return Err(failure);
    }
    Ok(queues)
}

fn open(interface: InterfaceIndex, number: u32, mac: [u8; 6]) -> Result<TransmitQueue, QueueError> {
    let mut socket = XdpSocket::open(interface, number).map_err(|error| match error.kind() {
        io::ErrorKind::ResourceBusy => QueueError::Taken,
        _ => QueueError::Socket(error),
    })?;
    let frame = test_frame(mac);
    socket.queue(|to| {
        to[..frame.len()].copy_from_slice(&frame);
        frame.len()
    });
    match socket.flush() {
        // The carrier is missing for a moment after native XDP was attached.
        Ok(()) | Err(FlushError::Dropped) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(TransmitQueue(Arc::new(SharedQueue {
        interface,
        socket: Mutex::new(socket),
        has_failed: AtomicBool::new(false),
    })))
}
