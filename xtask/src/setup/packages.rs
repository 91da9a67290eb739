//! Packages of Debian and Ubuntu, through the system's apt.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};

use crate::process;

/// Dependencies that contain only data files.
const DATA_PACKAGES: [&str; 4] = ["ipxe-qemu", "qemu-system-data", "seabios", "tzdata"];

/// Returns a non-interactive `apt-get` command.
pub fn apt() -> Command {
    let mut command = Command::new("apt-get");
    command.env("DEBIAN_FRONTEND", "noninteractive");
    command
}

/// Fails unless this process can install packages.
pub fn check_access() -> Result<()> {
    ensure!(process::which("apt-get").is_some(), "there is no apt-get");
    ensure!(process::is_root(), "apt-get needs root");
    Ok(())
}

/// Refreshes apt's lists. One broken source makes apt fail, although the others are usable.
pub fn update() {
    if let Err(error) = process::run(apt().args(["-qq", "update"])) {
        println!("{error:#}; continuing with the lists that apt has");
    }
}

/// Installs packages, or fails with what to do.
pub fn ensure_packages(wanted: &[&str]) -> Result<()> {
    let names = wanted.join(" ");
    check_access().with_context(|| format!("install the Debian packages {names}"))?;
    println!("installing on the system: {names}");
    update();
    install(wanted)
}

/// Returns the version that apt would install.
pub fn candidate(package: &str) -> Result<String> {
    let policy = query(&["policy", package]).unwrap_or_default();
    let version = candidate_in(&policy).map(str::to_owned);
    version.with_context(|| format!("this distribution has no package {package}"))
}

fn candidate_in(policy: &str) -> Option<&str> {
    let mut lines = policy.lines();
    let version = lines.find_map(|line| line.trim().strip_prefix("Candidate: "))?;
    (version != "(none)").then_some(version)
}

/// Installs packages, and removes none: rustc-web would replace the user's rustc.
pub fn install(packages: &[&str]) -> Result<()> {
    process::run(
        apt()
            .args(["-qq", "install", "--yes", "--no-remove", "--no-upgrade"])
            .args(["--no-install-recommends", "-o", "Dpkg::Use-Pty=0"])
            .args(packages)
            .stdout(Stdio::null()),
    )
}

/// Installs the libraries and data that the programs of an unpacked package load.
pub fn install_libraries(package: &str) -> Result<()> {
    let all = dependencies(package)?;
    let mut wanted: Vec<_> = all.iter().map(String::as_str).collect();
    // JavaScript libraries are for pages that the tests do not open.
    let is_library = |name: &str| name.starts_with("lib") && !name.starts_with("libjs-");
    wanted.retain(|name| is_library(name) || DATA_PACKAGES.contains(name));
    install(&wanted)
}

/// Returns the packages that `package` depends on.
pub fn dependencies(package: &str) -> Result<Vec<String>> {
    let listed = query(&["depends", "--important", package]);
    let listed = listed.with_context(|| format!("apt does not know {package}"))?;
    let names = listed.lines().filter_map(|line| line.trim().strip_prefix("Depends: "));
    Ok(names.map(Into::into).collect())
}

fn query(arguments: &[&str]) -> Option<String> {
    // apt translates the names of its fields.
    process::answer(Command::new("apt-cache").env("LC_ALL", "C").args(arguments))
}

/// Unpacks packages, downloaded by this `apt-get`, into a folder of their own, which appears once it is complete.
pub fn unpack(mut apt: Command, packages: &[&str], folder: &Path) -> Result<()> {
    let partial = folder.with_extension("partial");
    for folder in [folder, &partial] {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
    }
    fs::create_dir_all(&partial)?;
    // The sandbox user of apt cannot write here, and saying so is all that apt does about it.
    process::run(
        apt.current_dir(&partial)
            .args(["-qq", "-o", "APT::Sandbox::User=root", "download"])
            .args(packages),
    )?;
    for archive in fs::read_dir(&partial)?.collect::<Vec<_>>() {
        let archive = archive?.path();
        process::run(Command::new("dpkg-deb").arg("--extract").args([&archive, &partial]))?;
        fs::remove_file(&archive)?;
    }
    fs::rename(&partial, folder).context("name the folder")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn virtual_and_unknown_packages_have_no_candidate() {
        let policy = "chromium:\n  Installed: (none)\n  Candidate: 156.0-1\n  Version table:";
        assert_eq!(candidate_in(policy), Some("156.0-1"));
        assert_eq!(candidate_in(&policy.replace("156.0-1", "(none)")), None);
        assert_eq!(candidate_in(""), None);
    }
}
