//! A package for Debian and what descends from it.

use std::{
    collections::BTreeSet,
    fs::{self, OpenOptions},
    io::Write as _,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use super::{Tree, VERSION, compress};
use crate::{architecture::Architecture, process};

/// What dpkg reads and runs. The fields that are written here are not in it yet.
const CONTROL: &str = "deploy/debian";

/// The libraries that the daemon may need, by the beginning of their names, with their packages.
const LIBRARIES: [(&str, &str); 4] = [
    ("ld-linux", "libc6"),
    ("libc.", "libc6"),
    ("libm.", "libc6"),
    ("libgcc_s.", "libgcc-s1"),
];

/// Packs the files. `revision` counts the packages of one version.
pub fn package(
    root: &Path,
    tree: &Tree,
    architecture: Architecture,
    maintainer: &str,
    revision: u32,
) -> Result<PathBuf> {
    let version = format!("{VERSION}-{revision}");
    let architecture = architecture.name();
    let changes = tree.place("usr/share/doc/heartprobe/changelog.Debian")?;
    let date = answer(Command::new("date").arg("--rfc-email"))?;
    fs::write(
        &changes,
        format!(
            "heartprobe ({version}) stable; urgency=medium\n\n  \
             * See changelog.gz.\n\n -- {maintainer}  {date}\n"
        ),
    )?;
    compress(&changes)?;

    let control = tree.folder.join("DEBIAN");
    process::run(
        Command::new("cp")
            .arg("-r")
            .args([&root.join(CONTROL), &control]),
    )?;
    let mut fields = OpenOptions::new()
        .append(true)
        .open(control.join("control"))?;
    writeln!(
        fields,
        "Version: {version}\nArchitecture: {architecture}\nMaintainer: {maintainer}\n\
         Depends: {}, systemd | systemd-sysusers",
        dependencies(&answer(
            Command::new("readelf")
                .env("LC_ALL", "C")
                .args(["--dynamic", "--version-info", "--wide"])
                .arg(tree.folder.join("usr/bin/heartprobe"))
        )?)?
    )?;
    let file = tree
        .output
        .join(format!("heartprobe_{version}_{architecture}.deb"));
    process::run(
        Command::new("dpkg-deb")
            .args(["--root-owner-group", "--build"])
            .args([&tree.folder, &file]),
    )?;
    Ok(file)
}

/// Returns the packages that a program needs, from what `readelf` prints. `dpkg-shlibdeps` knows only installed libraries, and so
/// none of another architecture.
fn dependencies(printed: &str) -> Result<String> {
    let after = |mark: &'static str| {
        printed
            .lines()
            .filter_map(move |line| Some(line.split_once(mark)?.1))
    };
    let versions = after("Name: GLIBC_").filter_map(|rest| rest.split(' ').next());
    let numbers = |version: &&str| -> Vec<u32> {
        let numbers = version.split('.');
        numbers.filter_map(|number| number.parse().ok()).collect()
    };
    let glibc = versions.max_by_key(numbers);
    let glibc = glibc.context("the daemon needs no version of glibc")?;
    let mut packages = BTreeSet::new();
    for library in after("Shared library: [") {
        let known = LIBRARIES.iter().find(|(name, _)| library.starts_with(name));
        let (_, package) = known.with_context(|| format!("no package is known for [{library}"))?;
        packages.insert(package.replace("libc6", &format!("libc6 (>= {glibc})")));
    }
    Ok(Vec::from_iter(packages).join(", "))
}

fn answer(command: &mut Command) -> Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    process::answer(command).with_context(|| format!("`{program}` fails"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn package_needs_the_newest_glibc_that_the_daemon_calls() {
        let printed = "0x1 (NEEDED)  Shared library: [libgcc_s.so.1]
            0x1 (NEEDED)  Shared library: [libm.so.6]
            0x1 (NEEDED)  Shared library: [libc.so.6]
            0x0010:   Name: GLIBC_2.34  Flags: none  Version: 9
            0x0020:   Name: GLIBC_2.9  Flags: none  Version: 3";
        assert_eq!(dependencies(printed).unwrap(), "libc6 (>= 2.34), libgcc-s1");
        assert!(dependencies(&printed.replace("libm.", "libssl.")).is_err());
    }
}
