//! The events, as programs read them.

use heartprobe_live::events::{Event, Subject};
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict};
use serde_json::Value;

use super::*;

fn publish(live: &Live, target: &str, from: verdict::State, to: verdict::State) -> u64 {
    live.events.publish(Event {
        sequence: 0,
        at: Moment(0),
        time: 1_767_225_600_000_000_000,
        subject: Subject::Target(TargetId { group: "web".into(), target: target.into() }),
        labels: Default::default(),
        from: Some(from),
        to: Some(to),
        cause: Cause::Missed(3),
        is_flapping: false,
        is_restated: false,
        address: None,
    });
    live.events.sequence()
}

/// Reads a stream up to the next event with data.
fn next(stream: &mut BufReader<TcpStream>) -> (String, Value) {
    let mut kind = "message".to_owned();
    loop {
        let mut line = String::new();
        assert!(stream.read_line(&mut line).unwrap() > 0, "it goes on");
        if let Some(event) = line.strip_prefix("event: ") {
            kind = event.trim().to_owned();
        } else if let Some(data) = line.strip_prefix("data: ") {
            return (kind, serde_json::from_str(data).unwrap());
        }
    }
}

#[test]
fn events_are_listed_newest_first_in_pages() {
    use verdict::State::{Dead, Pending, Up};
    let mut server = Server::start(sample());
    let live = &server.exporter.live;
    let first = publish(live, "a", Up, Dead);
    publish(live, "b", Pending, Up);
    let last = publish(live, "a", Dead, Up);
    let get = |query: &str| -> Value {
        let answer = server.get(&format!("/api/v1/events?{query}"));
        serde_json::from_slice(&answer.body).unwrap()
    };
    let ids = |page: &Value| -> Vec<u64> {
        let events = page["events"].as_array().unwrap().iter();
        events.map(|event| event["id"].as_u64().unwrap()).collect()
    };
    assert_eq!(ids(&get("")), [last, first], "that b answers is no news");
    let page = get("limit=1");
    assert_eq!(ids(&page), [last]);
    let page = get(&format!("limit=1&after={}", page["next"].as_str().unwrap()));
    assert_eq!((ids(&page), &page["next"]), (vec![first], &Value::Null));
    let event = &page["events"][0];
    assert_eq!(event["time"], "2026-01-01T00:00:00.000Z");
    assert_eq!((&event["from"], &event["to"]), (&"up".into(), &"dead".into()));
    assert_eq!(event["cause"], "3 missed in a row");
    assert_eq!(event["explanation"], "no reply to 3 probes in a row");

    assert_eq!(ids(&get("state=dead&group=web&target=a")), [first]);
    assert_eq!(ids(&get("target=web/a")), [last, first]);
    assert!(ids(&get("target=db/a")).is_empty());
    assert!(ids(&get("group=db")).is_empty());
    assert!(ids(&get("since=2026-01-01T00:00:01Z")).is_empty());
    assert_eq!(ids(&get("since=2026-01-01T00:00:00Z")), [last, first]);
    assert!(ids(&get("until=2026-01-01T00:00:00Z")).is_empty());
    for wrong in ["since=2", "state=ded", "limit=0", "limit=1001", "grup=a"] {
        let answer = server.get(&format!("/api/v1/events?{wrong}"));
        assert_eq!(answer.status, 400, "{wrong}");
    }
    server.stop();
}

#[test]
fn stream_of_events_resumes_where_it_ended() {
    use verdict::State::{Dead, Up};
    let mut server = Server::start(sample());
    let live = server.exporter.live.clone();
    let known = publish(&live, "a", Up, Dead);
    publish(&live, "b", Up, Dead);
    let missed = publish(&live, "a", Dead, Up);
    let path = "GET /api/v1/events/stream?target=a";
    let mut stream = server.request(path, &format!("Last-Event-ID: {known}\r\n"));
    let (kind, event) = next(&mut stream);
    assert_eq!((&*kind, &event["id"]), ("message", &missed.into()));
    let new = publish(&live, "a", Up, Dead);
    assert_eq!(next(&mut stream).1["id"], new);

    for unknown in ["1", "?", "18446744073709551615"] {
        let mut stream = server.request(path, &format!("Last-Event-ID: {unknown}\r\n"));
        assert_eq!(next(&mut stream).0, "lagged");
        let new = publish(&live, "a", Dead, Up);
        assert_eq!(next(&mut stream).1["id"], new);
    }
    server.stop();
}

#[test]
fn stream_ends_when_access_has_changed() {
    let mut server = Server::start(sample());
    let mut stream = server.request("GET /api/v1/events/stream", "");
    let mut line = String::new();
    while !line.starts_with("id: ") {
        line.clear();
        assert!(stream.read_line(&mut line).unwrap() > 0);
    }
    // The client has 20 s for each reading.
    server.access.send_replace(Arc::default());
    stream.read_to_end(&mut Vec::new()).unwrap();
    server.stop();
}
