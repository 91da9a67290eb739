//! Tests of the monitor as a whole.

use std::{
    thread,
    time::{Duration, Instant},
};

use super::*;

/// Otherwise it would go on showing the last verdicts, and look healthy.
#[test]
fn monitor_ends_with_its_publisher() {
    let monitor = Monitor::start(
        Table::in_memory(1).unwrap().into(),
        1,
        Default::default(),
        Arc::default(),
        &PingOptions::default(),
        BeatOptions::default(),
    )
    .unwrap();
    assert!(!monitor.has_ended());
    assert!(monitor.reports.send(PublisherMessage::End).is_ok());
    let limit = Instant::now() + Duration::from_secs(30);
    while !monitor.has_ended() {
        assert!(Instant::now() < limit, "it goes on without verdicts");
        thread::yield_now();
    }
    monitor.stop().unwrap();
}
