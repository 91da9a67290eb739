//! `cargo xtask package`: what is installed on a machine, as a package for Debian or as a tarball for any other Linux.

mod debian;
mod sbom;
pub mod trial;

use std::{
    env::consts::ARCH,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use crate::process;

/// The version of all crates.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Files and folders of the repository, and where they are installed.
const FILES: [(&str, &str); 15] = [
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
    (
        "deploy/heartprobe.yml",
        "usr/share/heartprobe/heartprobe.yml",
    ),
    ("deploy/polkit.rules", "usr/share/heartprobe/polkit.rules"),
    ("deploy/prometheus", "usr/share/heartprobe/prometheus"),
    ("deploy/alertmanager", "usr/share/heartprobe/alertmanager"),
    ("deploy/grafana", "usr/share/heartprobe/grafana"),
    ("deploy/kubernetes", "usr/share/heartprobe/kubernetes"),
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

/// Builds the package, or the tarball, and prints where it is.
pub fn run(root: &Path, tarball: bool) -> Result<()> {
    let target = format!("{ARCH}-unknown-linux-musl");
    let mut build = process::cargo();
    build
        .current_dir(root)
        .args(["build", "--release", "--locked"]);
    let file = if tarball {
        // Needs `rustup target add`, as the compiler says where it is missing.
        process::run(build.args(["--target", &target]))?;
        let daemon = root.join(format!("target/{target}/release/heartprobe"));
        tar(&Tree::new(root, &daemon)?)?
    } else {
        process::run(&mut build)?;
        let tree = Tree::new(root, &root.join("target/release/heartprobe"))?;
        debian::package(root, &tree, 1)?
    };
    println!("{}", file.display());
    Ok(())
}

/// Packs the files as they are below `/`.
fn tar(tree: &Tree) -> Result<PathBuf> {
    let name = format!("heartprobe-{VERSION}-{ARCH}");
    let file = tree.output.join(format!("{name}.tar.gz"));
    process::run(
        Command::new("tar")
            .args(["--create", "--gzip", "--sort=name"])
            .args(["--owner=0", "--group=0", "--numeric-owner"])
            .args(["--transform", &format!("s,^[.],{name},")])
            .arg("--file")
            .arg(&file)
            .arg("--directory")
            .args([&tree.folder, Path::new(".")]),
    )?;
    Ok(file)
}

/// All that is installed, in its place below a folder.
struct Tree {
    folder: PathBuf,
    /// Where packages are put.
    output: PathBuf,
}

impl Tree {
    /// Lays out the files with this daemon, which has to run on this machine.
    fn new(root: &Path, daemon: &Path) -> Result<Self> {
        let output = root.join("target/package");
        let tree = Self {
            folder: output.join("tree"),
            output,
        };
        if tree.folder.exists() {
            fs::remove_dir_all(&tree.folder)?;
        }
        for (file, place) in FILES {
            let copy = &mut Command::new("cp");
            process::run(copy.arg("-r").arg(root.join(file)).arg(tree.place(place)?))?;
        }
        // Rule files of earlier releases link to the runbooks there.
        let old_runbooks = tree.place("usr/share/doc/heartprobe/runbooks.md")?;
        std::os::unix::fs::symlink("docs/runbooks.md", old_runbooks)?;
        let program = tree.place("usr/bin/heartprobe")?;
        process::run(Command::new("strip").arg("-o").args([&program, daemon]))?;
        tree.generate(&program)?;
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
    process::run(Command::new("gzip").args(["-9", "--no-name"]).arg(file))
}
