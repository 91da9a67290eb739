//! `cargo xtask pictures`: those of the documentation, from real runs.

use std::{env, path::Path, process::Command};

use anyhow::Result;

use crate::{
    process::{self, TEST_LIBRARIES},
    setup,
    test::programs::BUILD_E2E,
};

/// The tests that draw `heartprobe demo` and `heartprobe run`. They take turns with the page's port.
const TERMINALS: &str = "picture::draw_the_terminal -- --ignored --test-threads 1";

/// Builds the programs, lets them run for some minutes, and writes `docs/pictures/`.
pub fn run(root: &Path) -> Result<()> {
    let picture = format!("{TEST_LIBRARIES} --quiet --package heartprobe {TERMINALS}");
    for arguments in [picture.as_str(), BUILD_E2E] {
        process::run(process::cargo().current_dir(root).args(arguments.split(' ')))?;
    }
    let built = root.join("target/debug");
    let path = env::var_os("PATH").unwrap_or_default();
    let folders = env::split_paths(&path).chain([setup::programs(root), "/usr/sbin".into()]);
    process::run(
        Command::new(built.join("heartprobe-pictures"))
            .env("HEARTPROBE_BIN", built.join("heartprobe"))
            .env("PATH", env::join_paths(folders)?)
            .arg(root.join("docs/pictures")),
    )
}
