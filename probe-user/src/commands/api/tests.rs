use std::{fs, io::Write as _, net::TcpListener, thread};

use flate2::{Compression, write::GzEncoder};

use super::*;

#[tokio::test]
async fn unchanged_answer_is_not_sent_again() {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(b"[7]").unwrap();
    let gzipped = gzip.finish().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = thread::spawn(move || {
        let whole = "200 OK\r\nETag: W/\"a\"\r\nContent-Encoding: gzip";
        let answers = [(whole, &gzipped[..]), ("304 Not Modified", &[])];
        answers.map(|(head, body)| {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = vec![0; 1000];
            let length = stream.read(&mut request).unwrap();
            write!(stream, "HTTP/1.1 {head}\r\n\r\n").unwrap();
            stream.write_all(body).unwrap();
            String::from_utf8_lossy(&request[..length]).into_owned()
        })
    });
    let api = ApiClient::new(HttpClient::default(), &url);
    let mut last = LastAnswer::default();
    for _ in 0..2 {
        let answer: Vec<u32> = api.get_again("states", &mut last).await.unwrap();
        assert_eq!(answer, [7]);
    }
    let [first, second] = server.join().unwrap();
    assert!(first.contains("accept-encoding: gzip\r\n"), "{first}");
    assert!(second.contains("if-none-match: W/\"a\"\r\n"), "{second}");
}

#[test]
fn other_commands_can_ask_the_same_monitor() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("ann's client.yml");
    fs::write(&file, "authorization: {credentials: sesame}").unwrap();
    let options = |url: &str, http_config: Option<&PathBuf>| {
        let client = ClientArgs { http_config: http_config.cloned() };
        let url = url.parse().unwrap();
        MonitorArgs { url, client }.client().unwrap().options
    };
    assert_eq!(options(DEFAULT_URL, None), "");
    let quoted = format!("'{}'", file.display()).replace("ann's", r"ann'\''s");
    assert_eq!(
        options("https://192.0.2.9:9862/", Some(&file)),
        format!(" --url https://192.0.2.9:9862 --http.config.file {quoted}")
    );
}

#[tokio::test]
async fn wrong_scheme_is_named() {
    let alert = [21, 3, 3, 0, 2, 2, 50];
    let refusal = b"HTTP/1.1 400 Bad Request\r\n\r\n";
    for (scheme, answer, advice) in [
        ("http", &alert[..], "begin --url with https://"),
        ("http", refusal, "begin --url with https://"),
        ("https", refusal, "begin --url with http://"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("{scheme}://{}", listener.local_addr().unwrap());
        let answer = answer.to_owned();
        let server = thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let _ = stream.read(&mut [0; 4000]).unwrap();
            stream.write_all(&answer).unwrap();
        });
        let api = ApiClient::new(HttpClient::default(), &url);
        let error = api.get::<u32>("states").await.unwrap_err().to_string();
        server.join().unwrap();
        assert!(error.ends_with(advice), "{error}");
        assert!(!error.contains("running"), "{error}");
    }
}

#[tokio::test]
async fn refusal_names_the_versions_if_they_differ() {
    for version in ["0.0.1", VERSION] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let server = thread::spawn(move || {
            let refusal = serde_json::json!({"detail": "there is no such path"});
            let description = serde_json::json!({"info": {"version": version}});
            for (status, body) in [("404 Not Found", refusal), ("200 OK", description)] {
                let (mut stream, _) = listener.accept().unwrap();
                let _ = stream.read(&mut [0; 4000]).unwrap();
                write!(stream, "HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{body}").unwrap();
            }
        });
        let api = ApiClient::new(HttpClient::default(), &url);
        let error = api.get::<u32>("jobs").await.unwrap_err().to_string();
        server.join().unwrap();
        assert!(error.contains("404 Not Found: there is no such path"), "{error}");
        let names_version = error.contains(&format!("the monitor has version {version}"));
        assert_eq!(names_version, version != VERSION, "{error}");
    }
}
