//! The steps that read the sources and run no test.

use std::{fs, process::Command, time::Duration};

use anyhow::{Result, ensure};

use super::steps::{StepResult, TestRun};
use crate::{
    dashboards, digest, ebpf, npm, process,
    python::{MKDOCS, MYPY, PythonTool, RUFF},
    setup::{self, CARGO_DENY},
};

/// The linter of JavaScript, and what `eslint.config.mjs` loads.
const ESLINT: [&str; 3] = ["eslint@10.17.0", "@eslint/js@10.0.1", "globals@17.16.0"];

/// The type checker of JavaScript.
const TYPESCRIPT: [&str; 1] = ["typescript@7.1.2"];

/// How long fetching the list of known vulnerabilities may take.
const FETCH_LIMIT: Duration = Duration::from_secs(20);

impl TestRun<'_> {
    pub fn formatting(&mut self) -> Result<StepResult> {
        process::run(self.cargo()?.args(["fmt", "--all", "--check"]))?;
        process::run(
            self.cargo()?.args(["fmt", "--check", "--manifest-path"]).arg("probe-ebpf/Cargo.toml"),
        )?;
        Ok(StepResult::Done)
    }

    pub fn dashboards(&mut self) -> Result<StepResult> {
        Ok(match dashboards::check(self.root)? {
            None => StepResult::Done,
            // Not a failure even in CI: the tests of this program check the dashboards, too.
            Some(reason) => StepResult::LeftOut(reason.to_owned()),
        })
    }

    /// Builds the manual's site, which fails on a broken link.
    pub fn manual(&mut self) -> Result<StepResult> {
        self.python_tool(&MKDOCS, &["build"])
    }

    pub fn ruff(&mut self) -> Result<StepResult> {
        self.python_tool(&RUFF, &["check", "format --check"])
    }

    pub fn python_types(&mut self) -> Result<StepResult> {
        self.python_tool(&MYPY, &["--strict --cache-dir target/mypy xtask"])
    }

    /// Installs a tool if it is missing, and runs it once for each line of arguments.
    fn python_tool(&self, tool: &PythonTool, lines: &[&str]) -> Result<StepResult> {
        let programs = setup::programs(self.root);
        if !tool.is_installed(&programs) {
            if process::which("pip3").is_none() {
                return self.cannot("no pip");
            }
            tool.install(self.root, &programs)?;
        }
        for line in lines {
            let mut command = Command::new(programs.join(tool.name));
            process::run(command.current_dir(self.root).args(line.split(' ')))?;
        }
        Ok(StepResult::Done)
    }

    pub fn eslint(&mut self) -> Result<StepResult> {
        if process::which("npm").is_none() {
            return self.cannot("no Node");
        }
        let folder = npm::install(self.root, "eslint", &ESLINT)?;
        let mut eslint = Command::new(folder.join("node_modules/.bin/eslint"));
        process::run(eslint.current_dir(self.root).args(["--max-warnings", "0"]))?;
        Ok(StepResult::Done)
    }

    /// Checks all modules but the older ones, which `jsconfig.json` excludes.
    pub fn javascript_types(&mut self) -> Result<StepResult> {
        if process::which("npm").is_none() {
            return self.cannot("no Node");
        }
        let folder = npm::install(self.root, "typescript", &TYPESCRIPT)?;
        let output = Command::new(folder.join("node_modules/.bin/tsc"))
            .current_dir(self.root)
            .args(["--project", "jsconfig.json", "--pretty", "false"])
            .output()?;
        let report = String::from_utf8_lossy(&output.stdout);
        ensure!(
            output.status.success() || !report.is_empty(),
            "tsc failed: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        let mut config: serde_json::Value =
            serde_json::from_slice(&fs::read(self.root.join("jsconfig.json"))?)?;
        let excluded: Vec<String> = serde_json::from_value(config["exclude"].take())?;
        // tsc also checks an excluded module if another imports it. Indented lines are details.
        let errors = report.lines().filter(|line| {
            !line.starts_with(' ') && !excluded.iter().any(|file| line.starts_with(file))
        });
        let errors: Vec<_> = errors.collect();
        ensure!(errors.is_empty(), "{}", errors.join("\n"));
        Ok(StepResult::Done)
    }

    /// The object is what users get, so it must be that of these sources.
    pub fn committed_object(&mut self) -> Result<StepResult> {
        let sources = digest::of_sources(self.root)?;
        ensure!(
            digest::committed(self.root)? == Some(sources),
            "the committed eBPF object was built from other sources: run cargo xtask build-ebpf"
        );
        Ok(StepResult::Done)
    }

    pub fn fresh_object(&mut self) -> Result<StepResult> {
        if !ebpf::can_build(self.root) {
            return self.cannot("no toolchain for BPF");
        }
        let fresh = self.root.join("target/ebpf/fresh.bpf.o");
        ebpf::build(self.root, &fresh)?;
        if fs::read(&fresh)? == fs::read(self.root.join(digest::OBJECT))? {
            return Ok(StepResult::Done);
        }
        ensure!(
            !ebpf::has_compiler_of_committed_object(self.root)?,
            "the same compiler built another object than the committed one: run cargo xtask build-ebpf"
        );
        // Users get the committed object, so it is the one to test.
        let reason =
            "this is not the compiler of the committed object, so the two cannot be compared";
        Ok(StepResult::LeftOut(reason.to_owned()))
    }

    pub fn clippy(&mut self) -> Result<StepResult> {
        process::run(
            self.cargo()?
                .args(["clippy", "--workspace", "--all-targets", "--locked"])
                .args(["--", "-D", "warnings"]),
        )?;
        Ok(StepResult::Done)
    }

    pub fn clippy_ebpf(&mut self) -> Result<StepResult> {
        if !ebpf::can_build(self.root) {
            return self.cannot("no toolchain for BPF");
        }
        if !ebpf::clippy(self.root)? {
            return Ok(StepResult::LeftOut("that toolchain has no clippy".to_owned()));
        }
        Ok(StepResult::Done)
    }

    pub fn dependencies(&mut self) -> Result<StepResult> {
        let Some(deny) = CARGO_DENY.find(self.root) else {
            return self.cannot("no cargo-deny");
        };
        for manifest in ["Cargo.toml", "probe-ebpf/Cargo.toml"] {
            process::run(
                Command::new(&deny)
                    .current_dir(self.root)
                    .args(["--log-level", "error", "--manifest-path", manifest])
                    .args(["check", "bans", "licenses", "sources"]),
            )?;
        }
        // No other step notices when the lock file of the fuzz targets is out of date.
        process::run(
            self.cargo()?
                .args(["tree", "--locked", "--depth", "0", "--manifest-path"])
                .arg("fuzz/Cargo.toml"),
        )?;
        Ok(StepResult::Done)
    }

    pub fn vulnerabilities(&mut self) -> Result<StepResult> {
        let Some(deny) = CARGO_DENY.find(self.root) else {
            return self.cannot("no cargo-deny");
        };
        let mut fetch = Command::new(&deny);
        fetch.current_dir(self.root);
        fetch.args(["--log-level", "off", "fetch", "db"]);
        // Not a failure even in CI: a network that does not reach the database says nothing about the code.
        if process::run_within(&mut fetch, FETCH_LIMIT).is_err() {
            let reason = "the advisory database cannot be fetched here";
            return Ok(StepResult::LeftOut(reason.to_owned()));
        }
        let mut check = Command::new(&deny);
        check.current_dir(self.root);
        process::run(check.args(["--offline", "check", "advisories"]))?;
        Ok(StepResult::Done)
    }
}
