//! The key `http`: the request that `probe: http` sends.

use std::{fmt, path, sync::Arc};

use heartprobe_fleet::{HttpQuery, TlsHandle};
use heartprobe_http::client_config;
use heartprobe_values::{url, url::ProbeUrl};
use heartprobe_yaml::{Field, file::load_file, keys, problem::Errors};
use hyper::header::{HeaderName, HeaderValue};

use crate::tls::{self as probe_tls, SystemTlsError};

keys!(HttpKeys: path, scheme, headers, tls_config);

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
    pub fn query(&self, url: Option<&ProbeUrl<'_>>) -> Result<HttpQuery, SystemTlsError> {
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
    let advice = "create it, or remove --http.config.file";
    load_file(file, advice, |source, folder, problems| {
        let top = heartprobe_yaml::parse(source, problems)?;
        read(&Field::top(&top, folder, problems))
    })
}

/// Reads the value of `http`.
pub fn read(field: &Field<'_>) -> Option<HttpSettings> {
    let keys = HttpKeys::read_with(field, client_config::CREDENTIAL_KEYS)?;
    let mut headers = read_headers(&keys.headers);
    if let Some(credentials) = client_config::read_credentials(field) {
        if headers
            .iter()
            .any(|(name, _)| name.eq_ignore_ascii_case("authorization"))
        {
            field.report("Authorization is set twice; remove it from headers");
        }
        // `read_credentials` has reported what cannot be encoded.
        let value = credentials.encode(&credentials.secret).ok()?;
        let value = String::from_utf8_lossy(value.as_bytes()).into_owned();
        headers.push(("Authorization".to_owned(), value));
    }
    let is_https = keys.scheme.word(&[("http", false), ("https", true)]);
    Some(HttpSettings {
        path: keys
            .path
            .parse(|path| url::check_path(path).map(|()| path.into())),
        is_https: is_https.unwrap_or(keys.tls_config.is_given()),
        headers: headers.into(),
        tls: read_tls(&keys.tls_config),
    })
}

fn read_tls(field: &Field<'_>) -> Option<TlsHandle> {
    let options = client_config::read_tls_config(field)?;
    field.accept(probe_tls::load(&options).map_err(|error| format!("{error:#}")))
}

fn read_headers(field: &Field<'_>) -> Vec<(String, String)> {
    let mut headers = Vec::new();
    let written = field.named_values("{Host: www.example.org}");
    for (key_place, header) in written.unwrap_or_default() {
        // In `{X-Token:sesame}` the value belongs to the key, and messages must not repeat it.
        if header.name().parse::<HeaderName>().is_err() {
            let what = "invalid header name; write NAME: VALUE, with a space after the colon";
            field.at(key_place).report(what);
        } else if let Some(value) = header.text() {
            if value.parse::<HeaderValue>().is_ok() {
                headers.push((header.name().to_owned(), value.to_owned()));
            } else {
                header.report("the value contains control characters; write it on one line");
            }
        }
    }
    headers
}
