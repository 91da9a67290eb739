//! The report about one site, for histories that would take too long to record.

use heartprobe_tests::{browser::Browser, daemon::Daemon, net::Net, require_root};

use crate::views::page::assert_quiet;

/// A healthy site with one step, in a real report.
const HEALTHY: &str = "
    const { show } = await import(new URL('page/report.js', document.baseURI));
    const report = await (await fetch('api/v1/report?since=1h')).json();
    report.parameters = { since: '1h' };
    const step = { time: report.since, rtt_seconds: Array(5).fill(0.01), loss: 0, down: 0, unreachable: 0, observed: 1 };
    const site = { scope: 'site=ams', labels: [['site', 'ams']], rtt_median_seconds: 0.01, rtt_p95_seconds: 0.01, loss: 0,
        observed_seconds: 60, pings_sent: 60, pings_lost: 0, unreachable: 0 };
    const network = { scopes: [site], incidents: [], request_incidents: [], graphs: [{ scope: site.scope, step_seconds: 60, steps: [step] }] };
    const silence = () => {
        Object.assign(site, { rtt_median_seconds: null, rtt_p95_seconds: null, loss: null, pings_sent: 0 });
        Object.assign(step, { rtt_seconds: null, loss: null });
    };
    const failRequests = () => {
        network.incidents.push({ id: 'a', scope: 'group=api', summary: 'failing requests', times: [], since: report.since });
        network.request_incidents.push('a');
    };
    const page = document.querySelector('#page');";

/// A change to [`HEALTHY`], and what is then true of the page.
const CASES: &[(&str, &str)] = &[
    ("", r"/of site=ams.*0.000 % of pings lost: 0 of 60 sent\n/s.test(page.innerText)"),
    (
        "site.unreachable = 0.25",
        "page.innerText.includes('60 sent; the average host was unreachable for 25.000 % of the time')",
    ),
    (
        "silence(); site.unreachable = 1",
        "page.querySelector('.verdict').innerText === 'Hosts were unreachable for 100.000 % of the time'",
    ),
    (
        "site.pings_sent = site.pings_lost = site.unreachable = null",
        "page.innerText.includes('0.000 % of pings to reachable hosts lost')",
    ),
    (
        "step.down = 0.5",
        "!page.querySelector('.plot .down').getAttribute('d') && !page.innerText.includes('older steps')",
    ),
    (
        "step.down = 0.5; delete step.unreachable",
        "page.querySelector('.plot .down').getAttribute('d') && page.innerText.includes('older steps')",
    ),
    (
        "site.has_other_hosts = true",
        "page.querySelector('h1').innerText === 'Availability' && !page.innerText.includes('of pings lost')",
    ),
    (
        "failRequests()",
        "/Availability of the hosts.*failing requests/s.test(page.innerText) && !page.querySelector('.plot a')",
    ),
    (
        "failRequests(); site.has_other_hosts = true",
        "/Incidents of loss and delay.*failing requests/s.test(page.innerText)",
    ),
    (
        "silence()",
        "!page.querySelector('.plot') && page.querySelector('.verdict').innerText.includes('available')",
    ),
    (
        "site.labels = [['site', 'a,b']]",
        "/label=site%3D%22a%2Cb%22.*step=1m/.test(page.querySelector('.smoke [download]').href)",
    ),
];

#[test]
fn report_of_a_site_hides_no_outage() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let _daemon = Daemon::run(&net.monitor, "groups: [{name: web, targets: [198.19.0.1]}]");
    let browser = Browser::start(&net.monitor);
    browser.open(&format!("http://{}/report", Daemon::web()));
    browser.until("document.querySelector('.report')");
    for (change, expected) in CASES {
        let shown = browser.run_async(&format!(
            "{HEALTHY} {change}; show({{ ...report, network }}, {{ label: 'site=ams' }});
             return Boolean({expected}) || page.innerText;"
        ));
        assert_eq!(shown, true, "{change}: {expected}");
    }
    assert_quiet(&browser);
}
