//! The steps that run tests. All of them use one build of the workspace.

use std::process::Command;

use anyhow::{Context as _, Result, bail};

use super::steps::{StepResult, TestRun};
use crate::{kernels, process, soak, toolchain::cargo_program};

/// The package of the end-to-end tests.
const E2E: &str = "heartprobe-tests";

/// How many end-to-end tests nextest runs at once, whatever the number of cores: they mostly wait. More would delay the daemons
/// under test on two cores.
const SIDE_BY_SIDE: &str = "6";

/// The files of tests that hold for every engine. Their small fleets get sockets, and they run again with each engine for raw frames.
const OF_ALL_ENGINES: [&str; 8] = [
    "verdicts",
    "hostile",
    "outages",
    "paths",
    "reload",
    "operations",
    "services",
    "hearing",
];

/// The engines for raw frames, each with the line of `check-kernel` that says whether this kernel has it.
pub const RAW_ENGINES: [(&str, &str); 2] = [("af-xdp", "AF_XDP: "), ("kernel", "live frames: ")];

impl TestRun<'_> {
    pub fn unit(&mut self) -> Result<StepResult> {
        let Some(mut nextest) = self.nextest()? else {
            let mut test = self.cargo()?;
            process::run(test.args(["test", "--workspace", "--locked", "--lib", "--bins"]))?;
            return Ok(StepResult::Done);
        };
        self.skipped = !self.ci && !process::is_root();
        process::run(nextest.args(["--filterset", &format!("not package({E2E})")]))?;
        Ok(StepResult::Done)
    }

    pub fn doctests(&mut self) -> Result<StepResult> {
        process::run(
            self.cargo()?
                .args(["test", "--workspace", "--locked", "--doc"]),
        )?;
        Ok(StepResult::Done)
    }

    pub fn e2e(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            // Only nextest can skip the tests that need root: see .config/nextest.toml.
            if self.ci || cargo_program("cargo-nextest").is_none() {
                return self.cannot("network namespaces and eBPF need root");
            }
            self.skipped = true;
        }
        self.build()?;
        process::run(&mut self.e2e_tests(&[])?).context("see what the tests say above")?;
        Ok(StepResult::Done)
    }

    pub fn e2e_with(&mut self, engine: &str, check: &str) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("network namespaces and eBPF need root");
        }
        let output = Command::new(&self.daemon).arg("check-kernel").output()?;
        let printed = String::from_utf8_lossy(&output.stdout);
        let line = printed.lines().find(|line| line.starts_with(check));
        let line = line.with_context(|| format!("check-kernel does not print {check:?}"))?;
        // Not a failure even in CI, where the emulated kernels test the engine, though not with these suites.
        if !line[check.len()..].starts_with("yes") {
            return Ok(StepResult::LeftOut(line.to_owned()));
        }
        let mut tests = self.e2e_tests(&OF_ALL_ENGINES)?;
        process::run(tests.env("HEARTPROBE_TEST_ENGINE", engine))
            .context("see what the tests say above")?;
        Ok(StepResult::Done)
    }

    pub fn soak(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("network namespaces and eBPF need root");
        }
        self.build()?;
        soak::run_built(&self.daemon, &soak::SoakOptions::SHORT)?;
        Ok(StepResult::Done)
    }

    /// Builds the daemon and the tests.
    pub fn build(&self) -> Result<()> {
        // `--tests` for the features that they ask of shared dependencies, see `cargo`.
        let mut build = self.cargo()?;
        build.args(["build", "--workspace", "--locked", "--bins", "--tests"]);
        process::run(&mut build)?;
        if !self.daemon.is_file() {
            bail!("the build left no {}", self.daemon.display());
        }
        Ok(())
    }

    pub fn download_kernels(&mut self) -> Result<StepResult> {
        if let Some(reason) = kernels::missing(self.root) {
            return self.cannot(&reason);
        }
        kernels::download(self.root)?;
        Ok(StepResult::Done)
    }

    pub fn kernels(&mut self, full: bool) -> Result<StepResult> {
        if let Some(reason) = kernels::missing(self.root) {
            return self.cannot(&reason);
        }
        kernels::run(
            self.root,
            self.cargo()?,
            &kernels::KernelOptions::for_tests(full),
        )?;
        Ok(StepResult::Done)
    }

    /// Returns the end-to-end tests of these files, or all.
    fn e2e_tests(&self, files: &[&str]) -> Result<Command> {
        let mut tests = if let Some(mut nextest) = self.nextest()? {
            let files: Vec<String> = files
                .iter()
                .map(|file| format!("test(/^{file}::/)"))
                .collect();
            let of_files = match files.as_slice() {
                [] => "all()".to_owned(),
                files => files.join(" | "),
            };
            nextest
                .arg("--filterset")
                .arg(format!("package({E2E}) & ({of_files})"))
                .args(["--test-threads", SIDE_BY_SIDE]);
            nextest
        } else {
            let mut test = self.cargo()?;
            test.args(["test", "--workspace", "--locked", "--test", "e2e"])
                .args(["--", "--test-threads", "2"])
                .args(files.iter().map(|file| format!("{file}::")));
            test
        };
        tests.env("HEARTPROBE_BIN", &self.daemon);
        Ok(tests)
    }

    /// `cargo nextest run` over the workspace; `None` where it is not there.
    fn nextest(&self) -> Result<Option<Command>> {
        if cargo_program("cargo-nextest").is_none() {
            return Ok(None);
        }
        let mut command = self.cargo()?;
        command
            .args(["nextest", "run", "--workspace", "--locked"])
            .args(["--no-tests", "warn"])
            .args(["--profile", if self.ci { "ci" } else { "default" }]);
        if kernels::missing(self.root).is_none() {
            // Tests that this kernel cannot run may be skipped, even in CI: the emulated ones run them.
            command.env("HEARTPROBE_TEST_EMULATED", "1");
        }
        Ok(Some(command))
    }
}
