//! Runs what `cargo xtask package` has built, and the other ways to install heartprobe. Only the full tests do that.

pub mod arm64;
pub mod chart;
pub mod compose;
mod container;
mod control_plane;
pub mod guides;
pub mod image;
pub mod install;
pub mod kubernetes;
pub mod role;
pub mod systemd;

use std::{
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};

use super::files::empty_folder;
use crate::setup;

/// What the trials of containers run, as program and package.
const CONTAINER_TOOLS: [(&str, &str); 4] =
    [("buildah", "buildah"), ("runc", "runc"), ("skopeo", "skopeo"), ("umoci", "umoci")];

/// How long a condition is waited for.
const PATIENCE: Duration = Duration::from_mins(1);

/// Installs the tools for containers.
pub fn ensure_container_tools() -> Result<()> {
    setup::ensure_programs(&CONTAINER_TOOLS)
}

/// Returns an empty folder for a trial.
fn workplace(root: &Path, name: &str) -> Result<PathBuf> {
    let folder = root.join("target/package/trial").join(name);
    empty_folder(&folder)?;
    Ok(folder)
}

/// Returns what a command prints; fails with that and its errors.
fn printed(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    let [text, errors] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    ensure!(output.status.success(), "{command:?}: {text}{errors}");
    Ok(text.into_owned())
}

/// Waits until a command succeeds and prints this.
fn until_it_prints(command: &mut Command, wanted: &str) -> Result<()> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let outcome = printed(command);
        let seen = match outcome {
            Ok(text) if text.contains(wanted) => return Ok(()),
            Ok(text) => text,
            Err(error) => format!("{error:#}"),
        };
        ensure!(Instant::now() < deadline, "no {wanted:?} in {seen}");
        thread::sleep(Duration::from_millis(200));
    }
}
