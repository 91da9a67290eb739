//! Loads the eBPF object into the kernel, and explains failures in plain words.

use std::{
    error::Error,
    io,
    os::fd::{AsFd as _, OwnedFd},
    time::Duration,
};

use aya::{
    Ebpf, EbpfError, EbpfLoader, VerifierLogLevel,
    maps::{Map, MapError},
    programs::{Program, ProgramError},
    util::KernelVersion,
};
use rustix::thread::CapabilitySet;

/// The programs, as `cargo xtask build-ebpf` built them.
static OBJECT: &[u8] = aya::include_bytes_aligned!(env!("HEARTPROBE_EBPF_OBJECT"));

/// The oldest kernel whose verifier is known to accept all programs.
const ACCEPTED_FROM: KernelVersion = KernelVersion::new(5, 15, 0);

/// Why the programs cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// This process may not load programs.
    #[error("eBPF needs root or the capabilities CAP_BPF, CAP_NET_ADMIN and CAP_PERFMON")]
    Privilege,
    /// The kernel has no system call `bpf`, or a sandbox denies it.
    #[error("this kernel has no eBPF, or a seccomp profile denies it")]
    Absent,
    /// The verifier refused a program.
    #[error("Linux {kernel} refuses the eBPF program `{program}` ({reason}); {}", advice(*.kernel))]
    Refused {
        /// The program.
        program: &'static str,
        /// The running kernel.
        kernel: KernelVersion,
        /// The reason in the verifier's words, on one line.
        reason: String,
    },
    /// The tracepoints that show whether pings leave cannot be used.
    #[error("cannot follow what interfaces answer: {0}")]
    Tracepoints(io::Error),
    /// There is not enough memory for a map.
    #[error("the kernel has no memory for the map `{map}`: allow more, or probe fewer targets")]
    Memory {
        /// The map.
        map: String,
    },
    /// The kernel does not answer.
    #[error("the kernel did not create the eBPF maps within {} s", .0.as_secs())]
    Slow(Duration),
    /// The thread that loads them panicked.
    #[error("loading the eBPF programs panicked")]
    Panicked,
    /// An unexpected error.
    #[error("cannot load the eBPF object: {0:#}")]
    Other(anyhow::Error),
}

fn advice(kernel: KernelVersion) -> &'static str {
    if kernel < ACCEPTED_FROM {
        "Linux 5.15 or later accepts it"
    } else {
        "`heartprobe check-kernel` shows what works here"
    }
}

/// Creates the maps with these sizes (at least 1), and prepares the programs for loading.
pub(super) fn object(sizes: &[(&'static str, u32)]) -> Result<Ebpf, LoadError> {
    let mut loader = EbpfLoader::new();
    if !tracing::enabled!(tracing::Level::DEBUG) {
        // Only the error: a full log may need several buffers, and each attempt repeats the verification.
        loader.verifier_log_level(VerifierLogLevel::STATS);
    }
    for &(map, entries) in sizes {
        loader.map_max_entries(map, entries.max(1));
    }
    loader.load(OBJECT).map_err(|error| match error {
        EbpfError::MapError(MapError::CreateError { name, io_error }) => {
            match io_error.raw_os_error() {
                Some(libc::EPERM) => LoadError::Privilege,
                Some(libc::ENOSYS) => LoadError::Absent,
                Some(libc::ENOMEM | libc::E2BIG) => LoadError::Memory { map: name },
                _ => other(MapError::CreateError { name, io_error }),
            }
        }
        error => other(error),
    })
}

/// Loads a program, which can take seconds. The descriptor keeps it loaded.
pub(super) fn program(ebpf: &mut Ebpf, name: &'static str) -> Result<OwnedFd, LoadError> {
    let program = ebpf.program_mut(name).ok_or_else(|| missing("program", name))?;
    verify(program).map_err(|error| match error {
        ProgramError::LoadError { io_error, verifier_log } => {
            refused(name, &io_error, &verifier_log.to_string())
        }
        error => other(error),
    })?;
    let program = program.fd().map_err(other)?;
    program.as_fd().try_clone_to_owned().map_err(other)
}

fn verify(program: &mut Program) -> Result<(), ProgramError> {
    match program {
        Program::Xdp(program) => program.load(),
        Program::SchedClassifier(program) => program.load(),
        Program::RawTracePoint(program) => program.load(),
        _ => Err(ProgramError::UnexpectedProgramType),
    }
}

/// Returns a descriptor of a map. The object keeps its own, which its programs need.
pub(super) fn map(ebpf: &Ebpf, name: &'static str) -> Result<OwnedFd, LoadError> {
    let Some(
        Map::Array(map)
        | Map::PerCpuArray(map)
        | Map::ArrayOfMaps(map)
        | Map::LpmTrie(map)
        | Map::RingBuf(map),
    ) = ebpf.map(name)
    else {
        return Err(missing("map", name));
    };
    map.fd().as_fd().try_clone_to_owned().map_err(other)
}

/// Returns the version of the running kernel.
pub(super) fn running() -> KernelVersion {
    KernelVersion::current().unwrap_or(KernelVersion::new(0, 0, 0))
}

fn refused(program: &'static str, error: &io::Error, log: &str) -> LoadError {
    if error.raw_os_error() == Some(libc::EPERM) || !is_trusted() {
        return LoadError::Privilege;
    }
    tracing::debug!(%program, "the verifier's log of `{program}`:\n{log}");
    LoadError::Refused {
        program,
        kernel: running(),
        reason: reason(log).unwrap_or_else(|| error.to_string()),
    }
}

/// Returns whether the verifier allows pointer arithmetic to this process. If not, it reports a fault of the program.
fn is_trusted() -> bool {
    let needed = CapabilitySet::PERFMON | CapabilitySet::SYS_ADMIN;
    rustix::thread::capabilities(None).is_ok_and(|held| held.effective.intersects(needed))
}

/// Returns the error in a verifier's log: the last line before the statistics.
fn reason(log: &str) -> Option<String> {
    let mut lines = log.lines().rev().map(str::trim);
    let error = lines.find(|line| {
        let is_statistics = line.starts_with("processed ")
            || line.starts_with("verification time")
            || line.starts_with("stack depth")
            || line.starts_with("subprog ");
        !line.is_empty() && !is_statistics
    })?;
    Some(error.trim_end_matches('.').to_owned())
}

/// Returns the error for a missing part of our own object, which only a broken build can cause.
pub(super) fn missing(kind: &str, name: &str) -> LoadError {
    LoadError::Other(anyhow::anyhow!("the {kind} `{name}` is not in it"))
}

pub(super) fn other(error: impl Error + Send + Sync + 'static) -> LoadError {
    LoadError::Other(error.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_reason_is_the_last_line_of_the_verifier() {
        let log = "12: (71) r1 = *(u8 *)(r2 +0)\n\
                   invalid access to packet, off=0 size=2, R2(id=874,off=0,r=0)\n\
                   R2 offset is outside of the packet\n\
                   verification time 512 usec\nstack depth 96\n\
                   subprog 0 (reflect) main insns_self 5931 insns_total 5931 stack 96\n\
                   processed 5931 insns (limit 1000000) max_states_per_insn 4\n\n";
        let reason = reason(log).unwrap();
        assert_eq!(reason, "R2 offset is outside of the packet");
        let log = "BPF program is too large. Processed 1000001 insn\nprocessed 1000001 insns (limit 1000000)";
        assert_eq!(super::reason(log).unwrap(), "BPF program is too large. Processed 1000001 insn");
        assert_eq!(super::reason(""), None);
    }

    #[test]
    fn refusal_names_the_kernel_and_the_remedy() {
        let refusal = |kernel| LoadError::Refused {
            program: "receive",
            kernel,
            reason: "too large".to_owned(),
        };
        assert_eq!(
            refusal(KernelVersion::new(5, 10, 0)).to_string(),
            "Linux 5.10.0 refuses the eBPF program `receive` (too large); Linux 5.15 or later accepts it"
        );
        let new = refusal(KernelVersion::new(6, 1, 0)).to_string();
        assert!(new.ends_with("`heartprobe check-kernel` shows what works here"), "{new}");
    }
}
