//! Selectors, on each route that takes one.

use serde_json::{Value, json};

use super::*;

fn begin_maintenance(server: &Server, hosts: &str) -> WebAnswer {
    let body = json!({"hosts": hosts, "for": "1h", "reason": "a new disk"}).to_string();
    // The line's end that follows belongs to the body.
    let length = body.len() + 2;
    let rest = format!("Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}");
    server.ask("POST /api/v1/maintenance", &rest)
}

#[test]
fn costly_selector_is_refused_by_every_route() {
    let serial = |n: u128| n.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
    let mut server =
        Server::start(labelled((0..2_000).map(|n| ("serial", format!("{:032x}", serial(n))))));
    // The patterns of a selector share its work, so the others keep this test short.
    let costly = "serial!~.*[0-7].{16}x|(?:.?){50}y".to_owned() + &",group=~.*".repeat(31);
    let answers = ["targets?order=name&", "summary?"].map(|route| select(&server, route, &costly));

    for answer in answers.iter().chain([&begin_maintenance(&server, &costly)]) {
        assert_eq!(answer.status, 400, "{}", answer.text());
        assert!(answer.text().contains("too much work"), "{}", answer.text());
    }
    assert!(server.exporter.live.maintenance.windows().is_empty());
    server.stop();
}

#[test]
fn meaning_of_a_selector_does_not_depend_on_the_fleet() {
    let labels = [
        ("note", "a b=c"),
        ("dsn", "a;b=c"),
        ("q", "'x'"),
        ("q", "x"),
        ("sp", " x"),
        ("sp", "y "),
        ("rack", "r7"),
        ("rack", "r8"),
        ("note", "x, rack=r7"),
        ("size", "\"7\""),
    ];
    let mut server =
        Server::start(labelled(labels.iter().map(|&(name, value)| (name, value.to_owned()))));
    let find = |selector: &str| -> String {
        let page: Value =
            serde_json::from_str(select(&server, "targets?", selector).text()).unwrap();
        let targets = page["targets"].as_array().expect(selector).iter();
        targets.filter_map(|one| one["target"].as_str()).collect()
    };
    for (selector, expected) in [
        ("note='a b=c'", "0"),
        ("note!='a b=c',note!=", "8"),
        ("dsn='a;b=c'", "1"),
        (r#"q="'x'""#, "2"),
        ("q='x'", "3"),
        ("sp= x", ""),
        ("sp=' x'", "4"),
        ("sp='y '", "5"),
        ("note=x, rack=r7", ""),
        ("note='x, rack=r7'", "8"),
        (r#"size='"7"'"#, "9"),
        ("rack='r7'", "6"),
        ("rack= r7, target=6", "6"),
        ("rack=~r7|r8, target=7", "7"),
        ("rack=~\"r6|r7|r8\"", "67"),
    ] {
        assert_eq!(find(selector), expected, "{selector}");
        if !expected.is_empty() {
            let window = begin_maintenance(&server, selector);
            let window: Value = serde_json::from_str(window.text()).unwrap();
            let first = window["first"].as_array().expect(selector).iter();
            let found: String = first.filter_map(|one| one["target"].as_str()).collect();
            assert_eq!(found, expected, "{selector}");
            assert_eq!(find(window["hosts"].as_str().unwrap()), expected, "{window}");
        }
    }
    for typo in ["note=a b=c", "rack!=r7 q=x", "rack=~r7|r8;target=7"] {
        let answer = select(&server, "summary?", typo);
        assert!(answer.text().contains("put a comma before it"), "{typo}");
    }
    server.stop();
}

#[test]
fn window_takes_a_selector_as_long_as_other_routes() {
    let name = |number: u32| format!("web-{number:03}.fra.example.org");
    let mut server = Server::start(labelled((0..700).map(|number| ("name", name(number)))));
    let selector = |count| {
        let names: Vec<_> = (0..count).map(|number| name(number).replace('.', r"\.")).collect();
        format!("name=~{}", names.join("|"))
    };
    let window = begin_maintenance(&server, &selector(600));
    assert!(window.text().contains(r#""targets":600"#), "{}", window.text());
    assert_eq!(begin_maintenance(&server, &selector(700)).status, 400);

    // JSON doubles each backslash, and a window holds its selector twice.
    let escapes = format!("name=~{}|{}", name(0), r"\\".repeat(8_000));
    let refusal = begin_maintenance(&server, &escapes);
    assert!(refusal.text().contains("too large to send"), "{}", refusal.text());
    assert_eq!(server.exporter.live.maintenance.windows().len(), 1);
    server.stop();
}
