//! `cargo install --git`: the last commit builds by itself, and the program needs no file of the sources.

use std::{path::Path, process::Command};

use anyhow::Result;

use super::workplace;
use crate::process;

/// Installs the program and runs it.
pub fn run(root: &Path) -> Result<()> {
    let folder = workplace(root, "install")?;
    process::run(
        process::cargo()
            // Cargo reads no configuration of this repository there.
            .current_dir("/")
            .args(["install", "--locked", "heartprobe", "--git"])
            .arg(format!("file://{}", root.display()))
            .arg("--root")
            .arg(&folder)
            .arg("--target-dir")
            .arg(root.join("target/install"))
            // Optimising would take five times as long, and `cargo xtask package` does it.
            .args(["--debug", "--config", "profile.dev.debug=false"])
            .args(["--config", "profile.dev.package.'*'.opt-level=0"]),
    )?;
    process::run(
        Command::new("unshare")
            .args([
                "--mount",
                "--net",
                "--pid",
                "--fork",
                "--kill-child",
                "--mount-proc",
            ])
            .args(["sh", "-c", include_str!("install.sh"), "install.sh"])
            .args([root, &folder.join("bin/heartprobe")])
            .args(crate::toolchain::cargo_home()),
    )
}
