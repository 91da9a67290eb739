//! `cargo install --git`: the last commit builds by itself, and the programs need no file of the sources.

use std::{fs, path::Path, process::Command};

use anyhow::Result;

use super::workplace;
use crate::{package::Product, process};

/// Installs both programs and runs them.
pub fn run(root: &Path) -> Result<()> {
    let folder = workplace(root, "install")?;
    let mut install = process::cargo();
    install
        // Cargo reads no configuration of this repository there.
        .current_dir("/")
        .args(["install", "--locked"])
        .args(Product::ALL.map(Product::name))
        .arg("--git")
        .arg(format!("file://{}", root.display()))
        .arg("--root")
        .arg(&folder)
        // It must be empty, or cargo reuses the crates that it built from an earlier commit.
        .arg("--target-dir")
        .arg(folder.join("target"))
        .arg("--config=profile.release.opt-level=0");
    let mut crates = vec!["heartprobe".to_owned()];
    for layer in fs::read_dir(root.join("crates"))? {
        for entry in fs::read_dir(layer?.path())? {
            crates.push(format!("heartprobe-{}", entry?.file_name().display()));
        }
    }
    for name in crates {
        // Optimising them would take minutes, and prove no more.
        install.arg(format!("--config=profile.release.package.{name}.opt-level=0"));
    }
    process::run(&mut install)?;
    fs::remove_dir_all(folder.join("target"))?;
    process::run(
        Command::new("unshare")
            .args(["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"])
            .args(["sh", "-c", include_str!("install.sh"), "install.sh"])
            .args([root, &folder.join("bin")])
            .args(crate::toolchain::cargo_home()),
    )
}
