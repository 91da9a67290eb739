//! What people call hosts: by their name, or with the group.

use heartprobe_core::{cause::Cause, fleet::Name, verdict::State};
use heartprobe_state::verdicts::Verdict;
use serde_json::Value;

use super::*;

/// Returns the groups `web` and `db`. Both have a `db-1`, which is dead in `db`; only `web` has a `web-1`.
fn groups() -> Exporter {
    let group = |name: &str| Group {
        name: name.into(),
        labels: [].into(),
        gone: false,
    };
    let class = |group| Class {
        group,
        ..Class::default()
    };
    let target = |name: &str, class| Target {
        name: Name::Given(name.into()),
        class: probe_common::index::ClassIndex(class),
        ..Target::default()
    };
    let targets = [target("web-1", 0), target("db-1", 0), target("db-1", 1)];
    let live = Live::new(Arc::new(Table::in_memory(3).unwrap()), 3, 1);
    live.fleet.store(Arc::new(Fleet {
        groups: vec![group("web"), group("db")],
        classes: vec![class(0), class(1)],
        targets: targets.map(Some).into(),
        ..Fleet::default()
    }));
    let dead = Verdict::new(State::Dead, &Cause::Missed(3), Moment(0));
    live.published.verdicts.set(TargetIndex(2), dead);
    Exporter {
        live: Arc::new(live),
        metrics: Arc::default(),
        sources: Vec::new(),
    }
}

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

#[test]
fn host_works_only_if_it_does_in_each_group() {
    let mut server = Server::start(groups());
    for (name, status) in [
        ("db-1", 503),
        ("db%2Fdb-1", 503),
        ("db/db-1", 503),
        ("web%2Fdb-1", 200),
        ("web/db-1", 200),
        ("web-1", 200),
        ("db%2Fweb-1", 404),
    ] {
        assert_eq!(
            server.get(&format!("/health/{name}")).status,
            status,
            "{name}"
        );
    }
    server.stop();
}
