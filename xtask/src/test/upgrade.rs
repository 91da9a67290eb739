//! The step that runs this version beside the real programs of the previous release.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use super::steps::{StepResult, TestRun};
use crate::process;

/// The commit of the previous release.
const PREVIOUS_RELEASE: &str = "67b4194644822bb9a3542dfbbf735b17530de6ec";

impl TestRun<'_> {
    pub fn upgrade(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("network namespaces need root");
        }
        let source = format!("{PREVIOUS_RELEASE}:deploy/prometheus/heartprobe.rules.yml");
        let mut show = Command::new("git");
        let Some(rules) = process::answer(show.current_dir(self.root).args(["show", &source]))
        else {
            return self.cannot("git does not have the previous release; use a full clone");
        };
        let cache = self.root.join("target/upgrade").join(PREVIOUS_RELEASE);
        let old = cache.join("heartprobe");
        if !old.is_file() {
            let work = cache.join("work");
            let built = build_release(self.root, PREVIOUS_RELEASE, &work)
                .context("build the previous release")?;
            fs::rename(built, &old)?;
            fs::remove_dir_all(work)?;
        }
        process::run(self.cargo()?.args(super::BUILD_E2E.split(' ')))?;
        let old_rules = cache.join("heartprobe.rules.yml");
        fs::write(&old_rules, rules)?;
        let mut test = self.cargo()?;
        test.args(["test", "--workspace", "--locked", "--test", "e2e"])
            .args(["--", "--ignored", "--nocapture", "rolling_upgrade::"])
            .env("HEARTPROBE_BIN", &self.daemon)
            .env("HEARTPROBE_OLD_RULES", old_rules)
            .env("HEARTPROBE_OLD_BIN", old);
        process::run(super::isolate(&mut test))?;
        Ok(StepResult::Done)
    }
}

/// Builds a commit without optimization in the folder `work`, and returns its program.
fn build_release(root: &Path, commit: &str, work: &Path) -> Result<PathBuf> {
    fs::create_dir_all(work)?;
    let sources = work.join("sources.tar");
    let mut pack = Command::new("git");
    process::run(pack.current_dir(root).args(["archive", commit, "--output"]).arg(&sources))?;
    let mut unpack = Command::new("tar");
    process::run(unpack.current_dir(work).args(["--touch", "-xf"]).arg(sources))?;
    // In the workspace's own target folder, cargo would confuse the crates of both versions.
    let mut build = process::cargo();
    build
        .current_dir(work)
        .args(["build", "--locked", "--target-dir", "target", "--package", "heartprobe"])
        .args(["--config", r#"profile.dev.package."*".opt-level=0"#])
        .env("CARGO_PROFILE_DEV_DEBUG", "false")
        .env("CARGO_INCREMENTAL", "0");
    process::run(&mut build)?;
    Ok(work.join("target/debug/heartprobe"))
}
