//! Checks that the tests compile each dependency once.
//!
//! Cargo unifies features only among the packages that one command selects. If a dependency has other features in another
//! selection, it is compiled again, and so is everything that depends on it.

use std::{collections::BTreeSet, path::Path};

use anyhow::{Context as _, Result, ensure};

use super::quick::E2E_SELECTION;
use crate::process;

/// The selection with which the tests are built.
const TESTS: &str = "--workspace --edges normal,build,dev";

/// The selections whose builds the tests reuse, each with the remedy for a difference.
const OTHERS: [(&str, &str); 3] = [
    (
        "--edges normal,build",
        "`cargo run -- demo` builds with other features than the tests: adjust the dependencies of probe-user/Cargo.toml",
    ),
    (
        "--package xtask --edges normal,build",
        "`cargo xtask` itself is built with other features than the tests: adjust the dependencies of xtask/Cargo.toml",
    ),
    (
        "--edges normal,build,dev",
        "plain `cargo test` builds with other features than `cargo xtask test`: adjust the dev-dependencies of probe-user/Cargo.toml",
    ),
];

/// Fails if a selection has a dependency with other features than the tests. Compiles nothing.
pub fn check(root: &Path) -> Result<()> {
    let tests = tree(root, TESTS)?;
    for (selection, remedy) in OTHERS {
        let differences = differences(&tree(root, selection)?, &tests);
        ensure!(differences.is_empty(), "{remedy}\n{}", differences.join("\n"));
    }
    let demo = tree(root, "--edges normal,build")?;
    let quick = tree(root, &format!("{E2E_SELECTION} --edges normal,build,dev"))?;
    let demo = packages(&demo);
    let mut quick = packages(&quick);
    quick.retain(|(package, _)| demo.iter().any(|(name, _)| name == package));
    ensure!(
        quick.is_subset(&demo),
        "`cargo xtask test --quick` builds with other features than the demo: adjust tests/Cargo.toml\n{:?}",
        quick.difference(&demo).collect::<Vec<_>>()
    );
    let single = tree(root, "--package xtask --edges normal,build,dev")?;
    let single = packages(&single);
    let tests = packages(&tests);
    ensure!(
        single.is_subset(&tests),
        "`cargo xtask test NAME` builds with other features than the workspace: adjust the dev-dependencies of xtask/Cargo.toml\n{:?}",
        single.difference(&tests)
    );
    Ok(())
}

/// Returns a line for each package of a selection: `NAME VERSION [FEATURES]`.
fn tree(root: &Path, selection: &str) -> Result<String> {
    let mut tree = process::cargo();
    tree.current_dir(root)
        .args(["tree", "--locked", "--prefix", "none"])
        .args(["--format", "{p} [{f}]"])
        .args(selection.split(' '));
    process::answer(&mut tree).with_context(|| format!("`cargo tree --locked {selection}` failed"))
}

/// Describes each dependency in `other` whose features differ from those in `tests`.
fn differences(other: &str, tests: &str) -> Vec<String> {
    let other = dependencies(other);
    let tests = dependencies(tests);
    let describe = |&(package, features): &(&str, &str)| {
        let wanted = tests.iter().find(|(name, _)| *name == package);
        let wanted = wanted.map_or("", |(_, features)| features);
        format!("  {package} has [{features}], and in the tests [{wanted}]")
    };
    other.difference(&tests).map(describe).collect()
}

/// Returns the packages and their features, without those of the workspace, which are printed with their path.
fn dependencies(tree: &str) -> BTreeSet<(&str, &str)> {
    let mut external = packages(tree);
    external.retain(|(package, _)| !package.contains(" (/"));
    external
}

fn packages(tree: &str) -> BTreeSet<(&str, &str)> {
    tree.lines().filter_map(|line| line.split_once(']')?.0.split_once(" [")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_dependencies_with_other_features_are_reported() {
        let tests = "net v0.2.0 (/src/net) [testing]\nserde v1.0.0 [alloc,std]\nitoa v1.0.0 []\n";
        let other = "net v0.2.0 (/src/net) []\nserde v1.0.0 [std]\nitoa v1.0.0 [] (*)\n";
        assert_eq!(
            differences(other, tests),
            ["  serde v1.0.0 has [std], and in the tests [alloc,std]"]
        );
    }
}
