//! `heartprobe init`.

use std::{
    fs::{self, OpenOptions, Permissions},
    io::{self, Write as _},
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

use anyhow::Context as _;
use heartprobe_config as config;
use heartprobe_os::stdout;

use super::keygen;

/// A first configuration. It probes only this machine until the user adds hosts: example addresses would get real pings.
const CONFIG: &str = include_str!("init/heartprobe.yml");

/// The group of the systemd units.
const GROUP: &str = "heartprobe";

/// Write a first configuration and a key for the fleet
///
/// The key is the file named key beside the configuration. Existing files are never overwritten.
/// Only its owner and the group heartprobe can read the configuration, because it may hold secrets.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe init
  heartprobe init --config.file ./heartprobe.yml")]
pub struct InitArgs {
    /// The configuration to create
    #[arg(
        long = "config.file",
        value_name = "FILE",
        default_value = config::DEFAULT_FILE
    )]
    config_file: PathBuf,
}

impl InitArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let file = self.config_file.display();
        let key = create(&self.config_file)?;
        stdout::print(format_args!(
            "{key}\ncreated {file}\n\nList your hosts in {file}, then:\n  \
             heartprobe check-config --config.file {file}\n  heartprobe run --config.file {file}\n"
        ))?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Creates the configuration, and a key next to it unless there is one. Returns a message about the key.
fn create(config_file: &Path) -> anyhow::Result<String> {
    let file = config_file.display();
    anyhow::ensure!(
        !config_file.try_exists()?,
        "{file} already exists; remove it first, or choose another with --config.file"
    );
    if let Some(folder) = config_file.parent() {
        fs::create_dir_all(folder).with_context(|| format!("creating {}", folder.display()))?;
    }
    let key = config_file.with_file_name("key");
    let what = if key.try_exists()? {
        "kept"
    } else {
        keygen::create(&key, false)?;
        "created"
    };
    write_new(config_file, CONFIG).with_context(|| format!("creating {file}"))?;
    Ok(format!("{what} {}", key.display()))
}

/// Writes a new file that only its owner and the units' group can read.
fn write_new(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    // The static program cannot look up a group itself. Without the group, or the right to use it,
    // the file stays private.
    let changed = Command::new("chgrp").args(["--", GROUP]).arg(path).output();
    if changed.is_ok_and(|output| output.status.success()) {
        file.set_permissions(Permissions::from_mode(0o640))?;
    }
    let written = file.write_all(text.as_bytes());
    if written.is_err() {
        // Half a file would make the next attempt fail.
        let _ = fs::remove_file(path);
    }
    written
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn created_configuration_is_valid_and_overwrites_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new/heartprobe.yml");
        assert!(create(&file).unwrap().starts_with("created "));
        let config = crate::features::load_config(&file).unwrap();
        assert!(config.keyed);
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o027, 0);
        assert_eq!(config.targets.len(), 1);

        let key = fs::read(file.with_file_name("key")).unwrap();
        fs::write(&file, "mine").unwrap();
        let error = create(&file).unwrap_err().to_string();
        assert!(error.contains("already exists"), "{error}");
        assert_eq!(fs::read(&file).unwrap(), b"mine");

        fs::remove_file(&file).unwrap();
        assert!(create(&file).unwrap().starts_with("kept "));
        assert_eq!(fs::read(file.with_file_name("key")).unwrap(), key);
    }

    #[test]
    fn commented_examples_are_valid() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("heartprobe.yml");
        create(&file).unwrap();
        fs::write(&file, CONFIG.replace("\n#  ", "\n  ")).unwrap();
        assert_eq!(crate::features::load_config(&file).unwrap().targets.len(), 3 + 254);
    }
}
