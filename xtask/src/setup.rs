//! Installs the tools that a command needs, after announcing them.
//!
//! A tool that cannot be installed is reported, and the tests that need it are skipped. Only in CI
//! is that a failure.

mod cargo;
mod needs;
mod packages;
mod postgres;
mod service;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};

use self::{cargo::CargoTool, service::Service};
pub use self::{
    needs::*,
    packages::{apt, ensure_packages, unpack},
    service::arm_emulator,
};
use crate::{npm, process, python::PythonTool, toolchain::Toolchain};

/// Debian's compiler with the sources of its `core`: for where rustup has no nightly with rust-src.
const EBPF_PACKAGES: [&str; 5] =
    ["cargo-web", "libllvm22", "rust-web-clippy", "rust-web-src", "rustc-web"];

/// A tool, and where it comes from.
#[derive(PartialEq)]
pub enum Need {
    /// A program, and the system package that has it.
    Package(&'static str, &'static str),
    EbpfCompiler,
    EbpfLinker,
    Service(Service),
    Postgres,
    EmulatorFiles,
    Cargo(CargoTool),
    Python(PythonTool),
    /// A folder in `target/tools`, and the package to put there.
    Npm(&'static str, &'static str),
}

/// Some lists of tools.
pub type Needs = &'static [&'static [Need]];

/// How a tool is installed. Later methods use the programs of earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Method {
    Install,
    Unpack,
    Download,
}

impl Need {
    fn is_present(&self, root: &Path) -> bool {
        match self {
            Self::Package(program, _) => installed(program).is_some(),
            Self::EbpfCompiler => {
                Toolchain::find().is_some_and(|found| found.has_clippy() || !found.is_debian())
            }
            Self::EbpfLinker => ebpf_linker(root).is_some(),
            Self::Service(service) => service.is_present(root),
            Self::Postgres => program(root, "postgres").is_some(),
            Self::EmulatorFiles => {
                installed(EMULATOR).is_some() || root.join("target/tools/lib").is_dir()
            }
            Self::Cargo(tool) => tool.find(root).is_some(),
            Self::Python(tool) => tool.is_installed(&programs(root)),
            Self::Npm(folder, package) => npm::is_installed(root, folder, &[package]),
        }
    }

    fn method(&self) -> Method {
        match self {
            Self::Package(..) | Self::EbpfCompiler => Method::Install,
            Self::Service(_) | Self::Postgres | Self::EmulatorFiles => Method::Unpack,
            Self::EbpfLinker | Self::Cargo(_) | Self::Python(_) | Self::Npm(..) => Method::Download,
        }
    }

    fn packages(&self) -> Vec<&'static str> {
        match self {
            Self::Package(_, package) | Self::Npm(_, package) => vec![package],
            Self::EbpfCompiler => EBPF_PACKAGES.into(),
            Self::EbpfLinker => vec![BPF_LINKER.name],
            Self::Service(service) => vec![service.package],
            Self::Postgres => vec!["postgresql"],
            Self::EmulatorFiles => vec!["qemu-system-common"],
            Self::Cargo(tool) => vec![tool.name],
            Self::Python(tool) => vec![tool.name],
        }
    }

    fn install(&self, root: &Path) -> Result<()> {
        if self.method() != Method::Download {
            packages::check_access()?;
        }
        match self {
            Self::Package(..) | Self::EbpfCompiler => {
                // On Ubuntu, apt would install a snap in place of Chromium.
                for package in self.packages() {
                    packages::candidate(package)?;
                }
                packages::install(&self.packages())
            }
            Self::EbpfLinker => {
                let toolchain = Toolchain::find().context("no toolchain here can build for BPF")?;
                let prefix = toolchain.llvm_prefix(root)?;
                BPF_LINKER.install(root, &[("LLVM_PREFIX", &prefix)])
            }
            Self::Service(service) => service.unpack(root),
            Self::Postgres => postgres::link(root),
            Self::EmulatorFiles => service::unpack_emulator_files(root),
            Self::Cargo(tool) => tool.ensure(root).map(drop),
            Self::Python(tool) => tool.install(root, &programs(root)),
            Self::Npm(folder, package) => npm::install(root, folder, &[package]).map(drop),
        }
    }
}

/// The tools that are missing.
pub struct Plan(BTreeMap<Method, Vec<&'static Need>>);

impl Plan {
    /// Finds the missing tools, and prints what [`Self::install`] will do.
    pub fn announce(root: &Path, needs: &[Needs]) -> Self {
        let mut missing = BTreeMap::<_, Vec<_>>::new();
        for need in needs.concat().into_iter().flatten() {
            let listed = missing.entry(need.method()).or_default();
            if !listed.contains(&need) && !need.is_present(root) {
                listed.push(need);
            }
        }
        missing.retain(|_, needs| !needs.is_empty());
        for (method, needs) in &missing {
            let action = match method {
                Method::Download => "will install into target/tools",
                _ if packages::check_access().is_err() => "cannot install without root and apt",
                Method::Install => "will install on the system, with their dependencies",
                Method::Unpack => {
                    "will unpack into target/tools, with their libraries on the system"
                }
            };
            let names: Vec<_> = needs.iter().flat_map(|need| need.packages()).collect();
            println!("Setup {action}: {}", names.join(" "));
        }
        Self(missing)
    }

    /// Installs each tool by itself, so that one failure spares the others. Returns the failures.
    pub fn install(self, root: &Path) -> Result<Vec<String>> {
        let uses_apt = self.0.keys().any(|method| *method != Method::Download);
        if uses_apt && packages::check_access().is_ok() {
            packages::update();
        }
        let mut failures = Vec::new();
        for need in self.0.into_values().flatten() {
            // It may have come as a dependency of an earlier one.
            if !need.is_present(root)
                && let Err(error) = need.install(root)
            {
                failures.push(format!("{} ({error:#})", need.packages().join(" ")));
            }
        }
        ensure!(
            failures.is_empty() || !process::is_ci(),
            "could not install: {}",
            failures.join("; ")
        );
        Ok(failures)
    }
}

/// Announces and installs the missing tools.
pub fn run(root: &Path, needs: &[Needs]) -> Result<()> {
    for failure in Plan::announce(root, needs).install(root)? {
        println!("not installed: {failure}");
    }
    Ok(())
}

/// Returns the folder of unpacked programs: in the build's own folder, not on the system.
pub fn programs(root: &Path) -> PathBuf {
    root.join("target/tools/bin")
}

/// Returns the path of `program`, installed or unpacked.
pub fn program(root: &Path, program: &str) -> Option<PathBuf> {
    let unpacked = programs(root).join(program);
    installed(program).or_else(|| unpacked.is_file().then_some(unpacked))
}

/// Returns the path of bpf-linker, if the setup has built it with the toolchain's LLVM. With
/// another LLVM, it could build another object.
pub fn ebpf_linker(root: &Path) -> Option<PathBuf> {
    if !Toolchain::find()?.has_llvm_prefix(root) {
        return None;
    }
    BPF_LINKER.find(root)
}

/// Returns what to do if one of these programs is missing.
pub fn missing(root: &Path, programs: &[&str]) -> Option<String> {
    let mut programs = programs.iter();
    let name = programs.find(|name| program(root, name).is_none())?;
    Some(format!("there is no {name}: run cargo xtask setup"))
}

/// Installs the packages of those programs that are missing.
pub fn ensure_programs(programs: &[(&str, &str)]) -> Result<()> {
    let missing = programs.iter().filter(|(program, _)| installed(program).is_none());
    let wanted: Vec<_> = missing.map(|(_, package)| *package).collect();
    if wanted.is_empty() {
        return Ok(());
    }
    ensure_packages(&wanted)
}

/// Returns the path of a program that Debian lacks: the system's, or else that of a package of conda-forge.
pub fn from_conda(root: &Path, program: &str, package: &str) -> Result<PathBuf> {
    let folder = root.join("target/tools/conda").join(package);
    let file = installed(program).unwrap_or(folder.join("bin").join(program));
    if !file.is_file() {
        let micromamba = process::which("micromamba")
            .with_context(|| format!("there is no {program}, and no micromamba to install it"))?;
        process::run(
            Command::new(micromamba)
                .args(["create", "--quiet", "--yes", "--override-channels"])
                .args(["--channel", "conda-forge", package, "--prefix"])
                .arg(folder),
        )?;
    }
    Ok(file)
}

/// Returns where `program` is on the system; on Debian some are where only root looks.
pub fn installed(program: &str) -> Option<PathBuf> {
    let folders = ["/usr/sbin", "/sbin"].map(|folder| Path::new(folder).join(program));
    process::which(program).or_else(|| folders.into_iter().find(|file| file.is_file()))
}
