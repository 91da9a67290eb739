use heartprobe_live::maintenance::HostList;

use super::*;
use crate::{ballot::Ballot, topic::TopicMessage};

const HOUR: Duration = Duration::from_hours(1);

/// Takes in a whole message; `None` if it is about something else.
fn hear(
    bytes: &[u8],
    maintenance: &Maintenance,
    now: SystemTime,
) -> Option<Result<i64, serde_json::Error>> {
    let fields = TopicMessage::parse(0, bytes).unwrap().fields?;
    Some(super::hear(&fields, maintenance, now))
}

/// Returns the present time in whole seconds, as messages have it.
fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(millis(SystemTime::now()) as u64 / 1000)
}

/// Returns a maintenance of half an hour.
fn window(since: SystemTime) -> MaintenanceWindow {
    MaintenanceWindow {
        id: "a".to_owned(),
        labels: [("rack".to_owned(), "r1".to_owned())].into(),
        reason: "a new switch".to_owned(),
        since,
        until: since + HOUR / 2,
        ended: false,
        plan: None,
        list: None,
        author: None,
    }
}

#[test]
fn later_decision_reaches_every_monitor_once() {
    let [one, other] = [Maintenance::default(), Maintenance::default()];
    let mut told = AnnouncedMaintenance::default();
    let now = now();
    for (at, is_held) in [(0, false), (2, true), (3, false)] {
        one.set_hold(Hold { at, is_held });
        let news = told.news(&one, now);
        assert_eq!(news.len(), 1);
        hear(&news[0], &other, now).unwrap().unwrap();
        assert_eq!(other.hold(), one.hold());
    }
    assert!(told.news(&one, now).is_empty());
    assert_eq!(told.news(&one, now + CLOCK_INTERVAL).len(), 1);
    one.set_hold(Hold { at: 1, is_held: true });
    assert!(!one.hold().is_held, "somebody has decided later");
    assert!(hear(b"\xfe{}", &other, now).unwrap().is_err());
    assert!(hear(b"\0", &other, now).is_none());
}

fn heard(window: MaintenanceWindow, clock: i64, now: SystemTime) -> (i64, Maintenance) {
    let decision = OperatorDecision::Maintenance(window);
    let message = json_message::encode(MAINTENANCE, &MaintenanceMessage { decision, clock });
    let maintenance = Maintenance::default();
    (hear(&message, &maintenance, now).unwrap().unwrap(), maintenance)
}

#[test]
fn maintenance_keeps_its_remaining_time_on_another_clock() {
    let now = now();
    for (theirs, expected) in [(now - HOUR, -3600), (now + HOUR, 3600), (now, 0)] {
        let arrived = now + Duration::from_millis(300);
        let (offset, maintenance) = heard(window(theirs), millis(theirs), arrived);
        assert_eq!(offset, expected);
        assert_eq!(*maintenance.current(), [Arc::new(window(now))]);
    }
    for absurd in [i64::MIN, i64::MAX] {
        heard(window(now), absurd, now);
    }
}

#[test]
fn largest_window_fits_into_a_message() {
    let now = now();
    let empty = MaintenanceWindow { reason: String::new(), ..window(now) };
    let room = MaintenanceWindow::MOST_BYTES - serde_json::to_vec(&empty).unwrap().len();
    let largest = MaintenanceWindow { reason: "x".repeat(room), ..empty };
    assert!(largest.fits_into_a_message());
    let maintenance = Maintenance::default();
    maintenance.add(largest);
    let news = AnnouncedMaintenance::default().news(&maintenance, now);
    assert!(news.iter().all(|message| message.len() <= Ballot::MOST_BYTES));
}

#[test]
fn author_survives_peers_that_drop_it() {
    let now = now();
    let signed = MaintenanceWindow { author: Some("ann".to_owned()), ..window(now) };
    let maintenance = Maintenance::default();
    assert!(maintenance.add(window(now)));
    assert!(maintenance.add(signed.clone()));
    assert!(!maintenance.add(window(now)));
    assert!(!maintenance.add(signed.clone()));
    assert_eq!(*maintenance.current(), [Arc::new(signed)]);
}

#[test]
fn long_list_fits_into_messages_and_shrinks_everywhere() {
    let list = HostList {
        were_silent: false,
        service: None,
        hosts: "\"".repeat(1_000),
        keys: (0..30_000).map(|number| u64::MAX - number).collect(),
        until_up: true,
    };
    let [one, other] = [Maintenance::default(), Maintenance::default()];
    let mut told = AnnouncedMaintenance::default();
    let now = now();
    assert!(one.add_all(list.into_windows("a", "stale", now, None)));
    let mut tell = || {
        let news = told.news(&one, now + HOUR);
        for message in &news {
            assert!(message.len() <= Ballot::MOST_BYTES, "{}", message.len());
            hear(message, &other, now).unwrap().unwrap();
        }
        news.len()
    };
    let listed = || -> usize {
        let windows = other.current();
        assert!(windows.iter().all(|window| window.until == MaintenanceWindow::never()));
        let lists = windows.iter().filter_map(|window| window.list.as_ref());
        lists.map(|list| list.keys.len()).sum()
    };
    tell();
    assert_eq!(listed(), 30_000);
    one.release(&[("a@14", [u64::MAX].into())].into());
    assert_eq!(tell(), 1, "only the part that has changed");
    assert_eq!(listed(), 29_999);
}
