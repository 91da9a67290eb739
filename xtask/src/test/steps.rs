//! Runs steps, times them, and reports which ones were left out.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

use anyhow::{Result, ensure};

use crate::{process, setup};

/// What became of a step that did not fail.
pub enum StepResult {
    Done,
    /// Why it was left out.
    LeftOut(String),
}

/// One run of the tests.
pub struct TestRun<'a> {
    pub root: &'a Path,
    /// In CI, what cannot run is a failure.
    pub ci: bool,
    /// The daemon, as the build will leave it.
    pub daemon: PathBuf,
    started: Instant,
    done: usize,
    left_out: Vec<String>,
    /// Whether tests were skipped for lack of root.
    pub skipped: bool,
}

impl<'a> TestRun<'a> {
    pub fn new(root: &'a Path) -> Result<Self> {
        Ok(Self {
            root,
            ci: env::var_os("CI").is_some_and(|ci| ci == "true"),
            // Beside this program. Asked now: once the workspace is built again, this program's path is that of a deleted file.
            daemon: env::current_exe()?.with_file_name("heartprobe"),
            started: Instant::now(),
            done: 0,
            left_out: Vec::new(),
            skipped: false,
        })
    }

    pub fn step(
        &mut self,
        title: &str,
        what: impl FnOnce(&mut Self) -> Result<StepResult>,
    ) -> Result<()> {
        println!("\n=== {title}");
        let started = Instant::now();
        let outcome = what(self);
        let seconds = started.elapsed().as_secs_f32();
        match outcome {
            Ok(StepResult::Done) => {
                println!("--- {title}: ok, {seconds:.1} s");
                self.done += 1;
            }
            Ok(StepResult::LeftOut(reason)) => {
                println!("--- {title}: LEFT OUT: {reason}");
                self.left_out.push(format!("{title} ({reason})"));
            }
            Err(error) => {
                println!("--- {title}: FAILED after {seconds:.1} s");
                return Err(error.context(format!("{title} failed")));
            }
        }
        Ok(())
    }

    /// Adds the results of steps that ran in another thread.
    pub fn include(&mut self, other: TestRun<'_>) {
        self.done += other.done;
        self.left_out.extend(other.left_out);
    }

    pub fn close(&self) {
        let seconds = self.started.elapsed().as_secs();
        println!("\n=== {} steps passed in {seconds} s", self.done);
        if !self.left_out.is_empty() {
            println!("=== left out: {}", self.left_out.join("; "));
        }
        if self.skipped {
            println!(
                "=== SKIPPED: all tests that need root, which are most end-to-end tests and those of the eBPF programs. \
                 The summaries above count them. Run as root to include them."
            );
        }
    }

    /// For a step that cannot run here: nobody's fault on a developer's machine, a failure in CI.
    pub fn cannot(&self, reason: &str) -> Result<StepResult> {
        ensure!(!self.ci, "{reason}");
        Ok(StepResult::LeftOut(reason.to_owned()))
    }

    /// Cargo over the workspace. Every step builds with the same packages selected, or else the features of shared dependencies
    /// would differ and everything be built more than once.
    pub fn cargo(&self) -> Result<Command> {
        let mut command = process::cargo();
        command.current_dir(self.root);
        let path = env::var_os("PATH").unwrap_or_default();
        let folders = env::split_paths(&path).chain([setup::programs(self.root)]);
        command.env("PATH", env::join_paths(folders)?);
        Ok(command)
    }
}
