//! The step that runs this version beside the real programs of an earlier release.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use super::steps::{StepResult, TestRun};
use crate::{compat::RELEASES, process};

/// The variable with the commit or tag of another release.
const OTHER_RELEASE: &str = "HEARTPROBE_TEST_RELEASE";

impl TestRun<'_> {
    pub fn upgrade(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("network namespaces need root");
        }
        let asked = env::var(OTHER_RELEASE).ok();
        let [(_, previous), earlier @ ..] = RELEASES;
        let release = asked.as_deref().unwrap_or(previous);
        let mut find = Command::new("git");
        find.current_dir(self.root).args([
            "rev-parse",
            "--verify",
            &format!("{release}^{{commit}}"),
        ]);
        let Some(commit) = process::answer(&mut find) else {
            let reason = format!("git does not have the release {release}; use a full clone");
            anyhow::ensure!(asked.is_none(), reason);
            return self.cannot(&reason);
        };
        let cache = self.root.join("target/upgrade").join(&commit);
        let old = cache.join("heartprobe");
        if !old.is_file() {
            let work = cache.join("work");
            let built = build_release(self.root, &commit, &work)
                .with_context(|| format!("build the release {release}"))?;
            fs::rename(built, &old)?;
            fs::remove_dir_all(work)?;
        }
        process::run(self.cargo()?.args(super::BUILD_E2E.split(' ')))?;
        let mut rules = vec![export_rules(self.root, &commit)?];
        for (version, commit) in earlier {
            let file = export_rules(self.root, commit);
            rules.push(file.with_context(|| format!("export the rules of {version}"))?);
        }
        let mut test = self.cargo()?;
        test.args(["test", "--workspace", "--locked", "--test", "e2e"])
            .args(["--", "--ignored", "--nocapture", "rolling_upgrade::"])
            .env("HEARTPROBE_BIN", &self.daemon)
            .env("HEARTPROBE_OLD_RULES", env::join_paths(rules)?)
            .env("HEARTPROBE_OLD_BIN", old);
        process::run(super::isolate(&mut test))?;
        Ok(StepResult::Done)
    }
}

/// Writes the alert rules of a commit to a file, and returns its path.
fn export_rules(root: &Path, commit: &str) -> Result<PathBuf> {
    let source = format!("{commit}:deploy/prometheus/heartprobe.rules.yml");
    let rules = process::answer(Command::new("git").current_dir(root).args(["show", &source]))
        .with_context(|| format!("git does not have {source}; use a full clone"))?;
    let file = root.join(format!("target/upgrade/{commit}.rules.yml"));
    fs::write(&file, rules)?;
    Ok(file)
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
