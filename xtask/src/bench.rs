//! `cargo xtask bench`: builds the daemon and the bench for release, and runs the one on the other.

mod emulated;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use crate::{
    process::{self, cargo},
    setup,
};

/// Builds and measures; the bench itself is `tests/bench/`.
pub fn run(root: &Path, arguments: &[String]) -> Result<()> {
    let mut arguments = arguments.to_vec();
    if let Some(other) = take_value("--against", &mut arguments) {
        let other = if Path::new(&other).is_file() {
            fs::canonicalize(other)?
        } else {
            daemon_of(root, &other)?
        };
        if take("--emulated", &mut arguments) {
            return emulated::compare(root, &build(root)?, &other, &arguments);
        }
        let other = other.to_str().context("the repository's path is not UTF-8")?;
        arguments.extend(["--against".into(), other.into()]);
    }
    fleet(root, &arguments)
}

fn value_of<'a>(option: &str, arguments: &'a [String]) -> Option<&'a String> {
    let place = arguments.iter().position(|argument| argument == option)?;
    arguments.get(place + 1)
}

/// Removes an option with its value, and returns the value.
fn take_value(option: &str, arguments: &mut Vec<String>) -> Option<String> {
    let value = value_of(option, arguments)?.clone();
    let place = arguments.iter().position(|argument| argument == option)?;
    arguments.drain(place..place + 2);
    Some(value)
}

/// Removes an option that has no value, and returns whether it was there.
fn take(option: &str, arguments: &mut Vec<String>) -> bool {
    let place = arguments.iter().position(|argument| argument == option);
    place.map(|place| arguments.remove(place)).is_some()
}

/// Returns the daemon of another commit, built in a work tree that is gone afterwards. `target/against/` keeps it, and what it
/// was built of.
fn daemon_of(root: &Path, commit: &str) -> Result<PathBuf> {
    let git = |arguments: &[&str]| {
        let mut git = Command::new("git");
        git.current_dir(root).args(arguments);
        git
    };
    let peeled = format!("{commit}^{{commit}}");
    let id = process::answer(&mut git(&["rev-parse", "--verify", &peeled]));
    let id = id.with_context(|| format!("--against: {commit} is neither a file nor a commit"))?;
    let folder = root.join("target/against");
    let daemon = folder.join(&id);
    if daemon.is_file() {
        return Ok(daemon);
    }
    let tree = "target/against/tree";
    let remove = ["worktree", "remove", "--force", tree];
    // An interrupted run leaves it behind.
    process::answer(&mut git(&remove));
    process::run(&mut git(&["worktree", "add", "--detach", tree, &id]))?;
    let mut build = cargo();
    build.args(["build", "--release", "--bin", "heartprobe", "--target-dir"]);
    let built = process::run(build.arg(&folder).current_dir(root.join(tree)));
    process::run(&mut git(&remove))?;
    built?;
    fs::rename(folder.join("release/heartprobe"), &daemon)?;
    Ok(daemon)
}

/// Builds the daemon and the bench, and returns their folder.
fn build(root: &Path) -> Result<PathBuf> {
    let packages = ["-p", "heartprobe", "-p", "heartprobe-tests", "--bins"];
    process::run(cargo().current_dir(root).args(["build", "--release"]).args(packages))?;
    Ok(root.join("target/release"))
}

/// Whole daemons, fleets and peers.
fn fleet(root: &Path, arguments: &[String]) -> Result<()> {
    let built = build(root)?;
    let path = env::var_os("PATH").unwrap_or_default();
    let folders = env::split_paths(&path).chain([setup::programs(root), "/usr/sbin".into()]);
    let mut bench = Command::new(built.join("heartprobe-bench"));
    process::run(
        bench
            .env("HEARTPROBE_BIN", built.join("heartprobe"))
            .env("PATH", env::join_paths(folders)?)
            .args(arguments),
    )
}
