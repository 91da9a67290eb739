//! The emulator: the system's, or a newer one for network cards that the system's lacks.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use crate::{
    apt::PrivateApt,
    process,
    setup::{self, EMULATOR},
};

/// Returns the path of the emulator.
///
/// # Errors
/// When it was not set up.
pub fn find(root: &Path) -> Result<PathBuf> {
    setup::program(root, EMULATOR).context("there is no emulator")
}

/// Returns whether an emulator has this device, which may come with its options.
pub fn has(emulator: &Path, device: &str) -> bool {
    let help = format!("{device},help");
    // The exit code is 0 for an unknown device, too, but then nothing is printed.
    process::answer(Command::new(emulator).args(["-device", &help]))
        .is_some_and(|help| !help.is_empty())
}

/// Unpacks the emulator of Debian's backports below `target/tools`. It uses the libraries and the firmware of the system's.
///
/// # Errors
/// When this Debian has no backports, or apt cannot download them.
pub fn backport(root: &Path) -> Result<PathBuf> {
    let folder = root.join("target/tools/emulator");
    if !folder.is_dir() {
        println!("unpacking the emulator of Debian's backports");
        let apt = PrivateApt::backports(root)?;
        setup::unpack(apt.get(), &["qemu-system-x86"], &folder)?;
    }
    Ok(folder.join("usr/bin").join(EMULATOR))
}
