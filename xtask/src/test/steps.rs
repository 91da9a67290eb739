//! Runs steps, times them, and reports which ones were left out.

use std::{
    env,
    ffi::OsString,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

use anyhow::{Result, ensure};

use super::{case::TestCase, tally::Tally};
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
    /// The tools that the setup could not install, each with the reason.
    pub not_installed: Vec<String>,
    /// The tests of the build, as far as the command line names them.
    pub cases: Vec<TestCase>,
    pub tally: Tally,
}

impl<'a> TestRun<'a> {
    pub fn new(root: &'a Path) -> Result<Self> {
        Ok(Self {
            root,
            ci: process::is_ci(),
            // Beside this program. Asked now: once the workspace is built again, this program's path is that of a deleted file.
            daemon: env::current_exe()?.with_file_name("heartprobe"),
            started: Instant::now(),
            done: 0,
            left_out: Vec::new(),
            not_installed: Vec::new(),
            cases: Vec::new(),
            tally: Tally::default(),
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

    pub fn close(&self) {
        let seconds = self.started.elapsed().as_secs();
        println!("\n=== {} steps passed in {seconds} s", self.done);
        if !self.left_out.is_empty() {
            println!("=== left out: {}", self.left_out.join("; "));
        }
        for tool in &self.not_installed {
            println!("=== not installed: {tool}");
        }
        if !self.cases.is_empty() {
            print!("{}", self.tally);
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
        command.env("PATH", self.path()?);
        // Recording incremental state slows a cold build down.
        if env::var_os("CARGO_INCREMENTAL").is_none() {
            command.env("CARGO_INCREMENTAL", "0");
        }
        Ok(command)
    }

    /// Returns the search path with the unpacked programs.
    pub fn path(&self) -> Result<OsString> {
        let path = env::var_os("PATH").unwrap_or_default();
        let more = [
            setup::programs(self.root),
            "/usr/sbin".into(),
            "/sbin".into(),
        ];
        Ok(env::join_paths(env::split_paths(&path).chain(more))?)
    }
}
