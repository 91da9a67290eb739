//! The settings of an HTTP client, as in Prometheus (<https://prometheus.io/docs/prometheus/latest/configuration/configuration/#http_config>):
//! for discovery, webhooks, etcd, and in `--http.config.file`.

use std::path::{self, PathBuf};

use heartprobe_yaml::{
    self as yaml, Entry, Node,
    file::load_file,
    problem::{Errors, Path, Place, Problems},
    secret::{self, warn_of_readers},
    section::{get, mapping, switch, text},
};

use crate::{ClientOptions, Credentials, HttpClient, Proxy, TlsOptions};

/// The keys that describe a client.
pub const KEYS: [&str; 9] = [
    "basic_auth",
    "authorization",
    "bearer_token",
    "bearer_token_file",
    "tls_config",
    "proxy_url",
    "no_proxy",
    "proxy_from_environment",
    "follow_redirects",
];
const BASIC_KEYS: [&str; 3] = ["username", "password", "password_file"];
const AUTHORIZATION_KEYS: [&str; 3] = ["type", "credentials", "credentials_file"];
/// The keys of `tls_config`.
pub const TLS_KEYS: [&str; 5] = [
    "ca_file",
    "cert_file",
    "key_file",
    "server_name",
    "insecure_skip_verify",
];

/// Returns `own` keys, followed by the [`KEYS`]. `N` is the number of all.
pub const fn with_keys<const N: usize>(own: &[&'static str]) -> [&'static str; N] {
    let mut all = [""; N];
    let (first, rest) = all.split_at_mut(own.len());
    first.copy_from_slice(own);
    rest.copy_from_slice(&KEYS);
    all
}

/// Reads the client that a file describes.
///
/// # Errors
/// All errors of the file, one on each line.
pub fn load(file: &path::Path) -> Result<HttpClient, Errors> {
    load_file(file, "create it, or remove --http.config.file", parse)
}

fn parse(source: &[u8], folder: &path::Path, problems: &mut Problems) -> Option<HttpClient> {
    let top = yaml::parse(source, problems)?;
    let entries = mapping(&top, &Path::Top, &KEYS, problems)?;
    read(
        entries,
        top.place,
        &Path::Top,
        folder,
        ClientOptions::default(),
        problems,
    )
}

/// Reads a client from the entries with the [`KEYS`], which replace the `defaults`. File names are relative to `folder`.
pub fn read(
    entries: &[Entry],
    place: Place,
    top: &Path<'_>,
    folder: &path::Path,
    defaults: ClientOptions,
    problems: &mut Problems,
) -> Option<HttpClient> {
    let tls = get(entries, "tls_config");
    let path = top.key("tls_config");
    let options = ClientOptions {
        credentials: read_credentials(entries, top, folder, problems),
        proxy: read_proxy(entries, top, problems),
        follows_redirects: read_switch(entries, top, "follow_redirects", problems)
            .unwrap_or(defaults.follows_redirects),
        tls: match tls {
            Some(node) => read_tls(
                node,
                mapping(node, &path, &TLS_KEYS, problems)?,
                &path,
                folder,
                problems,
            )?,
            None => defaults.tls,
        },
    };
    let client = HttpClient::new(options).inspect_err(|error| match tls {
        Some(node) => problems.add(node.place, path, format!("{error:#}")),
        None => problems.add(place, top, format!("{error:#}")),
    });
    client.ok()
}

fn read_switch(
    entries: &[Entry],
    path: &Path<'_>,
    key: &str,
    problems: &mut Problems,
) -> Option<bool> {
    switch(get(entries, key)?, &path.key(key), problems)
}

fn read_text<'a>(
    entries: &'a [Entry],
    path: &Path<'_>,
    key: &str,
    problems: &mut Problems,
) -> Option<&'a str> {
    text(get(entries, key)?, &path.key(key), problems)
}

fn read_proxy(entries: &[Entry], top: &Path<'_>, problems: &mut Problems) -> Proxy {
    let from_environment = read_switch(entries, top, "proxy_from_environment", problems);
    let no_proxy = read_text(entries, top, "no_proxy", problems).unwrap_or_default();
    let Some(node) = get(entries, "proxy_url") else {
        if let Some(node) = get(entries, "no_proxy") {
            problems.add(
                node.place,
                top.key("no_proxy"),
                "needs proxy_url; for the proxy variables, set NO_PROXY",
            );
        }
        return if from_environment == Some(false) {
            Proxy::None
        } else {
            Proxy::Environment
        };
    };
    let path = top.key("proxy_url");
    let url = text(node, &path, problems);
    if url.is_some_and(|url| !Proxy::is_valid_url(url)) {
        // The URL can contain a password.
        problems.add(
            node.place,
            path,
            "invalid URL: expected http://HOST:PORT or https://HOST:PORT",
        );
    }
    if from_environment == Some(true) {
        problems.add(
            node.place,
            path,
            "cannot be used together with proxy_from_environment",
        );
    }
    Proxy::Configured {
        url: url.unwrap_or_default().to_owned(),
        no_proxy: no_proxy.to_owned(),
    }
}

/// Reads whichever of the first four [`KEYS`] a section has.
pub fn read_credentials(
    entries: &[Entry],
    top: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<Credentials> {
    let mut given = KEYS[..4]
        .iter()
        .filter_map(|&key| Some((key, get(entries, key)?)));
    let (key, node) = given.next()?;
    let path = top.key(key);
    if let Some((other, _)) = given.next() {
        problems.add(
            node.place,
            path,
            format!("cannot be used together with {other}"),
        );
        return None;
    }
    let (scheme, user, (secret, file)) = match key {
        "basic_auth" => {
            let entries = mapping(node, &path, &BASIC_KEYS, problems)?;
            let (user, _) = read_secret(node, entries, &path, ["username", ""], folder, problems)?;
            let keys = ["password", "password_file"];
            (
                "Basic",
                Some(user),
                read_secret(node, entries, &path, keys, folder, problems)?,
            )
        }
        "authorization" => {
            let entries = mapping(node, &path, &AUTHORIZATION_KEYS, problems)?;
            let scheme = read_text(entries, &path, "type", problems).unwrap_or("Bearer");
            let keys = ["credentials", "credentials_file"];
            (
                scheme,
                None,
                read_secret(node, entries, &path, keys, folder, problems)?,
            )
        }
        _ => {
            let keys = ["bearer_token", "bearer_token_file"];
            (
                "Bearer",
                None,
                read_secret(node, entries, top, keys, folder, problems)?,
            )
        }
    };
    let scheme = scheme.to_owned();
    let credentials = Credentials {
        scheme,
        user,
        secret,
        file,
    };
    if let Err(error) = credentials.encode(&credentials.secret) {
        problems.add(node.place, top, error.to_string());
    }
    Some(credentials)
}

/// Returns a value that is written here, or that a file contains, and that file.
fn read_secret(
    section: &Node,
    entries: &[Entry],
    path: &Path<'_>,
    [direct, in_file]: [&str; 2],
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<(String, Option<PathBuf>)> {
    if get(entries, direct).is_some() {
        return Some((read_text(entries, path, direct, problems)?.to_owned(), None));
    }
    let Some(node) = get(entries, in_file) else {
        problems.add(section.place, path.key(direct), "missing");
        return None;
    };
    let path = path.key(in_file);
    let secret = secret::read(node, &path, folder, problems)?;
    Some((secret, secret::file(node, &path, folder, problems)))
}

/// Reads the keys of `tls_config` among the entries of a section.
pub fn read_tls(
    section: &Node,
    entries: &[Entry],
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<TlsOptions> {
    let [ca, certificate] = ["ca_file", "cert_file"]
        .map(|key| Some(folder.join(read_text(entries, path, key, problems)?)));
    let key = match get(entries, "key_file") {
        Some(node) => Some(secret::file(node, &path.key("key_file"), folder, problems)?),
        None => None,
    };
    if certificate.is_some() != key.is_some() {
        let what = "cert_file and key_file are needed together";
        problems.add(section.place, path, what);
        return None;
    }
    if let Some(key) = &key {
        warn_of_readers(key);
    }
    Some(TlsOptions {
        ca,
        identity: certificate.zip(key),
        server_name: read_text(entries, path, "server_name", problems).map(str::to_owned),
        skips_verification: read_switch(entries, path, "insecure_skip_verify", problems)
            == Some(true),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_key() {
        for (source, said) in [
            (
                "basic_auth: {username: ann}",
                "basic_auth.password: missing",
            ),
            ("basic_auth: {password: a}", "basic_auth.username: missing"),
            (
                "authorization: {credentials_file: no}",
                "authorization.credentials_file: there is no such file",
            ),
            (
                "tls_config: {ca_file: no}",
                "tls_config: cannot read certificates",
            ),
            ("tls_config: {cert_file: no}", "are needed together"),
            (
                "proxy_url: 'socks5://a:b@c'",
                "proxy_url: invalid URL: expected http://",
            ),
            ("no_proxy: a", "no_proxy: needs proxy_url"),
            (
                "bearer_token_file: no",
                "bearer_token_file: there is no such file",
            ),
            (
                "tls_config: {server_name: 'a b'}",
                "server_name is not a DNS name",
            ),
            ("basic_aut: {}", "did you mean basic_auth?"),
            (
                "{basic_auth: {username: a, password: b}, authorization: {credentials: c}}",
                "cannot be used together",
            ),
        ] {
            let mut problems = Problems::new(path::Path::new("client.yml"));
            parse(source.as_bytes(), path::Path::new(""), &mut problems);
            let errors = problems.into_errors().to_string();
            assert!(errors.contains(said), "{source}: {errors}");
        }
    }
}
