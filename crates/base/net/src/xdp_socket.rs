//! An AF_XDP socket that only sends, in copy mode: the kernel copies each frame and hands it to the driver, past routing, netfilter
//! and TC. It needs no XDP program, and no support of the driver.
//!
//! In copy mode the kernel reads the TX ring only during our own `send` calls, and reports little:
//!
//! | result of the call | meaning |
//! | --- | --- |
//! | success, and the ring is empty | the driver accepted all frames |
//! | `EBUSY` | the driver dropped one. Before Linux 6.17 the ring does not show which |
//! | `EAGAIN`, or frames remain in the ring | the queue of the NIC or the socket's buffer is full |

use std::{
    io,
    marker::PhantomData,
    os::fd::OwnedFd,
    sync::atomic::{
        AtomicU32,
        Ordering::{Acquire, Release},
    },
};

use memmap2::{MmapMut, MmapOptions, MmapRaw};
use probe_common::{index::InterfaceIndex, ping::LONGEST_FRAME};
use rustix::{
    io::Errno,
    net::{
        AddressFamily, SendFlags, SocketFlags, SocketType, bind, send, socket_with, sockopt,
        xdp::{
            SocketAddrXdp, SocketAddrXdpFlags, XDP_PGOFF_TX_RING, XDP_UMEM_PGOFF_COMPLETION_RING,
            XdpDesc, XdpDescOptions, XdpRingOffset, XdpUmemReg, XdpUmemRegFlags,
        },
    },
};

/// Entries of the TX ring, and so the most frames between two calls of [`XdpSocket::flush`]. One call of the kernel sends 32.
pub const TX_RING: u32 = 32;

/// Entries of the completion ring. The kernel sends a frame only if it has a free one, so no more frames are in the NIC's queue.
const COMPLETION_RING: u32 = 512;

/// Buffers for frames, used in turn. A few drivers read a buffer until its frame has left, so there are more than both rings hold.
const BUFFERS: u32 = 2 * COMPLETION_RING;

/// Bytes from one buffer to the next. A frame must not span two chunks, which have at least 2,048 bytes.
const BUFFER: u32 = 256;
const CHUNK: u32 = 2048;
const MEMORY: u32 = BUFFERS * BUFFER;

const _: () = assert!(LONGEST_FRAME <= BUFFER as usize && CHUNK.is_multiple_of(BUFFER));

/// Enough for the frames of a full completion ring, bytes.
const SEND_BUFFER: usize = 1 << 20;

/// A descriptor outside of the memory, which the kernel skips.
const WITHDRAWN: XdpDesc =
    XdpDesc { addr: 2 * MEMORY as u64, len: 1, options: XdpDescOptions::empty() };

/// Why not all frames have left.
#[derive(Debug, thiserror::Error)]
pub enum FlushError {
    /// At least one frame was dropped. All others have left.
    #[error("its driver drops frames")]
    Dropped,
    /// Frames remain in the ring.
    #[error("its queue is full")]
    Full,
    /// The interface is down or gone. Frames remain in the ring.
    #[error("it refuses frames: {0}")]
    Refused(io::Error),
}

/// A socket that is bound to one queue of an interface.
#[derive(Debug)]
pub struct XdpSocket {
    socket: OwnedFd,
    memory: MmapMut,
    tx: Ring<XdpDesc>,
    completions: Ring<u64>,
    /// How many frames were queued so far, modulo 2^32.
    queued: u32,
    /// Whether the driver has dropped one of the frames that are being flushed.
    has_dropped: bool,
}

impl XdpSocket {
    /// Binds a socket to a queue. Like closing it, this can wait for others who configure the network.
    ///
    /// # Errors
    /// `EBUSY` if another socket has the queue, `EINVAL` if there is no such queue.
    pub fn open(interface: InterfaceIndex, queue: u32) -> io::Result<Self> {
        let socket = create()?;
        let memory = MmapMut::map_anon(MEMORY as usize)?;
        let registration = XdpUmemReg {
            addr: memory.as_ptr() as u64,
            len: MEMORY.into(),
            chunk_size: CHUNK,
            headroom: 0,
            flags: XdpUmemRegFlags::empty(),
            tx_metadata_len: 0,
        };
        sockopt::set_xdp_umem_reg(&socket, registration)?;
        // The kernel requires a fill ring even of a socket that receives nothing.
        sockopt::set_xdp_umem_fill_ring_size(&socket, 1)?;
        sockopt::set_xdp_umem_completion_ring_size(&socket, COMPLETION_RING)?;
        sockopt::set_xdp_tx_ring_size(&socket, TX_RING)?;
        // Without the privilege, fewer frames can wait for the NIC.
        let _ = sockopt::set_socket_send_buffer_size_force(&socket, SEND_BUFFER);
        let offsets = sockopt::xdp_mmap_offsets(&socket)?;
        let tx = Ring::map(&socket, XDP_PGOFF_TX_RING, offsets.tx, TX_RING)?;
        let page = XDP_UMEM_PGOFF_COMPLETION_RING;
        let completions = Ring::map(&socket, page, offsets.cr, COMPLETION_RING)?;
        let address = SocketAddrXdp::new(SocketAddrXdpFlags::XDP_COPY, interface.0, queue);
        bind(&socket, &address)?;
        Ok(Self { socket, memory, tx, completions, queued: 0, has_dropped: false })
    }

    /// Checks that this process can create such sockets.
    pub fn check() -> io::Result<()> {
        create().map(drop)
    }

    /// Returns whether the kernel has not taken all frames yet.
    pub fn is_pending(&self) -> bool {
        self.tx.consumer().load(Acquire) != self.queued
    }

    /// Queues a frame. `write` fills its buffer and returns its length.
    ///
    /// # Panics
    /// If [`TX_RING`] frames are pending.
    pub fn queue(&mut self, write: impl FnOnce(&mut [u8; LONGEST_FRAME]) -> usize) {
        let pending = self.queued.wrapping_sub(self.tx.consumer().load(Acquire));
        assert!(pending < TX_RING, "the TX ring is full");
        let offset = self.queued % BUFFERS * BUFFER;
        let buffer = self.memory[offset as usize..].first_chunk_mut();
        let descriptor = XdpDesc {
            addr: offset.into(),
            len: buffer.map_or(0, write) as u32,
            options: XdpDescOptions::empty(),
        };
        self.tx.write(self.queued, descriptor);
        self.queued = self.queued.wrapping_add(1);
    }

    /// Hands the pending frames to the driver, without waiting.
    ///
    /// # Errors
    /// If not all of them have left. Those that remain in the ring must be flushed again, or withdrawn.
    pub fn flush(&mut self) -> Result<(), FlushError> {
        self.tx.producer().store(self.queued, Release);
        // A call may end at each dropped or withdrawn frame, and one more may be needed to update the consumer.
        for _ in 0..TX_RING + 2 {
            let completed = self.completions.producer().load(Acquire);
            self.completions.consumer().store(completed, Release);
            match send(&self.socket, &[], SendFlags::DONTWAIT) {
                Ok(_) if self.is_pending() => {}
                Ok(_) if std::mem::take(&mut self.has_dropped) => return Err(FlushError::Dropped),
                Ok(_) => return Ok(()),
                Err(Errno::BUSY) => self.has_dropped = true,
                Err(Errno::AGAIN | Errno::NOBUFS) => break,
                Err(error) => return Err(FlushError::Refused(error.into())),
            }
        }
        Err(FlushError::Full)
    }

    /// Cancels the pending frames, so that none is sent later. They occupy the ring until the next flush.
    pub fn withdraw(&mut self) {
        self.has_dropped = false;
        let consumer = self.tx.consumer().load(Acquire);
        for i in 0..self.queued.wrapping_sub(consumer) {
            self.tx.write(consumer.wrapping_add(i), WITHDRAWN);
        }
    }
}

fn create() -> io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC;
    Ok(socket_with(AddressFamily::XDP, SocketType::RAW, flags, None)?)
}

/// A ring that is shared with the kernel.
#[derive(Debug)]
struct Ring<T> {
    memory: MmapRaw,
    offsets: XdpRingOffset,
    entries: u32,
    of: PhantomData<T>,
}

impl<T> Ring<T> {
    fn map(socket: &OwnedFd, page: u64, offsets: XdpRingOffset, entries: u32) -> io::Result<Self> {
        let length = offsets.desc as usize + entries as usize * size_of::<T>();
        Ok(Self {
            memory: MmapOptions::new().offset(page).len(length).map_raw(socket)?,
            offsets,
            entries,
            of: PhantomData,
        })
    }

    fn producer(&self) -> &AtomicU32 {
        // SAFETY: the kernel has reported this offset for the ring.
        unsafe { self.index(self.offsets.producer) }
    }

    fn consumer(&self) -> &AtomicU32 {
        // SAFETY: the kernel has reported this offset for the ring.
        unsafe { self.index(self.offsets.consumer) }
    }

    /// Returns the index at an offset into the mapping.
    ///
    /// # Safety
    /// The offset must be that of the ring's producer or consumer.
    unsafe fn index(&self, offset: u64) -> &AtomicU32 {
        let at = self.memory.as_mut_ptr().wrapping_add(offset as usize);
        // SAFETY: the kernel puts both indexes, aligned, before the entries, and accesses them atomically.
        unsafe { AtomicU32::from_ptr(at.cast()) }
    }

    fn write(&mut self, index: u32, entry: T) {
        let offset = self.offsets.desc as usize + (index % self.entries) as usize * size_of::<T>();
        let at = self.memory.as_mut_ptr().wrapping_add(offset);
        // SAFETY: the entry lies within the mapping and is aligned. The kernel reads it only during a call of this thread.
        unsafe { at.cast::<T>().write(entry) };
    }
}
