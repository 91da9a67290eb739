//! The bills of materials: the crates of each program with their licenses, as cargo-cyclonedx lists them.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;

use super::{files::empty_folder, tools::CARGO_CYCLONEDX};
use crate::process;

/// The workspace of the programs, and that of the eBPF programs in them.
const MANIFESTS: [&str; 2] = ["Cargo.toml", "probe-ebpf/Cargo.toml"];

const FOLDER: &str = "target/package/sbom";

/// Writes the bills of all programs.
pub fn write(root: &Path) -> Result<()> {
    empty_folder(&root.join(FOLDER))?;
    for manifest in MANIFESTS {
        process::run(
            CARGO_CYCLONEDX
                .command(root)?
                .args(["--manifest-path", manifest, "--describe", "binaries"])
                .args(["--format", "json", "--spec-version", "1.5"])
                .arg("--no-build-deps"),
        )?;
    }
    // The tool can only write beside each program's manifest.
    process::run(
        Command::new("find")
            .current_dir(root)
            .args([".", "-name", "target", "-prune", "-o"])
            .args(["-name", "*_bin.cdx.json"])
            .args(["-exec", "mv", "-t", FOLDER, "{}", "+"]),
    )
}

/// Returns where [`write`] leaves the bill of a program.
pub fn of(root: &Path, program: &str) -> PathBuf {
    root.join(FOLDER).join(format!("{program}_bin.cdx.json"))
}
