//! `cargo xtask pictures`: those of the documentation, from real runs.

use std::{env, path::Path, process::Command};

use anyhow::Result;

use crate::{
    process, setup,
    test::programs::{BUILD_E2E, TEST_LIBRARIES},
};

/// The test that draws the terminal of `heartprobe demo`.
const DEMO: &str = "commands::demo::picture::draw_the_terminal";

/// Builds the programs, lets them run for some minutes, and writes `docs/pictures/`.
pub fn run(root: &Path) -> Result<()> {
    let picture = format!("{TEST_LIBRARIES} --quiet --package heartprobe {DEMO} -- --ignored");
    for arguments in [picture.as_str(), BUILD_E2E] {
        process::run(
            process::cargo()
                .current_dir(root)
                .args(arguments.split(' ')),
        )?;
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
