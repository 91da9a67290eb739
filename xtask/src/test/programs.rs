//! Finds the test programs of the workspace, and builds some of them.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::case::TestCase;
use crate::process::{self, TEST_LIBRARIES};

/// The arguments of cargo that build the product as the tests run it, and the end-to-end tests.
/// With those, cargo also builds the programs for the soak and the pictures.
pub const BUILD_E2E: &str = "build --profile test --workspace --locked \
                             --bin heartprobe --bin heartprobe-agent --test e2e";

/// Libraries that are optimized for the simulations and the monitors under test. Optimizing them a
/// second time, with their own tests, would take much longer than those tests do.
const UNOPTIMIZED_TESTS: [&str; 6] = [
    "heartprobe-actions",
    "heartprobe-cluster",
    "heartprobe-live",
    "heartprobe-pipeline",
    "heartprobe-verdicts",
    "probe-common",
];

/// A library, program or integration test that has tests.
pub struct TestProgram {
    pub package: String,
    pub name: String,
    is_library: bool,
    sources: PathBuf,
}

impl TestProgram {
    /// Lists all of them. Compiles nothing.
    pub fn all() -> Result<Vec<Self>> {
        let mut cargo = process::cargo();
        cargo.args(["metadata", "--no-deps", "--format-version", "1"]);
        let metadata = process::answer(&mut cargo).context("`cargo metadata` failed")?;
        let metadata: Value = serde_json::from_str(&metadata)?;
        let mut programs = Vec::new();
        for package in metadata["packages"].as_array().into_iter().flatten() {
            let targets = package["targets"].as_array().into_iter().flatten();
            for target in targets.filter(|target| target["test"] == true) {
                programs.push(Self {
                    package: text(package, "/name")?.into(),
                    name: text(target, "/name")?.into(),
                    is_library: target["kind"][0] == "lib",
                    sources: Path::new(text(target, "/src_path")?).with_file_name(""),
                });
            }
        }
        Ok(programs)
    }

    pub fn is_e2e(&self) -> bool {
        self.name == "e2e"
    }

    /// Returns whether the sources can have a test whose name contains one of `names`.
    pub fn may_have(&self, names: &[impl AsRef<str>]) -> Result<bool> {
        let mut declared = vec![self.name.clone()];
        add_declarations(&self.sources, &mut declared)
            .with_context(|| format!("read {}", self.sources.display()))?;
        Ok(names.iter().any(|name| may_match(name.as_ref(), &declared)))
    }
}

/// Builds these programs, and lists their tests.
pub fn build(programs: &[TestProgram]) -> Result<Vec<TestCase>> {
    let mut cases = Vec::new();
    for arguments in commands(programs) {
        cases.extend(run_build(&arguments)?);
    }
    cases.sort_by_cached_key(TestCase::to_string);
    Ok(cases)
}

/// Returns the arguments of each call of cargo that these programs need.
fn commands(programs: &[TestProgram]) -> Vec<String> {
    let mut commands = Vec::new();
    let mut libraries = Vec::new();
    let mut binaries = Vec::new();
    for program in programs {
        let package = program.package.as_str();
        if program.is_e2e() {
            commands.push(BUILD_E2E.to_owned());
        } else if !program.is_library {
            binaries.extend(["--bin", &program.name]);
        } else if UNOPTIMIZED_TESTS.contains(&package) {
            let level = format!("--config profile.test.package.{package}.opt-level=0");
            commands.push(format!("{TEST_LIBRARIES} --no-run --package {package} {level}"));
        } else {
            libraries.extend(["--package", package]);
        }
    }
    for (command, targets) in [(TEST_LIBRARIES, libraries), ("test --locked --workspace", binaries)]
    {
        if !targets.is_empty() {
            commands.push(format!("{command} --no-run {}", targets.join(" ")));
        }
    }
    commands
}

/// Runs cargo with these arguments, and lists the tests that it has built.
pub fn run_build(arguments: &str) -> Result<Vec<TestCase>> {
    let artifacts = process::build(process::cargo().args(arguments.split(' ')))?;
    let mut cases = Vec::new();
    for artifact in artifacts.iter().filter(|artifact| artifact.profile.test) {
        let program = artifact.executable.as_ref().context("cargo names no program for a test")?;
        let folder = artifact.manifest_path.with_file_name("");
        cases.extend(TestCase::list(&artifact.target.name, program, &folder)?);
    }
    Ok(cases)
}

fn text<'a>(message: &'a Value, field: &str) -> Result<&'a str> {
    let text = message.pointer(field).and_then(Value::as_str);
    text.with_context(|| format!("a message of cargo lacks {field}"))
}

fn add_declarations(folder: &Path, declared: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            add_declarations(&path, declared)?;
        } else if path.extension().is_some_and(|kind| kind == "rs") {
            declared.extend(declarations(&fs::read_to_string(path)?));
        }
    }
    Ok(())
}

/// Returns the modules of a source file, each as `name::`, and its tests.
fn declarations(source: &str) -> Vec<String> {
    let mut declared = Vec::new();
    let mut is_test = false;
    for line in source.lines().map(str::trim_start) {
        let name_after = |keyword| line.split_once(keyword)?.1.split([' ', ';', '(']).next();
        is_test |= line.starts_with("#[test") || line.starts_with("#[tokio::test");
        if line.starts_with("//") {
            continue;
        }
        if is_test && let Some(test) = name_after("fn ") {
            declared.push(test.to_owned());
            is_test = false;
        } else if let Some(module) = name_after("mod ") {
            declared.push(format!("{module}::"));
        }
    }
    declared
}

/// Returns whether each segment of `name` is part of a declaration.
fn may_match(name: &str, declared: &[String]) -> bool {
    let words = name.trim_start_matches(':').split(' ');
    let mut segments = words.flat_map(|word| word.split_inclusive("::"));
    segments.all(|segment| declared.iter().any(|known| known.contains(segment)))
}

/// Returns where a build leaves `heartprobe`: beside this program.
pub fn daemon() -> Result<PathBuf> {
    Ok(env::current_exe()?.with_file_name("heartprobe"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_of_a_test_name_selects_its_program_and_other_names_do_not() {
        let source = "pub mod loss;\nfn helper() {}\nmod tests {\n  #[tokio::test]\n  \
                      #[ignore]\n  async fn rack_dies() {}\n  fn other() {}\n}";
        let declared = [vec!["e2e".into()], declarations(source)].concat();
        let name = "e2e loss::tests::rack_dies";
        for end in 1..=name.len() {
            for part in (0..end).map(|start| &name[start..end]) {
                assert!(may_match(part, &declared), "{part}");
            }
        }
        for name in ["helper", "other", "dies::", "xtask loss::"] {
            assert!(!may_match(name, &declared), "{name}");
        }
    }

    #[test]
    fn name_of_this_test_selects_only_xtask() {
        let names = ["this_test_selects_only"];
        let mut programs = TestProgram::all().unwrap();
        programs.retain(|program| program.may_have(&names).unwrap());
        let selected: Vec<_> = programs.iter().map(|program| &program.name).collect();
        assert_eq!(selected, ["xtask"]);
    }
}
