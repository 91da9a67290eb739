//! What people call hosts: by their name, or with the group.

use serde_json::Value;

use super::*;

#[test]
fn maintenance_ends_by_the_name_or_with_the_group() {
    let mut server = Server::start(groups());
    let begin = |hosts: &str| -> Value {
        let body = format!(r#"{{"hosts": "{hosts}", "for": "1h", "reason": "a new disk"}}"#);
        // The line's end that follows belongs to the body.
        let length = body.len() + 2;
        let headers =
            format!("Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}");
        let answer = server.ask("POST /api/v1/maintenance", &headers);
        serde_json::from_slice(&answer.body).unwrap()
    };
    let end = |hosts: &str| {
        let hosts = hosts.replace('/', "%2F");
        server.ask(&format!("DELETE /api/v1/maintenance/{hosts}"), "")
    };
    let names = |window: &Value| -> Vec<String> {
        let first = window["first"].as_array().unwrap().iter();
        let name = |id: &Value| format!("{}/{}", id["group"], id["target"]).replace('"', "");
        first.map(name).collect()
    };
    for (begun, ended, expected) in [
        ("web-1", "web/web-1", &["web/web-1"][..]),
        ("web/web-1", "web-1", &["web/web-1"]),
        ("db/db-1", "db-1", &["db/db-1"]),
        ("db", "db-1", &["db/db-1"]),
        ("group=db", "db/db-1", &["db/db-1"]),
        ("target=web-1", "web/web-1", &["web/web-1"]),
        ("db-1", "db-1", &["web/db-1", "db/db-1"]),
    ] {
        assert_eq!(names(&begin(begun)), expected, "{begun}");
        assert_eq!(end(ended).status, 200, "{begun}, {ended}");
        assert_eq!(end(ended).status, 404, "{begun}, {ended}");
    }

    // Nobody ends it for others by mistake.
    let both = begin("db-1");
    let id = both["id"].as_str().unwrap();
    let refused = end("db/db-1");
    assert_eq!(refused.status, 404);
    assert!(refused.text().contains(id), "{}", refused.text());
    assert_eq!(end(id).status, 200);
    server.stop();
}
