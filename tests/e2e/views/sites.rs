//! Where and when the network was slow or lossy: the front screen and the report.

use std::time::{Duration, SystemTime};

use heartprobe_latency::{FOLDER, Store, Summary, TIERS};
use heartprobe_live::incidents::report::rfc3339;
use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder, heartprobe},
    net::Net,
    process::{Process, poll},
    racks::{Racks, rack},
    require_root,
};
use probe_common::siphash::identity;
use serde_json::json;
use tempfile::TempDir;

use crate::{
    paging::incidents::{json, printed, until_all_up, until_open},
    views::{graphs::assert_fits, page::assert_quiet},
};

/// The names of the rows.
const NAMES: &str =
    "Array.from(document.querySelectorAll('.site-figures a'), (name) => name.textContent)";

/// How far Asia/Kolkata is ahead of UTC, s.
const KOLKATA: u64 = 19_800;

/// Records the last three hours, and returns the storage and the time of a reroute, an hour ago.
/// Each series has its name, its delay before and after the reroute (ms), and its loss.
fn record_past(series: &[(String, [u32; 2], f64)]) -> (TempDir, u64) {
    let files = folder();
    let now = TIERS[0].floor(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs());
    let mut store = Store::new(files.path().join(FOLDER), u64::MAX);
    for ago in (1..=180).rev() {
        let step = series.iter().map(|(name, delays, loss)| {
            // Every series has one slow minute, which must not hide the reroute.
            let millis = delays[usize::from(ago <= 60)] + if ago == 150 { 60 } else { 0 };
            let summary = Summary {
                rtts: Some([millis * 1_000_000; 5]),
                loss: Some(*loss),
                observed: 1.0,
                ..Summary::default()
            };
            (identity(name), summary)
        });
        store.append(now - 60 * ago, &step.collect::<Vec<_>>()).unwrap();
    }
    (files, now - 3_600)
}

/// Returns the time of day in UTC, such as `03:12`.
fn clock(time: u64) -> String {
    rfc3339(1_000 * time)[11..16].to_owned()
}

fn until_outlined(daemon: &Daemon<'_>, count: usize) {
    let is_listed = || (json(daemon, "latency/fleet")["count"] == count).then_some(());
    poll(Duration::from_mins(1), is_listed).expect("the sampler lists the fleet's parts");
}

#[test]
fn small_reroute_is_found_among_300_sites() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let _reflector = Process::start(&net.fleet, heartprobe().arg("reflect"));
    let delays = |site: u32| if site == 217 { [86, 90] } else { [1 + site; 2] };
    let past = (0..300).map(|site| (format!("site=s{site}"), delays(site), 0.0));
    let (files, reroute) = record_past(&past.collect::<Vec<_>>());
    let hosts = (0..300).map(|site| {
        let address = format!("198.19.{}.{}", site / 100, 1 + site % 100);
        json!({"name": format!("h{site}"), "address": address, "labels": {"site": format!("s{site}"), "rack": "r1"}})
    });
    let groups = json!([{"name": "web", "targets": hosts.collect::<Vec<_>>()}]);
    let daemon =
        Daemon::run_in(files, &net.monitor, &format!("topology: [site, rack]\ngroups: {groups}"));
    until_outlined(&daemon, 300);
    let browser = Browser::start(&net.monitor);
    browser.set_time_zone("Asia/Kolkata");
    let typed = clock(reroute + KOLKATA);
    for (width, colours) in [(1280, "light"), (390, "dark")] {
        browser.emulate(width, colours);
        // Without the minutes of this run, in which all sites are near.
        browser.open(&format!("http://{}/?since=3h&until=20m", Daemon::web()));
        browser.until(&format!(
            "{NAMES}[0] === 's217' && document.body.innerText.includes('1 to 6 of 300')"
        ));
        browser.until("document.querySelector('.sites .median').getBBox().height > 12");
        browser.write(".time-form input", &format!("{typed}\u{E007}"));
        browser.until(&format!(r"/^s217at .*{typed}whole graphdelay(89|90)\S* ms.*loss0 %0 %uptime100 %100 %$/.test(document.querySelector('.site-figures').textContent)"));
        browser.until("document.querySelectorAll('.sites .marker').length === 6");
        assert_fits(&browser);
        browser.click(".site-plot");
        browser.until(&format!(
            "/{typed}: median (89|90)/.test(document.querySelector('.readout').textContent)"
        ));
        browser.until("document.querySelector('#smoke .median').getBBox().height > 40");
    }
    assert_typed_times(&browser);
    assert_quiet(&browser);
}

fn assert_typed_times(browser: &Browser<'_>) {
    // It is 03:30 on 31 January in Kolkata, and the results are in UTC.
    for (text, expected) in [
        ("3:12", "30T21:12 30T22:12 30T21:42"),
        ("04:00", "29T22:00 29T23:00 29T22:30"),
        ("23:00-01:00", "30T17:30 30T19:30"),
        ("2026-01-20 03:00 to 04:00", "19T21:30 19T22:30"),
        ("2026-01-20", "19T18:30 20T18:30"),
        ("2026-01-20 to 2026-01-21", "19T18:30 21T18:30"),
        ("21:57 UTC", "30T21:27 30T22:27 30T21:57"),
        ("23:00 UTC to 01:00 UTC", "29T23:00 30T01:00"),
        ("2026-01-20 to 2026-01-19", ""),
        ("2026-01-20 to soon", ""),
        ("25:00", ""),
        ("2025-02-30", ""),
        ("2026-02-01", ""),
        ("soon", ""),
    ] {
        let read = browser.run_async(&format!(
            "const {{ readRange }} = await import(new URL('page/time-range.js', document.baseURI));
             return Object.values(readRange('{text}', Date.parse('2026-01-30T22:00Z')) ?? []).map((time) => time.slice(8, 16)).join(' ');"
        ));
        assert_eq!(read, expected, "{text}");
    }
}

#[test]
fn fleet_without_sites_shows_its_hosts_or_its_groups() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let _reflector = Process::start(&net.fleet, heartprobe().arg("reflect"));
    let config = |more| {
        format!("groups: [{{name: db, targets: [198.19.0.1]}}, {{name: web, targets: [{more}]}}]")
    };
    let (files, _) = record_past(&[("target=db/198.19.0.1".into(), [1; 2], 0.0)]);
    let daemon = Daemon::run_in(files, &net.monitor, &config("198.19.1.1, 198.19.1.2"));
    until_outlined(&daemon, 3);
    let browser = Browser::start(&net.monitor);
    let front = format!("http://{}/", Daemon::web());
    browser.open(&front);
    browser.until(&format!("{NAMES}.join() === '198.19.0.1,198.19.1.1,198.19.1.2'"));
    browser.open(&format!("{front}targets/db/198.19.0.1"));
    browser.until(r"/spent in the host\s+[\d.]+ ms of that/.test(document.body.innerText)");
    daemon.reload(&config("198.19.1.0/26"));
    until_outlined(&daemon, 2);
    browser.open(&front);
    browser.until(&format!("{NAMES}.join() === 'db,web'"));
    assert_quiet(&browser);
}

#[test]
fn report_has_the_delay_and_loss_of_sites_and_their_incidents() {
    require_root!("nft", "chromium", "chromedriver");
    let net = Net::new();
    let fleet = Racks::start(&net, 6, 16);
    let (files, reroute) =
        record_past(&[("site=ams".into(), [86, 127], 0.0), ("site=lon".into(), [10; 2], 0.03)]);
    let config = fleet.configure(files.path())
        + "defaults: {interval: 1s, timeout: 800ms, late_after: 800ms, witnesses: off}";
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    until_all_up(&daemon, &fleet);
    let [since, until] = [reroute - 3_600, reroute + 1_200].map(|time| clock(time + KOLKATA));
    let command = format!("report --since {since} --until {until} --time-zone +05:30");
    let text = printed(&net.monitor, &command);
    for (site, expected) in [("site=ams", [86.0, 127.0, 0.0]), ("site=lon", [10.0, 10.0, 3.0])] {
        let line = text.lines().find(|line| line.starts_with(site)).expect(&text);
        assert!(line.ends_with("1h 20m"), "{text}");
        for (cell, expected) in line.split_whitespace().skip(1).zip(expected) {
            assert!((cell.parse::<f64>().unwrap() - expected).abs() <= 0.01 * expected, "{text}");
        }
    }
    let csv = printed(&net.monitor, "report --by site --csv");
    assert!(csv.contains(",zone,cause,rtt_median_seconds,") && csv.contains(",ams,,0.08"), "{csv}");

    fleet.lose(&format!("ip daddr {}", rack(1)), 30);
    let open = until_open(&daemon, &["loss rack=r01"]);
    for (site, is_listed) in [("lon", true), ("ams", false)] {
        let text = printed(&net.monitor, &format!("report --label site={site}"));
        assert_eq!(text.contains("rack=r01 loses"), is_listed, "{text}");
    }
    let browser = Browser::start(&net.monitor);
    browser.set_time_zone("Asia/Tokyo");
    let since = open[0]["since"].as_str().unwrap();
    let hour = (since[11..13].parse::<u8>().unwrap() + 9) % 24;
    let began = format!("{hour:02}{} (", &since[13..16]);
    for (path, text) in [("", "r01 lossy (critical)"), ("report", "Measured for")] {
        browser.open(&format!("http://{}/{path}", Daemon::web()));
        for text in [text, &began, "Times are in Asia/Tokyo"] {
            browser.until(&format!("document.body.innerText.includes('{text}')"));
        }
        assert_eq!(browser.run("return document.body.innerText.includes('UTC')"), false);
    }
    assert_quiet(&browser);
}

#[test]
fn hosts_without_a_site_are_in_the_row_of_their_group() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let (files, _) = record_past(&[
        ("site=office".into(), [1; 2], 0.0),
        ("site=cloud".into(), [150; 2], 0.0),
        ("group=shop".into(), [150; 2], 0.0),
        ("group=net".into(), [20; 2], 0.16),
    ]);
    let config = "topology: [site, rack]\ngroups:
- {name: net, probe: icmp, targets: [{address: 198.19.1.1, labels: {site: office}}, 198.19.60.1]}
- {name: shop, probe: http, labels: {site: cloud, rack: r1}, targets: [198.19.2.1]}";
    let daemon = Daemon::run_in(files, &net.monitor, config);
    until_outlined(&daemon, 3);
    for (selection, expected) in [
        ("", &["group=net", "site=cloud (HTTP or TLS)", "site=office"][..]),
        (" --label site=office", &["site=office"]),
        (" --label site=", &["group=net"]),
    ] {
        let text = printed(&net.monitor, &format!("report{selection}"));
        let rows = text.lines().skip_while(|line| !line.starts_with("network"));
        let names = rows.filter_map(|line| Some(line.split_once("  ")?.0));
        assert!(names.skip(1).eq(expected.iter().copied()), "{text}");
        let is_wider = text.contains("hosts outside of the selection");
        assert_eq!(is_wider, expected == ["group=net"], "{text}");
    }
    let browser = Browser::start(&net.monitor);
    for (path, text) in [
        ("", "by site.*cloud.*HTTP or TLS.*group net.*loss.*16 %.*office"),
        ("?label=site%3Dcloud", "of site=cloud .HTTP or TLS"),
        ("report", "site=cloud .HTTP or TLS"),
    ] {
        browser.open(&format!("http://{}/{path}", Daemon::web()));
        browser.until(&format!("/{text}/s.test(document.body.textContent)"));
    }
    assert_quiet(&browser);
}
