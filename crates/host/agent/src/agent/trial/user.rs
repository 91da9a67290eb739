//! Finds the user that the agent runs as. A check that passes for root may not pass for that user.

use std::{fs, os::unix::fs::MetadataExt as _, path::Path};

use rustix::process::geteuid;

use crate::checks::unit_property;

const UNIT: &str = "heartprobe-agent.service";

/// Returns the agent's user as `sudo -u` takes it, if that is known and is not this process's user.
pub async fn other_user(socket: Option<&Path>) -> Option<String> {
    // The static program cannot ask NSS, and the package creates a local user.
    let passwd = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let users: Vec<_> = passwd.lines().filter_map(name_and_id).collect();
    // An agent that runs owns its socket, however it was started.
    let id = if let Some(socket) = socket.and_then(|socket| fs::metadata(socket).ok()) {
        socket.uid()
    } else {
        let wanted = user_of_unit().await?;
        let known = users.iter().find(|(name, _)| *name == wanted);
        known.map(|&(_, id)| id).or(wanted.parse().ok())?
    };
    let known = users.iter().find(|&&(_, known)| known == id);
    let name = known.map_or_else(|| format!("'#{id}'"), |&(name, _)| name.into());
    (id != geteuid().as_raw()).then_some(name)
}

/// Returns the name or id of the user in the agent's unit, if there is such a unit.
async fn user_of_unit() -> Option<String> {
    let user = unit_property(UNIT, "User").await?;
    if !user.is_empty() {
        return Some(user);
    }
    (unit_property(UNIT, "LoadState").await? == "loaded").then(|| "0".into())
}

/// Parses a line of passwd(5).
fn name_and_id(line: &str) -> Option<(&str, u32)> {
    let mut fields = line.split(':');
    Some((fields.next()?, fields.nth(1)?.parse().ok()?))
}
