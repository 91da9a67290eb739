//! The monitor's page, in a real browser.

use std::time::Duration;

use heartprobe_tests::{
    behaviour::{self, answer, silent},
    browser::Browser,
    config::fleet,
    daemon::{Daemon, State, heartprobe},
    net::Net,
    peer::Host,
    process::Process,
    require_root,
};
use rustix::process::Signal;
use serde_json::{Value, json};

const HOSTS: [&str; 3] = ["198.19.0.1", "198.19.0.2", "198.19.0.3"];
const PAGE: &str = "http://127.0.0.1:9862/";

/// Returns whether the map has a cell in the colour of this state.
fn map_shows(state: &str) -> String {
    format!(
        "(() => {{
            const canvas = document.querySelector('#map canvas');
            const {{ width, height }} = canvas;
            const pen = new OffscreenCanvas(width, height).getContext('2d', {{ willReadFrequently: true }});
            pen.drawImage(canvas, 0, 0);
            const [red, green, blue] = getComputedStyle(document.documentElement).getPropertyValue('--{state}')
                .match(/[0-9a-f]{{2}}/g).map((part) => parseInt(part, 16));
            const {{ data }} = pen.getImageData(0, 0, width, height);
            return data.some((_, at) => at % 4 === 0 && data[at] === red && data[at + 1] === green && data[at + 2] === blue);
        }})()"
    )
}

/// Asserts that the page has run without an error, and has asked nobody but the monitor.
pub fn assert_quiet(browser: &Browser<'_>) {
    assert_eq!(browser.errors(), [""; 0], "no error on the way");
    for entry in browser.log("performance") {
        let request = entry.split_once("\"request\":{");
        let url = request.and_then(|(_, request)| request.split_once("\"url\":\""));
        let elsewhere = url.filter(|(_, url)| !url.starts_with(PAGE));
        assert_eq!(elsewhere, None, "a request to elsewhere");
    }
}

/// Asserts that each host has a cell on the map, and is found there, in small and large fleets, and that no room is left below.
fn assert_every_host_has_a_cell(browser: &Browser<'_>) {
    let lost = browser.run(
        "return import(new URL('page/layout.js', document.baseURI)).then(({ arrange, cellAt, cornerOf }) => {
             const small = [12, ...Array(20).fill(1)];
             const fleets = [[1], [160, 60, 100], small, [1_048_576], [700_000, 12, 300, 68_000], Array(1_000).fill(200)];
             return fleets.filter((counts) => {
                 const map = arrange(counts, 1240, 270, 16);
                 const bottom = Math.max(...map.blocks.map(({ y, rows, cells }) => y + Math.min(rows, cells) * map.size));
                 return map.height > 270 || map.height > bottom || map.blocks.some(({ cells }, block) => {
                     const { x, y } = cornerOf(map, { block, cell: cells - 1 });
                     const found = cellAt(map, x, y);
                     return cells * map.hosts < counts[block] || x >= 1240 || found?.block !== block || found.cell !== cells - 1;
                 });
             });
         })",
    );
    assert_eq!(lost, Value::Array(Vec::new()));
}

/// Asserts that one slow ping does not look like several.
fn assert_slow_ping_is_one_bar(browser: &Browser<'_>) {
    let high = browser.run(
        "return import(new URL('page/pings.js', document.baseURI)).then(({ pings }) => {
             const recent_rtt_seconds = Array(30).fill(0.001).with(10, 0.05);
             const shown = pings({ recent_rtt_seconds, late_after_seconds: 0.5, interval_seconds: 5 });
             return [...shown.querySelectorAll('rect')].filter((bar) => bar.getAttribute('height') > 0.5).length;
         })",
    );
    assert_eq!(high, 1);
}

/// Asserts that links of `--web.external-links` are shown where their names are known.
fn assert_links_have_names(browser: &Browser<'_>) {
    let links = browser.run(
        "return import(new URL('page/navigation.js', document.baseURI)).then(({ showNavigation }) => {
             const links = [
                 { name: 'Silence', url: 'http://198.18.0.2/{group}/{target}' },
                 { name: 'Group', url: 'http://198.18.0.2/{group}' },
             ];
             return [{}, { group: 'a b' }, { group: 'a b', target: 'c/d' }].map((view) => {
                 showNavigation({ name: null, quorum: null, links }, view);
                 return [...document.querySelectorAll('#links a')].map(({ href }) => href).join(' ');
             });
         })",
    );
    let address = "http://198.18.0.2/a%20b";
    assert_eq!(links, json!(["", address, format!("{address}/c%2Fd {address}")]));
}

/// Asserts that whatever got into the page could neither load something nor run.
fn assert_strict(browser: &Browser<'_>) {
    browser.run(
        "window.refused = [];
         addEventListener('securitypolicyviolation', (event) => refused.push(event.effectiveDirective));
         document.body.append(Object.assign(new Image(), { src: 'http://198.18.0.2/' }));
         const script = document.createElement('script');
         script.append('window.ran = true');
         document.body.append(script);",
    );
    browser.until("refused.includes('img-src') && refused.includes('require-trusted-types-for')");
    assert_eq!(browser.run("return window.ran"), Value::Null);
}

/// Runs `heartprobe maintenance` with these arguments on the monitor.
fn maintenance(net: &Net, arguments: &[&str]) {
    let mut command = heartprobe();
    command.arg("maintenance").args(arguments);
    let ended = Process::start(&net.monitor, &mut command).exit(Duration::from_secs(20));
    assert!(ended.success(), "{arguments:?}");
}

/// Returns whether the list of hosts contains this text.
fn lists(text: &str) -> String {
    format!("document.querySelector('#hosts').innerText.includes('{text}')")
}

#[test]
fn dead_host_is_shown_and_explained() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &fleet(&HOSTS));
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
    let browser = Browser::start(&net.monitor);
    browser.open(PAGE);
    browser.until(&lists("No host is down"));
    browser.until(&map_shows("up"));
    browser.until(&format!("!{}", map_shows("dead")));

    // The page notices it by itself.
    let [_, victim, _] = HOSTS;
    hosts[1].now(silent());
    browser.until(&lists("probes in a row"));
    browser.until(&lists(victim));
    browser.until(&map_shows("dead"));
    browser.until("document.title.startsWith('1 down')");
    browser.until(&format!("document.querySelector('#changes').innerText.includes('{victim}')"));

    // Who is in maintenance is counted apart.
    maintenance(&net, &["add", victim, "--for", "1h", "--reason", "a new disk"]);
    browser.open(PAGE);
    browser.until(&lists("No host is down"));
    browser.until("document.title.startsWith('heartprobe')");
    browser.click("#counts a:last-child");
    browser.until(&lists("a new disk"));
    maintenance(&net, &["end", victim]);
    browser.open(PAGE);

    // The address bar holds the search and the host, so that somebody else sees the same.
    browser.write("#search", "19.0.3");
    browser.until(&format!("{} && !{}", lists(HOSTS[2]), lists(victim)));
    let address = browser.run("return location.href");
    assert_eq!(address, format!("{PAGE}?text=19.0.3"));
    browser.open(&format!("{PAGE}?text=19.0.2"));
    browser.until(&lists(victim));
    browser.click("#hosts tbody th a");
    let explained = "document.querySelector('#page').innerText.includes('probes in a row')";
    browser.until(explained);
    let address = browser.run("return location.href");
    assert_eq!(address, format!("{PAGE}targets/test/{victim}"));
    browser.open(&format!("{PAGE}targets/test/{victim}"));
    browser.until(explained);
    hosts[1].now(answer());
    browser.until("document.querySelector('#page .verdict').innerText.startsWith('up')");
    browser.until("document.querySelector('.beats .dead') && document.querySelector('.beats .up')");
    browser.until("document.querySelector('.states .dead')");

    // The wall's view shows the same without what nobody there can use.
    browser.open(&format!("{PAGE}?wall=on"));
    browser.until(&map_shows("up"));
    browser.until("document.querySelector('#search').offsetParent === null");

    assert_links_have_names(&browser);
    assert_every_host_has_a_cell(&browser);
    assert_slow_ping_is_one_bar(&browser);
    assert_quiet(&browser);
    assert_strict(&browser);
}

#[test]
fn small_fleet_shows_delay_and_loss_at_once() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let [empty, fast, slow] = HOSTS;
    let hosts = [fast, slow].map(|host| Host::start(&net.fleet, host));
    hosts[1].now(behaviour::slow(Duration::from_millis(100)));
    let group = |(host, rack)| {
        format!("- {{name: g{rack}, targets: [{host}], labels: {{rack: '{rack}'}}}}\n")
    };
    let groups = [(empty, 10), (fast, 2), (slow, 1)].map(group).concat();
    let config = format!(
        "topology: [rack]\ndefaults: {{interval: 1s, timeout: 900ms, late_after: 900ms}}\ngroups:\n{groups}"
    );
    let _daemon = Daemon::run(&net.monitor, &config);
    let browser = Browser::start(&net.monitor);
    browser.open(PAGE);
    let matches = |selector: &str, pattern: &str| {
        browser
            .until(&format!("/{pattern}/s.test(document.querySelector('{selector}').innerText)"));
    };
    matches("#hosts", &format!(r"{empty}.*{fast}.*{slow}.*\d\d\d ms\s+[\d.]+ ms\s+[\d.]+ %"));
    matches("#beside", r"g1\s+0\s+1\s+\d\d\d ms\s+\d\d\d ms\s+[\d.]+ %");
    browser.until("document.querySelectorAll('#hosts .sparkline').length === 3");
    browser.click("#hosts .rtt a");
    matches("#hosts", &format!("{slow}.*{fast}.*{empty}"));

    browser.click("#colouring a[href$=loss]");
    matches("#scale", "Loss .%.");
    browser.until(&format!(
        "{} && {} && !{}",
        map_shows("heat"),
        map_shows("dead"),
        map_shows("up")
    ));
    // The second rack is 2, and not 10.
    browser.write("#map canvas", "\u{E015}\u{E015}\u{E007}");
    browser.until(&format!("location.pathname === '/targets/g2/{fast}'"));
    assert_quiet(&browser);
}

#[test]
fn page_returns_after_a_restart() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let [host, ..] = HOSTS;
    let _host = Host::start(&net.fleet, host);
    let daemon = Daemon::run(&net.monitor, &fleet(&[host]));
    let browser = Browser::start(&net.monitor);
    browser.open(&format!("{PAGE}targets/test/{host}"));
    let shows = |text| format!("document.body.innerText.includes('{text}')");
    browser.until(&shows("Last pings"));
    browser.open(&format!("{PAGE}targets/100%/{host}"));
    browser.until("document.querySelector('#problem').innerText.includes('100%')");
    browser.open(&format!("{PAGE}targets/test/{host}"));
    browser.until(&shows("Last pings"));
    drop(daemon);
    browser.until(&shows("The monitor does not answer since"));
    browser.until("getComputedStyle(document.querySelector('#page')).opacity < 1");
    let _daemon = Daemon::run(&net.monitor, &fleet(&[host]));
    browser.until(&format!("!{}", shows("does not answer")));
    browser.until("document.querySelector('#page .verdict').innerText.startsWith('up')");
}

#[test]
fn page_keeps_its_place_and_its_times() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let [address, ..] = HOSTS;
    let daemon = Daemon::run(&net.monitor, &fleet(&["198.19.0.0/27"]));
    daemon.until_state(address, State::Dead);
    let _host = Host::start(&net.fleet, address);
    daemon.until_state(address, State::Up);
    let recovery = daemon.json(&format!("events?target={address}&state=up"));
    let recovery = &recovery["events"][0]["time"];
    let daemon = daemon.restart(Signal::TERM);
    daemon.until_state(address, State::Up);

    let browser = Browser::start(&net.monitor);
    browser.open(PAGE);
    browser.until("!document.querySelector('#unfold').hidden");
    browser.click("#unfold");
    browser.click(&format!("#hosts a[href$='/{address}']"));
    browser.until(&format!("document.querySelector('.verdict time').dateTime === {recovery}"));
    browser.run("window.rows = document.querySelector('#hosts tbody'); rows.replaceChildren()");
    browser.run("history.back()");
    browser.until("rows.children.length === 30");

    browser.run("scrollTo(0, 500)");
    drop(daemon);
    browser.until("document.querySelector('#warnings').innerText.includes('does not answer')");
    browser.until(
        "scrollY > 300 && document.querySelector('#warnings').getBoundingClientRect().top >= 0",
    );
}

/// Lets the first connection for events fail in a way after which browsers give up.
const REFUSED_ONCE: &str = "
    window.streams = [];
    window.EventSource = class extends EventSource {
        constructor(url) {
            super(streams.length ? url : '/nothing');
            streams.push(this);
        }
    };";

#[test]
fn page_recovers_from_lost_answers() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let [host, ..] = HOSTS;
    let _host = Host::start(&net.fleet, host);
    let daemon = Daemon::run(&net.monitor, &fleet(&[host]));
    daemon.until_state(host, State::Up);
    let browser = Browser::start(&net.monitor);
    browser.run_before_pages(REFUSED_ONCE);
    browser.block(&["*/page/map.js"]);
    browser.open(PAGE);
    browser.block(&[]);
    browser.until(&map_shows("up"));
    browser.until("streams.some(({ readyState }) => readyState === EventSource.OPEN)");

    // It leaves the stream in a flood of changes, and joins it again.
    browser.until(
        "(window.flooded ??= streams.at(-1),
          Array.from({ length: 1000 }, () => flooded.dispatchEvent(new MessageEvent('message'))),
          flooded.readyState === EventSource.CLOSED)",
    );
    browser.until("streams.at(-1).readyState === EventSource.OPEN");

    // The list does not depend on the pass over the fleet.
    browser.run_before_pages(
        "const send = fetch;
         window.fetch = (url, options) => /delays/.test(url) ? new Promise(() => {}) : send(url, options);",
    );
    browser.open(PAGE);
    browser.until(&lists("No host is down"));
}

/// Returns how many requests the page has sent whose URL matches this regular expression.
fn requests(url: &str) -> String {
    format!(
        "performance.getEntriesByType('resource').filter(({{ name }}) => /{url}/.test(name)).length"
    )
}

#[test]
fn changes_of_the_configuration_are_explained() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let [kept, removed, _] = HOSTS;
    let _hosts = [kept, removed].map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &fleet(&[kept, removed]));
    daemon.until_state(removed, State::Up);
    daemon.write("broken.json", "[");
    let list = "    file_sd_configs: [{files: [broken.json]}]\n";
    daemon.reload(&(fleet(&[kept]) + list));
    let browser = Browser::start(&net.monitor);
    browser.open(PAGE);
    let shows = |text| format!("document.body.innerText.includes('{text}')");
    browser.until(&shows("Not all lists of targets can be read"));
    // A group without trouble is listed, too.
    browser.until("document.querySelector('#beside th a')?.innerText === 'test'");
    browser.until("document.querySelector('#changes').innerText.includes('removed')");

    // Nobody asks repeatedly for what is not there, and the map returns afterwards.
    for (address, told, asked, most) in [
        ("?group=gone", "There is no group “gone”", "group=gone", 0),
        ("?state=ded", "ded", "state=ded", 2),
    ] {
        browser.open(&format!("{PAGE}{address}"));
        browser.until(&format!("document.querySelector('#problem').innerText.includes('{told}')"));
        browser.until(&format!("{} > 2", requests("api.v1.monitor")));
        let asked = browser.run(&format!("return {}", requests(asked)));
        assert!(asked.as_u64() <= Some(most), "{address}: {asked}");
    }
    browser.click("#views a");
    browser.until(&map_shows("up"));
    browser.until("document.querySelector('#problem').innerText === ''");

    browser.click("#changes a");
    browser.until(&shows("no longer monitored"));
    browser.until(&shows("no longer configured"));

    // What the page knows it does not ask again: neither for the host nor for its whole history.
    browser.until(&format!("{} > 2", requests("target=.*since=")));
    for once in ["targets.test.", "target=((?!since=).)*$"] {
        assert_eq!(browser.run(&format!("return {}", requests(once))), 1);
    }
}
