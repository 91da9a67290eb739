//! Grafana publishes the types of its dashboards for TypeScript: the compiler tells whether ours are such.

use std::{fmt::Write as _, fs, path::Path, process::Command};

use anyhow::Result;

use super::{archive, dashboards};
use crate::{npm, process};

const PACKAGES: [&str; 2] = ["@grafana/schema@13.2.3", "typescript@7.1.2"];

/// Has the compiler check all dashboards; returns why it could not.
pub fn check(root: &Path) -> Result<Option<&'static str>> {
    if process::which("npm").is_none() {
        return Ok(Some("no Node for the types of Grafana"));
    }
    let Ok(folder) = npm::install(root, "grafana", &PACKAGES) else {
        return Ok(Some("the types of Grafana cannot be fetched"));
    };
    let mut text = include_str!("types.ts").to_owned();
    let all = dashboards().map(|dashboard| (dashboard.name(), dashboard.json()));
    for (name, json) in all.into_iter().chain([("archive", archive::dashboard())]) {
        writeln!(text, "export const {name} = {json:#} satisfies Dashboard & Panels;")?;
    }
    fs::write(folder.join("dashboards.ts"), text)?;
    process::run(
        Command::new("node")
            .current_dir(folder)
            .arg("node_modules/typescript/bin/tsc")
            .args(["--noEmit", "--strict", "--skipLibCheck", "--target", "es2022"])
            .args(["--module", "esnext", "--moduleResolution", "bundler"])
            .arg("dashboards.ts"),
    )?;
    Ok(None)
}
