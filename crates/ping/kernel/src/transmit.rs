//! The kernel's transmit engine: the program `receive` creates and sends pings from live frames.
//!
//! Rules for its caller:
//!
//! 1. XDP must receive pongs on some interface ([`Kernel::attach`]) before the first ping: the driver may need it to send at all, and
//!    a program that is attached nowhere takes 30 ms to run.
//! 2. Either one thread sends, on any CPU, or several, each bound to its own CPU ([`Transmitter::bind`]).
//! 3. [`Transmitter::trial`] tells whether an interface accepts live frames. It must be repeated after the interface was down or its
//!    driver changed.
//! 4. A row contains the index of its next hop ([`Row::hop`](probe_common::row::Row::hop)), see [`HopMap`](super::HopMap). An index
//!    gets another meaning only after all rows have been changed.
//! 5. [`Transmitter::send`] sends the due pings of one interface. Each target has one of three results: its ping left; its ping was
//!    opened, but dropped by the interface, and must be cancelled; or it belongs to another interface, and nothing happened. Targets
//!    that no interface takes are left to the sockets.
//!
//! A call costs about 13 µs in addition to its pings. So it should be rare if few pings are due: at most one every few
//! milliseconds.
//!
//! The program that receives also sends. Before the kernel runs live frames, it adds the program to
//! its XDP dispatcher, which takes some 30 ms unless the program is already attached to an
//! interface. So there is one program for both.

use std::{
    io,
    os::fd::{AsFd as _, OwnedFd},
    sync::{Arc, Weak},
};

use aya::{Ebpf, util::KernelVersion};
use heartprobe_os::{clock, threads, threads::CpuPin};
use heartprobe_rows::in_flight::Departure;
use memmap2::{MmapOptions, MmapRaw};
use probe_common::{
    batch::{Batch, LIVE_MARK, MAX_TARGETS, SendResult, TRIAL},
    index::{InterfaceIndex, TargetIndex},
};
use rustix::thread::sched_getcpu;

use super::{Kernel, LoadError, link::ProgramLink, load, syscall::run_live};

/// How many frames the kernel creates before it gives them to the interface. The first one waits for the last, which shows in the
/// round-trip times: over a veth pair their median is 7 µs with 16, 13 µs with 32, and 25 µs with 64. A round trip costs 4 % more
/// with 16 than with 64, and 1 % more with 32.
const FRAMES: u32 = 32;

/// The smaller batch size, and the number of due pings up to which it is used.
const FEW: (u32, u32) = (8, 128);

/// Length of an IPv4 ping in an untagged frame, bytes. The program extends it for others.
const FRAME: usize = 106;

/// A frame that the program turns into a ping.
const EMPTY: [u8; LIVE_MARK + FRAME] = [0; LIVE_MARK + FRAME];

/// The ether type of a test frame: the first one for local experiments (IEEE 802).
const EXPERIMENT: [u8; 2] = [0x88, 0xb5];

/// Returns a harmless frame from an Ethernet address to itself, as long as an IPv4 ping.
pub fn test_frame(mac: [u8; 6]) -> [u8; FRAME] {
    let mut frame = [0; FRAME];
    let header = [mac.as_slice(), &mac, &EXPERIMENT].concat();
    frame[..header.len()].copy_from_slice(&header);
    frame
}

/// Why the kernel cannot send pings.
#[derive(Debug, thiserror::Error)]
pub enum TransmitError {
    /// The programs are not loaded yet.
    #[error("the kernel still verifies the eBPF programs")]
    Loading,
    /// This kernel has no live frames.
    #[error("Linux {0} has no live frames for XDP; Linux 5.18 or later has")]
    LiveFrames(KernelVersion),
    /// The tracepoints that show whether pings leave cannot be used.
    #[error(transparent)]
    Unavailable(Arc<LoadError>),
    /// Two threads on one CPU would take each other's pings.
    #[error("only one prober can send from a CPU")]
    Taken,
    /// The CPU does not exist, or is not allowed.
    #[error("cannot bind a prober to CPU {cpu}: {error}")]
    Cpu {
        /// Its number.
        cpu: u32,
        /// What the system call returned.
        error: io::Error,
    },
    /// The system does not report which CPUs this process may use.
    #[error("cannot read the list of CPUs: {0}")]
    Cpus(io::Error),
    /// The memory for due pings cannot be shared with the kernel.
    #[error("cannot pass due pings to the kernel: {0}")]
    Share(io::Error),
    /// The interface does not accept the frames.
    #[error("{}", advice(.0))]
    Interface(io::Error),
    /// The tracepoints reported nothing about the frames.
    #[error("the kernel does not report what happened to its frames")]
    Silent,
    /// The prober that was to send has ended.
    #[error("the prober has ended")]
    Ended,
    /// The program was not run.
    #[error("this kernel refuses live frames: {0}; engine: af-xdp does not need them")]
    Run(io::Error),
}

fn advice(error: &io::Error) -> String {
    let advice = match error.raw_os_error() {
        Some(libc::EOPNOTSUPP) => {
            "its driver cannot send frames of XDP; a veth pair can if its other end has an XDP program or GRO"
        }
        Some(libc::ENXIO) => {
            "its driver is not ready to send frames of XDP; a veth pair is if its other end is up and has an XDP program \
             or GRO, and mlx5 sends only from CPUs below its number of channels (ethtool -l)"
        }
        Some(libc::EMSGSIZE) => "its MTU is too small for a ping",
        Some(libc::ENETDOWN) => "it is down",
        Some(libc::EINVAL) => "it is gone",
        Some(libc::ENOBUFS | libc::ENOSPC) => "its queue is full",
        _ => return format!("it refuses frames: {error}"),
    };
    advice.to_owned()
}

/// The maps that all transmitters share.
pub(super) struct TransmitMaps {
    batches: OwnedFd,
    cpus: u32,
    /// The CPUs of existing transmitters; `None`: any.
    taken: Vec<(Option<u32>, Weak<()>)>,
}

impl TransmitMaps {
    /// Opens the maps.
    pub(super) fn open(ebpf: &Ebpf, cpus: u32) -> Result<Self, LoadError> {
        Ok(Self { batches: load::map(ebpf, "BATCHES")?, cpus, taken: Vec::new() })
    }
}

impl Kernel {
    /// Returns a transmitter for one thread: bound to this CPU, or the only one.
    pub fn transmitter(&mut self, cpu: Option<u32>) -> Result<Transmitter, TransmitError> {
        let programs = self.programs.as_ref().ok_or(TransmitError::Loading)?;
        let links = programs.tracepoints.as_ref();
        let links = links.map_err(|error| TransmitError::Unavailable(error.clone()))?;
        let taken = &mut self.transmit.taken;
        taken.retain(|(_, hold)| hold.strong_count() > 0);
        if taken.iter().any(|(other, _)| other.is_none() || cpu.is_none() || *other == cpu) {
            return Err(TransmitError::Taken);
        }
        if let Some(cpu) = cpu.filter(|cpu| *cpu >= self.transmit.cpus) {
            let error = io::Error::from_raw_os_error(libc::EINVAL);
            return Err(TransmitError::Cpu { cpu, error });
        }
        let transmitter = Transmitter {
            program: programs.receive.try_clone().map_err(TransmitError::Share)?,
            batches: MmapOptions::new()
                .len(self.transmit.cpus as usize * size_of::<Batch>())
                .map_raw(&self.transmit.batches)
                .map_err(TransmitError::Share)?,
            cpu,
            cpus: self.transmit.cpus,
            frames: FRAMES,
            hold: Arc::default(),
            _links: links.clone(),
        };
        let hold = Arc::downgrade(&transmitter.hold);
        self.transmit.taken.push((cpu, hold));
        Ok(transmitter)
    }
}

/// Sends pings of one thread.
#[derive(Debug)]
pub struct Transmitter {
    program: OwnedFd,
    batches: MmapRaw,
    cpu: Option<u32>,
    cpus: u32,
    frames: u32,
    /// Reserves its CPU.
    hold: Arc<()>,
    _links: Arc<[ProgramLink]>,
}

impl Transmitter {
    /// Binds the calling thread to its CPU, if it has one.
    ///
    /// # Errors
    /// If the CPU does not exist, or this process may not use it.
    pub fn bind(&self) -> Result<(), TransmitError> {
        let Some(cpu) = self.cpu else {
            return Ok(());
        };
        threads::bind(cpu).map_err(|error| TransmitError::Cpu { cpu, error })
    }

    /// Keeps the calling thread on the CPUs below `limit`, unless it is bound to one.
    pub fn keep_below(&self, limit: Option<u32>) {
        if let (None, Some(limit)) = (self.cpu, limit) {
            // If it may use none of them, the interface fails its test.
            let _ = threads::keep_below(limit);
        }
    }

    /// Checks that the kernel runs live frames, with one that becomes no ping. It takes about 30 ms if the program is not
    /// attached anywhere.
    pub fn check_live_frames(&self) -> Result<(), TransmitError> {
        let run = run_live(self.program.as_fd(), &EMPTY, 1, 1);
        run.map_err(|error| match error.raw_os_error() {
            Some(libc::EINVAL | libc::E2BIG) => TransmitError::LiveFrames(load::running()),
            _ => TransmitError::Run(error),
        })
    }

    /// Checks that an interface accepts live frames, by sending a [`test_frame`].
    pub fn test_interface(
        &mut self,
        interface: InterfaceIndex,
        mac: [u8; 6],
    ) -> Result<(), TransmitError> {
        let frame = [&[0; LIVE_MARK][..], &test_frame(mac)].concat();
        let mut result = Err(TransmitError::Silent);
        self.run(&frame, interface, &[TRIAL], |batch, tried| {
            for (_, outcome) in batch.outcomes(tried) {
                result = match outcome {
                    SendResult::Left(_) if batch.is_settled() => Ok(()),
                    SendResult::Left(_) => Err(TransmitError::Silent),
                    SendResult::Dropped(_, errno) => Err(refusal(errno)),
                    SendResult::Untouched => Err(refusal(batch.refusal())),
                };
            }
        })?;
        result
    }

    /// Sends the next ping to each of `targets` that this interface reaches, and reports for each that was opened whether it
    /// left. The others are added to `rest`.
    ///
    /// # Errors
    /// If a ping did not leave or could not be opened, for the log. All targets are reported in any case.
    pub fn send(
        &mut self,
        interface: InterfaceIndex,
        targets: &[TargetIndex],
        rest: &mut Vec<TargetIndex>,
        mut departed: impl FnMut(Departure),
    ) -> Result<(), TransmitError> {
        let mut error = 0;
        let mut told = 0;
        let at = clock::monotonic();
        let run = self.run(&EMPTY, interface, targets, |batch, taken| {
            told += taken.len();
            if batch.refusal() != 0 {
                error = batch.refusal();
            }
            for (target, outcome) in batch.outcomes(taken) {
                let (seq, left) = match outcome {
                    SendResult::Left(seq) => (seq, true),
                    SendResult::Dropped(seq, errno) => {
                        error = errno;
                        (seq, false)
                    }
                    SendResult::Untouched => {
                        rest.push(target);
                        continue;
                    }
                };
                departed(Departure { target, seq, at, left });
            }
        });
        rest.extend(&targets[told..]);
        match error {
            _ if run.is_err() => run,
            0 => Ok(()),
            errno => Err(refusal(errno)),
        }
    }

    /// Runs the program over the targets, one batch after the other, and calls `done` with each batch and its targets in order.
    fn run(
        &self,
        frame: &[u8],
        interface: InterfaceIndex,
        mut targets: &[TargetIndex],
        mut done: impl FnMut(&Batch, &[TargetIndex]),
    ) -> Result<(), TransmitError> {
        let mut idle = false;
        let mut pin = None;
        while !targets.is_empty() {
            let batch = self.batch()?;
            batch.fill(interface, targets);
            let count = targets.len().min(MAX_TARGETS) as u32;
            let frames = if count <= FEW.1 { FEW.0 } else { self.frames };
            let run = run_live(self.program.as_fd(), frame, count, frames);
            let taken = batch.close() as usize;
            done(batch, &targets[..taken]);
            targets = &targets[taken..];
            match run {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(TransmitError::Run(error)),
                Ok(()) if taken > 0 => idle = false,
                Ok(()) if idle => return Err(TransmitError::Silent),
                // This thread was moved to another CPU, which has another batch. On a busy machine that can happen in every
                // try, so a thread without a CPU of its own stays on this one until all targets are done.
                Ok(()) => {
                    self.bind()?;
                    if self.cpu.is_none() && pin.is_none() {
                        pin = CpuPin::here().ok();
                    }
                    idle = true;
                }
            }
        }
        Ok(())
    }

    /// Returns the batch of its CPU, or of the current one.
    #[expect(clippy::cast_ptr_alignment, reason = "a mapping is aligned to a page")]
    fn batch(&self) -> Result<&Batch, TransmitError> {
        let cpu = self.cpu.unwrap_or_else(|| sched_getcpu() as u32);
        if cpu >= self.cpus {
            // At start, the kernel reported fewer CPUs.
            let error = io::Error::from_raw_os_error(libc::EINVAL);
            return Err(TransmitError::Cpu { cpu, error });
        }
        let first = self.batches.as_ptr().cast::<Batch>();
        // SAFETY: the mapping contains a batch for each CPU, and `cpu` is one of them.
        let batch = unsafe { first.add(cpu as usize) };
        // SAFETY: the batch is aligned (four pages each), lives as long as `self`, and consists of atomics.
        Ok(unsafe { &*batch })
    }
}

fn refusal(errno: u32) -> TransmitError {
    TransmitError::Interface(io::Error::from_raw_os_error(errno as i32))
}

#[cfg(test)]
mod tests;
