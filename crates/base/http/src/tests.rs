use std::{fs, sync::Arc};

use hyper::{Request, StatusCode, body::Bytes, header::HeaderValue};
use tempfile::TempDir;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::TcpListener,
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        RootCertStore, ServerConfig,
        pki_types::{PrivateKeyDer, pem::PemObject as _},
        server::WebPkiClientVerifier,
    },
};

use super::*;
use crate::certificates::{cryptography, read_certificates};

/// A private key and its certificate for 127.0.0.1, valid until 2126. Made by openssl, for nothing but these tests.
const IDENTITY: &str = include_str!("tests.pem");

async fn answer(mut stream: impl AsyncRead + AsyncWrite + Unpin, answer: &str) -> String {
    let mut request = vec![0; 1000];
    let length = stream.read(&mut request).await.unwrap_or(0);
    // A client that refused this server is gone.
    let _ = stream.write_all(answer.as_bytes()).await;
    let _ = stream.shutdown().await;
    String::from_utf8_lossy(&request[..length]).into_owned()
}

#[test]
fn json_is_recognized_with_parameters() {
    for (content_type, expected) in [
        ("application/json", true),
        ("Application/JSON; charset=utf-8", true),
        ("text/plain; application/json", false),
        ("application/json5", false),
    ] {
        let headers = [(CONTENT_TYPE, HeaderValue::from_static(content_type))];
        assert_eq!(is_json(&headers.into_iter().collect()), expected, "{content_type}");
    }
    assert!(!is_json(&HeaderMap::new()));
}

fn get(url: &str) -> Request<Bytes> {
    Request::get(url).body(Bytes::new()).unwrap()
}

fn files(folder: &TempDir) -> TlsOptions {
    let file = folder.path().join("identity.pem");
    fs::write(&file, IDENTITY).unwrap();
    TlsOptions {
        ca: Some(file.clone()),
        identity: Some((file.clone(), file)),
        ..TlsOptions::default()
    }
}

#[tokio::test]
async fn body_is_read_up_to_its_limit() {
    for (limit, body) in [(100, "0123456789"), (4, "0123"), (0, "")] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        let server = tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            let text = "HTTP/1.1 418 I'm a teapot\r\nContent-Length: 10\r\n\r\n0123456789";
            answer(stream, text).await
        });
        let request = Request::post(format!("http://{at}/pot?a=b")).body("tea".into());
        let client = HttpClient::default();
        let answer = client.send(request.unwrap(), limit).await.unwrap();
        assert_eq!(answer.status(), StatusCode::IM_A_TEAPOT);
        assert_eq!(answer.body(), body);
        let request = server.await.unwrap();
        assert!(request.starts_with("POST /pot?a=b HTTP/1.1\r\n"), "{request}");
        assert!(request.contains(&format!("host: {at}\r\n")), "{request}");
    }
}

#[tokio::test]
async fn url_without_a_path_requests_the_root() {
    for (rest, target) in [("", "/"), ("?token=x", "/?token=x"), ("#top", "/")] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}{rest}", listener.local_addr().unwrap());
        let server = tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            answer(stream, "HTTP/1.1 204 No Content\r\n\r\n").await
        });
        HttpClient::default().send(get(&url), 0).await.unwrap();
        let request = server.await.unwrap();
        assert!(request.starts_with(&format!("GET {target} ")), "{request}");
    }
}

#[tokio::test]
async fn both_sides_authenticate_with_tls() {
    let folder = tempfile::tempdir().unwrap();
    let known = files(&folder);
    let file = known.ca.as_ref().unwrap();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(read_certificates(file).unwrap());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), cryptography());
    let config = ServerConfig::builder_with_provider(cryptography())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier.build().unwrap())
        .with_single_cert(
            read_certificates(file).unwrap(),
            PrivateKeyDer::from_pem_file(file).unwrap(),
        );
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let Ok(stream) = acceptor.accept(stream).await {
                answer(stream, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi").await;
            }
        }
    });

    let client = with_tls(&known).unwrap();
    let answer = client.send(get(&url), 100).await.unwrap();
    assert_eq!(answer.body(), "hi");
    let named = |name: &str, skips_verification| TlsOptions {
        server_name: Some(name.to_owned()),
        skips_verification,
        ..known.clone()
    };
    let by_name = url.replace("127.0.0.1", "localhost");
    for (options, url, is_served) in [
        (known.clone(), &by_name, false),
        (named("127.0.0.1", false), &by_name, true),
        (named("other.example.org", false), &url, false),
        (TlsOptions { ca: None, ..named("other.example.org", true) }, &url, true),
    ] {
        let answer = with_tls(&options).unwrap().send(get(url), 100).await;
        assert_eq!(answer.is_ok(), is_served, "{options:?} {url}: {answer:?}");
    }
    let nobody = TlsOptions { identity: None, ..known };
    let client = with_tls(&nobody).unwrap();
    client.send(get(&url), 100).await.unwrap_err();
    let error = HttpClient::default().send(get(&url), 100).await;
    let error = format!("{:#}", error.unwrap_err());
    assert!(error.starts_with("no TLS with 127.0.0.1:"), "{error}");
}

/// Starts a server that gives these answers, one on each connection. Returns its URL, and then the requests.
async fn serve(answers: &[&str]) -> (String, tokio::task::JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let answers: Vec<_> = answers
        .iter()
        .map(|head| format!("HTTP/1.1 {head}\r\nContent-Length: 0\r\n\r\n"))
        .collect();
    let server = tokio::spawn(async move {
        let mut requests = Vec::new();
        for text in answers {
            requests.push(answer(listener.accept().await.unwrap().0, &text).await);
        }
        requests
    });
    (url, server)
}

fn bearer(file: Option<std::path::PathBuf>) -> Credentials {
    Credentials { scheme: "Bearer".to_owned(), user: None, secret: "first".to_owned(), file }
}

#[tokio::test]
async fn redirects_keep_the_message_and_secrets_stay_with_their_origin() {
    let (other, other_requests) = serve(&["200 OK"]).await;
    let away = format!("302 Found\r\nLocation: {other}/c");
    let (url, requests) =
        serve(&["301 Moved\r\nLocation: /b", "301 Moved\r\nLocation: /b", &away]).await;
    let post = || Request::post(&url).header("x-token", "t").body("tea".into()).unwrap();
    let answer = HttpClient::default().send(post(), 0).await.unwrap();
    assert_eq!(answer.status(), StatusCode::MOVED_PERMANENTLY);
    let client = HttpClient::new(ClientOptions {
        credentials: Some(bearer(None)),
        follows_redirects: true,
        ..ClientOptions::default()
    });
    assert_eq!(client.unwrap().send(post(), 0).await.unwrap().status(), StatusCode::OK);
    let same = &requests.await.unwrap()[2];
    assert!(same.starts_with("POST /b ") && same.contains("Bearer first"), "{same}");
    let other = &other_requests.await.unwrap()[0];
    assert!(other.starts_with("POST /c ") && other.ends_with("tea"), "{other}");
    assert!(!other.contains("Bearer") && !other.contains("x-token"), "{other}");
}

#[tokio::test]
async fn rotated_token_is_sent() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("token");
    let (url, requests) = serve(&["200 OK"; 2]).await;
    let client = HttpClient::new(ClientOptions {
        credentials: Some(bearer(Some(file.clone()))),
        ..ClientOptions::default()
    });
    let client = client.unwrap();
    client.send(get(&url), 0).await.unwrap();
    fs::write(file, "second\n").unwrap();
    client.send(get(&url), 0).await.unwrap();
    let requests = requests.await.unwrap();
    assert!(requests[0].contains("authorization: Bearer first\r\n"), "{requests:?}");
    assert!(requests[1].contains("authorization: Bearer second\r\n"), "{requests:?}");
}

#[tokio::test]
async fn proxy_gets_all_requests_but_the_exempt_ones() {
    let (proxy, proxied) = serve(&["200 OK", "403 Forbidden"]).await;
    let (direct, _server) = serve(&["204 No Content"]).await;
    let client = HttpClient::new(ClientOptions {
        proxy: Proxy::Configured {
            url: proxy.replace("//", "//ann:sesame@"),
            no_proxy: "example.net, 127.0.0.0/8".to_owned(),
        },
        ..ClientOptions::default()
    });
    let client = client.unwrap();
    client.send(get("http://lists.invalid/a?b"), 0).await.unwrap();
    let refused = client.send(get("https://lists.invalid/"), 0).await.unwrap_err().to_string();
    let expected = format!(
        "cannot connect to lists.invalid through the proxy {}: ",
        proxy.trim_start_matches("http://").trim_end_matches('/')
    );
    assert!(refused.starts_with(&expected), "{refused}");
    assert_eq!(client.send(get(&direct), 0).await.unwrap().status(), 204);
    let proxied = proxied.await.unwrap();
    assert!(proxied[0].starts_with("GET http://lists.invalid/a?b "), "{proxied:?}");
    assert!(proxied[1].starts_with("CONNECT lists.invalid:443 "), "{proxied:?}");
    assert!(proxied.iter().all(|request| request.contains("Basic YW5uOnNlc2FtZQ==")));
}

#[test]
fn wrong_files_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let known = files(&folder);
    let empty = folder.path().join("empty.pem");
    fs::write(&empty, "").unwrap();
    let error = |files| format!("{:#}", with_tls(&files).err().unwrap());
    let wrong = TlsOptions { ca: Some(empty.clone()), identity: None, ..TlsOptions::default() };
    assert!(error(wrong).contains("empty.pem: it has no certificate"));
    let wrong = TlsOptions { identity: known.ca.clone().map(|file| (file, empty)), ..known };
    assert!(error(wrong).contains("no private key in"));
}

#[test]
fn tokens_in_urls_are_not_shown() {
    let show = |url: &str| redacted(&url.parse().unwrap());
    assert_eq!(show("https://a:81/x"), "https://a:81/x");
    let [one, other] = ["https://a/x?token=1", "https://a/x?token=2"].map(show);
    assert!(one.starts_with("https://a/x?redacted-"), "{one}");
    assert!(!one.contains("token"), "{one}");
    assert_ne!(one, other);
}

#[test]
fn invalid_urls_are_refused() {
    let says = |url| parse_url(url).unwrap_err().to_string();
    assert!(says("localhost:80/x").contains("expected http://HOST:PORT/PATH"));
    assert!(says("http://user:word@a/").contains("user name"));
    assert!(says("http://").contains("invalid URL"));
    assert!(says("http://a:99999/").contains("invalid port"));
    assert!(says("http://[::1]:0/").contains("invalid port"));
    parse_url("https://[::1]:81/x").unwrap();
    parse_url("https://[::1]/x").unwrap();
}

fn with_tls(tls: &TlsOptions) -> anyhow::Result<HttpClient> {
    HttpClient::new(ClientOptions { tls: tls.clone(), ..ClientOptions::default() })
}
