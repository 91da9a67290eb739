//! PostgreSQL for the tests of the archive. Installed, Debian's package would create a database and start a service, so it is only
//! unpacked. Its programs find their files by the way that leads there from their own folder.

use std::{
    fs,
    os::unix::{fs::symlink, process::CommandExt as _},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use super::{
    packages::{apt, dependencies, install_libraries, unpack},
    programs,
};
use crate::process;

/// The user that runs the server in the tests. PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;

/// Links `postgres` into the folder of unpacked programs. The tests find `initdb` and `psql` beside the file that it leads to.
pub fn link(root: &Path) -> Result<()> {
    let server = match find_server(Path::new("/")) {
        Some(installed) => installed,
        None => download(&root.join("target/tools/postgresql"))?,
    };
    process::answer(Command::new(&server).arg("--version").uid(NOBODY).gid(NOBODY))
        .with_context(|| format!("the user nobody cannot run {}", server.display()))?;
    let link = programs(root).join("postgres");
    fs::create_dir_all(programs(root))?;
    if link.is_symlink() {
        fs::remove_file(&link)?;
    }
    symlink(&server, link)?;
    Ok(())
}

/// Returns the newest server below a root folder.
fn find_server(root: &Path) -> Option<PathBuf> {
    let versions = fs::read_dir(root.join("usr/lib/postgresql")).ok()?.flatten();
    let servers = versions.map(|version| version.path().join("bin/postgres"));
    servers.filter(|server| server.is_file()).max()
}

fn download(folder: &Path) -> Result<PathBuf> {
    // The package `postgresql` only names the current version.
    let server = dependencies("postgresql")?.into_iter().next();
    let server = server.context("apt knows no version of PostgreSQL")?;
    let client = server.replace("postgresql-", "postgresql-client-");
    install_libraries(&server)?;
    install_libraries(&client)?;
    unpack(apt(), &[&server, &client], folder)?;
    find_server(folder).with_context(|| format!("{server} has no postgres"))
}
