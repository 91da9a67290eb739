//! Answers that are compressed, and those that a client already has.

use super::*;

#[test]
fn clients_that_ask_again_get_nothing_until_it_changes() {
    let mut server = Server::start(sample());
    for path in ["/api/v1/summary", "/api/v1/openapi.json", "/page/main.js"] {
        let first = server.get(path);
        let (_, tag) = first.headers.split_once("\r\netag: ").unwrap();
        let tag = tag.lines().next().unwrap();
        let ask = |known: &str| {
            let known = format!("If-None-Match: {known}\r\n");
            server.ask(&format!("GET {path}"), &known)
        };
        for known in [&format!("\"a\", {tag}"), "*"] {
            let again = ask(known);
            assert_eq!((again.status, again.text()), (304, ""), "{path} {known}");
        }
        assert_eq!(ask("\"a\", \"b\"").text(), first.text());
    }
    server.stop();
}

#[test]
fn large_answers_are_compressed_for_clients_that_accept_it() {
    let mut server = Server::start(large());
    for path in ["/api/v1/targets?limit=1000", "/api/v1/states", "/page/main.js"] {
        let request = format!("GET {path}");
        let gzipped = server.ask(&request, "Accept-Encoding: gzip\r\n");
        assert!(gzipped.headers.contains("\r\ncontent-encoding: gzip\r\n"));
        let mut text = String::new();
        GzDecoder::new(&*gzipped.body).read_to_string(&mut text).unwrap();
        let plain = server.get(path);
        assert!(!plain.headers.contains("\r\ncontent-encoding: "));
        assert!(gzipped.body.len() < plain.body.len());
        assert_eq!(text[..20], plain.text()[..20], "{path}");
    }
    server.stop();
}
