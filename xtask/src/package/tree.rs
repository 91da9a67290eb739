//! The files that a tarball or a Debian package installs, in their places below a folder.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use super::{
    files::{compress, empty_folder},
    product::Product,
    sbom,
};
use crate::process;

/// Files and folders of the repository that both packages have, and where they are installed.
const FILES: [(&str, &str); 7] = [
    ("deploy/agent.yml", "etc/heartprobe/agent.yml"),
    ("deploy/heartprobe-agent.service", "usr/lib/systemd/system/heartprobe-agent.service"),
    ("deploy/heartprobe-reflect.service", "usr/lib/systemd/system/heartprobe-reflect.service"),
    ("deploy/heartprobe.sysusers", "usr/lib/sysusers.d/heartprobe.conf"),
    ("deploy/polkit.rules", "usr/share/heartprobe/polkit.rules"),
    ("README.md", "usr/share/doc/heartprobe/README.md"),
    ("docs", "usr/share/doc/heartprobe/docs"),
];

/// The files that only the monitor needs. `heartprobe extract` fills `usr/share/heartprobe`, and
/// `heartprobe init` creates the configuration, which not everybody may read.
const MONITOR_FILES: [(&str, &str); 3] = [
    ("deploy/heartprobe.service", "usr/lib/systemd/system/heartprobe.service"),
    (
        "deploy/quickstart/heartprobe-alertmanager.service",
        "usr/lib/systemd/system/heartprobe-alertmanager.service",
    ),
    (
        "deploy/quickstart/heartprobe-prometheus.service",
        "usr/lib/systemd/system/heartprobe-prometheus.service",
    ),
];

/// The commands of `heartprobe-agent`, whose package has only their man pages.
const HOST_COMMANDS: [&str; 4] = ["agent", "beat", "guard", "reflect"];

/// What `heartprobe generate` writes beside man pages, and where that is installed.
const COMPLETIONS: [(&str, &str); 3] = [
    ("heartprobe.bash", "usr/share/bash-completion/completions/heartprobe"),
    ("_heartprobe", "usr/share/zsh/vendor-completions/_heartprobe"),
    ("heartprobe.fish", "usr/share/fish/vendor_completions.d/heartprobe.fish"),
];

/// The files of one product.
pub struct Tree {
    pub product: Product,
    /// `[package.metadata.deb]` names this folder, too.
    pub folder: PathBuf,
}

impl Tree {
    /// Lays out the files with this program. `generator` is a `heartprobe` that runs on this machine, and writes the man pages.
    pub fn new(root: &Path, product: Product, program: &Path, generator: &Path) -> Result<Self> {
        let tree = Self { product, folder: root.join("target/package/tree") };
        empty_folder(&tree.folder)?;
        tree.copy(root, &FILES)?;
        let name = product.name();
        fs::copy(program, tree.place(&format!("usr/bin/{name}"))?)?;
        symlink(name, tree.folder.join("usr/bin").join(product.alias()))?;
        if product == Product::Full {
            tree.copy(root, &MONITOR_FILES)?;
            let shared = tree.folder.join("usr/share/heartprobe");
            process::answer(Command::new(generator).arg("extract").arg(&shared))
                .context("`heartprobe extract` fails")?;
            // The manual is in `usr/share/doc` already.
            fs::remove_dir_all(shared.join("docs"))?;
        }
        tree.generate(generator)?;
        fs::copy(root.join("deploy/copyright"), tree.document("copyright")?)?;
        let changes = tree.document("changelog")?;
        fs::copy(root.join("CHANGELOG.md"), &changes)?;
        compress(&changes)?;
        tree.make_readable()?;
        Ok(tree)
    }

    /// Adds the bills of materials, which [`sbom::write`] has written.
    pub fn add_bills(&self, root: &Path) -> Result<()> {
        for program in [self.product.name(), "heartprobe-ebpf"] {
            let bill = self.document(&format!("{program}.cdx.json"))?;
            fs::copy(sbom::of(root, program), bill)?;
        }
        self.make_readable()
    }

    /// Returns where a file of the package's own documents will be.
    pub fn document(&self, name: &str) -> Result<PathBuf> {
        self.place(&format!("usr/share/doc/{}/{name}", self.product.name()))
    }

    /// Lets everybody read the files, whatever the umask was.
    pub fn make_readable(&self) -> Result<()> {
        let mut change = Command::new("chmod");
        process::run(change.args(["-R", "u=rwX,go=rX"]).arg(&self.folder))
    }

    /// Returns where a file will be, and creates its folder.
    fn place(&self, path: &str) -> Result<PathBuf> {
        let place = self.folder.join(path);
        fs::create_dir_all(place.parent().context("a path below a folder")?)?;
        Ok(place)
    }

    fn copy(&self, root: &Path, files: &[(&str, &str)]) -> Result<()> {
        for (file, place) in files {
            let copy = &mut Command::new("cp");
            process::run(copy.arg("-r").arg(root.join(file)).arg(self.place(place)?))?;
        }
        Ok(())
    }

    /// Adds the man pages, and for `heartprobe` the completions.
    fn generate(&self, generator: &Path) -> Result<()> {
        let pages = self.folder.join("usr/share/man/man1");
        fs::create_dir_all(&pages)?;
        process::run(Command::new(generator).arg("generate").arg(&pages))?;
        if self.product == Product::Full {
            for (name, place) in COMPLETIONS {
                fs::rename(pages.join(name), self.place(place)?)?;
            }
        }
        let for_hosts = HOST_COMMANDS.map(|command| pages.join(format!("heartprobe-{command}.1")));
        for page in fs::read_dir(&pages)?.collect::<Vec<_>>() {
            let page = page?.path();
            if self.product == Product::Full || for_hosts.contains(&page) {
                compress(&page)?;
            } else {
                fs::remove_file(page)?;
            }
        }
        Ok(())
    }
}
