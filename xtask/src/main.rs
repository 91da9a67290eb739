//! heartprobe's own commands: `cargo xtask setup | build-ebpf | test | simulate | soak | fuzz | kernels | bench | dashboards |
//! package | pictures`.
#![deny(unsafe_code)]

mod apt;
mod architecture;
mod bench;
mod dashboards;
#[path = "../../probe-ebpf/digest.rs"]
mod digest;
mod ebpf;
mod fuzz;
mod kernels;
mod npm;
mod package;
mod pictures;
mod process;
mod python;
mod rules;
mod setup;
mod simulate;
mod soak;
mod test;
mod toolchain;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, Result};
use clap::Parser;

/// heartprobe's own build, test and bench commands.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum XtaskCommand {
    /// Installs the tools for the tests, for building the eBPF programs and for booting other kernels
    Setup,
    /// Builds the eBPF programs and refreshes the committed object and its digest
    BuildEbpf {
        /// Write the object here and leave the committed one alone
        #[arg(long, value_name = "PATH")]
        output: Option<PathBuf>,
    },
    /// Measures what heartprobe costs, beside similar tools, and prints tables (needs root; about an hour)
    Bench {
        /// --quick: shorter, and without the million; --targets N[,N...]: numbers of targets;
        /// --only PART[,PART...]: these parts (--only alone lists them); --plot FILE.svg: draw the rates;
        /// --against COMMIT or PROGRAM: compare with that build instead (with --quick in five minutes), and with
        /// --emulated in an emulator that counts instructions;
        /// --alone: the part production without Prometheus and the browser;
        /// --reliability: count false alarms under faults instead, beside similar tools (twelve minutes)
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "OPTION")]
        options: Vec<String>,
    },
    /// Runs the tests that depend on the kernel, on Debian's kernels in an emulator
    Kernels(kernels::KernelOptions),
    /// Updates Grafana's dashboards and alert rules, after a change of either, or of Prometheus' rules
    Dashboards {
        /// Change nothing, and fail if they are not current
        #[arg(long)]
        check: bool,
    },
    /// Builds Debian packages, static programs and tarballs for amd64 and arm64, the container image and the Helm chart
    Package(package::PackageOptions),
    /// Draws the pictures of the documentation from real runs (needs root; some five minutes)
    Pictures,
    /// Simulates monitors with their fleets in virtual time, and compares every verdict with the truth
    Simulate(simulate::SimulateOptions),
    /// Runs the real monitor while its hosts die and all around it fails, and checks every verdict (needs root)
    Soak(soak::SoakOptions),
    /// Looks for bytes that a parser cannot cope with, by cargo-fuzz
    Fuzz(fuzz::FuzzOptions),
    /// Runs the unit tests and the end-to-end tests, most of which need root
    Test(test::TestOptions),
}

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // One line, whatever RUST_BACKTRACE says: a test that fails is not a bug of this program.
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<()> {
    let root = root()?;
    match XtaskCommand::parse() {
        XtaskCommand::Setup => setup::run(&root, &[setup::TESTS, setup::EBPF, setup::KERNELS]),
        XtaskCommand::BuildEbpf { output: None } => ebpf::refresh(&root),
        XtaskCommand::BuildEbpf { output: Some(path) } => ebpf::build(&root, &path),
        XtaskCommand::Bench { options } => {
            setup::run(&root, &[setup::BENCH])?;
            bench::run(&root, &options)
        }
        XtaskCommand::Kernels(options) => kernels::run(&root, &options),
        XtaskCommand::Dashboards { check: false } => dashboards::write(&root),
        XtaskCommand::Dashboards { check: true } => {
            if let Some(reason) = dashboards::check(&root)? {
                println!("types not checked: {reason}");
            }
            Ok(())
        }
        XtaskCommand::Package(options) => package::run(&root, &options).map(drop),
        XtaskCommand::Pictures => {
            setup::run(&root, &[setup::TESTS])?;
            pictures::run(&root)
        }
        XtaskCommand::Simulate(options) => simulate::run(&root, &options),
        XtaskCommand::Soak(options) => soak::run(&root, &options),
        XtaskCommand::Fuzz(options) => fuzz::run(&root, &options),
        XtaskCommand::Test(options) => test::run(&root, &options),
    }
}

/// Returns the top of the repository.
fn root() -> Result<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent();
    Ok(root.context("xtask stands in no repository")?.to_owned())
}
