//! What actions need of the machine: programs that can be run, and folders for their files.

use std::{
    env, fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use crate::Action;

/// Returns what is missing on this machine for an action.
pub fn missing(action: &Action) -> Vec<String> {
    let missing = match action {
        Action::Command(command) => {
            [program("command.start", &command.start), program("command.end", &command.end)]
        }
        Action::File(file) => [folder(&file.path), program("file.reload", &file.reload)],
        Action::AgentCheck(_) | Action::Dns(_) | Action::Haproxy(_) | Action::Webhook(_) => {
            [None, None]
        }
    };
    missing.into_iter().flatten().collect()
}

/// Returns why a file cannot be written there, if its folder does not exist.
fn folder(file: &Path) -> Option<String> {
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty())?;
    let is_missing = folder.try_exists().is_ok_and(|exists| !exists);
    is_missing.then(|| format!("file.path: there is no folder {}", folder.display()))
}

/// Returns why the program of a command cannot be run, if that is so.
fn program(key: &str, argv: &[String]) -> Option<String> {
    let program = argv.first()?;
    let files: Vec<PathBuf> = if program.contains('/') {
        vec![program.into()]
    } else {
        let path = env::var_os("PATH").unwrap_or_default();
        env::split_paths(&path).map(|folder| folder.join(program)).collect()
    };
    let files = files.iter().filter_map(|file| fs::metadata(file).ok());
    let mut files = files.filter(fs::Metadata::is_file).peekable();
    if files.peek().is_none() {
        // Anybody can read this, and a whole command in one text may have a secret.
        return Some(match program.split_once(char::is_whitespace) {
            Some((first, _)) => {
                format!("{key}: no shell splits \"{first} …\"; write [program, argument]")
            }
            None => format!("{key}: there is no program {program}"),
        });
    }
    let can_run = files.any(|file| file.permissions().mode() & 0o111 != 0);
    (!can_run).then(|| format!("{key}: {program} is not executable; run: chmod +x {program}"))
}
