//! The steps that run tests. All of them use one build of the workspace.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::{
    case::{self, TestCase},
    public_copy::PublicCopy,
    schedule,
    steps::{StepResult, TestRun},
};
use crate::{kernels, process, soak};

/// The slowest simulations, each with its full number of seeds.
const SEEDS: [(&str, &str); 6] = [
    (
        "tests::contract::contract_holds_in_arbitrary_histories",
        "48",
    ),
    ("tests::rules::rules_hold_in_random_histories", "60"),
    ("tests::dead_switch_is_one_death", "12"),
    ("tests::every_opinion_is_correct", "12"),
    ("tests::every_opinion_on_icmp_targets_is_correct", "12"),
    ("tests::every_opinion_with_retries_is_correct", "12"),
];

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
    /// Builds the programs and the tests, and selects the tests with one of `names`, or all.
    pub fn build(&mut self, names: &[String]) -> Result<StepResult> {
        self.cases = case::build(self.cargo()?)?;
        let is_named = |case: &TestCase| names.iter().any(|name| case.to_string().contains(name));
        self.cases.retain(|case| names.is_empty() || is_named(case));
        Ok(StepResult::Done)
    }

    /// Runs the unit tests, the end-to-end tests, or both side by side.
    pub fn tests(&mut self, unit: bool, e2e: bool) -> Result<StepResult> {
        ensure!(
            !self.ci || process::is_privileged(),
            "in CI, the tests of eBPF need root with CAP_SYS_ADMIN"
        );
        let mut cases = self.cases.clone();
        cases.retain(|case| if case.is_e2e() { e2e } else { unit });
        self.run_cases(cases)
    }

    pub fn seeds(&mut self) -> Result<StepResult> {
        let cases = SEEDS.iter().map(|(name, seeds)| {
            let case = self.cases.iter().find(|case| case.name == *name);
            let case = case.with_context(|| format!("there is no test {name}"))?;
            Ok(case.clone().env("HEARTPROBE_SEEDS", seeds))
        });
        self.run_cases(cases.collect::<Result<_>>()?)
    }

    pub fn doctests(&mut self) -> Result<StepResult> {
        process::run(
            self.cargo()?
                .args(["test", "--workspace", "--locked", "--doc", "--quiet"]),
        )?;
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
        let cases = self.cases.iter().filter(|case| {
            let file = case.name.split("::").nth(1).unwrap_or_default();
            case.is_e2e() && OF_ALL_ENGINES.contains(&file)
        });
        let cases = cases.map(|case| case.clone().env("HEARTPROBE_TEST_ENGINE", engine));
        self.run_cases(cases.collect())
    }

    pub fn soak(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("network namespaces and eBPF need root");
        }
        case::build(self.cargo()?)?;
        soak::run_built(&self.daemon, &soak::SoakOptions::SHORT)?;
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

    fn run_cases(&mut self, cases: Vec<TestCase>) -> Result<StepResult> {
        ensure!(!cases.is_empty(), "no test has such a name");
        let path = self.path()?;
        let copy = PublicCopy::of(&self.daemon)?;
        let daemon = copy
            .as_ref()
            .map_or_else(|| self.daemon.clone(), PublicCopy::daemon);
        let prepare = |case: TestCase| case.env("PATH", &path).env("HEARTPROBE_BIN", &daemon);
        let cases: Vec<_> = cases.into_iter().map(prepare).collect();
        let mut finished = 0;
        schedule::run(&cases, |case, outcome, time| {
            finished += 1;
            let (all, seconds) = (cases.len(), time.as_secs_f32());
            println!("{finished:>4}/{all} {seconds:>5.1} s  {case} ... {outcome}");
            self.tally.add(case.to_string(), outcome);
        });
        ensure!(!self.tally.has_failures(), "see their output above");
        Ok(StepResult::Done)
    }
}
