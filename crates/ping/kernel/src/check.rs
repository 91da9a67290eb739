//! Tries which eBPF programs this kernel accepts, before anything is configured.

use std::time::{Duration, Instant};

use aya::util::KernelVersion;

use super::{LoadError, load};

/// The first kernel that accepts XDP programs for frames in several buffers.
const FRAGS_FROM: KernelVersion = KernelVersion::new(5, 18, 0);

/// The programs of the object. `reflect_frags` has the code of `reflect`.
const PROGRAMS: [&str; 8] = [
    "receive",
    "receive_only",
    "receive_tc",
    "stamp",
    "answered",
    "refused",
    "reflect",
    "simulate",
];

/// Whether this kernel accepts a program.
#[derive(Debug)]
pub struct ProgramCheck {
    /// Its name.
    pub program: &'static str,
    /// The number of instructions that the verifier processed, if the kernel reports it (since Linux 5.16), or why it refused the
    /// program.
    pub result: Result<Option<u32>, LoadError>,
    /// The duration of the verification.
    pub took: Duration,
}

impl ProgramCheck {
    /// Returns whether this kernel is too old for the program, so that its variant without support for fragments runs instead.
    pub fn is_too_new(&self) -> bool {
        self.program == "receive" && self.result.is_err() && load::running() < FRAGS_FROM
    }
}

/// Loads each program by itself, without attaching it.
///
/// # Errors
/// If the maps cannot be created.
pub fn programs() -> Result<Vec<ProgramCheck>, LoadError> {
    let mut ebpf = load::object(&[])?;
    let check = |program| {
        let started = Instant::now();
        let loaded = load::program(&mut ebpf, program);
        let took = started.elapsed();
        let info = ebpf.program(program).and_then(|program| program.info().ok());
        ProgramCheck {
            program,
            result: loaded.map(|_| info.and_then(|info| info.verified_instruction_count())),
            took,
        }
    };
    Ok(PROGRAMS.map(check).into())
}
