//! Packages that are only unpacked, into `target/tools`. Installing them would start a service.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use super::{
    packages::{self, apt, unpack},
    program, programs,
};
use crate::process;

/// Runs a program in a mount namespace that has the package's files at `/usr/share`.
const LAUNCHER: &str = r#"#!/bin/sh
usr=$(dirname "$0")/../PACKAGE/usr
exec unshare --mount sh -c 'mount --bind "$0" /usr/share && exec "$@"' \
    "$usr/share" "$usr/bin/${0##*/}" "$@"
"#;

/// A package, and the programs that are wanted from it.
#[derive(PartialEq)]
pub struct Service {
    pub package: &'static str,
    pub programs: &'static [&'static str],
    pub min_version: &'static str,
    /// Whether the programs have the path of their data compiled in.
    pub reads_usr_share: bool,
}

impl Service {
    pub const fn new(package: &'static str, programs: &'static [&'static str]) -> Self {
        Self { package, programs, min_version: "0", reads_usr_share: false }
    }

    pub fn is_present(&self, root: &Path) -> bool {
        self.programs.iter().all(|name| program(root, name).is_some())
    }

    /// Puts the programs into the folder of unpacked programs.
    pub fn unpack(&self, root: &Path) -> Result<()> {
        let Self { package, min_version, .. } = *self;
        let version = packages::candidate(package)?;
        let comparison = ["--compare-versions", &version, "ge", min_version];
        process::answer(Command::new("dpkg").args(comparison))
            .with_context(|| format!("apt has {version}, and the tests need {min_version}"))?;
        packages::install_libraries(package)?;
        let unpacked = root.join("target/tools").join(package);
        unpack(apt(), &[package], &unpacked)?;
        fs::create_dir_all(programs(root))?;
        for name in self.programs {
            let places = ["usr/bin", "usr/sbin"].map(|folder| unpacked.join(folder).join(name));
            let source = places.into_iter().find(|file| file.is_file());
            let source = source.with_context(|| format!("{package} has no {name}"))?;
            let place = programs(root).join(name);
            if self.reads_usr_share {
                fs::write(&place, LAUNCHER.replace("PACKAGE", package))?;
                fs::set_permissions(place, fs::Permissions::from_mode(0o755))?;
            } else {
                fs::rename(source, place)?;
            }
        }
        Ok(())
    }
}

/// Returns the path of the emulator for arm64, which only the full tests need.
pub fn arm_emulator(root: &Path) -> Result<PathBuf> {
    let service = Service::new("qemu-system-arm", &["qemu-system-aarch64"]);
    if !service.is_present(root) {
        println!("unpacking {}, and installing its libraries", service.package);
        service.unpack(root)?;
    }
    program(root, service.programs[0]).context("there is no emulator for arm64")
}

/// Puts modules and firmware where an unpacked emulator looks, relative to its own folder. Their
/// package is not installed, because it conflicts with the `qemu-utils` of Debian's backports.
pub fn unpack_emulator_files(root: &Path) -> Result<()> {
    let tools = root.join("target/tools");
    let unpacked = tools.join("common");
    unpack(apt(), &["qemu-system-common"], &unpacked)?;
    let share = tools.join("share");
    if !share.exists() {
        symlink("/usr/share", share)?;
    }
    symlink("/usr/lib/ipxe", unpacked.join("usr/lib/ipxe"))?;
    fs::rename(unpacked.join("usr/lib"), tools.join("lib"))?;
    fs::remove_dir_all(&unpacked)?;
    Ok(())
}
