//! The settings of an HTTP client, as in Prometheus (<https://prometheus.io/docs/prometheus/latest/configuration/configuration/#http_config>):
//! for discovery, webhooks, etcd, and in `--http.config.file`.

use std::path::{self, PathBuf};

use heartprobe_yaml::{
    self as yaml, Field,
    file::load_file,
    keys,
    problem::{Errors, Problems},
    secret::warn_of_readers,
};

use crate::{ClientOptions, Credentials, HttpClient, Proxy, TlsOptions};

keys!(CredentialKeys: basic_auth, authorization, bearer_token, bearer_token_file);
keys!(ConnectionKeys: tls_config, proxy_url, no_proxy, proxy_from_environment, follow_redirects);
keys!(BasicKeys: username, password, password_file);
keys!(AuthorizationKeys: r#type, credentials, credentials_file);
keys!(TlsKeys: ca_file, cert_file, key_file, server_name, insecure_skip_verify);

/// The keys that [`read_credentials`] reads.
pub const CREDENTIAL_KEYS: &[&str] = CredentialKeys::NAMES;

/// Returns the keys that [`read`] reads.
pub fn keys() -> Vec<&'static str> {
    [CredentialKeys::NAMES, ConnectionKeys::NAMES].concat()
}

/// Reads the client that a file describes.
///
/// # Errors
/// All errors of the file, one on each line.
pub fn load(file: &path::Path) -> Result<HttpClient, Errors> {
    let advice = "create it, or remove --http.config.file";
    load_file(file, advice, |text, folder, problems| parse(text, folder, problems))
}

fn parse(source: &[u8], folder: &path::Path, problems: &Problems) -> Option<HttpClient> {
    let top = yaml::parse(source, problems)?;
    yaml::variables::warn(&top, problems);
    let top = Field::top(&top, folder, problems);
    read(top.mapping(&keys())?, ClientOptions::default())
}

/// Reads a client from a mapping that accepts the [`keys()`]. Their values replace the `defaults`.
pub fn read(section: &Field<'_>, defaults: ClientOptions) -> Option<HttpClient> {
    let keys = ConnectionKeys::of(section);
    let follows_redirects = keys.follow_redirects.switch();
    let options = ClientOptions {
        credentials: read_credentials(section),
        proxy: read_proxy(&keys),
        follows_redirects: follows_redirects.unwrap_or(defaults.follows_redirects),
        tls: keys.tls_config.given().map_or(Some(defaults.tls), read_tls_config)?,
    };
    let client = HttpClient::new(options).map_err(|error| format!("{error:#}"));
    keys.tls_config.given().unwrap_or(section).accept(client)
}

fn read_proxy(keys: &ConnectionKeys<'_>) -> Proxy {
    let from_environment = keys.proxy_from_environment.switch();
    let no_proxy = keys.no_proxy.text().unwrap_or_default();
    let Some(field) = keys.proxy_url.given() else {
        keys.no_proxy.forbid("needs proxy_url; for the proxy variables, set NO_PROXY");
        return match from_environment {
            Some(false) => Proxy::None,
            _ => Proxy::Environment,
        };
    };
    let url = field.text();
    if url.is_some_and(|url| !Proxy::is_valid_url(url)) {
        // The message does not repeat the URL, which can contain a password.
        field.report("invalid URL: expected http://HOST:PORT or https://HOST:PORT");
    }
    if from_environment == Some(true) {
        field.report("cannot be used together with proxy_from_environment");
    }
    Proxy::Configured { url: url.unwrap_or_default().to_owned(), no_proxy: no_proxy.to_owned() }
}

/// Reads the credentials from a mapping that accepts the [`CREDENTIAL_KEYS`]. At most one of these keys may be present.
pub fn read_credentials(section: &Field<'_>) -> Option<Credentials> {
    let keys = CredentialKeys::of(section);
    let all = CREDENTIAL_KEYS.iter().map(|key| section.key(key));
    let mut given = all.filter(Field::is_given);
    let field = given.next()?;
    if let Some(other) = given.next() {
        return field.refuse(format!("cannot be used together with {}", other.name()));
    }
    let (scheme, user, (secret, file)) = if keys.basic_auth.is_given() {
        let keys = BasicKeys::read(&field)?;
        let user = keys.username.given().or_else(|| keys.username.refuse("missing"))?;
        let user = user.text()?.to_owned();
        let password = read_secret(&keys.password, &keys.password_file)?;
        ("Basic", Some(user), password)
    } else if keys.authorization.is_given() {
        let keys = AuthorizationKeys::read(&field)?;
        let scheme = keys.r#type.text().unwrap_or("Bearer");
        let secret = read_secret(&keys.credentials, &keys.credentials_file)?;
        (scheme, None, secret)
    } else {
        let token = read_secret(&keys.bearer_token, &keys.bearer_token_file)?;
        ("Bearer", None, token)
    };
    let credentials = Credentials { scheme: scheme.to_owned(), user, secret, file };
    section.at(field.place).accept(credentials.encode(&credentials.secret));
    Some(credentials)
}

/// Reads a secret that is written either inline or in a file. Also returns the name of that file.
fn read_secret(inline: &Field<'_>, file: &Field<'_>) -> Option<(String, Option<PathBuf>)> {
    if inline.is_given() {
        Some((inline.text()?.to_owned(), None))
    } else if file.is_given() {
        Some((file.secret()?, file.secret_file()))
    } else {
        inline.refuse("missing")
    }
}

/// Reads the value of `tls_config`.
pub fn read_tls_config(field: &Field<'_>) -> Option<TlsOptions> {
    read_tls(field.mapping(TlsKeys::NAMES)?)
}

/// Reads the keys of `tls_config` from a mapping that may have other keys, too.
pub fn read_tls(section: &Field<'_>) -> Option<TlsOptions> {
    let keys = TlsKeys::of(section);
    let ca = keys.ca_file.file();
    let certificate = keys.cert_file.file();
    let key = match keys.key_file.given() {
        Some(field) => Some(field.secret_file()?),
        None => None,
    };
    if certificate.is_some() != key.is_some() {
        return section.refuse("cert_file and key_file are needed together");
    }
    if let Some(key) = &key {
        warn_of_readers(key);
    }
    Some(TlsOptions {
        ca,
        identity: certificate.zip(key),
        server_name: keys.server_name.text().map(str::to_owned),
        skips_verification: keys.insecure_skip_verify.switch() == Some(true),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_key() {
        for (source, said) in [
            ("basic_auth: {username: ann}", "basic_auth.password: missing"),
            ("basic_auth: {password: a}", "basic_auth.username: missing"),
            (
                "authorization: {credentials_file: no}",
                "authorization.credentials_file: there is no such file",
            ),
            ("tls_config: {ca_file: no}", "tls_config: cannot read certificates"),
            ("tls_config: {cert_file: no}", "are needed together"),
            ("proxy_url: 'socks5://a:b@c'", "proxy_url: invalid URL: expected http://"),
            ("no_proxy: a", "no_proxy: needs proxy_url"),
            ("bearer_token_file: no", "bearer_token_file: there is no such file"),
            ("tls_config: {server_name: 'a b'}", "server_name is not a DNS name"),
            ("basic_aut: {}", "did you mean basic_auth?"),
            (
                "{basic_auth: {username: a, password: b}, authorization: {credentials: c}}",
                "cannot be used together",
            ),
        ] {
            let problems = Problems::new(path::Path::new("client.yml"));
            parse(source.as_bytes(), path::Path::new(""), &problems);
            let errors = problems.into_errors().to_string();
            assert!(errors.contains(said), "{source}: {errors}");
        }
    }
}
