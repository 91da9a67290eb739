//! `cargo xtask simulate`: the deterministic simulations of the prober and of clusters, and the state machines against what
//! follows from whole histories, for as long as you like.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};

use crate::process::{self, cargo};

/// The tests that simulate.
const TESTS: [&str; 15] = [
    "tests::contract::contract_holds_in_arbitrary_histories",
    "pager_tests::messy_weeks_at_full_size",
    "tests::faults::faults_are_named_at_full_size",
    "tests::faults::quiet_network_at_full_size",
    "tests::loss::time_to_a_loss_incident",
    "tests::loss::false_deaths_by_loss",
    "tests::loss::background_loss_opens_nothing_in_a_month",
    "tests::every_opinion_is_correct_in_long_runs",
    "simulation::tests::cluster_finds_every_death_and_reports_no_false_one",
    "tests::cluster_acts_on_dead_hosts_within_the_limits",
    "tests::gossip::gossip_finds_all_members_after_any_history",
    // Of these, each history is a case of proptest.
    "verdict::tests::verdict_follows_from_the_whole_history",
    "session::tests::session_follows_from_the_whole_history",
    "tests::verdict_of_any_cluster_follows_the_documented_rules",
    "selection::tests::no_history_exceeds_the_limits",
];

/// The packages in which the simulations spend their time.
const OPTIMISED: [&str; 13] = [
    "heartprobe-actions",
    "heartprobe-cluster",
    "heartprobe-fleet",
    "heartprobe-incidents",
    "heartprobe-live",
    "heartprobe-mesh",
    "heartprobe-mesh-agent",
    "heartprobe-prober",
    "heartprobe-rows",
    "heartprobe-time",
    "heartprobe-values",
    "heartprobe-verdicts",
    "probe-common",
];

/// How much is simulated.
#[derive(clap::Args)]
pub struct SimulateOptions {
    /// Small fleets and clusters in trouble, one for each seed
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    seeds: u64,
    /// The seed to begin with: a failure names its own
    #[arg(long, value_name = "SEED", default_value_t = 0)]
    first_seed: u64,
    /// Host-hours of large fleets that are mostly well
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    hours: u64,
    /// Random histories of pings, beats, votes and actions, of each
    #[arg(long, value_name = "N", default_value_t = 100_000)]
    histories: u32,
    /// Runs of each fault in a mesh of 10,000 hosts
    #[arg(long, value_name = "N", default_value_t = 20)]
    mesh_runs: u32,
    /// Hours of such a mesh without a fault
    #[arg(long, value_name = "N", default_value_t = 1)]
    mesh_hours: u32,
    /// Messy weeks of 1,000 hosts. Half as many have 10,000 hosts, and a tenth 100,000
    #[arg(long, value_name = "N", default_value_t = 20)]
    weeks: u32,
}

impl SimulateOptions {
    /// What `cargo xtask test --full` does: each simulation, with few cases.
    pub const SHORT: Self = Self {
        seeds: 50,
        first_seed: 0,
        hours: 20_000,
        histories: 2_000,
        mesh_runs: 1,
        mesh_hours: 1,
        weeks: 2,
    };
}

/// Builds the simulation and runs it.
pub fn run(root: &Path, options: &SimulateOptions) -> Result<()> {
    // A test that was moved or renamed would be left out silently.
    let listed = tests(root).arg("--list").stderr(Stdio::inherit()).output();
    let listed = listed.context("run cargo")?;
    ensure!(listed.status.success(), "the build failed");
    let listed = String::from_utf8_lossy(&listed.stdout);
    for test in TESTS {
        ensure!(
            listed.lines().any(|line| line == format!("{test}: test")),
            "there is no test {test}: correct its name in xtask/src/simulate.rs"
        );
    }
    let mut command = tests(root);
    command
        .arg("--nocapture")
        .env("HEARTPROBE_SEEDS", options.seeds.to_string())
        .env("HEARTPROBE_FIRST_SEED", options.first_seed.to_string())
        .env("HEARTPROBE_HOST_HOURS", options.hours.to_string())
        .env("HEARTPROBE_MESH_RUNS", options.mesh_runs.to_string())
        .env("HEARTPROBE_MESH_HOURS", options.mesh_hours.to_string())
        .env("HEARTPROBE_WEEKS", options.weeks.to_string())
        .env("PROPTEST_CASES", options.histories.to_string());
    process::run(&mut command)
}

/// Returns `cargo test` for the simulations: optimised, but with checks for overflow, and with the dependencies of every other test.
fn tests(root: &Path) -> Command {
    let optimised = OPTIMISED.map(|package| format!("profile.dev.package.{package}.opt-level=3"));
    let mut command = cargo();
    command
        .current_dir(root)
        .args(["test", "--quiet", "--workspace", "--locked", "--lib"])
        .args(optimised.iter().flat_map(|option| ["--config", option]))
        .args(["--", "--exact", "--include-ignored"])
        .args(TESTS);
    command
}

#[cfg(test)]
mod tests {
    /// Cargo only warns of a profile for a package that does not exist.
    #[test]
    fn optimised_packages_exist() {
        let lock = include_str!("../../Cargo.lock");
        for package in super::OPTIMISED {
            assert!(lock.contains(&format!("name = \"{package}\"")), "{package}");
        }
    }
}
