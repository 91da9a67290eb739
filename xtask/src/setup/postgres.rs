//! PostgreSQL for the tests of the archive. Installed, Debian's package would create a database and start a service, so it is only
//! unpacked. Its programs find their files by the way that leads there from their own folder.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result};

use super::{apt, dependencies, install, program, programs, unpack};

/// Links `postgres` into the folder of unpacked programs. The tests find `initdb` and `psql` beside the file that it leads to.
pub fn ensure(root: &Path) -> Result<String> {
    if program(root, "postgres").is_some() {
        return Ok("there".to_owned());
    }
    let server = match find_server(Path::new("/")) {
        Some(installed) => installed,
        None => download(&root.join("target/tools/postgresql"))?,
    };
    let link = programs(root).join("postgres");
    fs::create_dir_all(programs(root))?;
    if link.is_symlink() {
        fs::remove_file(&link)?;
    }
    symlink(&server, link)?;
    Ok(server.display().to_string())
}

/// Returns the newest server below a root folder.
fn find_server(root: &Path) -> Option<PathBuf> {
    let versions = fs::read_dir(root.join("usr/lib/postgresql"))
        .ok()?
        .flatten();
    let servers = versions.map(|version| version.path().join("bin/postgres"));
    servers.filter(|server| server.is_file()).max()
}

fn download(folder: &Path) -> Result<PathBuf> {
    // The package `postgresql` only names the current version.
    let server = dependencies("postgresql", "")?.into_iter().next();
    let server = server.context("apt knows no version of PostgreSQL")?;
    let client = server.replace("postgresql-", "postgresql-client-");
    let mut needed = dependencies(&server, "")?;
    needed.extend(dependencies(&client, "")?);
    needed.retain(|package| package.starts_with("lib") || package == "tzdata");
    install(&needed)?;
    unpack(apt(), &[&server, &client], folder)?;
    find_server(folder).with_context(|| format!("{server} has no postgres"))
}
