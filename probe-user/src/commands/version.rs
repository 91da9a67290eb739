//! `heartprobe version`.

use std::process::ExitCode;

use heartprobe_os::stdout;
use heartprobe_rows::EBPF_DIGEST;

/// Print the versions of the program, its eBPF object and the wire format
#[derive(Debug, clap::Args)]
pub struct VersionArgs {}

impl VersionArgs {
    /// Runs the command.
    #[expect(clippy::unused_self, reason = "all commands are run alike")]
    pub fn run(self) -> anyhow::Result<ExitCode> {
        stdout::print(format!(
            "heartprobe {}\neBPF programs {EBPF_DIGEST}\nwire format 1\n",
            env!("CARGO_PKG_VERSION")
        ))?;
        Ok(ExitCode::SUCCESS)
    }
}
