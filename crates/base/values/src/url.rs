//! Targets of `probe: http` that are written as URLs. A query can be a secret, so no message repeats it.

use std::borrow::Cow;

use super::{
    address::{self, AddressError, ParsedAddress},
    length::{self, TooLong},
};

/// The parts of a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeUrl<'a> {
    /// Whether its scheme is `https`.
    pub is_https: bool,
    /// Host and port.
    pub address: ParsedAddress<'a>,
    /// Path and query, if it has any.
    pub path: Option<Cow<'a, str>>,
}

/// Why a URL or its path cannot be probed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The host or the port is invalid.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The URL has a user name or a password.
    #[error("a URL must not have a user name; write it under http.basic_auth")]
    UserName,
    /// The path is relative.
    #[error("a path begins with a slash, as in /healthz")]
    RelativePath,
    /// The path has characters that a request line cannot carry.
    #[error("the path has spaces or other characters that need percent-encoding, as in %20")]
    UnencodedPath,
    /// The URL or the path is above the limit.
    #[error("the URL is {0}")]
    TooLong(#[from] TooLong),
}

impl From<UrlError> for String {
    fn from(error: UrlError) -> Self {
        error.to_string()
    }
}

/// Returns the parts of a URL; `None` if this is no URL of HTTP or HTTPS.
pub fn parse(text: &str) -> Option<Result<ProbeUrl<'_>, UrlError>> {
    let (scheme, rest) = text.split_once("://")?;
    let is_https = scheme.eq_ignore_ascii_case("https");
    (is_https || scheme.eq_ignore_ascii_case("http")).then(|| {
        length::check(text)?;
        parse_rest(is_https, rest)
    })
}

fn parse_rest(is_https: bool, rest: &str) -> Result<ProbeUrl<'_>, UrlError> {
    let rest = rest.split('#').next().unwrap_or(rest);
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    // A password can contain a slash, and would then look like a port.
    let address = match address::parse(authority) {
        Ok(address) if !authority.contains('@') => address,
        Err(error) if !rest.contains('@') => return Err(error.into()),
        _ => return Err(UrlError::UserName),
    };
    let path = match path {
        "" => None,
        _ if path.starts_with('?') => Some(format!("/{path}").into()),
        _ => Some(Cow::Borrowed(path)),
    };
    path.as_deref().map(check_path).transpose()?;
    Ok(ProbeUrl { is_https, address, path })
}

/// Checks that a path, with its query if any, is valid in an HTTP request line.
pub fn check_path(path: &str) -> Result<(), UrlError> {
    length::check(path)?;
    if !path.starts_with('/') {
        return Err(UrlError::RelativePath);
    }
    if !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(UrlError::UnencodedPath);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_has_scheme_port_and_path() {
        for (text, is_https, port, path) in [
            ("http://a.example", false, None, None),
            ("HTTPS://a.example:8443/a/b?c=d#e", true, Some(8443), Some("/a/b?c=d")),
            ("http://[2001:db8::1]?a@b", false, None, Some("/?a@b")),
        ] {
            let url = parse(text).unwrap().unwrap();
            assert_eq!(
                (url.is_https, url.address.port, url.path.as_deref()),
                (is_https, port, path)
            );
        }
        assert_eq!([parse("a.example:80"), parse("ftp://a.example")], [None, None]);
    }

    #[test]
    fn errors_repeat_no_secret() {
        for (text, said) in [
            ("http://ann:sesame@a.example", "user name"),
            ("http://ann:sesame/x@a.example", "user name"),
            ("http://a.example/a b?sesame", "percent-encoding"),
            ("http://a.example/\r\nX: sesame", "percent-encoding"),
            ("http://a.example:0/?sesame", "invalid port"),
            ("http:///sesame", "empty"),
        ] {
            let error = parse(text).unwrap().unwrap_err().to_string();
            assert!(error.contains(said) && !error.contains("sesame"), "{error}");
        }
    }
}
