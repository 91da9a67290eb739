//! `cargo xtask soak`: the real monitor and a simulated fleet, while hosts die and all that can go wrong around them does.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, bail};

use crate::{
    process,
    test::{isolation::isolate, programs::BUILD_E2E},
};

/// How much is done.
#[derive(clap::Args)]
pub struct SoakOptions {
    /// For how long faults are injected
    #[arg(long, value_name = "N", default_value_t = 10)]
    minutes: u32,
    /// Decides what happens when, and which hosts die
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    seed: u64,
    /// Number of hosts, up to 65,000
    #[arg(long, value_name = "N", default_value_t = 20_000)]
    hosts: u32,
    /// How many reloads then replace hosts, groups, services, jobs, rules and sources: 0, or at
    /// least 60
    #[arg(long, value_name = "N", default_value_t = 300)]
    reloads: u32,
}

impl SoakOptions {
    /// What `cargo xtask test` does: each fault about once, with a fleet that a slow machine can carry.
    pub const SHORT: Self = Self { minutes: 2, seed: 1, hosts: 2_000, reloads: 72 };
}

/// Builds as the tests do, so that their build is reused, and runs the soak.
pub fn run(root: &Path, options: &SoakOptions) -> Result<()> {
    let mut build = process::cargo();
    build.args(BUILD_E2E.split(' '));
    process::run(build.current_dir(root))?;
    run_built(&root.join("target/debug/heartprobe"), options)
}

/// Runs the soak that was built beside this daemon.
pub fn run_built(daemon: &Path, options: &SoakOptions) -> Result<()> {
    let SoakOptions { minutes, seed, hosts, reloads } = options;
    let mut soak = isolate(&mut Command::new("unshare"))
        // However the soak ends, the kernel removes all that is in its namespaces.
        .args(["--mount", "--pid", "--fork", "--kill-child", "--mount-proc"])
        .arg(daemon.with_file_name("heartprobe-soak"))
        .args([minutes.to_string(), seed.to_string(), hosts.to_string()])
        .arg(reloads.to_string())
        .env("HEARTPROBE_BIN", daemon)
        // The soak mounts a disk of its own there.
        .env("TMPDIR", "/mnt")
        .stdin(Stdio::piped())
        .spawn()
        .context("run unshare, of util-linux")?;
    // Closed when this process ends, however it does: then the soak ends, too.
    let pipe = soak.stdin.take();
    let status = soak.wait()?;
    drop(pipe);
    if !status.success() {
        bail!("the soak with seed {seed} failed: see above");
    }
    Ok(())
}
