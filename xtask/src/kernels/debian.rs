//! Debian's kernels: taken out of their packages, which are not installed.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};

use crate::{apt::PrivateApt, architecture::Architecture, process, setup};

/// Which of Debian's builds of a kernel.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Flavour {
    /// For virtual machines: small, with few drivers.
    Cloud,
    /// For all machines.
    Full,
    /// For virtual machines with arm64.
    CloudArm64,
}

/// A kernel on this machine's disk.
pub struct DebianKernel {
    /// What `uname -r` prints on it.
    pub release: String,
    /// What it runs on.
    pub architecture: Architecture,
    /// The folder that its package was unpacked to.
    folder: PathBuf,
}

impl DebianKernel {
    /// Returns the newest kernel of this series, such as `6.1`, that apt has. One that was unpacked before stays until its folder
    /// below `target/tools/kernels` is removed.
    pub fn get(root: &Path, series: &str, flavour: Flavour) -> Result<Self> {
        let (suffix, architecture) = match flavour {
            Flavour::Cloud => ("-cloud-amd64", Architecture::Amd64),
            Flavour::Full => ("-amd64", Architecture::Amd64),
            Flavour::CloudArm64 => ("-cloud-arm64", Architecture::Arm64),
        };
        let folder = root.join(format!("target/tools/kernels/{series}{suffix}"));
        if !folder.is_dir() {
            let (apt, cache) = match architecture {
                Architecture::Amd64 => (setup::apt(), Command::new("apt-cache")),
                Architecture::Arm64 => {
                    let apt = PrivateApt::foreign(root, architecture)?;
                    (apt.get(), apt.cache())
                }
            };
            let package = newest(cache, series, suffix)
                .with_context(|| format!("apt has no package linux-image-{series}.*{suffix}"))?;
            println!("unpacking Debian's {package}");
            setup::unpack(apt, &[&package], &folder)?;
        }
        let release = fs::read_dir(folder.join("lib/modules"))?
            .next()
            .context("the package has no modules")??;
        let release = release.file_name().to_string_lossy().into_owned();
        Ok(Self { release, architecture, folder })
    }

    /// Returns the kernel itself.
    pub fn image(&self) -> PathBuf {
        self.folder.join(format!("boot/vmlinuz-{}", self.release))
    }

    /// These modules and those in these folders, as names of files with what is in them. What this kernel has built in is no
    /// module.
    pub fn modules(&self, wanted: &[&str]) -> Result<Vec<(String, Vec<u8>)>> {
        let folder = self.folder.join("lib/modules").join(&self.release);
        let mut files = Vec::new();
        for wanted in wanted {
            let wanted = folder.join("kernel").join(wanted);
            for path in
                [wanted.clone(), wanted.with_extension("ko"), wanted.with_extension("ko.xz")]
            {
                collect(&path, &mut files)?;
            }
        }
        ensure!(!files.is_empty(), "{} has no modules", self.release);
        files.iter().map(|file| read(file)).collect()
    }
}

/// Adds a file, or those in a folder; nothing where there is neither.
fn collect(path: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    if path.is_file() {
        files.push(path.to_owned());
    } else if path.is_dir() {
        for entry in fs::read_dir(path)? {
            collect(&entry?.path(), files)?;
        }
    }
    Ok(())
}

/// Returns a module as every kernel takes it: not compressed.
fn read(file: &Path) -> Result<(String, Vec<u8>)> {
    let name = file.file_name().context("a module is a file")?;
    let name = name.to_string_lossy();
    let Some(name) = name.strip_suffix(".xz") else {
        return Ok((name.into_owned(), fs::read(file)?));
    };
    let output = Command::new("busybox").arg("xzcat").arg(file).output()?;
    ensure!(output.status.success(), "cannot read {}", file.display());
    Ok((name.to_owned(), output.stdout))
}

/// Returns the package of the newest kernel of the series.
fn newest(mut cache: Command, series: &str, suffix: &str) -> Option<String> {
    let names = process::answer(cache.args(["pkgnames", "linux-image-"]))?;
    let version = |name: &&str| {
        let version = name.strip_prefix("linux-image-")?.strip_suffix(suffix)?;
        let rest = version.strip_prefix(series)?;
        // Neither 6.12 for 6.1, nor what has no number of its own, nor a flavour with another name.
        let is_kernel = rest.starts_with('.') && !rest.ends_with(char::is_alphabetic);
        is_kernel.then(|| numbers(rest))
    };
    names.lines().filter(|name| version(name).is_some()).max_by_key(version).map(ToOwned::to_owned)
}

/// Returns the numbers in a version, for comparing.
fn numbers(version: &str) -> Vec<u32> {
    version
        .split(|character: char| !character.is_ascii_digit())
        .filter_map(|number| number.parse().ok())
        .collect()
}
