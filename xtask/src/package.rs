//! `cargo xtask package`: for `heartprobe` and `heartprobe-agent`, on amd64 and arm64, a Debian package, a static program, a
//! tarball and a container image; and the Helm chart.

mod debian;
mod files;
mod image;
mod maintainer;
mod product;
mod programs;
mod sbom;
mod tools;
mod tree;
pub mod trial;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};

use self::{
    files::{empty_folder, tar},
    product::Product,
    programs::{Compiler, Programs},
    tree::Tree,
};
use crate::{architecture::Architecture, process};

/// The version of all crates.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// What to build.
#[derive(clap::Args, Default)]
pub struct PackageOptions {
    /// Only the two Debian packages and the agent's tarball for this machine, from `cargo build --release`
    #[arg(long, conflicts_with_all = ["tarball", "image_files"])]
    deb: bool,
    /// Only for this machine's architecture, in half the time
    #[arg(long)]
    native: bool,
    /// Only the static programs and their tarballs, for this machine's architecture
    #[arg(long)]
    tarball: bool,
    /// Only the files of one container image, in target/package/root; the Containerfile runs this
    #[arg(long, value_name = "PROGRAM", conflicts_with = "tarball")]
    #[arg(num_args = 0..=1, default_missing_value = "heartprobe")]
    image_files: Option<Product>,
}

impl PackageOptions {
    /// Returns the options of the README's command.
    pub fn only_deb() -> Self {
        Self { deb: true, ..Self::default() }
    }
}

/// What has been built.
pub struct Release {
    /// Where the files are.
    output: PathBuf,
    /// Those for this machine come first.
    programs: Vec<Programs>,
    files: Vec<PathBuf>,
}

/// Builds all that is wanted, and prints where it is.
pub fn run(root: &Path, options: &PackageOptions) -> Result<Release> {
    let mut release =
        Release { output: root.join("target/package"), programs: Vec::new(), files: Vec::new() };
    if options.deb {
        release.files = debian_packages(root)?;
        return Ok(release);
    }
    let mut compilers = vec![Compiler::native()?];
    if let Some(product) = options.image_files {
        let programs = compilers[0].build(root, product)?;
        image::lay_out(root, &programs, &release.output.join("root"))?;
        return Ok(release);
    }
    // Whatever can fail comes before the builds, which take minutes.
    let mut left_out = Vec::new();
    let maintainer = if options.tarball {
        None
    } else if process::which("dpkg-shlibdeps").is_some() {
        tools::CARGO_DEB.command(root)?;
        Some(maintainer::find()?)
    } else {
        left_out.push("Debian packages: there is no dpkg-shlibdeps; install dpkg-dev".to_owned());
        None
    };
    if !options.tarball && !options.native {
        let other = Architecture::native()?.other();
        match Compiler::cross(other) {
            Ok(compiler) => compilers.push(compiler),
            Err(error) if process::is_ci() => return Err(error),
            Err(error) => left_out.push(format!("{}: {error:#}", other.name())),
        }
    }
    sbom::write(root)?;
    for compiler in &compilers {
        for product in Product::ALL {
            release.programs.push(compiler.build(root, product)?);
        }
    }
    release.pack(root, maintainer.as_deref())?;
    if !options.tarball {
        for product in Product::ALL {
            let image = image::archive(root, product, &release.programs, &release.output)?;
            release.files.push(image);
        }
        release.files.push(chart(root, &release.output)?);
    }
    for file in &release.files {
        println!("{}", file.display());
    }
    for reason in left_out {
        println!("LEFT OUT: {reason}");
    }
    Ok(release)
}

/// Packs the programs of the usual release build, and prints where the packages are.
fn debian_packages(root: &Path) -> Result<Vec<PathBuf>> {
    ensure!(
        process::which("dpkg-shlibdeps").is_some(),
        "there is no dpkg-shlibdeps: install dpkg-dev"
    );
    let architecture = Architecture::native()?;
    let maintainer = maintainer::find()?;
    let artifacts = programs::release_build(root)?;
    let built = |product: Product| root.join("target/release").join(product.name());
    let pack = |product: Product| {
        let tree = Tree::new(root, product, &built(product), &built(Product::Full))?;
        let program = tree.folder.join("usr/bin").join(product.name());
        process::run(Command::new("strip").arg(program))?;
        debian::package(root, &tree, architecture, &maintainer, 1)
    };
    let mut files = Product::ALL.into_iter().map(pack).collect::<Result<Vec<_>>>()?;
    // The packages need this machine's glibc or a later one. The static agent runs on any host.
    let agent = programs::link_static_agent(root, &artifacts)?;
    let tree = Tree::new(root, Product::Agent, &agent, &built(Product::Full))?;
    let tarball = tarball(&tree, architecture)?;
    println!("{}", tarball.display());
    files.push(tarball);
    Ok(files)
}

/// Packs the files as a tarball beside their folder.
fn tarball(tree: &Tree, architecture: Architecture) -> Result<PathBuf> {
    let file = tree.folder.with_file_name(tree.product.tarball(architecture));
    let rename = format!("flags=r;s,^[.],{},", tree.product.static_program(architecture));
    let mut archive = tar("--create", 0, &file, &tree.folder);
    process::run(archive.args(["--gzip", "--transform", &rename, "."]))?;
    Ok(file)
}

impl Release {
    /// Packs each program for each architecture. Without a maintainer there are no Debian packages.
    fn pack(&mut self, root: &Path, maintainer: Option<&str>) -> Result<()> {
        let generator = self.native(Product::Full)?.dynamic.clone();
        for programs in &self.programs {
            let product = programs.product;
            let architecture = programs.architecture;
            let name = product.static_program(architecture);
            let program = self.output.join(&name);
            fs::copy(&programs.standalone, &program)?;
            let tree = Tree::new(root, product, &program, &generator)?;
            tree.add_bills(root)?;
            self.files.extend([program, tarball(&tree, architecture)?]);
            if let Some(maintainer) = maintainer {
                let tree = Tree::new(root, product, &programs.dynamic, &generator)?;
                tree.add_bills(root)?;
                let package = debian::package(root, &tree, architecture, maintainer, 1)?;
                self.files.push(package);
            }
        }
        Ok(())
    }

    /// Returns the programs of a product for this machine.
    fn native(&self, product: Product) -> Result<&Programs> {
        let mut all = self.programs.iter();
        let found = all.find(|programs| programs.product == product);
        found.with_context(|| format!("{} was not built", product.name()))
    }

    /// Returns the path of the file with this name.
    fn file(&self, name: &str) -> Result<&Path> {
        let mut files = self.files.iter().map(PathBuf::as_path);
        let found = files.find(|file| file.ends_with(name));
        found.with_context(|| format!("{name} was not built"))
    }
}

/// Packs the Helm chart with this version, and with the rules in place of the link to them.
fn chart(root: &Path, output: &Path) -> Result<PathBuf> {
    let folder = output.join("chart");
    empty_folder(&folder)?;
    let source = root.join("deploy/helm/heartprobe");
    process::run(Command::new("cp").arg("-rL").args([&source, &folder]))?;
    let text = fs::read_to_string(source.join("Chart.yaml"))?;
    let (text, _) = text.split_once("\n#").context("Chart.yaml has no version")?;
    let text = format!("{text}\nversion: {VERSION}\nappVersion: {VERSION}\n");
    fs::write(folder.join("heartprobe/Chart.yaml"), text)?;
    let file = output.join(format!("heartprobe-{VERSION}.tgz"));
    process::run(tar("--create", 0, &file, &folder).args(["--gzip", "heartprobe"]))?;
    Ok(file)
}
