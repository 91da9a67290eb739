//! The monitor's page for people who see little, use no mouse, or look at it on a phone.

use std::{fs, path::Path};

use heartprobe_tests::{
    browser::Browser,
    cluster::{Cluster, HOST, configure, until_live},
    config::fleet,
    daemon::{Daemon, heartprobe},
    privilege, require_root,
};
use serde_json::Value;

/// Fetched by `cargo xtask setup`.
const AXE: &str = "../target/tools/axe/node_modules/axe-core/axe.min.js";

/// Each view, with a text that it has when all is there.
const VIEWS: [(&str, &str); 10] = [
    ("", "198.19.0.9 down since"),
    ("incidents", "198.19.0.9"),
    ("events", "198.19.0.9"),
    ("services", "postgres"),
    ("jobs", "backup"),
    ("maintenance", "patches"),
    ("report", "By group"),
    ("monitor", "it can judge all hosts"),
    ("cluster", "mon-1"),
    ("targets/test/198.19.0.1", "Last pings"),
];

/// The keys as WebDriver writes them: arrow to the right, Enter.
const ARROW_AND_ENTER: &str = "\u{E014}\u{E007}";

/// Returns what axe finds that keeps people from using the page.
fn barriers(browser: &Browser<'_>) -> Value {
    browser.run(
        "return axe.run().then(({ violations }) => violations
             .filter(({ impact }) => ['serious', 'critical'].includes(impact))
             .map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`))",
    )
}

#[test]
fn every_view_is_accessible() {
    require_root!("chromium", "chromedriver");
    let axe = Path::new(env!("CARGO_MANIFEST_DIR")).join(AXE);
    let Ok(axe) = fs::read_to_string(axe) else {
        privilege::skip("needs axe-core");
        return;
    };
    let cluster = Cluster::new(2);
    let _host = cluster.start_hosts();
    let silent = fleet(&[HOST, "198.19.0.9"]);
    let config = silent
        .replace("late_after:", "services: [postgres], session_timeout: 1s, late_after:")
        + "\njobs: [{name: backup, every: 1d}]\nmaintenance: [{name: patches, hosts: group=db, cron: '@weekly', duration: 1h}]";
    let [first, second] = [0, 1].map(|number| {
        let config = configure(number, &cluster.addresses(), &config);
        cluster.start_by(heartprobe(), number, &config)
    });
    until_live(&first, 2);
    let browser = Browser::start(cluster.namespace(0));
    for (width, colours) in [(1280, "light"), (390, "dark")] {
        browser.emulate(width, colours);
        // The last view is reached by a link.
        for (path, text) in VIEWS.into_iter().chain([("incidents/ID", "Timeline")]) {
            if path == "incidents/ID" {
                browser.open(&format!("http://{}/", Daemon::web()));
                browser.until("document.querySelector('#headlines a')");
                browser.click("#headlines a");
            } else {
                browser.open(&format!("http://{}/{path}", Daemon::web()));
            }
            browser.until(&format!("document.body.innerText.includes('{text}')"));
            browser.run(&axe);
            assert_eq!(barriers(&browser), Value::Array(Vec::new()), "/{path}, {colours}");
            let fits = "const { scrollWidth, clientWidth } = document.documentElement; return scrollWidth <= clientWidth";
            assert_eq!(browser.run(fits), true, "/{path} fits into {width} px");
            assert_eq!(browser.errors(), [""; 0], "/{path} has no error");
        }
        browser.click("#page .change");
        browser.until("document.querySelector('dialog').innerText.includes('This covers')");
        assert_eq!(barriers(&browser), Value::Array(Vec::new()), "the form, {colours}");
    }
    // Without a mouse: search, and open a host of the map.
    browser.open(&format!("http://{}/", Daemon::web()));
    browser.until("document.querySelector('#hosts th')");
    browser.write("body", "/");
    browser.until("document.activeElement.id === 'search'");
    browser.write("#map canvas", ARROW_AND_ENTER);
    browser.until("location.pathname === '/targets/test/198.19.0.1'");
    // Screen readers announce warnings.
    drop(second);
    browser
        .until("document.querySelector('[role=alert]').innerText.includes('does not hear most')");
}
