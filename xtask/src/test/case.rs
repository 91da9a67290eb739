//! Runs one test in a process of its own.
//!
//! Neither libtest nor nextest can skip a test that has started. Here a test that lacks something
//! prints `skipped: REASON` to standard error and returns.

use std::{
    ffi::{OsStr, OsString},
    fmt,
    fs::File,
    io::{Read as _, Seek as _},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use rustix::{
    fs::{MemfdFlags, memfd_create},
    process::{Pid, Resource, Rlimit, Signal, kill_process_group, prlimit},
};

use super::isolate;
use crate::{process, setup};

/// A test that takes longer is killed, and fails.
const TIME_LIMIT: Duration = Duration::from_mins(6);

/// A test that yields the CPU can wait for it during all end-to-end tests. So [`TIME_LIMIT`]
/// applies to its CPU time, and this limit only ends a deadlock.
const TIME_LIMIT_WHILE_YIELDING: Duration = Duration::from_mins(30);

/// The reason in the `#[ignore]` of the unit tests that load eBPF programs.
const NEEDS_ROOT: &str = "needs root";

/// One `#[test]`.
#[derive(Clone)]
pub struct TestCase {
    /// The name of the library, program or integration test.
    pub target: String,
    pub name: String,
    pub program: PathBuf,
    package_folder: PathBuf,
    variables: Vec<(&'static str, OsString)>,
    /// Whether to disregard `#[ignore]`.
    pub runs_if_ignored: bool,
    /// Whether it runs at a lower priority than the end-to-end tests.
    pub yields_cpu: bool,
}

/// How a test ended.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    Passed,
    /// With the reason.
    Skipped(String),
    /// With the test's output.
    Failed(String),
}

impl TestCase {
    /// Lists the tests of a built program.
    pub fn list(target: &str, program: &Path, package_folder: &Path) -> Result<Vec<Self>> {
        let listed = process::answer(Command::new(program).args(["--list", "--format", "terse"]))
            .with_context(|| format!("{} does not list its tests", program.display()))?;
        let names = listed.lines().filter_map(|line| line.strip_suffix(": test"));
        let case = |name: &str| Self {
            target: target.into(),
            name: name.into(),
            program: program.into(),
            package_folder: package_folder.into(),
            variables: Vec::new(),
            runs_if_ignored: false,
            yields_cpu: false,
        };
        Ok(names.map(case).collect())
    }

    /// Returns whether the name of the test or its program contains one of `names`.
    pub fn matches(&self, names: &[impl AsRef<str>]) -> bool {
        let full_name = self.to_string();
        names.iter().any(|name| full_name.contains(name.as_ref()))
    }

    pub fn is_e2e(&self) -> bool {
        self.target == "e2e"
    }

    /// Sets an environment variable for the test.
    pub fn env(mut self, name: &'static str, value: impl AsRef<OsStr>) -> Self {
        self.variables.push((name, value.as_ref().into()));
        self
    }

    /// Runs the test. One that is ignored because it needs root runs if this process is privileged.
    pub fn run(&self) -> Result<Outcome> {
        let outcome = self.run_with(self.runs_if_ignored)?;
        if !process::is_privileged() || outcome != Outcome::Skipped(NEEDS_ROOT.into()) {
            return Ok(outcome);
        }
        if setup::installed("ip").is_none() {
            return Ok(Outcome::Skipped("needs ip".into()));
        }
        self.run_with(true)
    }

    fn run_with(&self, includes_ignored: bool) -> Result<Outcome> {
        // Reading a pipe would hang if the test left a child process behind.
        let file = || memfd_create("output", MemfdFlags::CLOEXEC).map(File::from);
        let stdout = file()?;
        let stderr = file()?;
        let mut test = Command::new(&self.program);
        isolate(&mut test)
            .args(["--exact", &self.name, "--nocapture"])
            .args(includes_ignored.then_some("--include-ignored"))
            .current_dir(&self.package_folder)
            .env("CARGO_MANIFEST_DIR", &self.package_folder)
            .env("HEARTPROBE_TEST_COUNTS_SKIPS", "1")
            .envs(self.variables.iter().cloned())
            .stdin(Stdio::null())
            .stdout(stdout.try_clone()?)
            .stderr(stderr.try_clone()?);
        let mut child = test.spawn()?;
        let mut limit = TIME_LIMIT;
        if self.yields_cpu && limit_cpu_time(&child, TIME_LIMIT).is_ok() {
            limit = TIME_LIMIT_WHILE_YIELDING;
        }
        let status = process::wait_within(&mut child, "the test", limit);
        // A test that hangs or fails can leave a browser behind. Usually its group is empty.
        let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
        let result = status.and_then(|status| {
            ensure!(status.success(), "the test ended with {status}");
            Ok(())
        });
        Ok(Outcome::new(result, &read(stdout)?, &read(stderr)?))
    }
}

/// Lets the kernel end a process with SIGXCPU once it has used so much CPU time.
fn limit_cpu_time(child: &Child, limit: Duration) -> Result<()> {
    let limit = Rlimit { current: Some(limit.as_secs()), maximum: None };
    prlimit(Some(Pid::from_child(child)), Resource::Cpu, limit)?;
    Ok(())
}

fn read(mut file: File) -> Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

impl Outcome {
    fn new(exit: Result<()>, stdout: &str, stderr: &str) -> Self {
        if let Err(error) = exit {
            return Self::Failed(format!("{stdout}{stderr}{error:#}"));
        }
        let ignored = stdout.lines().find_map(|line| Some(line.split_once(" ... ignored, ")?.1));
        let skipped = stderr.lines().find_map(|line| line.strip_prefix("skipped: "));
        match ignored.or(skipped) {
            Some(reason) => Self::Skipped(reason.into()),
            None if stdout.contains("test result: ok. 1 passed") => Self::Passed,
            None => {
                Self::Failed(format!("{stdout}{stderr}the test did not finish, and gave no reason"))
            }
        }
    }
}

impl fmt::Display for TestCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.target, self.name)
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => write!(f, "ok"),
            Self::Skipped(reason) => write!(f, "skipped: {reason}"),
            Self::Failed(output) => write!(f, "FAILED\n{output}\n"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use anyhow::anyhow;

    use super::*;

    const PASSED: &str = "test a ... ok\n\ntest result: ok. 1 passed; 0 failed";

    #[test]
    fn endless_loop_ends_at_the_limit_of_cpu_time() {
        let mut child = Command::new("sh");
        let mut child = child.args(["-c", "ulimit -c 0; while :; do :; done"]).spawn().unwrap();
        limit_cpu_time(&child, Duration::from_secs(1)).unwrap();
        let status = process::wait_within(&mut child, "the loop", TIME_LIMIT).unwrap();
        assert_eq!(status.signal(), Some(Signal::XCPU.as_raw()));
    }

    #[test]
    fn only_a_test_that_ran_to_its_end_passes() {
        let outcome = |stdout, stderr| Outcome::new(Ok(()), stdout, stderr);
        let skipped = Outcome::Skipped("needs nft".into());
        assert_eq!(outcome(PASSED, "entries skipped: 2"), Outcome::Passed);
        assert_eq!(outcome(PASSED, "skipped: needs nft\n"), skipped);
        assert_eq!(outcome("test a ... ignored, needs nft\n", ""), skipped);
        for stdout in ["running 1 test", "test result: ok. 0 passed"] {
            assert!(matches!(outcome(stdout, ""), Outcome::Failed(_)));
        }
    }

    #[test]
    fn skip_hides_no_failure() {
        let outcome = Outcome::new(Err(anyhow!("killed")), PASSED, "skipped: needs nft\n");
        assert!(matches!(outcome, Outcome::Failed(output) if output.ends_with("killed")));
    }
}
