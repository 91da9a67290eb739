//! `cargo xtask simulate`: the deterministic simulations of whole monitors and of their parts, for
//! as many seeds as asked.

use std::{
    path::{self, Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};

use crate::process::{self, TEST_LIBRARIES, cargo};

/// The simulation of whole monitors.
const WORLD: &str = "tests::promises_hold_in_random_worlds";

/// It prints the timeline of every seed, so its output is shown only if it fails.
const CONTRACT: &str = "tests::contract::contract_holds_in_arbitrary_histories";

/// The simulations of single parts.
const PARTS: [&str; 14] = [
    CONTRACT,
    "pager_tests::messy_weeks_at_full_size",
    "tests::faults::faults_are_named_at_full_size",
    "tests::faults::quiet_network_at_full_size",
    "tests::loss::time_to_a_loss_incident",
    "tests::loss::false_deaths_by_loss",
    "tests::loss::background_loss_opens_nothing_in_a_month",
    "tests::every_opinion_is_correct_in_long_runs",
    "simulation::tests::cluster_finds_every_death_and_reports_no_false_one",
    "tests::gossip::gossip_finds_all_members_after_any_history",
    // Of these, each history is a case of proptest.
    "verdict::tests::verdict_follows_from_the_whole_history",
    "session::tests::session_follows_from_the_whole_history",
    "tests::verdict_of_any_cluster_follows_the_documented_rules",
    "decision::selection::tests::no_history_exceeds_the_limits",
];

/// The crates that have them.
const CRATES: [&str; 6] = ["actions", "cluster", "incidents", "mesh", "prober", "verdicts"];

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
    /// Days of such a mesh without a fault, for the monitor's evaluation alone
    #[arg(long, value_name = "N", default_value_t = 30)]
    mesh_days: u32,
    /// Messy weeks of 1,000 hosts. Half as many have 10,000 hosts, and a tenth 100,000
    #[arg(long, value_name = "N", default_value_t = 20)]
    weeks: u32,
    #[command(flatten)]
    world: WorldOptions,
}

/// See `docs/internals/simulator.md`.
#[derive(clap::Args)]
#[command(next_help_heading = "Whole monitors")]
struct WorldOptions {
    /// Simulate whole monitors, in place of their single parts
    #[arg(long)]
    world: bool,
    /// Skip the seeds with fewer monitors
    #[arg(long, value_name = "N", default_value_t = 1, requires = "world")]
    min_monitors: u8,
    /// Skip the seeds with more monitors
    #[arg(long, value_name = "N", default_value_t = 5, requires = "world")]
    max_monitors: u8,
    /// Skip the seeds that lack one of these faults, such as kill,no-route
    #[arg(long, value_name = "FAULTS", requires = "world")]
    faults: Option<String>,
    /// How many failures are shrunk; 0 prints all of them in full
    #[arg(long, value_name = "N", default_value_t = 1, requires = "world")]
    shrink: u32,
    /// Play this timeline in place of seeds, and print the monitors' logs
    #[arg(long, value_name = "FILE", requires = "world")]
    timeline: Option<PathBuf>,
}

impl WorldOptions {
    fn pass_to(&self, command: &mut Command) -> Result<()> {
        command
            .env("HEARTPROBE_MIN_MONITORS", self.min_monitors.to_string())
            .env("HEARTPROBE_MAX_MONITORS", self.max_monitors.to_string())
            .env("HEARTPROBE_FAULTS", self.faults.as_deref().unwrap_or(""))
            .env("HEARTPROBE_SHRINK", self.shrink.to_string());
        if let Some(file) = &self.timeline {
            ensure!(file.is_file(), "there is no file {}", file.display());
            command.env("HEARTPROBE_TIMELINE", path::absolute(file)?).env("HEARTPROBE_LOG", "1");
        }
        Ok(())
    }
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
        mesh_days: 1,
        weeks: 2,
        world: WorldOptions {
            world: false,
            min_monitors: 1,
            max_monitors: 5,
            faults: None,
            shrink: 1,
            timeline: None,
        },
    };
}

/// Builds the simulation and runs it.
pub fn run(root: &Path, options: &SimulateOptions) -> Result<()> {
    let names: &[&str] = if options.world.world { &[WORLD] } else { &PARTS };
    // A test that was moved or renamed would be left out silently.
    let listed = tests(root, names).arg("--list").stderr(Stdio::inherit()).output();
    let listed = listed.context("run cargo")?;
    ensure!(listed.status.success(), "the build failed");
    let listed = String::from_utf8_lossy(&listed.stdout);
    for test in names {
        ensure!(
            listed.lines().any(|line| line == format!("{test}: test")),
            "there is no test {test}: correct its name in xtask/src/simulate.rs"
        );
    }
    if names.contains(&CONTRACT) {
        run_tests(&mut tests(root, &[CONTRACT]), options)?;
    }
    // The others print their figures.
    let mut others = tests(root, names);
    run_tests(others.args(["--nocapture", "--skip", CONTRACT]), options)
}

fn run_tests(command: &mut Command, options: &SimulateOptions) -> Result<()> {
    command
        .env("HEARTPROBE_SEEDS", options.seeds.to_string())
        .env("HEARTPROBE_FIRST_SEED", options.first_seed.to_string())
        .env("HEARTPROBE_HOST_HOURS", options.hours.to_string())
        .env("HEARTPROBE_MESH_RUNS", options.mesh_runs.to_string())
        .env("HEARTPROBE_MESH_HOURS", options.mesh_hours.to_string())
        .env("HEARTPROBE_MESH_DAYS", options.mesh_days.to_string())
        .env("HEARTPROBE_WEEKS", options.weeks.to_string())
        .env("PROPTEST_CASES", options.histories.to_string());
    options.world.pass_to(command)?;
    process::run(command)
}

/// Returns `cargo test` for the simulations. The test profile optimizes what they spend time in.
fn tests(root: &Path, names: &[&str]) -> Command {
    let crates: &[&str] = if names == [WORLD] { &["world"] } else { &CRATES };
    let mut command = cargo();
    command
        .current_dir(root)
        .args(TEST_LIBRARIES.split(' '))
        .args(crates.iter().map(|name| format!("--package=heartprobe-{name}")))
        .args(["--quiet", "--", "--exact", "--include-ignored"])
        .args(names);
    command
}
