//! The steps of actions in the monitor's list of events.

use heartprobe_fleet::TargetId;
use heartprobe_live::{
    action_reports::{ActionMethod, ActionStep},
    events::{Event, Subject},
    snapshot::Live,
    testing::sample,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict};
use heartprobe_web::testing::Server;
use serde_json::Value;

use super::{ActionBoard, record::ActionRecord};

fn publish(live: &Live, target: &str, from: verdict::State, to: verdict::State) {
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
}

#[test]
fn actions_are_listed_only_on_request_and_no_page_size_loses_one() {
    use verdict::State::{Dead, Up};

    let server = Server::start(sample());
    let live = &server.exporter.live;
    let board = ActionBoard::attach(live);
    publish(live, "a", Up, Dead);
    publish(live, "b", Up, Dead);
    publish(live, "a", Dead, Up);
    for (id, group, offset) in [(1, "web", -1), (2, "web", 0), (3, "web", 0), (4, "", 1)] {
        board.log.add(ActionRecord {
            id,
            time: 1_767_225_600_000_u64.saturating_add_signed(offset),
            target: TargetId { group: group.into(), target: "a".into() },
            service: None,
            deciding_services: [].into(),
            rule: format!("r{id}").into(),
            method: ActionMethod::Command,
            step: ActionStep::Started,
            error: None,
            output: None,
        });
    }
    let all_pages = |query: &str| {
        let mut rows = Vec::new();
        let mut after = String::new();
        loop {
            let answer = server.get(&format!("/api/v1/events?{query}{after}"));
            let page: Value = serde_json::from_slice(&answer.body).unwrap();
            for event in page["events"].as_array().unwrap() {
                let what = event["to"].as_str().or(event["action"]["rule"].as_str());
                rows.push(what.unwrap().to_owned());
            }
            match page["next"].as_str() {
                Some(next) => after = format!("&after={next}"),
                None => return rows.join(" "),
            }
        }
    };
    assert_eq!(all_pages("limit=2"), "up dead dead");
    for limit in 1..8 {
        let rows = all_pages(&format!("actions=true&limit={limit}"));
        assert_eq!(rows, "r3 r2 up dead dead r1", "{limit}");
    }
    assert_eq!(all_pages("actions=true&target=b"), "dead");
    assert_eq!(server.get("/api/v1/events?after=1~x").status, 400);
}
