//! `cargo xtask fuzz`: looks for bytes that a parser cannot cope with, and for frames that an eBPF program judges in another way
//! than the sockets do.

use std::{
    fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};

use crate::{process, setup};

/// What is fuzzed, and for how long.
#[derive(clap::Args)]
pub struct FuzzOptions {
    /// The parsers, by the names of the files in fuzz/fuzz_targets, or `programs` for the eBPF programs, which need root; all of
    /// them if none is given
    #[arg(value_name = "PARSER")]
    parsers: Vec<String>,
    /// How long to fuzz each parser
    #[arg(long, value_name = "N", default_value_t = 60)]
    seconds: u32,
}

/// The name of all eBPF programs together.
const PROGRAMS: &str = "programs";

/// Random frames for each program in one run of the tests.
const FRAMES: u32 = 200_000;

/// Fuzzes one parser after the other. New samples go to `fuzz/corpus`, where git ignores them until they get a name, and what
/// fails to `fuzz/artifacts`.
pub fn run(root: &Path, options: &FuzzOptions) -> Result<()> {
    let mut parsers = options.parsers.clone();
    if parsers.is_empty() {
        parsers = all(&root.join("fuzz/fuzz_targets")).context("cannot list the parsers")?;
        parsers.push(PROGRAMS.to_owned());
    }
    for parser in parsers {
        println!("{parser}:");
        if parser == PROGRAMS {
            fuzz_programs(root, Duration::from_secs(options.seconds.into()))?;
            continue;
        }
        process::run(
            Command::new(setup::CARGO_FUZZ.ensure(root)?)
                .current_dir(root)
                // Sanitizers need a nightly compiler, and find errors of unsafe code, which the parsers do not have.
                .args(["fuzz", "run", "--sanitizer", "none", &parser, "--"])
                .args(["-timeout=10", "-print_final_stats=1"])
                .arg(format!("-max_total_time={}", options.seconds)),
        )?;
    }
    Ok(())
}

/// Runs the tests with random frames repeatedly, each time with other frames.
fn fuzz_programs(root: &Path, longest: Duration) -> Result<()> {
    let begin = Instant::now();
    while begin.elapsed() < longest {
        process::run(
            process::cargo()
                .current_dir(root)
                .args(process::TEST_LIBRARIES.split(' '))
                .args(["--quiet", "--package", "heartprobe-kernel"])
                .args(["tests::random_frames", "--", "--ignored"])
                .env("HEARTPROBE_FRAMES", FRAMES.to_string()),
        )?;
    }
    Ok(())
}

fn all(folder: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for file in fs::read_dir(folder)? {
        let path = file?.path();
        names.extend(path.file_stem().map(|name| name.to_string_lossy().into_owned()));
    }
    names.sort();
    Ok(names)
}
