//! `cargo xtask test`: the unit and end-to-end tests, and on request the other checks. No step is
//! retried.

mod case;
mod features;
mod lint;
mod public_copy;
mod release;
mod schedule;
mod steps;
mod suites;
mod tally;
mod upgrade;

use std::{panic::resume_unwind, path::Path, thread};

use anyhow::Result;
use clap::ValueEnum;

use self::{
    steps::{StepResult, TestRun},
    suites::RAW_ENGINES,
};
use crate::{
    process,
    setup::{self, Needs, Plan},
    simulate,
};

/// What to run.
#[derive(clap::Args)]
pub struct TestOptions {
    /// Run only the tests whose name contains one of these, such as `heartprobe_prober` or `loss::`
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Run these parts instead of unit and e2e
    #[arg(long, value_enum, value_delimiter = ',', value_name = "PART")]
    only: Vec<TestPart>,
    /// Run all parts
    #[arg(long)]
    full: bool,
}

/// A part that a developer can run by itself.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TestPart {
    /// Formatting, linters, doctests, and a rebuild of the eBPF object
    Lint,
    /// Unit and property tests
    Unit,
    /// The daemon in network namespaces; most of these tests need root
    E2e,
    /// All seeds of the slowest simulations, of which the unit tests run a quarter
    Seeds,
    /// The end-to-end tests that hold for every engine, with AF_XDP and with live frames; needs root
    Engines,
    /// A rolling upgrade from the previous release, which is built from git, and a rollback; needs root
    Upgrade,
    /// Two minutes of faults; needs root
    Soak,
    /// A short `cargo xtask simulate`
    Simulate,
    /// In an emulator: the oldest kernel, and the kernel engine on the newest; with --full, all tests on both
    Kernels,
    /// What `cargo xtask package` builds: the image, the chart and the role in containers, arm64 and the package in an emulator; needs root
    Package,
    /// The Helm chart against a Kubernetes control plane; needs root
    Kubernetes,
    /// `cargo install --git` of the last commit; needs root
    Install,
    /// Licences and known vulnerabilities of the dependencies
    Dependencies,
}

impl TestPart {
    fn needs(self) -> &'static [Needs] {
        match self {
            Self::Lint => &[setup::EBPF],
            Self::Dependencies => &[setup::DEPENDENCIES],
            Self::Kernels => &[setup::KERNELS],
            Self::Seeds | Self::Simulate => &[],
            // The tests that would use the tools are skipped.
            _ if !process::is_privileged() => &[],
            Self::Unit => &[setup::NETWORK],
            Self::Install => &[setup::INSTALL],
            Self::E2e | Self::Engines | Self::Upgrade | Self::Soak | Self::Kubernetes => {
                &[setup::TESTS]
            }
            Self::Package => &[setup::TESTS, setup::KERNELS, setup::PACKAGES],
        }
    }

    fn runs_test_cases(self) -> bool {
        matches!(self, Self::Unit | Self::E2e | Self::Seeds | Self::Engines)
    }
}

/// Runs the parts until one fails, and prints a summary.
pub fn run(root: &Path, options: &TestOptions) -> Result<()> {
    let parts = match options.only.as_slice() {
        [] if options.full => TestPart::value_variants(),
        [] => &[TestPart::Unit, TestPart::E2e],
        only => only,
    };
    let mut run = TestRun::new(root)?;
    let result = prepare(&mut run, parts, &options.names)
        .and_then(|()| run_parts(&mut run, parts, options.full));
    run.close();
    result
}

fn run_parts(run: &mut TestRun<'_>, parts: &[TestPart], full: bool) -> Result<()> {
    let root = run.root;
    let wants = |part| parts.contains(&part);
    let done = |()| StepResult::Done;
    if wants(TestPart::Lint) {
        lint_with_tools(run)?;
    }
    if wants(TestPart::Dependencies) {
        run.step("dependencies", TestRun::dependencies)?;
        run.step("known vulnerabilities", TestRun::vulnerabilities)?;
    }
    let (unit, e2e) = (wants(TestPart::Unit), wants(TestPart::E2e));
    if unit || e2e {
        run.step("tests", |run| run.tests(unit, e2e))?;
    }
    if wants(TestPart::Seeds) {
        run.step("all seeds", TestRun::seeds)?;
    }
    if wants(TestPart::Engines) {
        for (engine, check) in RAW_ENGINES {
            let title = format!("end-to-end tests with engine: {engine}");
            run.step(&title, |run| run.e2e_with(engine, check))?;
        }
    }
    if wants(TestPart::Upgrade) {
        run.step("upgrade and rollback", TestRun::upgrade)?;
    }
    if wants(TestPart::Soak) {
        run.step("soak", TestRun::soak)?;
    }
    if wants(TestPart::Simulate) {
        let short = simulate::SimulateOptions::SHORT;
        run.step("simulations", |_| simulate::run(root, &short).map(done))?;
    }
    if wants(TestPart::Kernels) {
        run.step("other kernels", |run| run.kernels(full))?;
    }
    if wants(TestPart::Package) {
        run.packages()?;
    }
    if wants(TestPart::Kubernetes) {
        run.step("chart on a control plane", TestRun::kubernetes)?;
    }
    if wants(TestPart::Install) {
        run.step("cargo install", TestRun::install)?;
    }
    Ok(())
}

/// Installs and builds. The compiler works while the setup waits for downloads. Both have ended
/// before the first test starts, since tests of timeouts need an idle machine.
fn prepare(run: &mut TestRun<'_>, parts: &[TestPart], names: &[String]) -> Result<()> {
    let root = run.root;
    let needs: Vec<_> = parts
        .iter()
        .flat_map(|part| part.needs())
        .copied()
        .collect();
    let plan = Plan::announce(root, &needs);
    thread::scope(|scope| {
        let installing = scope.spawn(|| plan.install(root));
        if parts.contains(&TestPart::Lint) {
            lint_workspace(run)?;
        }
        if parts.iter().any(|part| part.runs_test_cases()) {
            run.step("build", |run| run.build(names))?;
        }
        run.not_installed = installing
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic))?;
        Ok(())
    })
}

/// Runs the linters that need only the Rust toolchain.
fn lint_workspace(run: &mut TestRun<'_>) -> Result<()> {
    run.step("committed eBPF object", TestRun::committed_object)?;
    run.step("formatting", TestRun::formatting)?;
    run.step("features of dependencies", |run| {
        features::check(run.root).map(|()| StepResult::Done)
    })?;
    run.step("clippy", TestRun::clippy)?;
    run.step("doctests", TestRun::doctests)
}

/// Runs the linters that need downloads, or what the setup installs.
fn lint_with_tools(run: &mut TestRun<'_>) -> Result<()> {
    run.step("dashboards", TestRun::dashboards)?;
    run.step("ESLint", TestRun::eslint)?;
    run.step("fresh eBPF object", TestRun::fresh_object)?;
    run.step("clippy for eBPF", TestRun::clippy_ebpf)
}
