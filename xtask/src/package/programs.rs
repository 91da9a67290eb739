//! The release builds for one architecture. Each program is compiled once and linked twice: with the system's glibc, and statically.

use std::{
    collections::BTreeSet,
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};

use super::product::Product;
use crate::{
    architecture::Architecture,
    process::{self, Artifact},
    setup,
};

/// Every host carries the agent, so its stripped program must be smaller than this, in bytes. The static one also has glibc.
const AGENT_SIZE_LIMIT: u64 = 8_000_000;

/// One product for one architecture, stripped.
pub struct Programs {
    pub product: Product,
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
}

impl Compiler {
    /// Returns the one for this machine.
    pub fn native() -> Result<Self> {
        Ok(Self { architecture: Architecture::native()?, is_cross: false })
    }

    /// Returns the one for the other architecture, and installs what it lacks.
    ///
    /// # Errors
    /// With what to do, if that cannot be installed.
    pub fn cross(architecture: Architecture) -> Result<Self> {
        let compiler = Self { architecture, is_cross: true };
        if setup::installed(&compiler.tool("gcc")).is_none() {
            setup::ensure_packages(&[
                &format!("gcc-{}-linux-gnu", architecture.machine().replace('_', "-")),
                &format!("libc6-dev-{}-cross", architecture.name()),
            ])?;
        }
        let target = architecture.target();
        let library = ["--print", "target-libdir", "--target", &target];
        let library = process::answer(Command::new("rustc").args(library));
        if library.is_some_and(|folder| Path::new(&folder).is_dir()) {
            return Ok(compiler);
        }
        process::run(Command::new("rustup").args(["target", "add", &target]))
            .with_context(|| format!("no standard library: run rustup target add {target}"))?;
        Ok(compiler)
    }

    /// Builds the dynamic and the static program.
    pub fn build(&self, root: &Path, product: Product) -> Result<Programs> {
        let folder = root.join("target/package/programs");
        fs::create_dir_all(&folder)?;
        let name = format!("{}-{}", product.name(), self.architecture.name());
        let programs = Programs {
            product,
            architecture: self.architecture,
            dynamic: folder.join(format!("{name}-dynamic")),
            standalone: folder.join(format!("{name}-static")),
        };
        // Flags after `--` concern the last crate alone. The dynamic one comes last, and stays where cargo leaves it.
        let statically = ["--", "-C", "target-feature=+crt-static"];
        for (flags, program) in [(&statically[..], &programs.standalone), (&[], &programs.dynamic)]
        {
            let (mut cargo, built) = self.cargo(root, product);
            process::run(cargo.args(flags))?;
            let mut strip = Command::new(self.tool("strip"));
            process::run(strip.arg("-o").args([program, &built]))?;
        }
        if product == Product::Agent {
            check_agent_size(fs::metadata(&programs.dynamic)?.len())?;
        }
        Ok(programs)
    }

    /// Returns the command that builds a program, and where it leaves it.
    fn cargo(&self, root: &Path, product: Product) -> (Command, PathBuf) {
        let mut cargo = process::cargo();
        let mut folder = root.join("target");
        let profile = match product {
            Product::Agent => "agent",
            Product::Full => "release",
        };
        cargo
            .current_dir(root)
            .args(["rustc", "--profile", profile, "--locked", "--bin", product.name()])
            .args(["--package", product.name(), "--target-dir"])
            .arg(&folder);
        if self.is_cross {
            let target = self.architecture.target();
            let linker = format!("target.{target}.linker='{}'", self.tool("gcc"));
            cargo.args(["--target", &target, "--config", &linker]);
            folder.push(target);
        }
        (cargo, folder.join(profile).join(product.name()))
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

/// Builds both programs as the usual release build does. Selecting their packages would change the
/// features of dependencies, and compile them again.
pub fn release_build(root: &Path) -> Result<Vec<Artifact>> {
    let arguments = ["build", "--release", "--locked", "--target-dir", "target"];
    let programs = Product::ALL.map(|product| format!("--bin={}", product.name()));
    process::build(process::cargo().current_dir(root).args(arguments).args(programs))
}

/// Links the agent statically, from the libraries of [`release_build`].
pub fn link_static_agent(root: &Path, artifacts: &[Artifact]) -> Result<PathBuf> {
    let program = root.join("target/release/heartprobe-agent-static");
    // The folders of libraries differ between versions of cargo.
    let files = artifacts.iter().flat_map(|artifact| &artifact.filenames);
    let folders: BTreeSet<_> = files.filter_map(|file| file.parent()).collect();
    let library = artifacts
        .iter()
        .filter(|artifact| artifact.target.name == "heartprobe_agent")
        .flat_map(|artifact| &artifact.filenames)
        .find(|file| file.extension().is_some_and(|extension| extension == "rlib"))
        .context("cargo has not named the library of the agent")?;
    process::run(
        Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()))
            .current_dir(root)
            .args(["crates/host/agent/src/main.rs", "--edition=2024", "-O"])
            .args(["-Ctarget-feature=+crt-static", "-Cstrip=symbols"])
            .arg(format!("--extern=heartprobe_agent={}", library.display()))
            .args(folders.iter().map(|folder| format!("-Ldependency={}", folder.display())))
            .arg("-o")
            .arg(&program),
    )?;
    Ok(program)
}

fn check_agent_size(size: u64) -> Result<()> {
    ensure!(
        size < AGENT_SIZE_LIMIT,
        "heartprobe-agent has {size} bytes when stripped, and must have fewer than {AGENT_SIZE_LIMIT}: \
         look for a new dependency with `cargo tree --package heartprobe-agent`"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_of_8_mb_is_refused() {
        check_agent_size(7_999_999).unwrap();
        let error = check_agent_size(8_000_000).unwrap_err().to_string();
        assert!(error.contains("has 8000000 bytes"), "{error}");
    }

    /// Returns the crates of the monitor and its features that a product needs.
    fn monitor_crates(product: Product) -> Vec<String> {
        let root = crate::root().unwrap();
        let tree = process::answer(
            process::cargo()
                .current_dir(&root)
                // With this setting, cargo would list the whole workspace.
                .env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION")
                .args(["tree", "--locked", "--edges", "normal,build"])
                .args(["--prefix", "none", "--package", product.name()]),
        );
        let layers = ["monitor", "features"];
        let layers = layers.map(|layer| format!("({}/crates/{layer}/", root.display()));
        let is_in_layers = |line: &&str| layers.iter().any(|layer| line.contains(layer));
        let tree = tree.expect("`cargo tree` works");
        tree.lines().filter(is_in_layers).map(Into::into).collect()
    }

    #[test]
    fn agent_needs_no_crate_of_the_monitor() {
        assert!(!monitor_crates(Product::Full).is_empty());
        assert_eq!(monitor_crates(Product::Agent), [""; 0]);
    }
}
