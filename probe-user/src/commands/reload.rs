//! `heartprobe reload`.

use std::process::ExitCode;

use anyhow::anyhow;
use heartprobe_os::{
    program::{refuse, runtime},
    stdout,
};

use super::api::{MonitorArgs, ReloadResult};

/// Make the monitor read its configuration again
///
/// Waits until the new configuration is in use, and prints how many targets have changed. If the
/// file has errors, they are printed, nothing changes, and the exit code is 1. The exit code is 2
/// if the monitor does not answer, or refuses the request.
#[derive(Debug, clap::Args)]
pub struct ReloadArgs {
    #[command(flatten)]
    monitor: MonitorArgs,
}

impl ReloadArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let client = self.monitor.client()?;
        match runtime()?.block_on(client.reload()) {
            Ok(ReloadResult::Applied(report)) => {
                stdout::print(report)?;
                Ok(ExitCode::SUCCESS)
            }
            Ok(ReloadResult::Failed(errors)) => Err(anyhow!("{}", errors.trim_end())),
            Err(error) => Ok(refuse(&error)),
        }
    }
}
