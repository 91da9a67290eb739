//! The packages for Debian and Ubuntu. cargo-deb builds them from `[package.metadata.deb]` in each program's `Cargo.toml`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};

use super::{VERSION, files::compress, tools::CARGO_DEB, tree::Tree};
use crate::{architecture::Architecture, process};

/// Packs the files. `revision` counts the packages of one version.
pub fn package(
    root: &Path,
    tree: &Tree,
    architecture: Architecture,
    maintainer: &str,
    revision: u32,
) -> Result<PathBuf> {
    let name = tree.product.name();
    let version = format!("{VERSION}-{revision}");
    let changes = tree.document("changelog.Debian")?;
    let date = process::answer(Command::new("date").arg("--rfc-email")).context("`date` fails")?;
    fs::write(
        &changes,
        format!(
            "{name} ({version}) stable; urgency=medium\n\n  \
             * See changelog.gz.\n\n -- {maintainer}  {date}\n"
        ),
    )?;
    compress(&changes)?;
    tree.make_readable()?;

    let file = tree.product.debian_package(architecture, revision);
    let file = tree.folder.with_file_name(file);
    let mut pack = CARGO_DEB.command(root)?;
    // For another architecture, `dpkg-shlibdeps` asks for the builder's version of glibc, which would lock out Ubuntu 22.04.
    if architecture != Architecture::native()? {
        let mut read = Command::new("readelf");
        read.args(["--version-info", "--wide"]).arg(tree.folder.join("usr/bin").join(name));
        if runs_with_glibc_2_34(&process::answer(&mut read).context("`readelf` fails")?) {
            pack.args(["--variant", "cross"]);
        }
    }
    process::run(
        pack
            // Its warnings are about the tree: that cargo has not built it, and that it has the copyright file, too.
            .arg("--quiet")
            .args(["--no-build", "--no-strip", "--locked", "--package", name])
            .args(["--deb-version", &version, "--maintainer", maintainer])
            .args(["--target", &architecture.target(), "--output"])
            .arg(&file),
    )?;
    let mut read = Command::new("dpkg-deb");
    let depends = process::answer(read.arg("--field").arg(&file).arg("Depends"));
    check_dependencies(&depends.context("`dpkg-deb` cannot read the package")?)?;
    Ok(file)
}

/// Returns whether a program needs no newer symbols, from what `readelf` prints.
fn runs_with_glibc_2_34(printed: &str) -> bool {
    printed.split("GLIBC_2.").skip(1).all(|rest| {
        let minor = rest.split(|c: char| !c.is_ascii_digit()).next();
        minor.is_some_and(|minor| minor.parse().is_ok_and(|minor: u32| minor <= 34))
    })
}

/// Fails unless the package asks for a version of glibc. cargo-deb goes on if `dpkg-shlibdeps` finds none.
fn check_dependencies(depends: &str) -> Result<()> {
    ensure!(
        depends.split(", ").any(|name| name.starts_with("libc6 (>=") || name.starts_with("libc6:")),
        "the package depends on {depends:?}, and on no version of libc6: run `dpkg-shlibdeps` on the program to see why"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_symbol_decides_the_version_of_glibc() {
        let printed =
            "Name: GLIBC_2.34  Flags: none\nName: GLIBC_2.9  Flags: none\nName: GLIBC_2.2.5";
        assert!(runs_with_glibc_2_34(printed));
        assert!(!runs_with_glibc_2_34(&printed.replace("2.9", "2.39")));
    }

    #[test]
    fn package_needs_a_version_of_glibc() {
        check_dependencies("libc6 (>= 2.34), systemd | systemd-sysusers").unwrap();
        check_dependencies("libc6:arm64 (>= 2.39)").unwrap();
        for depends in ["systemd | systemd-sysusers", "libc6-arm64-cross (>= 2.34)"] {
            assert!(check_dependencies(depends).is_err(), "{depends}");
        }
    }
}
