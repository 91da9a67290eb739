//! The daemon and the tests, as the workspace's build leaves them.

use std::{
    collections::HashMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use super::initramfs::Initramfs;
use crate::{
    process,
    test::programs::{self, TestProgram},
};

/// What was built, without what only debuggers read: that is most of it.
pub struct GuestPrograms {
    /// `heartprobe`.
    pub daemon: PathBuf,
    /// By the name of their binary.
    tests: HashMap<String, PathBuf>,
}

impl GuestPrograms {
    /// Builds the `wanted` test binaries, and with `e2e` the daemon. They are stripped here, once
    /// for all machines.
    pub fn build(root: &Path, wanted: &[&str]) -> Result<Self> {
        let mut selected = TestProgram::all()?;
        selected.retain(|program| wanted.contains(&program.name.as_str()));
        let mut cases = programs::build(&selected)?;
        cases.dedup_by_key(|case| case.target.clone());
        let folder = root.join("target/kernels");
        fs::create_dir_all(&folder)?;
        let mut tests = HashMap::new();
        for case in &cases {
            let stripped = folder.join(format!("{}-tests", case.target));
            tests.insert(case.target.clone(), strip(&case.program, &stripped)?);
        }
        let daemon = strip(&programs::daemon()?, &folder.join("heartprobe"))?;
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
