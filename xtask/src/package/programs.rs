//! The release build for one architecture. It is compiled once and linked twice: with the system's glibc, and statically.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use crate::{architecture::Architecture, process, setup, toolchain::Toolchain};

/// The daemon for one architecture, stripped.
pub struct Programs {
    pub architecture: Architecture,
    /// For the Debian package, so that it gets the system's resolver modules and security updates.
    pub dynamic: PathBuf,
    /// For the tarball and the image. It has glibc and not musl, whose allocator the daemon is not tuned for.
    pub standalone: PathBuf,
}

/// What builds for one architecture.
pub struct Compiler {
    architecture: Architecture,
    is_cross: bool,
    /// One that builds the standard library from its sources, where rustup has none for the architecture.
    from_source: Option<Toolchain>,
}

impl Compiler {
    /// Returns the one for this machine.
    pub fn native() -> Result<Self> {
        Ok(Self {
            architecture: Architecture::native()?,
            is_cross: false,
            from_source: None,
        })
    }

    /// Returns the one for the other architecture, and installs what it lacks.
    ///
    /// # Errors
    /// With what to do, if that cannot be installed.
    pub fn cross(architecture: Architecture) -> Result<Self> {
        let mut compiler = Self {
            architecture,
            is_cross: true,
            from_source: None,
        };
        if setup::installed(&compiler.tool("gcc")).is_none() {
            setup::ensure_packages(&[
                &format!("gcc-{}-linux-gnu", architecture.machine().replace('_', "-")),
                &format!("libc6-dev-{}-cross", architecture.name()),
            ])?;
        }
        let target = compiler.target();
        let library = ["--print", "target-libdir", "--target", &target];
        let library = process::answer(Command::new("rustc").args(library));
        if library.is_some_and(|folder| Path::new(&folder).is_dir()) {
            return Ok(compiler);
        }
        compiler.from_source = Toolchain::find();
        let add = || process::run(Command::new("rustup").args(["target", "add", &target]));
        if compiler.from_source.is_none() && add().is_err() {
            let advice = || format!("no standard library: run rustup target add {target}");
            setup::ensure_packages(&setup::EBPF_PACKAGES).with_context(advice)?;
            compiler.from_source = Some(Toolchain::find().with_context(advice)?);
        }
        Ok(compiler)
    }

    /// Builds both programs.
    pub fn build(&self, root: &Path) -> Result<Programs> {
        let folder = root.join("target/package/programs");
        fs::create_dir_all(&folder)?;
        let name = self.architecture.name();
        let programs = Programs {
            architecture: self.architecture,
            dynamic: folder.join(format!("{name}-dynamic")),
            standalone: folder.join(format!("{name}-static")),
        };
        // Flags after `--` concern the last crate alone. The dynamic one comes last, and stays where cargo leaves it.
        let statically = ["--", "-C", "target-feature=+crt-static"];
        for (flags, program) in [
            (&statically[..], &programs.standalone),
            (&[], &programs.dynamic),
        ] {
            let (mut cargo, built) = self.cargo(root)?;
            process::run(cargo.args(flags))?;
            let mut strip = Command::new(self.tool("strip"));
            process::run(strip.arg("-o").args([program, &built]))?;
        }
        Ok(programs)
    }

    /// Returns the command that builds the daemon, and where it leaves it.
    fn cargo(&self, root: &Path) -> Result<(Command, PathBuf)> {
        let mut cargo = if let Some(toolchain) = &self.from_source {
            let mut cargo = toolchain.cargo(root, "rustc")?;
            cargo.arg("-Zbuild-std");
            cargo
        } else {
            let mut cargo = process::cargo();
            cargo.arg("rustc");
            cargo
        };
        // Another compiler would replace the build scripts of the usual one.
        let mut folder = root.join(if self.is_cross {
            "target/cross"
        } else {
            "target"
        });
        cargo
            .current_dir(root)
            .args(["--release", "--locked", "--bin", "heartprobe"])
            .args(["--package", "heartprobe", "--target-dir"])
            .arg(&folder);
        if self.is_cross {
            let target = self.target();
            let linker = format!("target.{target}.linker='{}'", self.tool("gcc"));
            cargo.args(["--target", &target, "--config", &linker]);
            // It would only be stripped.
            cargo.args(["--config", "profile.release.debug=false"]);
            folder.push(target);
        }
        Ok((cargo, folder.join("release/heartprobe")))
    }

    fn target(&self) -> String {
        format!("{}-unknown-linux-gnu", self.architecture.machine())
    }

    /// Returns the name of a GNU tool for this architecture.
    fn tool(&self, name: &str) -> String {
        if self.is_cross {
            format!("{}-linux-gnu-{name}", self.architecture.machine())
        } else {
            name.to_owned()
        }
    }
}
