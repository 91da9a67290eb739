//! `cargo xtask test`: the checks and tests, in the order in which they fail fastest. No step is retried.

mod features;
mod lint;
mod release;
mod steps;
mod suites;
mod upgrade;

use std::{panic::resume_unwind, path::Path, thread};

use anyhow::Result;
use clap::ValueEnum;

use self::{
    steps::{StepResult, TestRun},
    suites::RAW_ENGINES,
};
use crate::{setup, simulate};

/// A part that a developer can run by itself.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TestPart {
    /// Formatting and linters
    Lint,
    /// Unit and property tests, doctests
    Unit,
    /// The daemon in network namespaces; most of these tests need root
    E2e,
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

/// Runs `only`, or the usual parts, or with `full` all of them.
pub fn run(root: &Path, only: Option<TestPart>, full: bool) -> Result<()> {
    let mut run = TestRun::new(root)?;
    let is_usual = |part| {
        matches!(
            part,
            TestPart::Lint | TestPart::Unit | TestPart::E2e | TestPart::Kernels
        )
    };
    let wants = |part| only.map_or(full || is_usual(part), |only| only == part);
    let done = |()| StepResult::Done;

    if only.is_none() {
        prepare(&mut run, full)?;
    } else if wants(TestPart::Lint) {
        lint_workspace(&mut run)?;
        lint_with_tools(&mut run)?;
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
    run.close();
    Ok(())
}

/// Installs, lints and builds. The compiler works while the setup waits for downloads. Both have ended before the first test
/// starts, since tests of timeouts need an idle machine.
fn prepare(run: &mut TestRun<'_>, full: bool) -> Result<()> {
    let done = |()| StepResult::Done;
    let mut beside = TestRun::new(run.root)?;
    let (built, installed) = thread::scope(|scope| {
        let installing = scope.spawn(|| {
            beside.step("setup", |run| setup::run(run.root, full).map(done))?;
            lint_with_tools(&mut beside)?;
            beside.step("download of other kernels", TestRun::download_kernels)
        });
        let built = run
            .step("committed eBPF object", TestRun::committed_object)
            .and_then(|()| lint_workspace(run))
            .and_then(|()| run.step("build", |run| run.build().map(done)));
        (built, installing.join())
    });
    run.include(beside);
    built.and(installed.unwrap_or_else(|panic| resume_unwind(panic)))
}

/// Runs the linters that need only the Rust toolchain.
fn lint_workspace(run: &mut TestRun<'_>) -> Result<()> {
    run.step("formatting", TestRun::formatting)?;
    run.step("features of dependencies", |run| {
        features::check(run.root).map(|()| StepResult::Done)
    })?;
    run.step("clippy", TestRun::clippy)
}

/// Runs the linters that need downloads, or what the setup installs.
fn lint_with_tools(run: &mut TestRun<'_>) -> Result<()> {
    run.step("dashboards", TestRun::dashboards)?;
    run.step("ESLint", TestRun::eslint)?;
    run.step("fresh eBPF object", TestRun::fresh_object)?;
    run.step("clippy for eBPF", TestRun::clippy_ebpf)
}
