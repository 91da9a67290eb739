//! The graphs of the page, on a fleet with a made-up past: overviews, the pages of zones and incidents, and the labels of axes.

use std::{path::Path, time::SystemTime};

use heartprobe_latency::{FOLDER, Store, Summary, TIERS};
use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder},
    net::Net,
    racks::{Racks, host, rack},
    require_root,
};
use probe_common::siphash::identity;
use serde_json::json;

use crate::{
    paging::incidents::{json, until_all_up, until_open},
    views::page::assert_quiet,
};

/// Each has eight hosts of the group `web`.
const RACKS: u32 = 4;
const HOSTS_PER_RACK: u32 = 32;

/// The names above the small graphs.
const NAMES: &str =
    "Array.from(document.querySelectorAll('.graphs b'), (name) => name.textContent)";

/// A function that returns the labels that reach beyond their graph.
const CLIPPED: &str = "(parent) => [...parent.querySelectorAll('.plot text')].filter((text) => {
        const [{ x, y, width, height }, graph] = [text.getBBox(), text.ownerSVGElement.viewBox.baseVal];
        return width > 0 && (x < 0 || y < 0 || x + width > graph.width || y + height > graph.height);
    }).map((text) => text.textContent)";

/// Returns the hosts that were down, lossy and slow, which is not the order of the configuration.
fn troubled() -> [String; 3] {
    [host(3, 5), host(0, 9), host(2, 1)]
}

fn record_past(folder: &Path) {
    let steady = |micros: u32, loss: f64| Summary {
        rtts: Some([micros * 1_000; 5]),
        loss: Some(loss),
        observed: 1.0,
        ..Summary::default()
    };
    let down = Summary { observed: 1.0, down: 1.0, ..Summary::default() };
    let [dead, lossy, slow] = troubled().map(|host| format!("target=web/{host}"));
    let series = [
        (&*dead, down),
        (&*lossy, steady(25, 0.2)),
        (&*slow, steady(900_000, 0.0)),
        ("group=web", steady(25, 0.0)),
        ("site=ams", steady(25, 0.0)),
        ("site=ams,rack=r00", steady(25, 0.0)),
        ("site=ams,rack=r03", steady(25, 0.1)),
        ("site=lon,rack=r01", steady(25, 0.0)),
    ];
    let series = series.map(|(name, summary)| (identity(name), summary));
    let now = TIERS[0].floor(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs());
    let mut store = Store::new(folder.into(), u64::MAX);
    for ago in (1..=120).rev() {
        store.append(now - 60 * ago, &series).unwrap();
    }
}

#[test]
fn groups_zones_and_incidents_have_their_graphs() {
    require_root!("nft", "chromium", "chromedriver");
    let net = Net::new();
    let fleet = Racks::start(&net, RACKS, HOSTS_PER_RACK);
    let files = folder();
    record_past(&files.path().join(FOLDER));
    let config = format!(
        "defaults: {{interval: 1s, timeout: 800ms, late_after: 800ms, witnesses: off}}\n{}",
        fleet.configure(files.path())
    );
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    until_all_up(&daemon, &fleet);
    let browser = Browser::start(&net.monitor);
    assert_group_has_an_overview(&browser);
    assert_no_label_is_clipped(&browser);

    let dead = host(0, 2);
    fleet.kill(&dead);
    fleet.lose(&format!("ip daddr {}", rack(1)), 30);
    let open = until_open(&daemon, &[&format!("down target=db/{dead}"), "loss rack=r01"]);
    for (width, colours) in [(1280, "light"), (390, "dark")] {
        browser.emulate(width, colours);
        assert_zone_shows_only_itself(&browser);
        browser.open(open[1]["url"].as_str().unwrap());
        browser.until("document.querySelector('.smoke h2 a').textContent === 'site=lon,rack=r01' && document.querySelector('.plot a')");
        assert_fits(&browser);
    }
    browser.click(".smoke-head a[href$='24h']");
    browser.until("location.pathname.startsWith('/incidents/') && document.querySelector('.smoke-head [aria-current=true]').textContent === 'day'");
    assert_quiet(&browser);

    let part = json(&daemon, "zones?group=db&label=rack=r00");
    assert_eq!(part["zones"], json!([{"values": ["ams", "r00"], "states": "41111111"}]));
    for (query, status) in [("group=nope", 404), ("of=racks", 400), ("since=1h&until=2h", 400)] {
        let answer = daemon.get(&format!("/api/v1/latency/overview?{query}")).unwrap();
        assert_eq!(answer.status, status, "{query}: {}", answer.body);
    }
}

pub fn assert_fits(browser: &Browser<'_>) {
    assert_eq!(browser.run(&format!("return ({CLIPPED})(document)")), json!([]));
    let fits = "const { scrollWidth, clientWidth } = document.documentElement; return scrollWidth <= clientWidth";
    assert_eq!(browser.run(fits), true);
}

fn assert_group_has_an_overview(browser: &Browser<'_>) {
    // Without the minutes of this run, in which a busy machine may lose pings.
    browser.open(&format!("http://{}/?group=web&since=90m&until=30m", Daemon::web()));
    browser.until(&format!("{NAMES}.length === 24"));
    assert_eq!(browser.run(&format!("return {NAMES}.slice(0, 3)")), json!(troubled()));
    browser.until("document.querySelector('.graphs .figures').textContent === 'down 100 %'");
    assert_fits(browser);
    browser.click("#graphs a[href$='skip=24']");
    browser.until(&format!(
        "{NAMES}.length === 8 && document.body.innerText.includes('25 to 32 of 32')"
    ));
    browser.click("#graphs a[href$='order=slowest']");
    let [.., slow] = troubled();
    browser.until(&format!("{NAMES}[0] === '{slow}'"));
    browser.click(".graphs a");
    browser.until(&format!(
        "location.pathname + location.search === '/targets/web/{slow}?since=90m&until=30m' && document.querySelector('#page .plot')"
    ));
}

fn assert_no_label_is_clipped(browser: &Browser<'_>) {
    let clipped = browser.run_async(&format!(
        "const {{ plot, smallPlot }} = await import(new URL('page/smoke-plot.js', document.baseURI));
         const parent = document.querySelector('footer');
         for (const [at, rtt] of [1e-6, 13e-6, 25e-6, 25e-5, 0.013, 4.8].entries()) {{
             for (const hours of [1, 24, 24 * 365]) {{
                 const [since, until] = [hours, 0].map((ago) => new Date(Date.UTC(2026, 4, 1, 0, 5 * at) - 3.6e6 * ago).toISOString());
                 const steps = [{{ time: since, rtt_seconds: Array(5).fill(rtt), loss: 1, down: 0 }}];
                 const report = {{ scope: 'group=web', since, until, step_seconds: 60, steps, incidents: [] }};
                 parent.append(plot(report, 1000), plot(report, 300), smallPlot(report, 140));
             }}
         }}
         return [parent.textContent.includes('0.0225 ms'), ({CLIPPED})(parent)];"
    ));
    assert_eq!(clipped, json!([true, []]));
}

fn assert_zone_shows_only_itself(browser: &Browser<'_>) {
    let shows = |selector: &str, text: &str| {
        browser.until(&format!("document.querySelector('{selector}').textContent === '{text}'"));
    };
    browser.open(&format!("http://{}/?label=site%3Dams", Daemon::web()));
    shows("#place h1", "site ams");
    // Two racks with their switches, and the router.
    shows("#counts", "1 dead66 up");
    shows("#headlines .more", "1 open elsewhere");
    shows("#headlines a", &host(0, 2));
    browser.until(&format!("{NAMES}.join() === 'ams r03,ams r00'"));
    assert_fits(browser);
    browser.click(".graphs a");
    shows("#place nav", "Fleet › site ams › ");
    shows("#place h1", "rack r03");
    shows("#counts", "33 up");
    // The first cell of the whole fleet would be a router.
    browser.write("#map canvas", "\u{E014}\u{E007}");
    browser.until("location.pathname === '/targets/switch/tor-r03'");
}
