//! The key `http`: what `probe: http` asks.

use std::{fmt, path, sync::Arc};

use heartprobe_fleet::{HttpQuery, TlsHandle};
use heartprobe_http::client_config;
use heartprobe_values::{url, url::ProbeUrl};
use heartprobe_yaml::{
    Entry, Node,
    file::load_file,
    problem::{Errors, Path, Problems},
    section::{get, mapping, named_values, text, word},
};
use hyper::header::{HeaderName, HeaderValue};

use crate::tls as probe_tls;

/// The keys of `http`.
pub const KEYS: [&str; 8] = [
    "path",
    "scheme",
    "headers",
    "tls_config",
    "basic_auth",
    "authorization",
    "bearer_token",
    "bearer_token_file",
];

/// The value of `http`.
#[derive(Clone, Default)]
pub struct HttpSettings {
    path: Option<Arc<str>>,
    is_https: bool,
    headers: Arc<[(String, String)]>,
    /// `None`: the authorities of the system.
    tls: Option<TlsHandle>,
}

impl fmt::Debug for HttpSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpSettings").finish_non_exhaustive()
    }
}

impl HttpSettings {
    /// Returns the request for a target. If that is a URL, it has its own scheme, and may have its own path.
    pub fn query(&self, url: Option<&ProbeUrl<'_>>) -> Result<HttpQuery, String> {
        let is_https = url.map_or(self.is_https, |url| url.is_https);
        let tls = is_https.then(|| self.tls.clone().map_or_else(probe_tls::system, Ok));
        let own = url.and_then(|url| url.path.as_deref()).map(Arc::from);
        Ok(HttpQuery {
            path: own
                .or_else(|| self.path.clone())
                .unwrap_or_else(|| "/".into()),
            headers: self.headers.clone(),
            tls: tls.transpose()?,
        })
    }
}

/// Reads a file that has the keys of `http`.
///
/// # Errors
/// All errors of the file, one on each line.
pub fn load(file: &path::Path) -> Result<HttpSettings, Errors> {
    load_file(
        file,
        "create it, or remove --http.config.file",
        |source, _, problems| {
            read(
                &heartprobe_yaml::parse(source, problems)?,
                &Path::Top,
                problems,
            )
        },
    )
}

/// Reads the value of `http`. File names are relative to the file that it is in.
pub fn read(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<HttpSettings> {
    let entries = mapping(node, path, &KEYS, problems)?;
    let file = path::PathBuf::from(problems.file());
    let folder = file.parent().unwrap_or(path::Path::new(""));
    let mut headers = get(entries, "headers").map_or_else(Vec::new, |node| {
        read_headers(node, &path.key("headers"), problems)
    });
    if let Some(credentials) = client_config::read_credentials(entries, path, folder, problems) {
        if headers
            .iter()
            .any(|(name, _)| name.eq_ignore_ascii_case("authorization"))
        {
            problems.add(
                node.place,
                path,
                "Authorization is set twice; remove it from headers",
            );
        }
        // `read_credentials` has reported what cannot be encoded.
        let value = credentials.encode(&credentials.secret).ok()?;
        headers.push((
            "Authorization".to_owned(),
            String::from_utf8_lossy(value.as_bytes()).into_owned(),
        ));
    }
    let tls = get(entries, "tls_config");
    let schemes = [("http", false), ("https", true)];
    let scheme =
        get(entries, "scheme").and_then(|node| word(node, &path.key("scheme"), &schemes, problems));
    Some(HttpSettings {
        path: get(entries, "path").and_then(|node| read_path(node, &path.key("path"), problems)),
        is_https: scheme.unwrap_or(tls.is_some()),
        headers: headers.into(),
        tls: tls.and_then(|node| read_tls(node, &path.key("tls_config"), folder, problems)),
    })
}

fn read_path(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<Arc<str>> {
    let written = text(node, path, problems)?;
    let checked = url::check_path(written).map_err(|what| problems.add(node.place, path, what));
    checked.ok().map(|()| written.into())
}

fn read_tls(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<TlsHandle> {
    let entries = mapping(node, path, &client_config::TLS_KEYS, problems)?;
    let options = client_config::read_tls(node, entries, path, folder, problems)?;
    let loaded = probe_tls::load(&options);
    loaded
        .map_err(|error| problems.add(node.place, path, format!("{error:#}")))
        .ok()
}

fn read_headers(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Vec<(String, String)> {
    let entries = named_values(node, path, "{Host: www.example.org}", problems).unwrap_or_default();
    let mut headers = Vec::new();
    for Entry { place, key, node } in entries {
        // In `{X-Token:sesame}` the value belongs to the key, and messages must not repeat it.
        if key.parse::<HeaderName>().is_err() {
            problems.add(
                *place,
                path,
                "invalid header name; write NAME: VALUE, with a space after the colon",
            );
            continue;
        }
        let path = path.key(key);
        match text(node, &path, problems) {
            Some(value) if value.parse::<HeaderValue>().is_ok() => {
                headers.push((key.clone(), value.to_owned()));
            }
            Some(_) => problems.add(
                node.place,
                path,
                "the value contains control characters; write it on one line",
            ),
            None => {}
        }
    }
    headers
}
