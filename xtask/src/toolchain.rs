//! Finds a compiler that can build for BPF: it must be able to build `core` from source.

use std::{
    env, fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use crate::process::answer;

/// The version of LLVM that the pinned bpf-linker speaks.
pub const LLVM: u32 = 22;

/// Where bpf-linker finds LLVM, relative to the top of the repository.
const LLVM_PREFIX: &str = "target/tools/llvm";

/// A compiler with the sources of its `core`, and the LLVM library for bpf-linker.
pub struct Toolchain {
    /// What it is, for people.
    pub name: &'static str,
    sysroot: PathBuf,
    llvm: PathBuf,
}

impl Toolchain {
    /// Returns the versions of its compiler and of its LLVM, on one line.
    pub fn version(&self) -> Result<String> {
        let printed = crate::process::answer(Command::new(self.program("rustc")).arg("-vV"));
        let printed = printed.context("rustc does not print its version")?;
        let lines =
            printed.lines().filter(|line| line.starts_with("rustc ") || line.starts_with("LLVM"));
        Ok(lines.collect::<Vec<_>>().join(", "))
    }

    /// Returns a rustup nightly with `rust-src`, else Debian's `rustc-web` with `rust-web-src`; `None` where neither is complete.
    pub fn find() -> Option<Self> {
        Self::nightly().or_else(Self::debian)
    }

    fn nightly() -> Option<Self> {
        let rustc = || {
            let mut command = Command::new("rustc");
            // Set by the rustup proxy that runs this program; it would win over `+nightly`.
            command.env_remove("RUSTUP_TOOLCHAIN").arg("+nightly");
            // Looking for a toolchain must not download one.
            command.env("RUSTUP_AUTO_INSTALL", "0");
            command
        };
        let sysroot = PathBuf::from(answer(rustc().args(["--print", "sysroot"]))?);
        let version = answer(rustc().arg("-vV"))?;
        let major = version
            .lines()
            .find_map(|line| line.strip_prefix("LLVM version: "))
            .and_then(|llvm| llvm.split('.').next()?.parse::<u32>().ok())?;
        // A newer LLVM reads the bitcode of an older one, never the other way round.
        let llvm = match major {
            LLVM => library_in(&sysroot.join("lib"))?,
            ..LLVM => debian_llvm()?,
            _ => return None,
        };
        Self::complete("rustup's nightly", sysroot, llvm)
    }

    fn debian() -> Option<Self> {
        let sysroot = answer(Command::new("/usr/bin/rustc").args(["--print", "sysroot"]))?;
        Self::complete("Debian's rustc", PathBuf::from(sysroot), debian_llvm()?)
    }

    fn complete(name: &'static str, sysroot: PathBuf, llvm: PathBuf) -> Option<Self> {
        let found = Self { name, sysroot, llvm };
        let there = found.sources().join("library/core/Cargo.toml").is_file()
            && found.program("cargo").is_file()
            && found.program("rustc").is_file();
        there.then_some(found)
    }

    /// Returns the folder of the standard library's sources.
    pub fn sources(&self) -> PathBuf {
        self.sysroot.join("lib/rustlib/src/rust")
    }

    /// Returns whether apt installs what belongs to it.
    pub fn is_debian(&self) -> bool {
        self.sysroot == Path::new("/usr")
    }

    /// Returns whether it has clippy.
    pub fn has_clippy(&self) -> bool {
        self.program("cargo-clippy").is_file() && self.program("clippy-driver").is_file()
    }

    /// Returns a command of its cargo, without the settings of this program's own build.
    pub fn cargo(&self, subcommand: &str) -> Command {
        // Called by itself, for `cargo clippy` would look for it among the programs that cargo installed, and find rustup's.
        let program = match subcommand {
            "clippy" => "cargo-clippy",
            _ => "cargo",
        };
        let mut command = Command::new(self.program(program));
        command.arg(subcommand);
        for variable in [
            "RUSTUP_TOOLCHAIN",
            "RUSTC_WRAPPER",
            "RUSTC_WORKSPACE_WRAPPER",
            "RUSTFLAGS",
            "CARGO_BUILD_TARGET",
            "CARGO_INCREMENTAL",
        ] {
            command.env_remove(variable);
        }
        command
            .env("RUSTC", self.program("rustc"))
            .env("CARGO", self.program("cargo"))
            // `-Z` flags and the inline assembly of aya-ebpf, on a compiler that is not a nightly.
            .env("RUSTC_BOOTSTRAP", "1");
        command
    }

    /// Returns a folder that bpf-linker takes for an installation of this LLVM. It needs only the
    /// library, which saves installing LLVM's development package.
    pub fn llvm_prefix(&self, root: &Path) -> Result<PathBuf> {
        let prefix = root.join(LLVM_PREFIX);
        let folder = prefix.join("lib");
        if folder.exists() {
            fs::remove_dir_all(&folder).context("remove the links to an earlier LLVM")?;
        }
        fs::create_dir_all(&folder).context("create the folder for LLVM")?;
        let versioned_name = self.llvm.file_name().context("the LLVM library has no name")?;
        // The build looks for the first name, and the built program for the second.
        for name in ["libLLVM.so".as_ref(), versioned_name] {
            symlink(&self.llvm, folder.join(name)).context("link the LLVM library")?;
        }
        Ok(prefix)
    }

    /// Returns whether that folder leads to this LLVM.
    pub fn has_llvm_prefix(&self, root: &Path) -> bool {
        let link = root.join(LLVM_PREFIX).join("lib/libLLVM.so");
        fs::read_link(link).is_ok_and(|library| library == self.llvm)
    }

    fn program(&self, name: &str) -> PathBuf {
        self.sysroot.join("bin").join(name)
    }
}

/// Cargo's own folder.
pub fn cargo_home() -> Option<PathBuf> {
    match env::var_os("CARGO_HOME") {
        Some(home) => Some(PathBuf::from(home)),
        None => Some(PathBuf::from(env::var_os("HOME")?).join(".cargo")),
    }
}

/// Debian's LLVM library (package libllvm22).
fn debian_llvm() -> Option<PathBuf> {
    let name = format!("libLLVM.so.{LLVM}.1");
    [
        format!("/usr/lib/{}-linux-gnu", env::consts::ARCH),
        format!("/usr/lib/llvm-{LLVM}/lib"),
        "/usr/lib64".to_owned(),
    ]
    .iter()
    .map(|folder| Path::new(folder).join(&name))
    .find(|path| path.is_file())
}

/// Returns the LLVM library that a rustup toolchain brings along, under a name that holds its version.
fn library_in(folder: &Path) -> Option<PathBuf> {
    let prefix = format!("libLLVM.so.{LLVM}");
    fs::read_dir(folder).ok()?.filter_map(|entry| Some(entry.ok()?.path())).find(|path| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&prefix))
    })
}
