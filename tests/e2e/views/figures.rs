//! A made-up past with known figures, which every screen, range and download must repeat.

use std::time::{Duration, SystemTime};

use heartprobe_latency::{FOLDER, Store, Summary, TIERS};
use heartprobe_live::incidents::report::rfc3339;
use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder, reflect},
    net::Net,
    process::eventually,
    require_root,
};
use jiff::{Timestamp, tz::TimeZone};
use probe_common::siphash::identity;
use tempfile::TempDir;

use crate::views::page::assert_quiet;

const CONFIG: &str = "groups: [{name: web, targets: [{name: web-1, address: 198.19.0.1}]}]";
const SERIES: &str = "target=web/web-1";
const WIDTHS: [u32; 2] = [1280, 390];
const HOUR: u64 = 3_600;

fn summary(millis: u32, loss: f64) -> Summary {
    let rtts = Some([millis * 1_000_000; 5]);
    Summary { rtts, loss: Some(loss), observed: 1.0, ..Summary::default() }
}

/// Records 30 hours at 21 ms, and returns the storage and the time of their only bad minute.
fn record_minutes() -> (TempDir, u64) {
    let files = folder();
    let now = TIERS[0].floor(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs());
    let mut store = Store::new(files.path().join(FOLDER), u64::MAX);
    for ago in (1..=30 * 60).rev() {
        let step = match ago {
            40 => summary(150, 0.28),
            // One second.
            50 => Summary { down: 1.0 / 60.0, ..summary(21, 0.0) },
            _ => summary(21, 0.0),
        };
        store.append(now - 60 * ago, &[(identity(SERIES), step)]).unwrap();
    }
    (files, now - 40 * 60)
}

fn text(browser: &Browser<'_>, selector: &str) -> String {
    browser.until(&format!("document.querySelector('{selector}')"));
    let text = browser.run(&format!("return document.querySelector('{selector}').textContent"));
    text.as_str().unwrap().to_owned()
}

/// Asserts the numbers with the unit `ms` or `%` in a text, as exactly as the history stores them.
#[track_caller]
fn assert_figures(text: &str, expected: &[f64]) {
    let words: Vec<_> = text.split([' ', ',']).collect();
    let figures = words.array_windows().filter(|[_, unit]| ["ms", "%"].contains(unit));
    let figures: Vec<f64> = figures.map(|[number, _]| number.parse().unwrap()).collect();
    assert_eq!(figures.len(), expected.len(), "{text}");
    for (figure, expected) in figures.iter().zip(expected) {
        assert!((figure - expected).abs() <= 0.05 * expected, "not {expected}: {text}");
    }
}

#[test]
fn graphs_state_the_truth_at_each_width_and_range() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let _reflector = reflect(&net.fleet);
    let (files, bad_minute) = record_minutes();
    let _daemon = Daemon::run_in(files, &net.monitor, CONFIG);
    let browser = Browser::start(&net.monitor);
    // Without the minutes of this run.
    let end = bad_minute + 30 * 60;
    let open = |path: &str, hours: u64, more: &str| {
        let [since, until] = [end - hours * HOUR, end].map(|time| rfc3339(1_000 * time));
        browser.open(&format!("http://{}/{path}?since={since}&until={until}{more}", Daemon::web()));
    };
    for width in WIDTHS {
        browser.emulate(width, "light");
        for hours in [1, 3, 24] {
            open("targets/web/web-1", hours, "");
            let readout = text(&browser, ".readout");
            assert_figures(&readout, &[21.0, 150.0, 28.0 / (60 * hours) as f64, 28.0]);
            assert!(readout.contains("in the worst minute"), "{readout}");
            open("", hours, "");
            assert_figures(
                &text(&browser, ".site-figures tr:nth-child(2) td:last-child"),
                &[150.0],
            );
        }
        open("targets/web/web-1", 1, "");
        browser.until("document.querySelector('.plot .down').getBBox().height > 0");
        browser.until("document.querySelector('.plot .down').getBBox().width < 1.5");
        open("targets/web/web-1", 24, &format!("&at={}", rfc3339(1_000 * bad_minute)));
        assert_figures(&text(&browser, ".readout"), &[150.0, 90.0, 150.0, 150.0, 28.0]);

        // A longer step evens the minute out. The last one may have only some of its minutes.
        for (days, step) in [(7, "15 minutes"), (30, "hour"), (365, "12 hours")] {
            open("targets/web/web-1", 24 * days, "");
            let readout = text(&browser, ".readout");
            let (whole, worst) = readout.rsplit_once(&format!(", in the worst {step} ")).unwrap();
            assert_figures(whole, &[21.0, 21.0, 28.0 / 1_800.0]);
            let rows = download(&browser, ".smoke [download]");
            let losses = rows[1..].iter().map(|row| row[6].parse().unwrap());
            assert_figures(worst, &[100.0 * losses.fold(0.0, f64::max)]);
        }
    }
    open("targets/web/web-1", 1, "");
    browser.until("document.querySelector('.plot .loss')");
    browser.tap(".plot .loss");
    assert_figures(&text(&browser, ".readout"), &[150.0, 90.0, 150.0, 150.0, 28.0]);
    assert_quiet(&browser);
}

/// Returns the cells of the CSV behind a link.
fn download(browser: &Browser<'_>, link: &str) -> Vec<Vec<String>> {
    browser.until(&format!("document.querySelector('{link}')"));
    let csv = browser
        .run_async(&format!("return (await fetch(document.querySelector('{link}').href)).text();"));
    let rows = csv.as_str().unwrap().lines();
    rows.map(|row| row.split(',').map(str::to_owned).collect()).collect()
}

#[test]
fn downloads_have_the_times_of_their_page() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let (files, _) = record_minutes();
    let daemon = Daemon::run_in(files, &net.monitor, CONFIG);
    let downtime = || daemon.json("report")["total"]["down_seconds"].as_f64();
    assert!(eventually(Duration::from_mins(1), || downtime() > Some(0.0)));
    let browser = Browser::start(&net.monitor);
    // The page keeps what it has, as it does between two updates.
    browser.run_before_pages("const start = Date.now(); Date.now = () => start;");
    for (width, period) in WIDTHS.into_iter().zip(["10m", "this+month"]) {
        browser.emulate(width, "light");
        browser.open(&format!("http://{}/report?period={period}&objective=99", Daemon::web()));
        let shown = text(&browser, ".report [data-column=Down]");
        let first = download(&browser, ".report-form [download]");
        let down: f64 = first[1][4].parse().unwrap();
        assert_eq!(shown, format!("{} s", down.floor()));
        assert_eq!(first[0][23..], ["since", "until"]);
        let [since, until] = [23, 24].map(|at| first[1][at].parse::<Timestamp>().unwrap());
        assert!(period != "10m" || until.duration_since(since).as_mins() == 10);

        assert!(eventually(Duration::from_mins(1), || downtime() > Some(down + 2.0)));
        assert_eq!(download(&browser, ".report-form [download]"), first);
    }
    browser.open(&format!("http://{}/targets/web/web-1?since=1h", Daemon::web()));
    browser.until(
        r"/since=2\d{3}-.*until=2\d{3}-/.test(document.querySelector('.smoke [download]').href)",
    );
}

/// Returns the start of the last day on which the clocks of Berlin have changed, and of the next.
fn day_of_clock_change() -> [Timestamp; 2] {
    let zone = TimeZone::get("Europe/Berlin").unwrap();
    let before = Timestamp::now() - Duration::from_hours(72);
    let change = zone.preceding(before).next().unwrap().timestamp();
    let day = change.to_zoned_datetime(zone).start_of_day().unwrap();
    [day.timestamp(), day.tomorrow().unwrap().timestamp()]
}

#[test]
fn day_of_a_clock_change_has_all_its_hours() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let day = day_of_clock_change();
    let [start, end] = day.map(|time| time.as_second() as u64);
    let hours = (end - start) / HOUR;
    assert_ne!(hours, 24);
    let files = folder();
    let store = Store::new(files.path().join(FOLDER), u64::MAX);
    for time in (start - 24 * HOUR..end + 24 * HOUR).step_by(HOUR as usize) {
        let step = match time {
            _ if time == end - HOUR => summary(150, 0.28),
            _ if (start..end).contains(&time) => summary(21, 0.0),
            _ => summary(900, 0.9),
        };
        let series = [SERIES, "group=web"].map(|name| (identity(name), step));
        store.write(TIERS[2], time, &series).unwrap();
        // Within two weeks of the change, graphs have these.
        for quarter in (time..time + HOUR).step_by(900) {
            store.write(TIERS[1], quarter, &series).unwrap();
        }
    }
    let _daemon = Daemon::run_in(files, &net.monitor, CONFIG);
    let browser = Browser::start(&net.monitor);
    browser.set_time_zone("Europe/Berlin");
    let date = &rfc3339(1_000 * (start + 12 * HOUR))[..10];
    for width in WIDTHS {
        browser.emulate(width, "light");
        let [since, until] = day;
        browser.open(&format!("http://{}/targets/web/web-1?since=365d", Daemon::web()));
        browser.write(".time-form input", &format!("{date}\u{E007}"));
        browser.until("!document.querySelector('.readout').textContent.includes('12 hours')");
        assert_figures(&text(&browser, ".readout"), &[21.0, 150.0, 28.0 / hours as f64, 28.0]);
        let rows = download(&browser, ".smoke [download]");
        assert_eq!(rows[1][0].parse::<Timestamp>().unwrap(), since);

        // Show keeps a range that came from a graph.
        browser.open(&format!("http://{}/report?since={since}&until={until}", Daemon::web()));
        browser.write("[name=objective]", "99\u{E007}");
        browser.until("document.querySelector('.report').innerText.includes('objective of 99')");
        let rows = download(&browser, ".report-form [download]");
        assert_eq!([23, 24].map(|at| rows[1][at].parse::<Timestamp>().unwrap()), day);
    }
    assert_quiet(&browser);
}
