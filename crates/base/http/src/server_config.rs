//! `--web.config.file`: the access rules of the web server, in Prometheus' format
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
    self as yaml, Field, Value,
    file::load_file,
    keys,
    problem::{Errors, Problems},
};
use tokio::sync::watch;

use crate::{
    access::{CurrentAccess, WebAccess},
    server_names::ServerNames,
};

/// How often the files are checked for changes.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);

keys!(TopKeys: tls_server_config, http_server_config, basic_auth_users, operators);
keys!(HttpKeys: http2, headers);

/// The headers that can be set, as in Prometheus.
const HEADERS: [&str; 5] = [
    "Content-Security-Policy",
    "Strict-Transport-Security",
    "X-Content-Type-Options",
    "X-Frame-Options",
    "X-XSS-Protection",
];

/// The configuration file and the certificates that it names, watched for changes.
struct FollowedConfig {
    file: PathBuf,
    /// Whether the command line lets everybody change something.
    allows_changes: bool,
    /// The names that the command line gives the server.
    names: Option<ServerNames>,
    /// The state of each file when it was last read.
    stamps: Vec<(Option<FileStamp>, PathBuf)>,
    /// The error of the last reading.
    error: Option<String>,
}

/// Returns the access rules in `file`; without a file, everybody has access. Changes to the file and to its certificates take effect
/// within seconds. An invalid change is ignored.
///
/// # Errors
/// All errors of the file, one on each line.
pub fn follow(
    file: Option<PathBuf>,
    allows_changes: bool,
    names: Option<ServerNames>,
) -> anyhow::Result<CurrentAccess> {
    let Some(file) = file else {
        let access = WebAccess { allows_changes, names, ..WebAccess::default() };
        return Ok(watch::channel(Arc::new(access)).1);
    };
    let mut config = FollowedConfig { names, ..FollowedConfig::new(file, allows_changes) };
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
        Self { file, allows_changes, names: None, stamps: Vec::new(), error: None }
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
        access.names.clone_from(&self.names);
        Ok(access)
    }

    /// Reads the files again if one has changed. An error is logged once.
    fn read_changes(&mut self) -> Option<WebAccess> {
        let is_same =
            |(read, file): &(Option<FileStamp>, PathBuf)| read.is_some() && *read == stamp(file);
        // Reading a pipe again would block.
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
        tracing::info!("access to the web server is now as in {}", self.file.display());
        Some(access)
    }
}

/// Reads a file whose file names are relative to `folder`, and adds these files to `files`.
fn parse(
    source: &[u8],
    folder: &path::Path,
    files: &mut Vec<PathBuf>,
    problems: &Problems,
) -> Option<WebAccess> {
    let top = yaml::parse(source, problems)?;
    let top = Field::top(&top, folder, problems);
    if matches!(top.value(), Some(Value::Null)) {
        // A file is empty while it is being written, and the server must not drop its protection then.
        top.report("empty; write {} for a server without TLS and passwords");
    }
    let keys = TopKeys::read(&top)?;
    let users = read_users(&keys.basic_auth_users);
    Some(WebAccess {
        tls: tls::read(&keys.tls_server_config, files),
        operators: read_operators(&keys.operators, &users),
        users: users.into(),
        allows_changes: false,
        names: None,
        headers: read_headers(&keys.http_server_config).unwrap_or_default(),
    })
}

fn read_users(field: &Field<'_>) -> HashMap<String, String> {
    let mut users = HashMap::new();
    for (key_place, user) in field.named_values("{ann: $2y$10$..}").unwrap_or_default() {
        let Some(hash) = user.text() else {
            continue;
        };
        if HashParts::from_str(hash).is_err() {
            user.report("expected a hash by bcrypt; create one with: htpasswd -nBC 10 NAME");
        }
        if user.name().contains(':') {
            user.at(key_place).report("a user name cannot contain a colon");
        }
        users.insert(user.name().to_owned(), hash.to_owned());
    }
    users
}

fn read_operators(field: &Field<'_>, users: &HashMap<String, String>) -> HashSet<String> {
    let operators = field.list(|item| match item.text()? {
        name if users.contains_key(name) => Some(name.to_owned()),
        name => item.refuse(format!("{name:?} is not in basic_auth_users")),
    });
    operators.into_iter().collect()
}

/// Reads `http_server_config`, of which only the headers have an effect.
fn read_headers(field: &Field<'_>) -> Option<HeaderMap> {
    let keys = HttpKeys::read(field)?;
    // `http2: true` only allows HTTP/2, and this server negotiates HTTP/1.1.
    keys.http2.switch();
    let mut headers = HeaderMap::new();
    for entry in keys.headers.mapping(&HEADERS)?.entries() {
        let header = keys.headers.key(&entry.key);
        // `mapping` has reported an unknown name.
        if let (Some(text), Ok(name)) = (header.text(), HeaderName::from_str(&entry.key)) {
            match HeaderValue::from_str(text) {
                Ok(value) => drop(headers.insert(name, value)),
                Err(_) => header.report("invalid value of a header"),
            }
        }
    }
    Some(headers)
}

#[cfg(test)]
mod tests;
