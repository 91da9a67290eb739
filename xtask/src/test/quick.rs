//! `cargo xtask test --quick`: tests pings, verdicts and alerts with the demo's build.
//!
//! The whole suite optimizes more crates, and turns on their feature `testing`. Either would
//! compile the product a second time.

use anyhow::{Result, ensure};

use super::{
    case::TestCase,
    programs::{self, TestProgram},
    steps::{StepResult, TestRun},
};
use crate::process::{self, TEST_LIBRARIES};

/// Selects the end-to-end tests with the features of `cargo run -- demo`.
pub const E2E_SELECTION: &str = "--package heartprobe-tests --features heartprobe";

const E2E: [&str; 12] = [
    // eBPF
    "network::engines::untagged_pongs_are_counted",
    "network::engines::xdp_is_native_if_configured",
    "network::hooks::tc_is_the_default",
    // Each verdict
    "probing::verdicts::answering_hosts_are_up",
    "probing::verdicts::dead_host_is_critical_first",
    "probing::verdicts::slow_host_is_overloaded",
    "hosts::services::dead_service_makes_its_host_a_zombie",
    "hosts::services::monitor_that_receives_nothing",
    "hosts::services::service_without_beats_is_pending",
    // Heartbeats, a quorum, and an alert through Prometheus and Alertmanager
    "hosts::agent_program::",
    "cluster::quorum::host_is_dead_when_most_monitors_agree",
    "usage::getting_started::getting_started_leads_to_a_message",
];

/// The packages on the way from a ping to a verdict.
const CORE: [&str; 5] = [
    "probe-common",
    "heartprobe-kernel",
    "heartprobe-rows",
    "heartprobe-prober",
    "heartprobe-verdicts",
];

/// Their simulations, which take minutes without optimization.
const SIMULATIONS: [&str; 2] =
    ["heartprobe_prober tests::", "decisions_equal_those_of_a_full_search"];

/// For the last lines of the run.
const LEFT_OUT: &str = "the simulations, the unit tests outside the path from a ping to a \
    verdict, and most end-to-end tests, such as those of paging rules, actions, discovery, jobs, \
    the mesh, the web UI and storage (`cargo xtask test` runs them)";

/// Builds the programs, and returns the chosen end-to-end tests.
pub fn build_e2e(is_optimized: bool) -> Result<Vec<TestCase>> {
    let mut cases = if is_optimized {
        programs::run_build(programs::BUILD_E2E)?
    } else {
        process::run(process::cargo().args(["build", "--locked", "--bins"]))?;
        programs::run_build(&format!("build --locked {E2E_SELECTION} --test e2e"))?
    };
    cases.retain(|case| case.matches(&E2E));
    for name in E2E {
        ensure!(cases.iter().any(|case| case.matches(&[name])), "there is no test {name}");
    }
    Ok(cases)
}

fn build_core(is_optimized: bool) -> Result<Vec<TestCase>> {
    let mut cases = if is_optimized {
        let mut core = TestProgram::all()?;
        core.retain(|program| CORE.contains(&program.package.as_str()));
        programs::build(&core)?
    } else {
        let core = CORE.join(" --package ");
        programs::run_build(&format!("{TEST_LIBRARIES} --profile dev --no-run --package {core}"))?
    };
    cases.retain(|case| !case.matches(&SIMULATIONS));
    Ok(cases)
}

impl TestRun<'_> {
    /// Runs the end-to-end tests, and builds and runs the unit tests meanwhile.
    pub fn quick_tests(&mut self, is_optimized: bool) -> Result<StepResult> {
        self.left_out.push(LEFT_OUT.into());
        self.run_cases(build_e2e(is_optimized)?, || build_core(is_optimized))
    }
}
