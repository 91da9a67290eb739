//! The front screen: what comes first, and the outage of a site.

use std::time::Duration;

use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, reflect},
    net::Net,
    process::eventually,
    require_root,
};
use serde_json::json;

use crate::views::page::assert_quiet;

/// No host of fra replies.
const CONFIG: &str = "topology: [site]
defaults: {probe: icmp, interval: 1s, timeout: 900ms, late_after: 900ms}
groups:
- {name: storage, labels: {site: ams}, targets: [198.19.0.0/26]}
- {name: switches, labels: {site: fra}, targets: [198.18.64.0/27]}";

/// What Chromium reports with `TZ=:/etc/localtime`.
const UNNAMED_ZONE: &str =
    "Intl.DateTimeFormat.prototype.resolvedOptions = () => ({ timeZone: 'Etc/Unknown' });";

/// The service of web-5 never sends a heartbeat.
const ZOMBIE: &str =
    "defaults: {interval: 1s, timeout: 900ms, late_after: 900ms, incident_after: 1s}
groups:
- {name: web, services: [app], session_timeout: 1s, targets: [{name: web-5, address: 198.19.0.5}]}
- {name: batch, targets: [198.19.4.0/28]}";

/// Adds what actions have done to the monitor's answers, and takes the history of delay away.
const OTHER_ANSWERS: &str = "
    const send = fetch;
    window.fetch = async (url, options) => {
        const response = await send(url, options);
        if (!/v1.(targets|summary|incidents|latency.fleet)/.test(url)) {
            return response;
        }
        const [answer, now] = [await response.json(), new Date().toISOString()];
        for (const host of answer.targets ?? [answer]) {
            host.actions = [{ since: now, text: 'drained' }, { text: '<b>restart failed' }];
        }
        answer.incidents?.forEach((incident) => (incident.tried = { text: 'restarted twice', last: now, repeated: true }));
        answer.graphs?.forEach((graph) => (graph.steps = []));
        return Response.json({ ...answer, up_but_drained: { count: 3, targets: [{ group: 'batch', target: '198.19.4.1' }] } });
    };";

#[test]
fn unused_addresses_of_a_network_get_the_last_graphs() {
    require_root!();
    let net = Net::new();
    let config = "defaults: {probe: icmp, interval: 1s, timeout: 900ms, late_after: 900ms}
groups: [{name: lan, targets: [198.19.0.1, 198.18.64.0/29, {name: nas, address: 198.18.64.9}]}]";
    let daemon = Daemon::run(&net.monitor, config);
    let are_last = || {
        let page = daemon.json("latency/fleet");
        let mut first = [0, 1].map(|at| page["graphs"][at]["target"].as_str());
        first.sort_unstable();
        first == [Some("198.19.0.1"), Some("nas")]
    };
    assert!(eventually(Duration::from_mins(1), are_last), "{}", daemon.json("latency/fleet"));
    assert_eq!(daemon.json("latency/fleet")["count"], 8);
}

#[test]
fn first_screen_says_what_is_broken() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let _reflector = reflect(&net.fleet);
    let daemon = Daemon::run(&net.monitor, ZOMBIE);
    let browser = Browser::start(&net.monitor);
    let shows = |selector: &str, pattern: &str| {
        browser
            .until(&format!("/{pattern}/s.test(document.querySelector('{selector}')?.innerText)"));
    };
    let front = format!("http://{}/", Daemon::web());
    browser.run_before_pages(OTHER_ANSWERS);
    browser.emulate(1366, "light");
    browser.open(&front);
    shows("#headlines a", "^app on web-5$");
    shows("#headlines", r"restarted twice, last at \d\d:\d\d");
    shows("#drained", "^3 hosts are up but drained: 198.19.4.1 and 2 more");
    shows(
        "#hosts tbody",
        r"^zombie\s+drained since \d\d:\d\d\s+<b>restart failed\s+web-5.*198.19.4.14 batch\s+[\d.]+ %",
    );
    assert_list_stays_in_place(&browser);
    assert_sorted_zombie_has_figures(&browser);
    assert_unpinged_host_has_an_availability(&browser);
    browser.until("document.querySelectorAll('#hosts .sparkline').length === 15 && !document.querySelector('#sites section')");

    shows("#hosts thead", "Uptime 24 h");
    browser.run(
        "const send = fetch;
         window.fetch = (url, options) => (/v1.report/.test(url) ? Promise.reject(new Error()) : send(url, options));
         const now = performance.now.bind(performance);
         performance.now = () => now() + 10000;",
    );
    browser.until(
        "[...document.querySelectorAll('#hosts td.uptime')].every((cell) => !cell.textContent)",
    );

    daemon.reload(&ZOMBIE.replace("/28", "/23"));
    shows("#hosts", "^Not up.*web-5");
    shows("#sites", "batch.*web.*No history yet");
    let is_in_order = "const box = (selector) => document.querySelector(selector).getBoundingClientRect();
        return [box('#hosts').bottom <= box('#sites').top, box('#hosts tbody tr').bottom < 768, box('#hosts td.why').width > 500,
            !document.querySelector('#sites .plot')]";
    assert_eq!(browser.run(is_in_order), json!([true, true, true, true]));

    browser.open(&format!("{front}targets/web/web-5"));
    shows("#page", "zombie since.*drained since.*Services.*Last pings");
    assert_quiet(&browser);
}

/// Lists web-5 in a state, and in a view of its group.
const LIST_HOST: &str = "
    const { showHosts } = await import(new URL('page/hosts.js', document.baseURI));
    const [host] = (await (await fetch('api/v1/targets?group=web')).json()).targets;
    const list = (state, view) => showHosts({ targets: [{ ...host, state, loss: 0.5 }], isWhole: true }, { group: 'web', ...view }, []);";

fn assert_list_stays_in_place(browser: &Browser<'_>) {
    let previous = browser.run_async(&format!(
        "{LIST_HOST} return ['up', 'critical', 'dead'].map((state) => (list(state), document.querySelector('#hosts').previousElementSibling.id));"
    ));
    assert_eq!(previous, json!(["graphs", "graphs", "news"]));
}

fn assert_unpinged_host_has_an_availability(browser: &Browser<'_>) {
    let text = browser.run_async(
        "const { smokeSection } = await import(new URL('page/smoke.js', document.baseURI));
         const [since, until] = ['2026-01-01T00:00Z', '2026-01-01T00:01Z'];
         const steps = [{ time: since, rtt_seconds: null, loss: null, down: 0, observed: 1 }];
         const availability = [{ days: 1, availability: 1, observed_seconds: 86400 }];
         return smokeSection({ parameters: { group: 'web' }, report: { scope: 'group=web', since, until, step_seconds: 60, steps, availability } }, 800).textContent;",
    );
    let expected = "No pings were measured in this time.Available in the lastday 100 %";
    assert!(text.as_str().unwrap().ends_with(expected), "{text}");
}

fn assert_sorted_zombie_has_figures(browser: &Browser<'_>) {
    let is_shown = browser.run_async(&format!(
        "{LIST_HOST} list('up'); list('zombie', {{ sort: 'loss' }});
         const isShown = document.querySelector('#hosts td.loss').checkVisibility();
         list('up');
         return isShown;"
    ));
    assert_eq!(is_shown, true);
}

#[test]
fn dead_site_is_readable_on_a_phone() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let _daemon = Daemon::run(&net.monitor, CONFIG);
    let browser = Browser::start(&net.monitor);
    let shows = |selector: &str, pattern: &str| {
        browser
            .until(&format!("/{pattern}/s.test(document.querySelector('{selector}')?.innerText)"));
    };
    let front = format!("http://{}/", Daemon::web());
    browser.set_time_zone("Asia/Kolkata");
    browser.run_before_pages(UNNAMED_ZONE);
    browser.emulate(390, "light");
    browser.open(&front);
    shows("#headlines", r"down since \d\d:\d\d(?! UTC)");
    shows("#zone", r"\+05:30");
    shows(".sites .outage", "^fra.*30 of 30 down");
    browser.until("document.documentElement.scrollHeight < 4000");
    browser.write("#skip", "\u{E007}");
    browser.until("document.activeElement.id === 'fleet'");
    browser.write("#unfold", "\u{E007}");
    browser.until("document.querySelector('#hosts tbody').rows.length === 92");

    // Ten other names begin with this one.
    browser.write("#search", "198.19.0.1");
    browser.until(
        "['#hosts', '#headlines', '#totals'].map((id) => document.querySelector(id).offsetTop)
            .every((top, at, tops) => at === 0 || tops[at - 1] < top)",
    );
    browser.write("#search", "\u{E007}");
    browser.until("location.pathname === '/targets/storage/198.19.0.1'");
    assert_sites_do_not_wrap_into_each_other(&browser);
    assert_only_hosts_of_a_slow_incident_are_slow(&browser);
    assert_sentence_has_one_zone(&browser);
    assert_quiet(&browser);

    browser.open(&format!("{front}?by=groups"));
    shows(".sites .outage", "^fra.*30 of 30 down");

    browser.block(&["*/api/v1/incidents*"]);
    browser.open(&front);
    shows("#failures", "Cannot update the incidents");
    shows("#hosts", "198.18.64.");
    browser.block(&[]);
    shows("#failures", "^$");
}

fn assert_sites_do_not_wrap_into_each_other(browser: &Browser<'_>) {
    let mixed = browser.run_async(
        "const { arrange } = await import(new URL('page/layout.js', document.baseURI));
         const sites = ['a', 'b', 'c'].flatMap((site) => Array(10).fill(site));
         return [366, 700, 1400, 2000].filter((width) => {
             const { blocks, headings } = arrange(Array(30).fill(20), width, 300, 16, sites);
             const wraps = (one) => blocks.some(({ group, y }) => sites[group] === sites[one.group] && y !== one.y);
             const shares = (one) => blocks.some(({ group, y }) => sites[group] !== sites[one.group] && y === one.y);
             return headings.length !== 3 || blocks.some((one) => one.x + one.width > width || wraps(one) && shares(one));
         });",
    );
    assert_eq!(mixed, json!([]));
}

fn assert_only_hosts_of_a_slow_incident_are_slow(browser: &Browser<'_>) {
    let causes = browser.run_async(
        "const { withSlowness } = await import(new URL('page/slow.js', document.baseURI));
         const incidents = [{ kind: 'slow', scope: 'site=a', labels: { site: 'a' } }];
         return [['a', 0.128], ['a', 0.088], ['b', 0.128]].map(([site, rtt_seconds]) =>
             withSlowness({ state: 'up', cause: '', labels: { site }, rtt_seconds, usual_rtt_seconds: 0.087 }, incidents).cause);",
    );
    assert_eq!(causes, json!(["128 ms, usually 87", "", ""]));
    let causes = browser.run_async(
        "const { withSlowness } = await import(new URL('page/slow.js', document.baseURI));
         const host = { group: 'a', target: 'b', state: 'up', cause: '', usual_rtt_seconds: 0.274 };
         return [3, 0.0012].map((rtt_seconds) => withSlowness({ ...host, rtt_seconds }, [{ kind: 'slow', scope: 'target=a/b' }]).cause);",
    );
    assert_eq!(causes, json!(["3,000 ms, usually 274", ""]));
}

fn assert_sentence_has_one_zone(browser: &Browser<'_>) {
    let sentence = browser.run_async(
        "const { summaryIn } = await import(new URL('page/time-zone.js', document.baseURI));
         const summary = 'since 23:57 EST; most recovered, noticed at 00:04 EST';
         const times = [['23:57 EST', '04:57:40'], ['00:04 EST', '05:04:00']].map(([text, time]) =>
             ({ text, unix_ms: Date.parse(`2027-01-02T${time}Z`), has_date: false }));
         return summaryIn({ summary, times }, 'Europe/Berlin');",
    );
    assert_eq!(sentence, "since 05:57; most recovered, noticed at 06:04");
}
