//! `--web.config.file`: who may ask the web server, in the format of the programs of Prometheus
//! (<https://prometheus.io/docs/prometheus/latest/configuration/https/>).

mod tls;

use std::{
    collections::{HashMap, HashSet},
    fs,
    path::{self, PathBuf},
    str::FromStr as _,
    sync::Arc,
    thread,
    time::Duration,
};

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use bcrypt::HashParts;
use heartprobe_os::{
    files::{FileStamp, stamp},
    threads,
};
use heartprobe_yaml::{
    self as yaml, Entry, Node, Value,
    file::load_file,
    problem::{Errors, Path, Problems},
    section::{get, list, mapping, named_values, switch, text},
};
use tokio::sync::watch;

use crate::access::{CurrentAccess, WebAccess};

/// How often it is looked whether a file has changed.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);

const TOP_KEYS: [&str; 4] = [
    "tls_server_config",
    "http_server_config",
    "basic_auth_users",
    "operators",
];
const HTTP_KEYS: [&str; 2] = ["http2", "headers"];

/// The headers that can be set, as in Prometheus.
const HEADERS: [&str; 5] = [
    "Content-Security-Policy",
    "Strict-Transport-Security",
    "X-Content-Type-Options",
    "X-Frame-Options",
    "X-XSS-Protection",
];

/// A file that is followed, with those that it names.
struct FollowedConfig {
    file: PathBuf,
    /// Whether the command line lets everybody change something.
    allows_changes: bool,
    /// All of them, as they were when they were read last.
    stamps: Vec<(Option<FileStamp>, PathBuf)>,
    /// The error of the last reading.
    error: Option<String>,
}

/// Returns who may ask a web server, as this file says; without a file everybody may. Changes of the file, and of the certificates that
/// it names, count within seconds. An error then changes nothing.
///
/// # Errors
/// All errors of the file, one on each line.
pub fn follow(file: Option<PathBuf>, allows_changes: bool) -> anyhow::Result<CurrentAccess> {
    let Some(file) = file else {
        let access = WebAccess {
            allows_changes,
            ..WebAccess::default()
        };
        return Ok(watch::channel(Arc::new(access)).1);
    };
    let mut config = FollowedConfig::new(file, allows_changes);
    let (current, access) = watch::channel(Arc::new(config.read()?));
    threads::start(move || {
        while !current.is_closed() {
            thread::sleep(FOLLOW_INTERVAL);
            if let Some(access) = config.read_changes() {
                current.send_replace(Arc::new(access));
            }
        }
    })?;
    Ok(access)
}

/// Checks a file, and those that it names.
///
/// # Errors
/// All errors of the file, one on each line.
pub fn check(file: PathBuf) -> Result<(), Errors> {
    FollowedConfig::new(file, false).read().map(drop)
}

impl FollowedConfig {
    fn new(file: PathBuf, allows_changes: bool) -> Self {
        Self {
            file,
            allows_changes,
            stamps: Vec::new(),
            error: None,
        }
    }

    fn read(&mut self) -> Result<WebAccess, Errors> {
        let mut files = vec![self.file.clone()];
        let advice = "create it, or remove --web.config.file";
        let access = load_file(&self.file, advice, |source, folder, problems| {
            parse(source, folder, &mut files, problems)
        });
        // A file that was changed meanwhile is too fresh for a stamp, and is read again.
        let stamps = files.into_iter().map(|file| (stamp(&file), file));
        self.stamps = stamps.collect();
        let mut access = access?;
        access.allows_changes = self.allows_changes;
        Ok(access)
    }

    /// Reads the files again if one has changed. An error is logged once.
    fn read_changes(&mut self) -> Option<WebAccess> {
        let is_same =
            |(read, file): &(Option<FileStamp>, PathBuf)| read.is_some() && *read == stamp(file);
        // A pipe would keep this waiting.
        let is_pipe = fs::metadata(&self.file).is_ok_and(|file| !file.is_file());
        if is_pipe || self.stamps.iter().all(is_same) {
            return None;
        }
        let read = self.read();
        let error = read.as_ref().err().map(ToString::to_string);
        if error.is_some() && error != self.error {
            let error = error.as_deref().unwrap_or_default();
            tracing::error!("access to the web server stays as it was: {error}");
        }
        self.error = error;
        let access = read.ok()?;
        tracing::info!(
            "access to the web server is now as in {}",
            self.file.display()
        );
        Some(access)
    }
}

/// Reads a file whose file names are relative to `folder`, and adds these files to `files`.
fn parse(
    source: &[u8],
    folder: &path::Path,
    files: &mut Vec<PathBuf>,
    problems: &mut Problems,
) -> Option<WebAccess> {
    let top = yaml::parse(source, problems)?;
    if matches!(top.value, Value::Null) {
        // A file that is being written must not lose its protection.
        let what = "empty; write {} for a server without TLS and passwords";
        problems.add(top.place, Path::Top, what);
    }
    let entries = mapping(&top, &Path::Top, &TOP_KEYS, problems)?;
    let tls = get(entries, "tls_server_config");
    let tls = tls.filter(|node| !matches!(node.value, Value::Null));
    let tls = tls.and_then(|node| {
        let path = Path::Top.key("tls_server_config");
        tls::read(node, &path, folder, files, problems)
    });
    let headers = get(entries, "http_server_config").map(|node| {
        let path = Path::Top.key("http_server_config");
        read_http(node, &path, problems)
    });
    let users = get(entries, "basic_auth_users").map(|node| {
        let path = Path::Top.key("basic_auth_users");
        read_users(node, &path, problems)
    });
    let users = users.unwrap_or_default();
    let operators = get(entries, "operators").map(|node| {
        let path = Path::Top.key("operators");
        read_operators(node, &path, &users, problems)
    });
    Some(WebAccess {
        tls,
        users: users.into(),
        operators: operators.unwrap_or_default(),
        allows_changes: false,
        headers: headers.unwrap_or_default(),
    })
}

fn read_users(node: &Node, path: &Path<'_>, problems: &mut Problems) -> HashMap<String, String> {
    let example = "{ann: $2y$10$..}";
    let entries = named_values(node, path, example, problems).unwrap_or_default();
    let mut users = HashMap::new();
    for Entry { place, key, node } in entries {
        let path = path.key(key);
        let Some(hash) = text(node, &path, problems) else {
            continue;
        };
        if HashParts::from_str(hash).is_err() {
            let what = "expected a hash by bcrypt; create one with: htpasswd -nBC 10 NAME";
            problems.add(node.place, path, what);
        }
        if key.contains(':') {
            problems.add(*place, path, "a user name cannot contain a colon");
        }
        users.insert(key.clone(), hash.to_owned());
    }
    users
}

fn read_operators(
    node: &Node,
    path: &Path<'_>,
    users: &HashMap<String, String>,
    problems: &mut Problems,
) -> HashSet<String> {
    let mut operators = HashSet::new();
    for (index, node) in list(node, path, problems).iter().enumerate() {
        let path = path.item(index);
        let Some(name) = text(node, &path, problems) else {
            continue;
        };
        if !users.contains_key(name) {
            let what = format!("{name:?} is not in basic_auth_users");
            problems.add(node.place, path, what);
        }
        operators.insert(name.to_owned());
    }
    operators
}

fn read_http(node: &Node, path: &Path<'_>, problems: &mut Problems) -> HeaderMap {
    let entries = mapping(node, path, &HTTP_KEYS, problems).unwrap_or_default();
    if let Some(node) = get(entries, "http2") {
        // It allows HTTP/2. Clients agree on HTTP/1.1 with this server.
        switch(node, &path.key("http2"), problems);
    }
    let mut headers = HeaderMap::new();
    let Some(node) = get(entries, "headers") else {
        return headers;
    };
    let path = path.key("headers");
    for Entry { key, node, .. } in mapping(node, &path, &HEADERS, problems).unwrap_or_default() {
        let path = path.key(key);
        let Some(written) = text(node, &path, problems) else {
            continue;
        };
        // An unknown name has been reported.
        if let Ok(name) = HeaderName::from_str(key) {
            match HeaderValue::from_str(written) {
                Ok(value) => drop(headers.insert(name, value)),
                Err(_) => problems.add(node.place, path, "invalid value of a header"),
            }
        }
    }
    headers
}

#[cfg(test)]
mod tests;
