use std::{fs, future::pending};

use axum::{Router, routing::get};
use hyper::{Request, StatusCode, body::Bytes};
use tempfile::TempDir;

use super::*;
use crate::{ClientOptions, HttpClient, TlsOptions, bind::bind, server};

/// A private key and its certificate for 127.0.0.1, valid until 2126.
const IDENTITY: &str = include_str!("../tests.pem");

/// The same with the further names that `allowed_names_are_compared_literally` admits.
const WILDCARD: &str = include_str!("tests.pem");

/// Returns a folder with this configuration and the files `identity.pem` and `wildcard.pem`.
fn folder(config: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("identity.pem"), IDENTITY).unwrap();
    fs::write(folder.path().join("wildcard.pem"), WILDCARD).unwrap();
    fs::write(folder.path().join("web.yml"), config).unwrap();
    folder
}

fn read(config: &str) -> Result<WebAccess, Errors> {
    let folder = folder(config);
    FollowedConfig::new(folder.path().join("web.yml"), false).read()
}

/// Serves with this configuration, and returns the address.
async fn serve(config: &str) -> String {
    let access = Arc::new(read(config).unwrap());
    let listener = bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let router = Router::new().route("/", get("hello"));
    let (current, access) = watch::channel(access);
    tokio::spawn(async move {
        let _current = current;
        server::serve(listener, access, router, pending()).await;
    });
    address
}

async fn ask(client: &HttpClient, url: String) -> anyhow::Result<StatusCode> {
    let request = Request::get(url).body(Bytes::new())?;
    Ok(client.send(request, 100).await?.status())
}

#[tokio::test]
async fn clients_may_need_a_certificate() {
    let files = folder("");
    let identity = files.path().join("identity.pem");
    let stranger = with_tls(&TlsOptions {
        ca: Some(identity.clone()),
        identity: None,
        ..TlsOptions::default()
    });
    let known = with_tls(&TlsOptions {
        ca: Some(identity.clone()),
        identity: Some((identity.clone(), identity)),
        ..TlsOptions::default()
    });
    let stranger = stranger.unwrap();
    let known = known.unwrap();
    let tls = "cert_file: identity.pem, key_file: identity.pem";
    let verified = "client_auth_type: RequireAndVerifyClientCert, client_ca_file: identity.pem";
    for (config, serves_stranger, serves_known) in [
        (format!("{{{tls}}}"), true, true),
        (format!("{{{tls}, min_version: TLS13, curve_preferences: [X25519]}}"), true, true),
        (format!("{{{tls}, {verified}}}"), false, true),
        (format!("{{{tls}, {verified}, client_allowed_sans: [127.0.0.1]}}"), false, true),
        (format!("{{{tls}, {verified}, client_allowed_sans: [prometheus]}}"), false, false),
    ] {
        let address = serve(&format!("tls_server_config: {config}")).await;
        let url = format!("https://{address}/");
        let served = [ask(&stranger, url.clone()).await.is_ok(), ask(&known, url).await.is_ok()];
        assert_eq!(served, [serves_stranger, serves_known], "{config}");
        let plain = ask(&stranger, format!("http://{address}/")).await;
        assert!(plain.is_err(), "{config}");
    }
}

/// Returns whether a server with these further keys answers a client that has the wildcard certificate.
async fn serves_wildcard(keys: &str) -> bool {
    let files = folder("");
    let wildcard = files.path().join("wildcard.pem");
    let client = with_tls(&TlsOptions {
        ca: Some(files.path().join("identity.pem")),
        identity: Some((wildcard.clone(), wildcard)),
        ..TlsOptions::default()
    });
    let config =
        format!("tls_server_config: {{cert_file: identity.pem, key_file: identity.pem, {keys}}}");
    let url = format!("https://{}/", serve(&config).await);
    ask(&client.unwrap(), url).await.is_ok()
}

#[tokio::test]
async fn allowed_names_are_compared_literally() {
    for (names, is_served) in [
        ("[prometheus.example.org]", false),
        ("[example.org, bob@example.org, 127.0.0.2]", false),
        ("[]", false),
        ("null", true),
        ("['*.example.org']", true),
        ("[other, grafana.example.net]", true),
        ("['2001:db8:0::7']", true),
        ("[ann@example.org]", true),
        ("['spiffe://example.org/prometheus']", true),
    ] {
        let keys = format!(
            "client_auth_type: RequireAndVerifyClientCert, client_ca_file: wildcard.pem, client_allowed_sans: {names}"
        );
        assert_eq!(serves_wildcard(&keys).await, is_served, "{names}");
    }
}

#[tokio::test]
async fn empty_values_mean_the_defaults() {
    for keys in [
        "max_version: TLS12, cipher_suites: []",
        "curve_preferences: []",
        "max_version: TLS12, cipher_suites: null, curve_preferences: null",
        "client_auth_type: '', client_ca_file: ''",
    ] {
        assert!(serves_wildcard(keys).await, "{keys}");
    }
}

#[tokio::test]
async fn passwords_and_headers_are_as_configured() {
    let hash = bcrypt::hash("sesame", 4).unwrap();
    let config = format!(
        "basic_auth_users: {{ann: {hash}}}\nhttp_server_config: {{headers: {{X-Frame-Options: deny}}}}"
    );
    let url = format!("http://{}/", serve(&config).await);
    let refused = HttpClient::default();
    let request = Request::get(&url).body(Bytes::new()).unwrap();
    let answer = refused.send(request, 1000).await.unwrap();
    assert_eq!(answer.status(), StatusCode::UNAUTHORIZED);
    assert_eq!(answer.headers()["x-frame-options"], "deny");
    let client = folder("basic_auth: {username: ann, password: sesame}");
    let client = crate::client_config::load(&client.path().join("web.yml")).unwrap();
    assert_eq!(ask(&client, url).await.unwrap(), StatusCode::OK);
}

#[test]
fn changes_of_the_files_are_followed() {
    let folder = folder("operators: []");
    let file = folder.path().join("web.yml");
    let mut config = FollowedConfig::new(file.clone(), true);
    assert!(config.read().unwrap().allows_changes);
    fs::write(&file, "http_server_config: {headers: {X-Frame-Options: deny}}").unwrap();
    let access = config.read_changes().unwrap();
    assert_eq!((access.headers.len(), access.allows_changes), (1, true));
    fs::write(&file, "operators: [ann]").unwrap();
    assert!(config.read_changes().is_none(), "an error changes nothing");
    fs::remove_file(&file).unwrap();
    assert!(config.read_changes().is_none());
    fs::write(&file, "").unwrap();
    assert!(config.read_changes().is_none(), "it is being written");
    fs::write(&file, "{}").unwrap();
    assert!(config.read_changes().unwrap().headers.is_empty());
}

#[test]
fn errors_say_what_this_server_supports() {
    let tls = |more: &str| {
        format!("tls_server_config: {{cert_file: identity.pem, key_file: identity.pem, {more}}}")
    };
    for (config, said) in [
        ("tls_server_config: {cert_file: a}".to_owned(), "cert_file and key_file are required"),
        (
            "tls_server_config: {cert_file: a, key_file: identity.pem}".to_owned(),
            "cannot read certificates from",
        ),
        (
            "tls_server_config: {cert_file: identity.pem, key_file: b}".to_owned(),
            "key_file: there is no such file",
        ),
        (tls("min_version: TLS10"), "expected one of TLS12, TLS13"),
        (tls("min_version: TLS13, max_version: TLS12"), "max_version: is lower than"),
        (tls("client_auth_type: RequireAnyClientCert"), "this server verifies every certificate"),
        (tls("client_auth_type: RequireAndVerifyClientCert"), "client_ca_file is required"),
        (tls("client_ca_file: identity.pem"), "has no effect"),
        (tls("client_allowed_sans: [a]"), "requires client_ca_file"),
        (tls("client_allowed_sans: ['a b']"), "expected a DNS name"),
        (tls("cipher_suites: [TLS_RSA_WITH_RC4_128_SHA]"), "cipher_suites[0]: unknown value"),
        ("basic_auth_users: {ann: sesame}".to_owned(), "create one with: htpasswd"),
        ("operators: [ann]".to_owned(), "is not in basic_auth_users"),
        ("http_server_config: {headers: {Server: a}}".to_owned(), "unknown key"),
    ] {
        let errors = read(&config).err().expect(&config).to_string();
        assert!(errors.contains(said), "{config}: {errors}");
    }
}

fn with_tls(tls: &TlsOptions) -> anyhow::Result<HttpClient> {
    HttpClient::new(ClientOptions { tls: tls.clone(), ..ClientOptions::default() })
}
