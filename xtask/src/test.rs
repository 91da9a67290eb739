//! `cargo xtask test`: the checks and tests, in the order in which they fail fastest. No step is retried.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use clap::ValueEnum;

use crate::{
    dashboards, digest, ebpf, kernels, npm,
    package::{self, PackageOptions, trial},
    process, setup, soak,
    toolchain::cargo_program,
};

/// A part that a developer can run by itself.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TestPart {
    /// Formatting and linters
    Lint,
    /// Unit and property tests, doctests
    Unit,
    /// The daemon in network namespaces; needs root
    E2e,
    /// Two minutes of faults; needs root
    Soak,
    /// In an emulator: the oldest kernel, and the kernel engine on the newest; with --full, all tests on both
    Kernels,
    /// What `cargo xtask package` builds: the image, the chart and the role in containers, arm64 and the package in an emulator; needs root
    Package,
    /// `cargo install --git` of the last commit; needs root
    Install,
    /// Licences and known vulnerabilities of the dependencies
    Dependencies,
}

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
const RAW_ENGINES: [(&str, &str); 2] = [("af-xdp", "AF_XDP: "), ("kernel", "live frames: ")];

/// The linter of JavaScript, and what `eslint.config.mjs` loads.
const ESLINT: [&str; 3] = ["eslint@10.17.0", "@eslint/js@10.0.1", "globals@17.15.1"];

/// How long fetching the list of known vulnerabilities may take.
const FETCH_LIMIT: Duration = Duration::from_secs(20);

/// Runs `only`, or the usual parts, or with `full` all of them.
pub fn run(root: &Path, only: Option<TestPart>, full: bool) -> Result<()> {
    let mut run = TestRun::new(root)?;
    let is_extra = |part| {
        matches!(
            part,
            TestPart::Soak | TestPart::Package | TestPart::Install | TestPart::Dependencies
        )
    };
    let wants = |part| only.map_or(full || !is_extra(part), |only| only == part);

    if only.is_none() {
        run.step("setup", |run| {
            setup::run(run.root, full).map(|()| StepResult::Done)
        })?;
    }
    if wants(TestPart::Lint) {
        run.step("formatting", TestRun::formatting)?;
        run.step("dashboards", TestRun::dashboards)?;
        run.step("ESLint", TestRun::eslint)?;
    }
    if only.is_none() {
        run.step("committed eBPF object", TestRun::committed_object)?;
    }
    if wants(TestPart::Lint) {
        run.step("fresh eBPF object", TestRun::fresh_object)?;
        run.step("clippy", TestRun::clippy)?;
        run.step("clippy for eBPF", TestRun::clippy_ebpf)?;
    }
    if wants(TestPart::Dependencies) {
        run.step("dependencies", TestRun::dependencies)?;
        run.step("known vulnerabilities", TestRun::vulnerabilities)?;
    }
    if wants(TestPart::Unit) {
        run.step("unit and property tests", TestRun::unit)?;
        run.step("doctests", TestRun::doctests)?;
    }
    if wants(TestPart::E2e) {
        run.step("end-to-end tests", TestRun::e2e)?;
        for (engine, check) in RAW_ENGINES {
            let title = format!("end-to-end tests with engine: {engine}");
            run.step(&title, |run| run.e2e_with(engine, check))?;
        }
    }
    if wants(TestPart::Soak) {
        run.step("soak", TestRun::soak)?;
    }
    if wants(TestPart::Kernels) {
        run.step("other kernels", |run| run.kernels(full))?;
    }
    if wants(TestPart::Package) {
        run.packages()?;
    }
    if wants(TestPart::Install) {
        run.step("cargo install", TestRun::install)?;
    }
    run.close();
    Ok(())
}

/// What became of a step that did not fail.
enum StepResult {
    Done,
    /// Why it was left out.
    LeftOut(String),
}

/// One run of the tests.
struct TestRun<'a> {
    root: &'a Path,
    /// In CI, what cannot run is a failure.
    ci: bool,
    /// The daemon, as the build will leave it.
    daemon: PathBuf,
    started: Instant,
    done: usize,
    left_out: Vec<String>,
}

impl<'a> TestRun<'a> {
    fn new(root: &'a Path) -> Result<Self> {
        Ok(Self {
            root,
            ci: env::var_os("CI").is_some_and(|ci| ci == "true"),
            // Beside this program. Asked now: once the workspace is built again, this program's path is that of a deleted file.
            daemon: env::current_exe()?.with_file_name("heartprobe"),
            started: Instant::now(),
            done: 0,
            left_out: Vec::new(),
        })
    }

    fn step(
        &mut self,
        title: &str,
        what: impl FnOnce(&mut Self) -> Result<StepResult>,
    ) -> Result<()> {
        println!("\n=== {title}");
        let started = Instant::now();
        let outcome = what(self);
        let seconds = started.elapsed().as_secs_f32();
        match outcome {
            Ok(StepResult::Done) => {
                println!("--- {title}: ok, {seconds:.1} s");
                self.done += 1;
            }
            Ok(StepResult::LeftOut(reason)) => {
                println!("--- {title}: LEFT OUT: {reason}");
                self.left_out.push(format!("{title} ({reason})"));
            }
            Err(error) => {
                println!("--- {title}: FAILED after {seconds:.1} s");
                return Err(error.context(format!("{title} failed")));
            }
        }
        Ok(())
    }

    fn close(&self) {
        let seconds = self.started.elapsed().as_secs();
        println!("\n=== {} steps passed in {seconds} s", self.done);
        if !self.left_out.is_empty() {
            println!("=== left out: {}", self.left_out.join("; "));
        }
    }

    /// For a step that cannot run here: nobody's fault on a developer's machine, a failure in CI.
    fn cannot(&self, reason: &str) -> Result<StepResult> {
        ensure!(!self.ci, "{reason}");
        Ok(StepResult::LeftOut(reason.to_owned()))
    }

    /// Cargo over the workspace. Every step builds with the same packages selected, or else the features of shared dependencies
    /// would differ and everything be built more than once.
    fn cargo(&self) -> Result<Command> {
        let mut command = process::cargo();
        command.current_dir(self.root);
        let path = env::var_os("PATH").unwrap_or_default();
        let folders = env::split_paths(&path).chain([setup::programs(self.root)]);
        command.env("PATH", env::join_paths(folders)?);
        Ok(command)
    }

    fn formatting(&mut self) -> Result<StepResult> {
        process::run(self.cargo()?.args(["fmt", "--all", "--check"]))?;
        process::run(
            self.cargo()?
                .args(["fmt", "--check", "--manifest-path"])
                .arg("probe-ebpf/Cargo.toml"),
        )?;
        Ok(StepResult::Done)
    }

    fn dashboards(&mut self) -> Result<StepResult> {
        Ok(match dashboards::check(self.root)? {
            None => StepResult::Done,
            // Not a failure even in CI: the tests of this program check the dashboards, too.
            Some(reason) => StepResult::LeftOut(reason.to_owned()),
        })
    }

    fn eslint(&mut self) -> Result<StepResult> {
        if process::which("npm").is_none() {
            return self.cannot("no Node");
        }
        let folder = npm::install(self.root, "eslint", &ESLINT)?;
        let mut eslint = Command::new(folder.join("node_modules/.bin/eslint"));
        process::run(eslint.current_dir(self.root).args(["--max-warnings", "0"]))?;
        Ok(StepResult::Done)
    }

    /// The object is what users get, so it must be that of these sources.
    fn committed_object(&mut self) -> Result<StepResult> {
        let sources = digest::of_sources(self.root)?;
        ensure!(
            digest::committed(self.root)? == Some(sources),
            "the committed eBPF object was built from other sources: run cargo xtask build-ebpf"
        );
        Ok(StepResult::Done)
    }

    fn fresh_object(&mut self) -> Result<StepResult> {
        if !ebpf::can_build() {
            return self.cannot("no toolchain for BPF");
        }
        let fresh = self.root.join("target/ebpf/fresh.bpf.o");
        ebpf::build(self.root, &fresh)?;
        if fs::read(&fresh)? == fs::read(self.root.join(digest::OBJECT))? {
            return Ok(StepResult::Done);
        }
        ensure!(
            !ebpf::has_compiler_of_committed_object(self.root)?,
            "the same compiler built another object than the committed one: run cargo xtask build-ebpf"
        );
        // Users get the committed object, so it is the one to test.
        let reason =
            "this is not the compiler of the committed object, so the two cannot be compared";
        Ok(StepResult::LeftOut(reason.to_owned()))
    }

    fn clippy(&mut self) -> Result<StepResult> {
        process::run(
            self.cargo()?
                .args(["clippy", "--workspace", "--all-targets", "--locked"])
                .args(["--", "-D", "warnings"]),
        )?;
        Ok(StepResult::Done)
    }

    fn clippy_ebpf(&mut self) -> Result<StepResult> {
        if !ebpf::can_build() {
            return self.cannot("no toolchain for BPF");
        }
        if !ebpf::clippy(self.root)? {
            return Ok(StepResult::LeftOut(
                "that toolchain has no clippy".to_owned(),
            ));
        }
        Ok(StepResult::Done)
    }

    fn dependencies(&mut self) -> Result<StepResult> {
        if cargo_program("cargo-deny").is_none() {
            return self.cannot("no cargo-deny");
        }
        for manifest in ["Cargo.toml", "probe-ebpf/Cargo.toml"] {
            process::run(
                self.cargo()?
                    .args(["deny", "--log-level", "error", "--manifest-path", manifest])
                    .args(["check", "bans", "licenses", "sources"]),
            )?;
        }
        // No other step notices when the lock file of the fuzz targets is out of date.
        process::run(
            self.cargo()?
                .args(["tree", "--locked", "--depth", "0", "--manifest-path"])
                .arg("fuzz/Cargo.toml"),
        )?;
        Ok(StepResult::Done)
    }

    fn vulnerabilities(&mut self) -> Result<StepResult> {
        if cargo_program("cargo-deny").is_none() {
            return self.cannot("no cargo-deny");
        }
        let mut fetch = self.cargo()?;
        fetch.args(["deny", "--log-level", "off", "fetch", "db"]);
        // Not a failure even in CI: a network that does not reach the database says nothing about the code.
        if process::run_within(&mut fetch, FETCH_LIMIT).is_err() {
            let reason = "the advisory database cannot be fetched here";
            return Ok(StepResult::LeftOut(reason.to_owned()));
        }
        let mut check = self.cargo()?;
        process::run(check.args(["deny", "--offline", "check", "advisories"]))?;
        Ok(StepResult::Done)
    }

    fn unit(&mut self) -> Result<StepResult> {
        match self.nextest()? {
            Some(mut nextest) => process::run(
                nextest
                    .arg("--filterset")
                    .arg(format!("not package({E2E})")),
            )?,
            None => process::run(
                self.cargo()?
                    .args(["test", "--workspace", "--locked", "--exclude", E2E])
                    .args(["--lib", "--bins", "--tests"]),
            )?,
        }
        Ok(StepResult::Done)
    }

    fn doctests(&mut self) -> Result<StepResult> {
        process::run(
            self.cargo()?
                .args(["test", "--workspace", "--locked", "--doc"]),
        )?;
        Ok(StepResult::Done)
    }

    fn e2e(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("network namespaces and eBPF need root");
        }
        self.build()?;
        process::run(&mut self.e2e_tests(&[])?).context("see what the tests say above")?;
        Ok(StepResult::Done)
    }

    fn e2e_with(&mut self, engine: &str, check: &str) -> Result<StepResult> {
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

    fn soak(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("network namespaces and eBPF need root");
        }
        self.build()?;
        soak::run_built(&self.daemon, &soak::SoakOptions::SHORT)?;
        Ok(StepResult::Done)
    }

    /// Builds the daemon and the tests.
    fn build(&self) -> Result<()> {
        // `--tests` for the features that they ask of shared dependencies, see `cargo`.
        let mut build = self.cargo()?;
        build.args(["build", "--workspace", "--locked", "--bins", "--tests"]);
        process::run(&mut build)?;
        if !self.daemon.is_file() {
            bail!("the build left no {}", self.daemon.display());
        }
        Ok(())
    }

    /// Builds the release, and tries each of its parts.
    fn packages(&mut self) -> Result<()> {
        let root = self.root;
        let mut release = None;
        self.step("packages", |run| {
            if !process::is_root() {
                return run.cannot("containers and installing a Debian need root");
            }
            if let Some(reason) = trial::systemd::missing(root) {
                return run.cannot(&reason);
            }
            trial::ensure_container_tools()?;
            trial::systemd::lint(release.insert(package::run(root, &PackageOptions::default())?))?;
            Ok(StepResult::Done)
        })?;
        let Some(release) = &release else {
            return Ok(());
        };
        let done = |()| StepResult::Done;
        self.step("image", |_| trial::image::run(root, release).map(done))?;
        self.step("Containerfile", |_| {
            trial::image::compare_containerfile(root, release).map(done)
        })?;
        self.step("compose file", |run| {
            match setup::from_conda(root, "docker-compose", "docker-compose") {
                Ok(compose) => trial::compose::run(root, release, &compose).map(done),
                Err(error) => run.cannot(&format!("{error:#}")),
            }
        })?;
        self.step("Helm chart", |run| {
            match setup::from_conda(root, "helm", "kubernetes-helm") {
                Ok(helm) => trial::chart::run(root, release, &helm).map(done),
                Err(error) => run.cannot(&format!("{error:#}")),
            }
        })?;
        self.step("arm64", |_| trial::arm64::run(root, release).map(done))?;
        self.step("Ansible role", |_| {
            trial::role::run(root, release).map(done)
        })?;
        self.step("package under systemd", |_| {
            trial::systemd::run(root, release).map(done)
        })
    }

    fn install(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("its namespaces need root");
        }
        if !self.root.join(".git").exists() {
            return self.cannot("these sources are not in git");
        }
        trial::install::run(self.root)?;
        Ok(StepResult::Done)
    }

    fn kernels(&mut self, full: bool) -> Result<StepResult> {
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
            test.args(["test", "--locked", "--package", E2E, "--tests"])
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
