//! The steps that run tests. All of them use one build of the workspace.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::{
    TestOptions, TestPart,
    case::{Outcome, TestCase},
    programs::{self, TestProgram},
    public_copy::PublicCopy,
    quick, schedule,
    steps::{StepResult, TestRun},
};
use crate::{kernels, process, soak};

/// The slowest simulations, each with its full number of seeds.
const SEEDS: [(&str, &str); 6] = [
    ("tests::contract::contract_holds_in_arbitrary_histories", "48"),
    ("tests::rules::rules_hold_in_random_histories", "60"),
    ("tests::dead_switch_is_one_death", "12"),
    ("tests::every_opinion_is_correct", "12"),
    ("tests::every_opinion_on_icmp_targets_is_correct", "12"),
    ("tests::every_opinion_with_retries_is_correct", "12"),
];

/// The fixed seeds of the simulator of whole monitors. The unit tests leave them out.
const WORLD_SEEDS: &str = "heartprobe_world tests::fixed_seeds::";

/// The files of tests that hold for every engine. Their small fleets get sockets, and they run again with each engine for raw frames.
const OF_ALL_ENGINES: [&str; 9] = [
    "e2e hosts::guard::",
    "e2e hosts::hearing::",
    "e2e hosts::services::",
    "e2e monitor::operations::",
    "e2e monitor::reload::",
    "e2e network::outages::",
    "e2e probing::hostile::",
    "e2e probing::paths::",
    "e2e probing::verdicts::",
];

/// The tests in those files that send no ping, or choose their own engine.
const WITHOUT_RAW_FRAMES: &[&str] = &[
    "hosts::services::beats_report_load",
    "hosts::services::unpinged_",
    "monitor::operations::configuration_error",
    "monitor::operations::missing_configuration",
    "monitor::operations::monitor_is_not_ready",
    "monitor::operations::monitor_notifies_systemd",
    "monitor::operations::second_monitor",
    "monitor::operations::taken_web_port",
    "monitor::reload::reload_that_does_not_fit",
    "network::outages::failing_verifier",
    "network::outages::full_queue",
    "network::outages::ping_that_this_machine_refuses",
    "network::outages::sockets_are_used",
];

/// The engines for raw frames, each with the line of `check-kernel` that says whether this kernel has it.
pub const RAW_ENGINES: [(&str, &str); 2] = [("af-xdp", "AF_XDP: "), ("kernel", "live frames: ")];

impl TestRun<'_> {
    /// Builds the tests that start first.
    pub fn build(options: &TestOptions) -> Result<StepResult> {
        if options.quick {
            return quick::build_e2e(options.optimized).map(|_| StepResult::Done);
        }
        let (first, _) = stages(options)?;
        programs::build(&first)?;
        Ok(StepResult::Done)
    }

    /// Runs the unit tests, the end-to-end tests, or both side by side.
    pub fn tests(&mut self, options: &TestOptions) -> Result<StepResult> {
        ensure!(
            !self.ci || process::is_privileged(),
            "in CI, the tests of eBPF need root with CAP_SYS_ADMIN"
        );
        if options.quick {
            return self.quick_tests(options.optimized);
        }
        let (first, second) = stages(options)?;
        let names = options.patterns();
        let cases = build_cases(&first, &names)?;
        self.run_cases(cases, || build_cases(&second, &names))
    }

    pub fn seeds(&mut self, options: &TestOptions) -> Result<StepResult> {
        let names = [&[WORLD_SEEDS][..], &SEEDS.map(|(name, _)| name)].concat();
        let built = build_cases(&programs_with(&names)?, &names)?;
        let (mut cases, others): (Vec<_>, Vec<_>) =
            built.into_iter().partition(|case| case.matches(&[WORLD_SEEDS]));
        ensure!(!cases.is_empty(), "there is no test {WORLD_SEEDS}");
        for case in &mut cases {
            case.runs_if_ignored = true;
        }
        for (name, seeds) in SEEDS {
            let case = others.iter().find(|case| case.name == name);
            let case = case.with_context(|| format!("there is no test {name}"))?;
            cases.push(case.clone().env("HEARTPROBE_SEEDS", seeds));
        }
        cases.retain(|case| case.matches(&options.patterns()));
        self.run_cases(cases, || Ok(Vec::new()))
    }

    pub fn doctests(&mut self) -> Result<StepResult> {
        process::run(self.cargo()?.args(["test", "--workspace", "--locked", "--doc", "--quiet"]))?;
        Ok(StepResult::Done)
    }

    pub fn e2e_with(
        &mut self,
        engine: &str,
        check: &str,
        options: &TestOptions,
    ) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("network namespaces and eBPF need root");
        }
        let mut cases = build_cases(&programs_with(&OF_ALL_ENGINES)?, &OF_ALL_ENGINES)?;
        for file in OF_ALL_ENGINES {
            ensure!(cases.iter().any(|case| case.matches(&[file])), "there is no test {file}");
        }
        let output = Command::new(&self.daemon).arg("check-kernel").output()?;
        let printed = String::from_utf8_lossy(&output.stdout);
        let line = printed.lines().find(|line| line.starts_with(check));
        let line = line.with_context(|| format!("check-kernel does not print {check:?}"))?;
        // Not a failure even in CI, where the emulated kernels test the engine, though not with these suites.
        if !line[check.len()..].starts_with("yes") {
            return Ok(StepResult::LeftOut(line.to_owned()));
        }
        cases.retain(|case| case.matches(&options.patterns()) && !case.matches(WITHOUT_RAW_FRAMES));
        let cases = cases.into_iter().map(|case| case.env("HEARTPROBE_TEST_ENGINE", engine));
        self.run_cases(cases.collect(), || Ok(Vec::new()))
    }

    pub fn soak(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("network namespaces and eBPF need root");
        }
        process::run(self.cargo()?.args(programs::BUILD_E2E.split(' ')))?;
        soak::run_built(&self.daemon, &soak::SoakOptions::SHORT)?;
        Ok(StepResult::Done)
    }

    pub fn kernels(&mut self, full: bool) -> Result<StepResult> {
        if let Some(reason) = kernels::missing(self.root) {
            return self.cannot(&reason);
        }
        kernels::run(self.root, &kernels::KernelOptions::for_tests(full))?;
        Ok(StepResult::Done)
    }

    /// Runs these tests, and those that `build_more` builds meanwhile.
    pub fn run_cases(
        &mut self,
        cases: Vec<TestCase>,
        build_more: impl FnOnce() -> Result<Vec<TestCase>> + Send,
    ) -> Result<StepResult> {
        let path = self.path()?;
        let copy =
            if cases.iter().any(TestCase::is_e2e) { PublicCopy::of(&self.daemon)? } else { None };
        let daemon = copy.as_ref().map_or_else(|| self.daemon.clone(), PublicCopy::daemon);
        let prepare = |cases: Vec<TestCase>| {
            let prepare = |case: TestCase| case.env("PATH", &path).env("HEARTPROBE_BIN", &daemon);
            cases.into_iter().map(prepare).collect()
        };
        let mut finished = 0;
        let mut has_failed = false;
        let more = || build_more().map(prepare);
        schedule::run(prepare(cases), more, |case, outcome, time, all| {
            finished += 1;
            has_failed |= matches!(outcome, Outcome::Failed(_));
            let seconds = time.as_secs_f32();
            println!("{finished:>4}/{all} {seconds:>5.1} s  {case} ... {outcome}");
            self.tally.add(case.to_string(), outcome);
        })?;
        ensure!(finished > 0, "no test has such a name");
        ensure!(!has_failed, "see their output above");
        Ok(StepResult::Done)
    }
}

/// Returns the programs that can have a test with one of these names.
fn programs_with(names: &[&str]) -> Result<Vec<TestProgram>> {
    let mut programs = Vec::new();
    for program in TestProgram::all()? {
        if program.may_have(names)? {
            programs.push(program);
        }
    }
    Ok(programs)
}

/// Returns the programs to build first, and those to build while the first ones run. The
/// end-to-end tests come first, since they mostly wait.
fn stages(options: &TestOptions) -> Result<(Vec<TestProgram>, Vec<TestProgram>)> {
    let programs = programs_with(&options.patterns())?.into_iter();
    let (mut e2e, mut unit): (Vec<_>, Vec<_>) = programs.partition(TestProgram::is_e2e);
    e2e.retain(|_| options.wants(TestPart::E2e));
    unit.retain(|_| options.wants(TestPart::Unit));
    Ok(if e2e.is_empty() { (unit, e2e) } else { (e2e, unit) })
}

/// Builds the programs, and returns their tests with one of these names.
fn build_cases(programs: &[TestProgram], names: &[&str]) -> Result<Vec<TestCase>> {
    let mut cases = programs::build(programs)?;
    cases.retain(|case| case.matches(names));
    Ok(cases)
}
