//! An apt with sources of its own: it keeps its lists in a folder of the build, so those of the system do not change.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use crate::{architecture::Architecture, process, setup};

/// The configuration of such an apt.
pub struct PrivateApt(PathBuf);

impl PrivateApt {
    /// Returns one with Debian's backports as its only source.
    pub fn backports(root: &Path) -> Result<Self> {
        // Not `bookworm-updates` and the like.
        let (address, release) = debian_sources()?
            .into_iter()
            .find(|(_, release)| !release.contains('-'))
            .context("apt has no source of Debian's packages")?;
        let source = format!("deb {address} {release}-backports main\n");
        Self::new(&root.join("target/tools/backports"), &source, "")
    }

    /// Returns one with Debian's packages for an architecture.
    pub fn foreign(root: &Path, architecture: Architecture) -> Result<Self> {
        let name = architecture.name();
        let sources = debian_sources()?.into_iter();
        let sources = sources.map(|(address, release)| format!("deb {address} {release} main\n"));
        let options = format!(
            "APT::Architecture \"{name}\";\nAPT::Architectures {{\"{name}\";}};\nDir::State::status \"/dev/null\";\n"
        );
        let folder = root.join(format!("target/tools/apt-{name}"));
        Self::new(&folder, &sources.collect::<Vec<_>>().concat(), &options)
    }

    fn new(folder: &Path, sources: &str, options: &str) -> Result<Self> {
        fs::create_dir_all(folder.join("lists/partial"))?;
        fs::write(folder.join("sources.list"), sources)?;
        let apt = Self(folder.join("apt.conf"));
        let folder = folder.display();
        let config = format!(
            "Dir::Etc::sourcelist \"{folder}/sources.list\";\n\
             Dir::Etc::sourceparts \"/dev/null\";\n\
             Dir::State::lists \"{folder}/lists\";\n\
             Dir::Cache \"{folder}\";\n{options}"
        );
        fs::write(&apt.0, config)?;
        process::run(apt.get().args(["-qq", "update"]))?;
        Ok(apt)
    }

    /// Returns its `apt-get`.
    pub fn get(&self) -> Command {
        let mut apt = setup::apt();
        apt.env("APT_CONFIG", &self.0);
        apt
    }

    /// Returns its `apt-cache`.
    pub fn cache(&self) -> Command {
        let mut apt = Command::new("apt-cache");
        apt.env("APT_CONFIG", &self.0);
        apt
    }
}

/// Returns the system's sources of Debian's packages, as address and release.
fn debian_sources() -> Result<BTreeSet<(String, String)>> {
    let sources = process::answer(
        Command::new("apt-get")
            .args(["indextargets", "--format", "$(REPO_URI) $(CODENAME)"])
            .args(["Created-By: Packages", "Origin: Debian"]),
    );
    let sources = sources.context("apt-get does not tell its sources")?;
    let pairs = sources.lines().filter_map(|source| source.split_once(' '));
    Ok(pairs.map(|(address, release)| (address.to_owned(), release.to_owned())).collect())
}
