//! `cargo xtask test`: the unit and end-to-end tests, and on request the other checks. No step is
//! retried.

mod case;
mod features;
mod imports;
pub mod isolation;
mod lint;
pub mod programs;
mod prose;
mod public_copy;
mod quick;
mod release;
mod schedule;
mod steps;
mod suites;
mod tally;
mod upgrade;

use std::{panic::resume_unwind, path::Path, thread};

use anyhow::{Result, ensure};
use clap::ValueEnum;

use self::{
    isolation::isolate,
    programs::BUILD_E2E,
    steps::{StepResult, TestRun},
    suites::RAW_ENGINES,
};
use crate::{
    process,
    setup::{self, Needs, Plan},
    simulate,
};

/// What to run.
#[derive(clap::Args, Default)]
pub struct TestOptions {
    /// Run only the tests whose name contains one of these, such as `heartprobe_prober` or `loss::`
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Run these parts instead of unit and e2e
    #[arg(long, value_enum, value_delimiter = ',', value_name = "PART")]
    only: Vec<TestPart>,
    /// Run all parts, or with --only, run those at full size
    #[arg(long)]
    full: bool,
    /// Test only pings, verdicts and alerts, with the programs that `cargo run -- demo` has built
    #[arg(long, conflicts_with_all = ["names", "only", "full"])]
    quick: bool,
    /// With --quick, reuse the build of `cargo xtask test` instead
    #[arg(long, requires = "quick")]
    optimized: bool,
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
    /// Fixed seeds of the simulator of whole monitors, and more seeds of the slowest unit tests
    Seeds,
    /// The end-to-end tests that hold for every engine, with AF_XDP and with live frames; needs root
    Engines,
    /// A rolling upgrade from the previous release, which is built from git; needs root
    Upgrade,
    /// Two minutes of faults; needs root
    Soak,
    /// A short `cargo xtask simulate`
    Simulate,
    /// In an emulator: the oldest kernel, and the kernel engine on the newest; with --full, all tests on both
    Kernels,
    /// The guides for the agent and for services, with faults, under a real systemd; needs root
    Guides,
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
    fn needs(self, is_quick: bool) -> &'static [Needs] {
        match self {
            Self::Lint => &[setup::EBPF],
            Self::Dependencies => &[setup::DEPENDENCIES],
            Self::Kernels => &[setup::KERNELS],
            Self::Seeds | Self::Simulate => &[],
            // The tests that would use the tools are skipped.
            _ if !process::is_privileged() => &[],
            Self::Unit => &[setup::NETWORK],
            Self::E2e if is_quick => &[setup::QUICK_TESTS],
            Self::Guides => &[setup::GUIDES],
            Self::Install => &[setup::INSTALL],
            Self::E2e | Self::Engines | Self::Upgrade | Self::Soak | Self::Kubernetes => {
                &[setup::TESTS]
            }
            Self::Package => &[setup::TESTS, setup::KERNELS, setup::PACKAGES],
        }
    }
}

impl TestOptions {
    fn wants(&self, part: TestPart) -> bool {
        if self.only.is_empty() {
            self.full || matches!(part, TestPart::Unit | TestPart::E2e)
        } else {
            self.only.contains(&part)
        }
    }

    fn parts(&self) -> impl Iterator<Item = TestPart> {
        let all = TestPart::value_variants().iter().copied();
        all.filter(|part| self.wants(*part))
    }

    /// Returns the names to look for. The empty one matches every test.
    fn patterns(&self) -> Vec<&str> {
        let all = self.names.is_empty().then_some("");
        self.names.iter().map(String::as_str).chain(all).collect()
    }

    /// Returns the command line that runs only the `failed` parts again.
    fn repetition(&self, failed: &[TestPart]) -> String {
        if self.quick {
            let build = if self.optimized { " --optimized" } else { "" };
            return format!("cargo xtask test --quick{build}");
        }
        let parts = self.parts().filter(|part| failed.contains(part));
        let parts: Vec<_> = parts
            .filter_map(|part| Some(part.to_possible_value()?.get_name().to_owned()))
            .collect();
        let names: Vec<_> = self.names.iter().map(|name| format!(" '{name}'")).collect();
        let full = if self.full { " --full" } else { "" };
        format!("cargo xtask test{full} --only {}{}", parts.join(","), names.concat())
    }
}

/// Runs all parts, also after a failure, and prints a summary.
pub fn run(root: &Path, options: &TestOptions) -> Result<()> {
    rustix::process::umask(isolation::UMASK);
    let mut run = TestRun::new(root)?;
    let mut failed = Vec::new();
    let is_built = prepare(&mut run, options, &mut failed);
    for part in options.parts() {
        if !is_built && matches!(part, TestPart::Unit | TestPart::E2e) {
            failed.push(part);
            continue;
        }
        let before = run.failed.len();
        run_part(&mut run, part, options);
        if run.failed.len() > before {
            failed.push(part);
            failed.extend((part == TestPart::Unit).then_some(TestPart::E2e));
        }
    }
    run.close();
    ensure!(
        failed.is_empty(),
        "to repeat the parts that failed, run\n{}",
        options.repetition(&failed)
    );
    Ok(())
}

fn run_part(run: &mut TestRun<'_>, part: TestPart, options: &TestOptions) {
    let (title, step): (_, fn(&mut TestRun<'_>, &TestOptions) -> _) = match part {
        TestPart::Lint => return lint_with_tools(run),
        // They have run beside the unit tests.
        TestPart::E2e if options.wants(TestPart::Unit) => return,
        TestPart::Unit | TestPart::E2e => ("tests", |run, options| run.tests(options)),
        TestPart::Seeds => ("seeds", |run, options| run.seeds(options)),
        TestPart::Engines => {
            for (engine, check) in RAW_ENGINES {
                let title = format!("end-to-end tests with engine: {engine}");
                run.step(&title, |run| run.e2e_with(engine, check, options));
            }
            return;
        }
        TestPart::Upgrade => ("rolling upgrade", |run, _| run.upgrade()),
        TestPart::Soak => ("soak", |run, _| run.soak()),
        TestPart::Simulate => ("simulations", |run, _| {
            simulate::run(run.root, &simulate::SimulateOptions::SHORT).map(|()| StepResult::Done)
        }),
        TestPart::Kernels => ("other kernels", |run, options| run.kernels(options.full)),
        TestPart::Guides => ("guides under systemd", |run, _| run.guides()),
        TestPart::Package => return run.packages(),
        TestPart::Kubernetes => ("chart on a control plane", |run, _| run.kubernetes()),
        TestPart::Install => ("cargo install", |run, _| run.install()),
        TestPart::Dependencies => {
            run.step("dependencies", TestRun::dependencies);
            ("known vulnerabilities", |run, _| run.vulnerabilities())
        }
    };
    run.step(title, |run| step(run, options));
}

/// Installs and builds, and returns whether the build succeeded. The compiler and the linters work
/// while the setup waits for downloads.
fn prepare(run: &mut TestRun<'_>, options: &TestOptions, failed: &mut Vec<TestPart>) -> bool {
    let root = run.root;
    let needs: Vec<_> =
        options.parts().flat_map(|part| part.needs(options.quick)).copied().collect();
    let plan = Plan::announce(root, &needs);
    thread::scope(|scope| {
        let installing = scope.spawn(|| plan.install(root));
        if options.wants(TestPart::Lint) {
            lint_workspace(run);
            failed.extend((!run.failed.is_empty()).then_some(TestPart::Lint));
        }
        let has_tests = options.wants(TestPart::Unit) || options.wants(TestPart::E2e);
        let is_built = !has_tests || run.step("build", |_| TestRun::build(options));
        match installing.join().unwrap_or_else(|panic| resume_unwind(panic)) {
            Ok(missing) => run.not_installed = missing,
            Err(error) => {
                run.step("setup", |_| Err(error));
                failed.extend(options.parts().filter(|part| !part.needs(options.quick).is_empty()));
            }
        }
        is_built
    })
}

/// Runs the linters that need only the Rust toolchain.
fn lint_workspace(run: &mut TestRun<'_>) {
    run.step("committed eBPF object", TestRun::committed_object);
    run.step("formatting", TestRun::formatting);
    run.step("width of prose", |run| prose::check(run.root).map(|()| StepResult::Done));
    run.step("features of dependencies", |run| {
        features::check(run.root).map(|()| StepResult::Done)
    });
    run.step("circles of imports", |run| imports::check(run.root).map(|()| StepResult::Done));
    run.step("clippy", TestRun::clippy);
    run.step("doctests", TestRun::doctests);
}

/// Runs the linters that need downloads, or what the setup installs.
fn lint_with_tools(run: &mut TestRun<'_>) {
    run.step("dashboards", TestRun::dashboards);
    run.step("manual", TestRun::manual);
    run.step("Ruff", TestRun::ruff);
    run.step("types of Python", TestRun::python_types);
    run.step("ESLint", TestRun::eslint);
    run.step("types of JavaScript", TestRun::javascript_types);
    run.step("fresh eBPF object", TestRun::fresh_object);
    run.step("clippy for eBPF", TestRun::clippy_ebpf);
}

#[cfg(test)]
mod tests {
    use super::{TestOptions, TestPart::*};

    #[test]
    fn repetition_names_each_failed_part_once_and_keeps_the_other_options() {
        let mut options = TestOptions { full: true, ..TestOptions::default() };
        assert_eq!(
            options.repetition(&[Lint, Kernels, Lint]),
            "cargo xtask test --full --only lint,kernels"
        );
        options = TestOptions {
            names: vec!["loss::".into()],
            only: vec![Unit],
            ..TestOptions::default()
        };
        assert_eq!(options.repetition(&[Unit, E2e]), "cargo xtask test --only unit 'loss::'");
    }
}
