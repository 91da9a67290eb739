//! Runs steps, times them, and reports which ones failed or were left out.

use std::{
    env,
    ffi::OsString,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

use anyhow::{Result, ensure};

use super::tally::Tally;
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
    pub left_out: Vec<String>,
    /// The tools that the setup could not install, each with the reason.
    pub not_installed: Vec<String>,
    /// The steps that failed, each with the reason.
    pub failed: Vec<String>,
    pub tally: Tally,
}

impl<'a> TestRun<'a> {
    pub fn new(root: &'a Path) -> Result<Self> {
        Ok(Self {
            root,
            ci: process::is_ci(),
            daemon: super::programs::daemon()?,
            started: Instant::now(),
            done: 0,
            left_out: Vec::new(),
            not_installed: Vec::new(),
            failed: Vec::new(),
            tally: Tally::default(),
        })
    }

    /// Runs a step, and returns whether it did not fail.
    pub fn step(
        &mut self,
        title: &str,
        what: impl FnOnce(&mut Self) -> Result<StepResult>,
    ) -> bool {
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
                println!("--- {title}: FAILED after {seconds:.1} s: {error:#}");
                self.failed.push(format!("{title} ({error:#})"));
                return false;
            }
        }
        true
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
        for step in &self.failed {
            println!("=== FAILED step: {step}");
        }
        if !self.tally.is_empty() {
            print!("{}", self.tally);
        }
    }

    /// For a step that cannot run here: nobody's fault on a developer's machine, a failure in CI.
    pub fn cannot(&self, reason: &str) -> Result<StepResult> {
        ensure!(!self.ci, "{reason}");
        Ok(StepResult::LeftOut(reason.to_owned()))
    }

    /// Cargo over the workspace. Every step must build with the features of `--workspace`, or else
    /// shared dependencies are built more than once.
    pub fn cargo(&self) -> Result<Command> {
        let mut command = process::cargo();
        command.current_dir(self.root);
        command.env("PATH", self.path()?);
        Ok(command)
    }

    /// Returns the search path with the unpacked programs.
    pub fn path(&self) -> Result<OsString> {
        let path = env::var_os("PATH").unwrap_or_default();
        let more = [setup::programs(self.root), "/usr/sbin".into(), "/sbin".into()];
        Ok(env::join_paths(env::split_paths(&path).chain(more))?)
    }
}
