//! A generated year: a finished period keeps its figures, or the answer says what is missing.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use heartprobe_history::record::{PastEvent, Record};
use heartprobe_latency::{FOLDER, Store, Summary, TIERS};
use heartprobe_live::incidents::report::rfc3339;
use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder, reflect},
    net::Net,
    process::poll,
    require_root,
};
use heartprobe_verdicts::{cause::CauseFacts, verdict::State};
use probe_common::siphash::identity;
use serde_json::Value;

use crate::{
    paging::incidents::{FAST, printed},
    views::page::assert_quiet,
};

const DAY: u64 = 86_400;
const WITHIN: Duration = Duration::from_mins(1);
const SITES: [&str; 3] = ["ams", "fra", "lon"];

/// `fra` takes 80 ms for two hours of each workday, which is 6 % of the time. `lon` loses 1 %.
fn step(site: &str, time: u64) -> Summary {
    let is_peak = site == "fra" && time / DAY % 7 < 5 && (14..16).contains(&(time / 3_600 % 24));
    let millis = if is_peak { 80 } else { 10 };
    Summary {
        rtts: Some([98, 99, 100, 101, 102].map(|percent| millis * percent * 10_000)),
        loss: Some(if site == "lon" { 0.01 } else { 0.0 }),
        observed: 1.0,
        ..Summary::default()
    }
}

fn record_delays(storage: &Path, start: u64) {
    let store = Store::new(storage.join(FOLDER), u64::MAX);
    for tier in [TIERS[2], TIERS[3]] {
        for time in (start..start + 360 * DAY).step_by(tier.step as usize) {
            let series = SITES.map(|site| {
                let hours = (time..time + tier.step).step_by(3_600);
                let hours = hours.map(|hour| (step(site, hour), 3_600.0 / tier.step as f64));
                (identity(&format!("site={site}")), Summary::merge(&hours.collect::<Vec<_>>()))
            });
            store.write(tier, time, &series).unwrap();
        }
    }
}

/// The host in `lon` is down for 175 s on days 40 and 200. A power cut then leaves zeros.
fn record_events(storage: &Path, start: u64) {
    let at = |day: u64| 1_000 * (start + day * DAY);
    let event = |time: u64, from, to| {
        Record::Event(PastEvent {
            id: 1_000 * time,
            time,
            group: "web".into(),
            target: "h3".into(),
            service: None,
            from: Some(from),
            to: Some(to),
            cause: "3 missed in a row".into(),
            facts: CauseFacts::default(),
        })
        .encode()
        .unwrap()
    };
    let begin = |at, known_until| Record::Start { at, known_until }.encode().unwrap();
    let mut bytes = begin(at(0), 0);
    for time in [40, 200].map(at) {
        bytes.extend(event(time, State::Up, State::Dead));
        bytes.extend(event(time + 175_000, State::Dead, State::Up));
    }
    bytes.extend([0; 50]);
    bytes.extend(begin(at(202), at(201)));
    fs::create_dir(storage.join("events")).unwrap();
    fs::write(storage.join(format!("events/{}.events", at(0))), bytes).unwrap();
}

fn config(topology: &str, sites: &[&str]) -> String {
    let hosts = sites.iter().zip(1..).map(|(site, host)| {
        format!("{{name: h{host}, address: 198.19.0.{host}, labels: {{region: eu, site: {site}}}}}")
    });
    let hosts = hosts.collect::<Vec<_>>().join(", ");
    format!("{FAST}topology: [{topology}]\ngroups: [{{name: web, targets: [{hosts}]}}]")
}

#[test]
fn finished_periods_keep_their_figures_or_say_what_is_missing() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let files = folder();
    let _reflector = reflect(&net.fleet);
    let start = (SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() / DAY - 360) * DAY;
    record_delays(files.path(), start);
    record_events(files.path(), start);
    let roster = files.path().join("roster");
    let daemon = Daemon::run_in(files, &net.monitor, &config("site", &SITES));
    daemon.until_targets(3, "up", WITHIN);
    poll(WITHIN, || fs::read_dir(&roster).ok()?.next()).expect("the hosts are saved").unwrap();
    let date = |day| rfc3339(1_000 * (start + day * DAY));
    let days = |first, end| format!("since={}&until={}", date(first), date(end));
    let report = |first, end| daemon.json(&format!("report?by=site&{}", days(first, end)));
    let graph = |site: &str| daemon.json(&format!("latency?label=site={site}&{}", days(30, 61)));

    let quarter = report(30, 121);
    for report in [&report(30, 61), &quarter, &report(300, 331)] {
        let p95 = report["network"]["scopes"][1]["rtt_p95_seconds"].as_f64();
        assert!((0.077..0.082).contains(&p95.unwrap()), "{report:#}");
        assert_eq!(report["missing"], Value::Null);
    }
    assert!(report(190, 220)["missing"].to_string().contains("is damaged"));

    // One site is renamed, and one closes.
    daemon.configure(&config("site", &["ams", "ber"]));
    daemon.reload_and_wait();
    daemon.until_targets(2, "up", WITHIN);
    for part in ["zones", "network"] {
        assert_eq!(report(30, 121)[part], quarter[part]);
    }
    assert_eq!(graph("lon")["steps"].as_array().unwrap().len(), 31 * 24);
    assert_eq!(graph("ams")["notices"][0], Value::Null);
    let text = printed(
        &net.monitor,
        &format!("report --by site --since {} --until {}", date(30), date(61)),
    );
    assert!(text.contains("31 days") && !text.contains("host-hours"), "{text}");
    assert_eq!(text.matches("no reply to 3 probes in a row").count(), 1, "{text}");

    let browser = Browser::start(&net.monitor);
    browser.open(&format!("http://{}/report?{}", Daemon::web(), days(30, 61)));
    browser.until("document.querySelectorAll('.report .graphs svg').length === 3");
    browser.until("document.querySelector('.report').innerText.match(/(?<=site=).../g).join() === 'lon,fra,ams,lon,fra,ams'");
    browser.until("document.body.innerText.includes('2 min 55 s')");
    assert_quiet(&browser);

    daemon.configure(&config("region, site", &["ams", "ber"]));
    daemon.reload_and_wait();
    let missing = report(30, 61)["network"]["missing"].to_string();
    assert!(missing.contains("no delay and loss for region=eu,site=ams"), "{missing}");
    assert!(graph("ams")["notices"].to_string().contains("new level"));
}
