//! `heartprobe keygen`.

use std::{
    fs::{self, File, OpenOptions, Permissions},
    io::{self, Write as _},
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::Context;
use heartprobe_os::stdout;
use heartprobe_yaml::{keys, keys::new_key};

/// Make a new key for the fleet
///
/// A key is 128 random bits, written as 32 hex digits. Monitors and reflectors of a fleet share it.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe keygen --out /etc/heartprobe/key
  heartprobe keygen | ssh web-1 'umask 077; cat > /etc/heartprobe/key'")]
pub struct KeygenArgs {
    /// Write it to this file, readable by its owner alone [default: standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,

    /// Overwrite the file if it is there: the old key is lost
    #[arg(long, requires = "out")]
    force: bool,
}

impl KeygenArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        match self.out {
            Some(path) => create(&path, self.force)?,
            None => stdout::print(new_key()?)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Creates a file with a new key, which only its owner can read. An existing file is replaced only with `force`.
pub fn create(path: &Path, force: bool) -> anyhow::Result<()> {
    let text = keys::new_key()?;
    let mut options = OpenOptions::new();
    options.write(true).mode(0o600);
    if force {
        // The old key stays until the new one is written, because the disk may be full.
        options.create(true).truncate(false);
    } else {
        options.create_new(true);
    }
    let mut file = options.open(path).map_err(|error| {
        let hint = match error.kind() {
            io::ErrorKind::AlreadyExists => "; --force overwrites it, and the old key is lost",
            io::ErrorKind::NotFound => "; create its directory first",
            _ => "",
        };
        anyhow::anyhow!("cannot create {}: {error}{hint}", path.display())
    })?;
    // An existing file keeps its mode, which may allow others to read it.
    file.set_permissions(Permissions::from_mode(0o600))
        .with_context(|| format!("making {} readable by its owner alone", path.display()))?;
    let written = overwrite(&mut file, &text);
    if written.is_err() && !force {
        // An empty file would make the next attempt fail.
        let _ = fs::remove_file(path);
    }
    written.with_context(|| format!("writing {}", path.display()))
}

/// Overwrites the contents of a file, and then cuts off what is left of the old ones.
fn overwrite(file: &mut File, text: &str) -> io::Result<()> {
    file.write_all(text.as_bytes())?;
    let length = text.len() as u64;
    if file.metadata()?.len() > length {
        file.set_len(length)?;
    }
    Ok(())
}
