//! `cargo xtask package`: for amd64 and arm64 a Debian package, a static program and a tarball with it; the container image of
//! both; and the Helm chart.

mod debian;
mod image;
mod maintainer;
mod programs;
mod sbom;
pub mod trial;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use self::programs::{Compiler, Programs};
use crate::{architecture::Architecture, process};

/// The version of all crates.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Files and folders of the repository, and where they are installed. `heartprobe extract` fills `usr/share/heartprobe`.
const FILES: [(&str, &str); 9] = [
    ("deploy/agent.yml", "etc/heartprobe/agent.yml"),
    (
        "probe-user/src/commands/init/heartprobe.yml",
        "etc/heartprobe/heartprobe.yml",
    ),
    (
        "deploy/heartprobe.service",
        "usr/lib/systemd/system/heartprobe.service",
    ),
    (
        "deploy/heartprobe-agent.service",
        "usr/lib/systemd/system/heartprobe-agent.service",
    ),
    (
        "deploy/heartprobe-reflect.service",
        "usr/lib/systemd/system/heartprobe-reflect.service",
    ),
    (
        "deploy/heartprobe.sysusers",
        "usr/lib/sysusers.d/heartprobe.conf",
    ),
    ("README.md", "usr/share/doc/heartprobe/README.md"),
    ("docs", "usr/share/doc/heartprobe/docs"),
    ("deploy/copyright", "usr/share/doc/heartprobe/copyright"),
];

/// What `heartprobe generate` writes beside man pages, and where that is installed.
const COMPLETIONS: [(&str, &str); 3] = [
    (
        "heartprobe.bash",
        "usr/share/bash-completion/completions/heartprobe",
    ),
    (
        "_heartprobe",
        "usr/share/zsh/vendor-completions/_heartprobe",
    ),
    (
        "heartprobe.fish",
        "usr/share/fish/vendor_completions.d/heartprobe.fish",
    ),
];

/// What to build.
#[derive(clap::Args, Default)]
pub struct PackageOptions {
    /// Only for this machine's architecture, in half the time
    #[arg(long)]
    native: bool,
    /// Only the static program and its tarball, for this machine's architecture
    #[arg(long)]
    tarball: bool,
    /// Only the files of the container image, in target/package/root; the Containerfile runs this
    #[arg(long, conflicts_with = "tarball")]
    image_files: bool,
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
    let output = root.join("target/package");
    let mut left_out = Vec::new();
    // What can be wrong is asked before the builds, which take minutes.
    let only_static = options.tarball || options.image_files;
    let maintainer = if only_static {
        None
    } else if process::which("dpkg-deb").is_some() {
        Some(maintainer::find()?)
    } else {
        left_out.push("Debian packages: there is no dpkg-deb".to_owned());
        None
    };
    let mut compilers = vec![Compiler::native()?];
    if !only_static && !options.native {
        let other = Architecture::native()?.other();
        match Compiler::cross(other) {
            Ok(compiler) => compilers.push(compiler),
            Err(error) if env::var_os("CI").is_some_and(|ci| ci == "true") => return Err(error),
            Err(error) => left_out.push(format!("{}: {error:#}", other.name())),
        }
    }
    let programs = compilers.iter().map(|compiler| compiler.build(root));
    let mut release = Release {
        programs: programs.collect::<Result<_>>()?,
        output,
        files: Vec::new(),
    };
    if options.image_files {
        image::lay_out(root, &release.programs[0], &release.output.join("root"))?;
        return Ok(release);
    }
    release.pack(root, maintainer.as_deref())?;
    if !options.tarball {
        let image = image::archive(root, &release.programs, &release.output)?;
        release.files.extend([image, chart(root, &release.output)?]);
    }
    for file in &release.files {
        println!("{}", file.display());
    }
    for reason in left_out {
        println!("LEFT OUT: {reason}");
    }
    Ok(release)
}

impl Release {
    /// Packs the programs of each architecture. Without a maintainer there are no Debian packages.
    fn pack(&mut self, root: &Path, maintainer: Option<&str>) -> Result<()> {
        let native = &self.programs[0].dynamic;
        for programs in &self.programs {
            let architecture = programs.architecture;
            let name = format!("heartprobe-{VERSION}-{}", architecture.machine());
            let program = self.output.join(&name);
            fs::copy(&programs.standalone, &program)?;
            let tree = Tree::new(root, &program, native)?;
            let tarball = self.output.join(format!("{name}.tar.gz"));
            let rename = format!("flags=r;s,^[.],{name},");
            let mut archive = tar("--create", 0, &tarball, &tree.folder);
            process::run(archive.args(["--gzip", "--transform", &rename, "."]))?;
            self.files.extend([program, tarball]);
            if let Some(maintainer) = maintainer {
                let tree = Tree::new(root, &programs.dynamic, native)?;
                let package = debian::package(root, &tree, architecture, maintainer, 1)?;
                self.files.push(package);
            }
        }
        Ok(())
    }

    /// Returns the file whose name ends so.
    fn file(&self, end: &str) -> Result<&Path> {
        let mut files = self.files.iter().map(PathBuf::as_path);
        let found = files.find(|file| file.to_string_lossy().ends_with(end));
        found.with_context(|| format!("no *{end} was built"))
    }
}

/// Packs the Helm chart with this version, and with the rules in place of the link to them.
fn chart(root: &Path, output: &Path) -> Result<PathBuf> {
    let folder = output.join("chart");
    empty_folder(&folder)?;
    let source = root.join("deploy/helm/heartprobe");
    process::run(Command::new("cp").arg("-rL").args([&source, &folder]))?;
    let text = fs::read_to_string(source.join("Chart.yaml"))?;
    let (text, _) = text
        .split_once("\n#")
        .context("Chart.yaml has no version")?;
    let text = format!("{text}\nversion: {VERSION}\nappVersion: {VERSION}\n");
    fs::write(folder.join("heartprobe/Chart.yaml"), text)?;
    let file = output.join(format!("heartprobe-{VERSION}.tgz"));
    process::run(tar("--create", 0, &file, &folder).args(["--gzip", "heartprobe"]))?;
    Ok(file)
}

/// Returns the command that puts files of a folder into an archive, as those of `owner`.
fn tar(action: &str, owner: u32, archive: &Path, folder: &Path) -> Command {
    let mut tar = Command::new("tar");
    tar.args([action, "--sort=name", "--numeric-owner"])
        .args([format!("--owner={owner}"), format!("--group={owner}")])
        .arg("--file")
        .arg(archive)
        .arg("--directory")
        .arg(folder);
    tar
}

/// Creates a folder, without what an earlier run has left there.
fn empty_folder(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))
}

/// All that is installed, in its place below a folder.
struct Tree {
    folder: PathBuf,
    /// Where packages are put.
    output: PathBuf,
}

impl Tree {
    /// Lays out the files with this daemon. The `native` one, which runs on this machine, writes the man pages.
    fn new(root: &Path, daemon: &Path, native: &Path) -> Result<Self> {
        let output = root.join("target/package");
        let tree = Self {
            folder: output.join("tree"),
            output,
        };
        empty_folder(&tree.folder)?;
        for (file, place) in FILES {
            let copy = &mut Command::new("cp");
            process::run(copy.arg("-r").arg(root.join(file)).arg(tree.place(place)?))?;
        }
        let shared = tree.folder.join("usr/share/heartprobe");
        process::answer(Command::new(native).arg("extract").arg(shared))
            .context("`heartprobe extract` fails")?;
        // Rule files of earlier releases link to the runbooks there.
        let old_runbooks = tree.place("usr/share/doc/heartprobe/runbooks.md")?;
        std::os::unix::fs::symlink("docs/runbooks.md", old_runbooks)?;
        fs::copy(daemon, tree.place("usr/bin/heartprobe")?)?;
        tree.generate(native)?;
        fs::write(
            tree.place("usr/share/doc/heartprobe/heartprobe.cdx.json")?,
            sbom::of(root)?,
        )?;
        let changes = tree.place("usr/share/doc/heartprobe/changelog")?;
        fs::copy(root.join("CHANGELOG.md"), &changes)?;
        compress(&changes)?;
        // For everybody to read, whatever the umask was.
        process::run(
            Command::new("chmod")
                .args(["-R", "u=rwX,go=rX"])
                .arg(&tree.folder),
        )?;
        Ok(tree)
    }

    /// Returns where a file will be, in a folder that is there.
    fn place(&self, path: &str) -> Result<PathBuf> {
        let place = self.folder.join(path);
        fs::create_dir_all(place.parent().context("a path below a folder")?)?;
        Ok(place)
    }

    /// Has the daemon write its man pages and completions.
    fn generate(&self, daemon: &Path) -> Result<()> {
        let pages = self.folder.join("usr/share/man/man1");
        fs::create_dir_all(&pages)?;
        process::run(Command::new(daemon).arg("generate").arg(&pages))?;
        for (name, place) in COMPLETIONS {
            fs::rename(pages.join(name), self.place(place)?)?;
        }
        for page in fs::read_dir(&pages)? {
            compress(&page?.path())?;
        }
        Ok(())
    }
}

/// Compresses a file in its place, the same each time.
fn compress(file: &Path) -> Result<()> {
    process::run(
        Command::new("gzip")
            .args(["-9", "--force", "--no-name"])
            .arg(file),
    )
}
