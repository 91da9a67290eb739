//! Files with keys, passwords and other secrets.

use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{self, PathBuf},
};

use heartprobe_os::text::read_secret;

use super::{
    problem::{Path, Problems},
    section::text,
};
use crate::Node;

/// Returns the file with a secret that `node` names, relative to `folder`.
pub fn file(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &Problems,
) -> Option<PathBuf> {
    let file = folder.join(text(node, path, problems)?);
    match fs::metadata(&file) {
        Err(error) if error.kind() != io::ErrorKind::PermissionDenied => {
            // Everybody can read this message, and the value may be the secret itself.
            let what = "there is no such file; write the name of a file that holds the secret, not the secret itself";
            problems.add(node.place, path, what);
            None
        }
        _ => Some(file),
    }
}

/// Returns the secret in the file that `node` names. The file is relative to `folder`.
pub fn read(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &Problems,
) -> Option<String> {
    let file = file(node, path, folder, problems)?;
    warn_of_readers(&file);
    match read_secret(&file) {
        Ok(secret) => Some(secret),
        Err(error) => {
            let what = format!("cannot read {}: {error}", file.display());
            problems.add(node.place, path, what);
            None
        }
    }
}

/// Warns if other users can read or write a file with a secret.
pub fn warn_of_readers(path: &path::Path) {
    if fs::metadata(path).is_ok_and(|file| file.mode() & 0o077 != 0) {
        let path = path.display();
        tracing::warn!("{path}: other users can read this secret; run: chmod 600 {path}");
    }
}
