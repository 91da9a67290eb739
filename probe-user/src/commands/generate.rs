//! `heartprobe generate`: man pages and shell completions.

use std::{fs, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::CommandFactory as _;
use clap_complete::Shell;

use super::Cli;

/// Write the man pages, and the completions for bash, zsh and fish
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe generate man
  man man/heartprobe-run.1
  source man/heartprobe.bash")]
pub struct GenerateArgs {
    /// The folder for the files; it is created
    #[arg(value_name = "FOLDER")]
    folder: PathBuf,
}

impl GenerateArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let folder = self.folder;
        let failed = || format!("writing to {}", folder.display());
        fs::create_dir_all(&folder).with_context(failed)?;
        clap_mangen::generate_to(Cli::command(), &folder).with_context(failed)?;
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            clap_complete::generate_to(shell, &mut Cli::command(), "heartprobe", &folder)
                .with_context(failed)?;
        }
        Ok(ExitCode::SUCCESS)
    }
}
