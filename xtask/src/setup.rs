//! `cargo xtask setup`: what building the eBPF side and testing need.
//!
//! Each step looks first and does nothing where all is there. What cannot be installed is named at the end, with what to do;
//! only in CI is that a failure, for everywhere else the tests that can run shall run.

mod postgres;

use std::{
    env,
    ffi::OsStr,
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, bail};

use crate::{
    npm, process,
    python::SCHEMATHESIS,
    toolchain::{self, Toolchain},
};

/// The emulator's program.
pub const EMULATOR: &str = "qemu-system-x86_64";

/// Debian's compiler with the sources of its `core`: for where rustup has no nightly with rust-src.
pub const EBPF_PACKAGES: [&str; 5] = [
    "cargo-web",
    "libllvm22",
    "rust-web-clippy",
    "rust-web-src",
    "rustc-web",
];

/// What the tests and the bench run, as program and package.
const TEST_PROGRAMS: [(&str, &str); 16] = [
    ("busybox", "busybox-static"),
    ("chromedriver", "chromium-driver"),
    ("chromium", "chromium"),
    ("dnsmasq", "dnsmasq-base"),
    ("ethtool", "ethtool"),
    ("fping", "fping"),
    ("ip", "iproute2"),
    ("lintian", "lintian"),
    ("masscan", "masscan"),
    ("mmdebstrap", "mmdebstrap"),
    ("nft", "nftables"),
    ("openssl", "openssl"),
    ("pip3", "python3-pip"),
    ("python3", "python3"),
    ("strace", "strace"),
    ("zmap", "zmap"),
];

/// Packages that are only unpacked. Installed, most of them would start a service.
const SERVICES: [Service; 8] = [
    Service::new("etcd-server", &["etcd"]),
    Service {
        without: Some("adduser"),
        ..Service::new("haproxy", &["haproxy"])
    },
    Service::new("nginx", &["nginx"]),
    Service::new("prometheus", &["prometheus", "promtool"]),
    Service {
        data: Some("usr/share/prometheus/alertmanager"),
        ..Service::new(
            "prometheus-alertmanager",
            &["amtool", "prometheus-alertmanager"],
        )
    },
    Service::new(
        "prometheus-blackbox-exporter",
        &["prometheus-blackbox-exporter"],
    ),
    Service::new(
        "prometheus-smokeping-prober",
        &["prometheus-smokeping-prober"],
    ),
    Service {
        // It conflicts with the `qemu-utils` of Debian's backports, see `emulator_files`.
        without: Some("qemu-system-common"),
        ..Service::new("qemu-system-x86", &["qemu-system-x86_64"])
    },
];

struct Service {
    package: &'static str,
    programs: &'static [&'static str],
    /// A folder that its programs find nowhere but in its place below `/`.
    data: Option<&'static str>,
    /// The one dependency that is not installed. `None`: the programs need no other packages.
    without: Option<&'static str>,
}

/// A program that cargo installs.
pub struct Tool {
    /// Both the program and its package.
    name: &'static str,
    /// What is installed where it is not there, or not [as wanted](Tool::accepts).
    version: &'static str,
    /// The versions that do begin so.
    accepts: &'static str,
    features: &'static [&'static str],
}

const BPF_LINKER: Tool = Tool {
    name: "bpf-linker",
    version: "0.10.3",
    // Another one may speak another LLVM.
    accepts: "0.10.3",
    features: &[
        // LLVM is opened when it runs, so that no LLVM need be there when it is built.
        "--no-default-features",
        "--features=rust-llvm-22",
        // LLVM does all of the work, so optimizing the linker itself only costs minutes.
        "--config=profile.release.opt-level=0",
        "--config=profile.release.debug=false",
    ],
};

const CARGO_DENY: Tool = Tool {
    name: "cargo-deny",
    version: "0.20.2",
    accepts: "0.20.",
    features: &[],
};

const CARGO_NEXTEST: Tool = Tool {
    name: "cargo-nextest",
    version: "0.9.143",
    accepts: "0.9.",
    features: &[],
};

/// Only for `cargo xtask fuzz`, which installs it.
pub const CARGO_FUZZ: Tool = Tool {
    name: "cargo-fuzz",
    version: "0.13.2",
    accepts: "0.13.",
    features: &[],
};

/// What tests the accessibility of the monitor's page.
const AXE: &str = "axe-core@4.14.1";

/// Returns the folder of unpacked programs: in the build's own folder, not on the system.
pub fn programs(root: &Path) -> PathBuf {
    root.join("target/tools/bin")
}

/// Returns the path of `program`, installed or unpacked.
pub fn program(root: &Path, program: &str) -> Option<PathBuf> {
    let unpacked = programs(root).join(program);
    installed(program).or_else(|| unpacked.is_file().then_some(unpacked))
}

/// Returns what to do if one of these programs is missing.
pub fn missing(root: &Path, programs: &[&str]) -> Option<String> {
    let mut programs = programs.iter();
    let name = programs.find(|name| program(root, name).is_none())?;
    Some(format!("there is no {name}: run cargo xtask setup"))
}

/// Installs what is missing. Only the `full` tests need cargo-deny, which takes minutes to build.
pub fn run(root: &Path, full: bool) -> Result<()> {
    let mut missing = Vec::new();
    note(&mut missing, "system packages", packages());
    if Toolchain::find().is_some() {
        note(&mut missing, BPF_LINKER.name, BPF_LINKER.ensure());
    }
    note(&mut missing, CARGO_NEXTEST.name, CARGO_NEXTEST.ensure());
    if full {
        note(&mut missing, CARGO_DENY.name, CARGO_DENY.ensure());
    }
    note(
        &mut missing,
        SCHEMATHESIS.name,
        SCHEMATHESIS.ensure(root, &programs(root)),
    );
    for service in SERVICES {
        note(&mut missing, service.package, service.take_out(root));
    }
    note(&mut missing, "postgresql", postgres::ensure(root));
    note(&mut missing, "qemu-system-common", emulator_files(root));
    let axe = npm::install(root, "axe", &[AXE]).map(|_| "there".to_owned());
    note(&mut missing, "axe-core", axe);

    if let Some(toolchain) = Toolchain::find() {
        println!("eBPF programs build with {}", toolchain.name);
    }
    if !missing.is_empty() && env::var_os("CI").is_some_and(|ci| ci == "true") {
        bail!("could not install: {}", missing.join(", "));
    }
    Ok(())
}

/// Tells how one step went.
fn note(missing: &mut Vec<&'static str>, what: &'static str, outcome: Result<String>) {
    match outcome {
        Ok(done) => println!("{what}: {done}"),
        Err(error) => {
            println!("{what}: NOT INSTALLED: {error:#}");
            missing.push(what);
        }
    }
}

fn packages() -> Result<String> {
    let mut wanted = Vec::new();
    match Toolchain::find() {
        None => wanted.extend(EBPF_PACKAGES),
        Some(toolchain) if toolchain.is_debian() && !toolchain.has_clippy() => {
            wanted.push("rust-web-clippy");
        }
        Some(_) => {}
    }
    for (program, package) in TEST_PROGRAMS {
        if !is_installed(program) {
            wanted.push(package);
        }
    }
    if wanted.is_empty() {
        return Ok("all there".to_owned());
    }
    ensure_packages(&wanted)?;
    Ok(format!("installed {}", wanted.join(" ")))
}

/// Installs the packages of those programs that are missing.
pub fn ensure_programs(programs: &[(&str, &str)]) -> Result<()> {
    let missing = programs
        .iter()
        .filter(|(program, _)| !is_installed(program));
    let wanted: Vec<_> = missing.map(|(_, package)| *package).collect();
    if wanted.is_empty() {
        return Ok(());
    }
    ensure_packages(&wanted)
}

/// Installs Debian's packages, or fails with what to do.
pub fn ensure_packages(wanted: &[&str]) -> Result<()> {
    let names = wanted.join(" ");
    if process::which("apt-get").is_none() {
        bail!("there is no apt-get here; by Debian's names they are: {names}");
    }
    if !process::is_root() {
        bail!("run as root: apt-get install --no-install-recommends {names}");
    }
    println!("system packages: installing {names}");
    process::run(apt().args(["-qq", "update"]))?;
    install(wanted)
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

/// Returns the path of the emulator for arm64, which only the full tests need.
pub fn arm_emulator(root: &Path) -> Result<PathBuf> {
    let service = Service {
        without: Some("qemu-system-common"),
        ..Service::new("qemu-system-arm", &["qemu-system-aarch64"])
    };
    service.take_out(root)?;
    program(root, service.programs[0]).context("there is no emulator for arm64")
}

fn install(packages: &[impl AsRef<OsStr>]) -> Result<()> {
    // `--no-remove`: rustc-web takes the place of the package rustc, and nobody asked for that one to go.
    process::run(
        apt()
            .args(["-qq", "-o", "Dpkg::Use-Pty=0", "install"])
            .args(["--yes", "--no-remove", "--no-upgrade"])
            .arg("--no-install-recommends")
            .args(packages),
    )
}

/// Returns the packages that `package` depends on, apart from `without`.
fn dependencies(package: &str, without: &str) -> Result<Vec<String>> {
    let listed =
        process::answer(Command::new("apt-cache").args(["depends", "--important", package]));
    let listed = listed.with_context(|| format!("apt does not know {package}"))?;
    let names = listed
        .lines()
        .filter_map(|line| line.trim().strip_prefix("Depends: "));
    Ok(names
        .filter(|name| *name != without)
        .map(Into::into)
        .collect())
}

impl Service {
    const fn new(package: &'static str, programs: &'static [&'static str]) -> Self {
        Self {
            package,
            programs,
            data: None,
            without: None,
        }
    }

    /// Takes its programs out of Debian's package.
    fn take_out(&self, root: &Path) -> Result<String> {
        let folder = programs(root);
        let is_there = |name: &&str| program(root, name).is_some();
        let data = self.data.map(|data| (data, Path::new("/").join(data)));
        let has_data = data.as_ref().is_none_or(|(_, place)| place.is_dir());
        if self.programs.iter().all(is_there) && has_data {
            return Ok("there".to_owned());
        }
        println!(
            "{}: unpacking Debian's into {}",
            self.package,
            folder.display()
        );
        if let Some(without) = self.without {
            install(&dependencies(self.package, without)?)?;
        }
        let unpacked = root.join("target/tools/unpacked");
        unpack(apt(), &[self.package], &unpacked)?;
        fs::create_dir_all(&folder)?;
        for name in self.programs {
            let folders = ["usr/bin", "usr/sbin"].map(|folder| unpacked.join(folder).join(name));
            let program = folders.into_iter().find(|file| file.is_file());
            let program = program.with_context(|| format!("{} has no {name}", self.package))?;
            fs::rename(&program, folder.join(name)).with_context(|| format!("take out {name}"))?;
        }
        if let Some((data, place)) = data.filter(|_| !has_data) {
            fs::create_dir_all(place.parent().context("a folder below /")?)?;
            process::run(
                Command::new("cp")
                    .arg("-r")
                    .arg(unpacked.join(data))
                    .arg(place),
            )?;
        }
        fs::remove_dir_all(&unpacked)?;
        Ok("unpacked".to_owned())
    }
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
        process::run(
            Command::new("dpkg-deb")
                .arg("--extract")
                .args([&archive, &partial]),
        )?;
        fs::remove_file(&archive)?;
    }
    fs::rename(&partial, folder).context("name the folder")
}

/// Gives an unpacked emulator its modules and its firmware. It finds both by the way that leads to them from its own folder.
fn emulator_files(root: &Path) -> Result<String> {
    let tools = root.join("target/tools");
    let library = tools.join("lib");
    if installed(EMULATOR).is_some() || library.is_dir() {
        return Ok("there".to_owned());
    }
    let unpacked = tools.join("common");
    unpack(apt(), &["qemu-system-common"], &unpacked)?;
    let share = tools.join("share");
    if !share.exists() {
        symlink("/usr/share", share)?;
    }
    symlink("/usr/lib/ipxe", unpacked.join("usr/lib/ipxe"))?;
    fs::rename(unpacked.join("usr/lib"), library)?;
    fs::remove_dir_all(&unpacked)?;
    Ok("unpacked".to_owned())
}

impl Tool {
    /// Installs it where it is not there in a version that does.
    pub fn ensure(&self) -> Result<String> {
        if let Some(version) = self.installed() {
            if version.starts_with(self.accepts) {
                return Ok(format!("{version}, there"));
            }
            println!("{}: {version} is not the one wanted", self.name);
        }
        println!("{}: building {}", self.name, self.version);
        process::run(
            process::cargo()
                .args(["install", "--quiet", "--locked", self.name])
                .args(["--version", self.version])
                .args(self.features),
        )?;
        Ok(format!("installed {}", self.version))
    }

    fn installed(&self) -> Option<String> {
        let path = toolchain::cargo_program(self.name)?;
        let answer = process::answer(Command::new(path).arg("--version"))?;
        Some(answer.split_whitespace().nth(1)?.to_owned())
    }
}

/// `apt-get`, which asks nothing.
pub fn apt() -> Command {
    let mut command = Command::new("apt-get");
    command.env("DEBIAN_FRONTEND", "noninteractive");
    command
}

/// Returns where `program` is on the system; on Debian some are where only root looks.
pub fn installed(program: &str) -> Option<PathBuf> {
    let folders = ["/usr/sbin", "/sbin"].map(|folder| Path::new(folder).join(program));
    process::which(program).or_else(|| folders.into_iter().find(|file| file.is_file()))
}

fn is_installed(program: &str) -> bool {
    installed(program).is_some()
}
