//! `cargo install --git`: the last commit builds by itself, and the program needs no file of the sources.

use std::{fs, path::Path, process::Command};

use anyhow::Result;

use super::workplace;
use crate::process;

/// Installs the program and runs it.
pub fn run(root: &Path) -> Result<()> {
    let folder = workplace(root, "install")?;
    let mut install = process::cargo();
    install
        // Cargo reads no configuration of this repository there.
        .current_dir("/")
        .args(["install", "--locked", "heartprobe", "--git"])
        .arg(format!("file://{}", root.display()))
        .arg("--root")
        .arg(&folder)
        // The release build has compiled the dependencies there. The project's crates are compiled again, from cargo's clone.
        .arg("--target-dir")
        .arg(root.join("target"));
    let mut crates = vec!["heartprobe".to_owned()];
    for entry in fs::read_dir(root.join("crates"))? {
        crates.push(format!("heartprobe-{}", entry?.file_name().display()));
    }
    for name in crates {
        // Optimising them would take minutes, and prove no more.
        install.arg(format!(
            "--config=profile.release.package.{name}.opt-level=0"
        ));
    }
    process::run(&mut install)?;
    // Nobody shall take it for the optimised one, which the next release build puts back.
    let _ = fs::remove_file(root.join("target/release/heartprobe"));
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
