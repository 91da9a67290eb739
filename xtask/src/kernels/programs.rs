//! The daemon and the tests, as the workspace's build leaves them.

use std::{
    collections::HashMap,
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::initramfs::Initramfs;
use crate::process;

/// What was built, without what only debuggers read: that is most of it.
pub struct GuestPrograms {
    /// `heartprobe`.
    pub daemon: PathBuf,
    /// By the name of their binary.
    tests: HashMap<String, PathBuf>,
}

impl GuestPrograms {
    /// Builds the workspace's programs and tests with this `cargo`. The `wanted` test binaries are stripped here, once for all
    /// machines.
    pub fn build(mut cargo: Command, root: &Path, wanted: &[&str]) -> Result<Self> {
        let output = cargo
            .args(["build", "--workspace", "--locked", "--bins", "--tests"])
            .args(["--profile", "test"])
            .args(["--message-format", "json-render-diagnostics"])
            .stderr(Stdio::inherit())
            .output()
            .context("run cargo")?;
        ensure!(output.status.success(), "the build failed");
        let folder = root.join("target/kernels");
        fs::create_dir_all(&folder)?;
        let mut daemon = None;
        let mut tests = HashMap::new();
        for line in output.stdout.split(|byte| *byte == b'\n') {
            let artifact: Value = serde_json::from_slice(line).unwrap_or_default();
            let name = artifact["target"]["name"].as_str();
            let (Some(program), Some(name)) = (artifact["executable"].as_str(), name) else {
                continue;
            };
            if artifact["profile"]["test"] == true {
                if wanted.contains(&name) {
                    let stripped =
                        strip(Path::new(program), &folder.join(format!("{name}-tests")))?;
                    tests.insert(name.to_owned(), stripped);
                }
            } else if name == "heartprobe" {
                daemon = Some(PathBuf::from(program));
            }
        }
        let daemon = daemon.context("the build left no heartprobe")?;
        let daemon = strip(&daemon, &folder.join("heartprobe"))?;
        Ok(Self { daemon, tests })
    }

    /// Adds a test binary, as `/tests/NAME`.
    pub fn add_tests(&self, initramfs: &mut Initramfs, file: &str) -> Result<()> {
        let tests = self.tests.get(file);
        let tests = tests.with_context(|| format!("there are no tests {file}"))?;
        initramfs.program(&Path::new("/tests").join(file), tests)
    }
}

fn strip(program: &Path, stripped: &Path) -> Result<PathBuf> {
    process::run(Command::new("strip").arg("-o").args([stripped, program]))?;
    Ok(stripped.to_owned())
}
