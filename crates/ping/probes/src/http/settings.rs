//! The key `http`: the request that `probe: http` sends, and the answer that it expects.

use std::{fmt, ops::RangeInclusive, path, sync::Arc};

use heartprobe_fleet::{BodyPattern, HttpQuery, RedirectTls, TlsHandle};
use heartprobe_http::{TlsOptions, client_config};
use heartprobe_os::files;
use heartprobe_values::{url, url::ProbeUrl};
use heartprobe_yaml::{Field, file::load_file, keys, problem::Errors};
use hyper::{
    Method,
    header::{HeaderName, HeaderValue},
};

use crate::tls::{self as probe_tls, SystemTlsError};

keys!(HttpKeys: path, scheme, method, headers, body, body_file, tls_config, valid_status_codes,
    follow_redirects, body_matches, body_not_matches);

/// The largest body of a request. Each probe in flight may hold a copy.
const MAX_BODY: usize = 1 << 20;

/// The value of `http`.
#[derive(Clone, Default)]
pub struct HttpSettings {
    /// The request for plain HTTP.
    plain: HttpQuery,
    is_https: bool,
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
            path: own.unwrap_or_else(|| self.plain.path.clone()),
            is_url: url.is_some(),
            tls: tls.transpose()?,
            ..self.plain.clone()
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
        if headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("authorization")) {
            field.report("Authorization is set twice; remove it from headers");
        }
        // `read_credentials` has reported what cannot be encoded.
        let value = credentials.encode(&credentials.secret).ok()?;
        let value = String::from_utf8_lossy(value.as_bytes()).into_owned();
        headers.push(("Authorization".to_owned(), value));
    }
    let is_https = keys.scheme.word(&[("http", false), ("https", true)]);
    let path = keys.path.parse(|path| url::check_path(path).map(|()| path.into()));
    let options = client_config::read_tls_config(&keys.tls_config);
    let tls = options.as_ref().and_then(|options| probe_tls::load_for(&keys.tls_config, options));
    let redirects = match (keys.follow_redirects.switch(), options.zip(tls.clone())) {
        (Some(true), Some((options, tls))) => redirect_tls(&keys.tls_config, options, tls),
        (Some(true), None) => keys
            .follow_redirects
            .accept(probe_tls::system())
            .map(|tls| RedirectTls { same_host: tls.clone(), other_hosts: tls }),
        _ => None,
    };
    let usual = HttpQuery::default();
    let method = keys.method.parse(method).unwrap_or(usual.method);
    if &*method == "HEAD" {
        let what = "the answer to HEAD has no body; remove it, or use method: GET";
        keys.body_matches.forbid(what);
        keys.body_not_matches.forbid(what);
    }
    Some(HttpSettings {
        plain: HttpQuery {
            method,
            body: read_body(&keys, &headers).unwrap_or_default().into(),
            path: path.unwrap_or(usual.path),
            headers: headers.into(),
            valid_statuses: read_statuses(&keys.valid_status_codes).unwrap_or(usual.valid_statuses),
            body_matches: keys.body_matches.parse(BodyPattern::new),
            body_not_matches: keys.body_not_matches.parse(BodyPattern::new),
            redirects,
            ..usual
        },
        is_https: is_https.unwrap_or(keys.tls_config.is_given()),
        tls,
    })
}

/// Reads a method. Servers know the usual ones only in upper case.
fn method(text: &str) -> Result<Arc<str>, String> {
    let text = text.to_ascii_uppercase();
    match text.parse::<Method>() {
        Ok(method) if method != Method::CONNECT => Ok(text.into()),
        _ => Err(format!("invalid method {text:?}: expected one such as GET, HEAD or POST")),
    }
}

/// Reads `body` or `body_file`.
fn read_body(keys: &HttpKeys<'_>, headers: &[(String, String)]) -> Option<Vec<u8>> {
    let field = keys.body_file.given().or(keys.body.given())?;
    let is_framing =
        |name: &str| ["content-length", "transfer-encoding"].contains(&&*name.to_ascii_lowercase());
    if let Some((name, _)) = headers.iter().find(|(name, _)| is_framing(name)) {
        return field
            .refuse(format!("a body gets its length by itself; remove {name} from headers"));
    }
    if !keys.body_file.is_given() {
        let body = field.bytes()?;
        if body.len() > MAX_BODY {
            return field.refuse("it is larger than 1 MiB; shorten it");
        }
        return Some(body.to_vec());
    }
    keys.body.forbid("body and body_file are both set; remove one of them");
    let file = field.file()?;
    let body = files::read(&file, MAX_BODY as u64);
    field.accept(body.map_err(|error| format!("cannot read {}: {error}", file.display())))
}

fn redirect_tls(
    field: &Field<'_>,
    options: TlsOptions,
    same_host: TlsHandle,
) -> Option<RedirectTls> {
    let anonymous = TlsOptions { identity: None, server_name: None, ..options };
    Some(RedirectTls { same_host, other_hosts: probe_tls::load_for(field, &anonymous)? })
}

fn read_statuses(field: &Field<'_>) -> Option<Arc<[RangeInclusive<u16>]>> {
    let list = field.given()?.required_list("200, 401");
    Some(list.list(|status| status.parse(statuses)).into())
}

/// Reads a status such as `401`, or a class such as `2xx`.
fn statuses(text: &str) -> Result<RangeInclusive<u16>, String> {
    match (text.parse::<u16>(), text.strip_suffix("xx").map(str::parse::<u16>)) {
        (Ok(status @ 100..=999), _) => Ok(status..=status),
        (_, Some(Ok(class @ 2..=5))) => Ok(class * 100..=class * 100 + 99),
        _ => Err(format!(
            "invalid status {text:?}: expected a code such as 401, or 2xx, 3xx, 4xx or 5xx"
        )),
    }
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
