//! Services as a list, and the last pings of a target.

use heartprobe_rows::recent_pings::PingResult;
use serde_json::{Value, json};

use super::*;

fn get(server: &Server, path: &str) -> Value {
    serde_json::from_str(server.get(path).text()).unwrap()
}

#[test]
fn services_are_found_by_group_state_and_text() {
    let mut server = Server::start(sample());
    for (query, found) in [
        ("", &["backup", "post\"gres"][..]),
        ("?group=web", &["post\"gres"]),
        ("?text=POST", &["post\"gres"]),
        ("?text=web-1.ex", &["post\"gres"]),
        ("?state=overloaded", &[]),
    ] {
        let page = get(&server, &format!("/api/v1/services{query}"));
        let services = page["services"].as_array().unwrap().iter();
        let mut names: Vec<_> =
            services.map(|service| service["service"].as_str().unwrap()).collect();
        names.sort_unstable();
        assert_eq!(names, found, "{query}");
    }
    let first = get(&server, "/api/v1/services?limit=1");
    let last = get(&server, "/api/v1/services?limit=1&after=1");
    assert_eq!((&first["next"], &last["next"]), (&json!("1"), &Value::Null));
    assert_ne!(first["services"][0], last["services"][0]);
    assert_eq!(server.get("/api/v1/services?group=nobody").status, 404);
    server.stop();
}

#[test]
fn target_has_its_last_pings() {
    let sample = sample();
    let pings = &sample.live.observed.recent_pings;
    pings.add(TargetIndex(0), 1, PingResult::Answered(1_000_000));
    pings.add(TargetIndex(0), 0, PingResult::Unsent);
    pings.add(TargetIndex(0), 2, PingResult::Missed);
    pings.add_overdue(TargetIndex(0), 2, 1 << 30);
    let mut server = Server::start(sample);
    let target = get(&server, "/api/v1/targets/web/web-1.example.org");
    assert_eq!(target["recent_rtt_seconds"], json!([0.000_999_936, null]));
    assert_eq!(target["ping_results"], json!(["answered", "unsent", "overdue"]));
    assert_eq!(target["overdue_replies"], 1);
    assert_eq!(target["target"], "web-1.example.org");
    server.stop();
}
