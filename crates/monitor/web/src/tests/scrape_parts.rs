use std::sync::RwLock;

use heartprobe_live::testing::text_of;

use super::*;

#[test]
fn each_series_is_in_exactly_one_part() {
    let sample = sample();
    let sorted = |parts: &[ScrapePart]| {
        let text: String = parts.iter().map(|&part| text_of(&sample, part)).collect();
        let mut lines: Vec<_> = without_ages(&text).lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    let parts = [ScrapePart::Alerts, ScrapePart::Details];
    assert_eq!(sorted(&parts), sorted(&[ScrapePart::All]));
    assert!(!text_of(&sample, ScrapePart::Alerts).contains("target=\""));
}

#[test]
fn scrapes_of_details_do_not_use_up_the_end_of_an_incident() {
    let sample = sample();
    let mut ended = incident("ended");
    ended.headline.ended = Some(heartprobe_os::clock::unix_millis() - 3_600_000);
    sample.live.incidents.publish(Vec::new(), vec![ended.into()]);
    for (part, is_kept) in [(ScrapePart::Details, true), (ScrapePart::Alerts, false)] {
        for _ in 0..30 {
            text_of(&sample, part);
        }
        let alerts = text_of(&sample, ScrapePart::Alerts);
        assert_eq!(alerts.contains("id=\"ended\""), is_kept);
    }
}

#[test]
fn collect_selects_the_parts_of_a_scrape() {
    let mut server = Server::start(sample());
    for (query, expected) in [
        ("collect[]=alerts", [true, false]),
        ("collect%5B%5D=details", [false, true]),
        ("collect[]=alerts&collect[]=alerts", [true, false]),
        ("collect[]=details&collect[]=alerts", [true, true]),
        // Earlier releases ignored all parameters.
        ("module=x&&=%ff&%", [true, true]),
    ] {
        let answer = server.get(&format!("/metrics?{query}"));
        let series = ["\nheartprobe_monitor_info{", "\nheartprobe_target_up{"];
        let found = series.map(|name| answer.text().contains(name));
        assert_eq!(found, expected, "{query}");
    }
    let refused = server.get("/metrics?collect[]=alerts&collect[]=detail");
    let error = "collect[]: unknown part \"detail\"; use alerts or details\n";
    assert_eq!((refused.status, refused.text()), (400, error));
    server.stop();
}

#[test]
fn scrape_of_alerts_does_not_wait_for_large_scrapes() {
    /// Holds up as many scrapes as can run at once.
    struct Gate {
        closed: RwLock<()>,
        arrivals: AtomicU64,
        arrived: std::sync::mpsc::Sender<()>,
    }
    impl Source for Gate {
        fn received(&self) -> Received {
            if self.arrivals.fetch_add(1, Relaxed) < SCRAPES as u64 {
                self.arrived.send(()).unwrap();
                drop(self.closed.read());
            }
            Received::default()
        }

        fn forget_group(&self, _: u32) {}
    }
    let (arrived, arrivals) = std::sync::mpsc::channel();
    let gate =
        Arc::new(Gate { closed: RwLock::default(), arrivals: AtomicU64::default(), arrived });
    let mut exporter = sample();
    exporter.sources.push(gate.clone());
    let mut server = Server::start(exporter);
    let closed = gate.closed.write().unwrap();
    let large = [(); SCRAPES].map(|()| server.request("GET /metrics", ""));
    arrivals.iter().take(SCRAPES).for_each(drop);
    assert_eq!(server.get("/metrics?collect[]=alerts").status, 200);
    drop((closed, large));
    server.stop();
}
