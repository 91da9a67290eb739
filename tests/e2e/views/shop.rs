//! A shop of twenty targets on a bad night, as the person on call sees it.

use std::time::Duration;

use heartprobe_tests::{
    behaviour::{answer, silent},
    browser::Browser,
    config::fleet,
    daemon::Daemon,
    net::Net,
    peer::Host,
    process::eventually,
    require_root,
    server::{Answer, Server},
};
use rustix::process::Signal;
use serde_json::json;

use crate::{
    paging::incidents::{printed, until_open},
    views::page::assert_quiet,
};

const WITHIN: Duration = Duration::from_mins(1);

/// A desktop and a phone.
const WIDTHS: [u32; 2] = [1280, 390];

/// The rack `r1` exists in both sites. The rule `pager` succeeds, and the rule `chat` fails.
const CONFIG: &str = "
topology: [site, rack]
defaults: {interval: 1s, timeout: 800ms, late_after: 400ms, witnesses: off, incident_after: 2s}
incidents: {resolve_after: 2s}
jobs: [{name: backup, host: db-1, every: 1d}, {name: sitemap, every: 1d}]
maintenance: [{name: patches, hosts: group=web, cron: '0 0 29 2 *', duration: 1m}]
actions:
- {name: pager, trigger: incidents, command: {start: [/bin/true]}}
- {name: chat, trigger: incidents, webhook: {url: 'http://127.0.0.1:9/'}}
- name: drain
  groups: [web]
  states: [zombie, maintenance]
  agent_check: {listen: '127.0.0.1:9864'}
groups:
- name: web
  labels: {site: ams}
  targets:
  - {name: web-1, address: 198.19.0.1, labels: {rack: r1}}
  - {name: web-2, address: 198.19.0.2, labels: {rack: r1}}
  - {name: web-3, address: 198.19.0.3, labels: {rack: r1}}
  - {name: web-4, address: 198.19.0.4, labels: {rack: r1}}
  - {name: web-5, address: 198.19.0.5, labels: {rack: r2}}
  - {name: web-6, address: 198.19.0.6, labels: {rack: r2}}
  - {name: web-7, address: 198.19.0.7, labels: {rack: r2}}
  - {name: web-8, address: 198.19.0.8, labels: {rack: r2}}
  - {name: web-9, address: 198.19.0.9, labels: {rack: r3}}
  - {name: web-10, address: 198.19.0.10, labels: {rack: r3}}
  - {name: web-11, address: 198.19.0.11, labels: {rack: r3}}
  - {name: tor-r3, address: 198.19.0.12, labels: {rack: r3}}
- name: db
  labels: {site: fra, rack: r1}
  targets:
  - {name: db-1, address: 198.19.0.13}
  - {name: db-2, address: 198.19.0.14}
  - {name: db-3, address: 198.19.0.15}
  - {name: db-4, address: 198.19.0.16}
- name: urls
  probe: http
  targets:
  - http://198.19.1.1:8080/cart
  - http://198.19.2.1:8080/pay
  - http://198.19.3.1:8080/search
  - http://198.19.4.1:8080/home
";

const CART: &str = "http://198.19.1.1:8080/cart";

struct Shop<'net> {
    daemon: Daemon<'net>,
    browser: Browser<'net>,
    hosts: Vec<Host>,
    servers: Vec<Server>,
}

impl<'net> Shop<'net> {
    /// Starts it with all targets up.
    fn start(net: &'net Net) -> Self {
        let hosts = (1..=16).map(|host| Host::start(&net.fleet, &format!("198.19.0.{host}")));
        let hosts = hosts.collect();
        let servers =
            (1..=4).map(|at| Server::start(&net.fleet, &format!("198.19.{at}.1:8080"), None));
        let servers = servers.collect();
        let browser = Browser::start(&net.monitor);
        let daemon = Daemon::run(&net.monitor, CONFIG);
        daemon.until_targets(20, "up", WITHIN);
        Self { daemon, browser, hosts, servers }
    }

    fn open(&self, width: u32, path: &str) {
        self.browser.emulate(width, "light");
        self.browser.open(&format!("http://{}/{path}", Daemon::web()));
    }

    /// Waits until the text of an element matches a regular expression.
    fn shows(&self, selector: &str, pattern: &str) {
        let text = format!("document.querySelector({}).innerText", json!(selector));
        self.browser.until(&format!("new RegExp({}, 's').test({text})", json!(pattern)));
    }

    /// Waits until an element is wholly on the first screen.
    fn has_in_sight(&self, selector: &str) {
        let place = format!("document.querySelector({}).getBoundingClientRect()", json!(selector));
        self.browser.until(&format!(
            "scrollY === 0 && {place}.height > 0 && {place}.bottom <= 800 && {place}.right <= document.documentElement.clientWidth"
        ));
    }
}

#[test]
fn headline_follows_the_cause_of_a_failing_url() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let mut shop = Shop::start(&net);
    drop(shop.servers.remove(0));
    shop.open(390, "");
    shop.shows("#headlines", "cart not serving.*refused");
    let server = Server::start(&net.fleet, "198.19.1.1:8080", None);
    server.answer(Answer::Status(500));
    shop.shows("#headlines", "cart not serving[^;]*; [^;]*500; at first: .*refused");
    let status = printed(&net.monitor, "status");
    assert!(status.contains("500; at first: "), "{status}");
}

#[test]
fn form_says_that_maintenance_drains() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let shop = Shop::start(&net);
    for (width, host) in WIDTHS.into_iter().zip(["web-1", "web-2"]) {
        shop.open(width, &format!("targets/web/{host}"));
        shop.browser.click("#page .change");
        shop.shows("dialog", "The rule drain drains the hosts");
        shop.browser.write("dialog [name=reason]", "work\u{E007}");
        shop.shows(".verdict", "drained since");
    }
    shop.open(390, "maintenance");
    shop.browser.click("#page .change");
    shop.shows("dialog", "The rule drain returns the hosts that work to service");
    shop.open(390, "targets/db/db-1");
    shop.browser.click("#page .change");
    shop.shows("dialog", "^(?!.*drain).*raise no alert");
}

#[test]
fn ten_of_twenty_targets_are_down_at_first_sight() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let mut shop = Shop::start(&net);
    for host in [0, 1, 2, 3, 4, 8, 12, 13] {
        shop.hosts[host].now(silent());
    }
    shop.servers[0].answer(Answer::Status(500));
    shop.servers[3].answer(Answer::Slow(Duration::from_millis(500)));
    drop(shop.servers.remove(1));
    for width in WIDTHS {
        shop.open(width, "");
        shop.shows("#down", "^10 of 20 hosts down now: web-1, .*db-1.*/cart, .*/pay$");
        shop.browser.until("document.title.startsWith('10 down')");
        shop.shows("#headlines", "^critical.*hosts down");
        shop.has_in_sight("#down");
        shop.has_in_sight("#headlines");
        shop.shows("#hosts tbody", r"^dead.*zombie.*overloaded\s+\S+/home.*\nup\s");
    }
    let status = printed(&net.monitor, "status");
    let first = status.lines().next().unwrap();
    assert!(
        first.starts_with("down now: 10 of 20 hosts: web-1, ") && first.contains(CART),
        "{status}"
    );
    assert_quiet(&shop.browser);
}

#[test]
fn next_shift_sees_what_paged_and_who_silenced_it() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let shop = Shop::start(&net);
    shop.hosts[12].now(silent());
    let open = until_open(&shop.daemon, &["down target=db/db-1"]);
    let page = format!("incidents/{}", open[0]["id"].as_str().unwrap());
    let notified = r"chat failed at \d\d:\d\d, pager at \d\d:\d\d";
    shop.open(390, &format!("{page}/"));
    shop.shows("#page dl", &format!(r"Notified\s+{notified}"));
    shop.browser.click("#page .change");
    shop.shows("dialog", "This covers");
    shop.browser.write("dialog [name=reason]", "a new disk\u{E007}");
    shop.shows(".silence", "Silenced by root");
    shop.hosts[12].now(answer());
    until_open(&shop.daemon, &[]);
    for width in WIDTHS {
        shop.open(width, "incidents/");
        shop.shows("#page", &format!("Ended.*db-1.*silenced by root: a new disk.*{notified}"));
    }
    for command in ["incidents --since 1h", &page.replace('/', " ")] {
        let text = printed(&net.monitor, command);
        for part in ["chat failed at ", ", pager at ", "silenced by root"] {
            assert!(text.contains(part), "{text}");
        }
    }
}

#[test]
fn links_of_a_host_lead_to_what_they_name() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let shop = Shop::start(&net);
    for width in WIDTHS {
        shop.open(width, "targets/db/db-2");
        shop.shows("#page", "^(?!.*Jobs).*Last pings");
        shop.open(width, "targets/db/db-1");
        shop.shows("#page", "^(?!.*sitemap).*Jobs.*db-1/backup");
        shop.browser.click("#page dd a[href$=r1]");
        shop.shows("#counts", "^4 up$");
    }
    assert_quiet(&shop.browser);
}

#[test]
fn one_search_finds_every_kind_in_sight() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let shop = Shop::start(&net);
    let with_service = CONFIG.replace("- name: db\n", "- name: db\n  services: [db-sync]\n");
    shop.daemon.reload(&with_service);
    for host in &shop.hosts[..6] {
        host.now(silent());
    }
    for width in WIDTHS {
        shop.open(width, "");
        shop.shows("#headlines", "down");
        for (text, found, hosts) in [
            ("r3", r"^Labels\s+site=ams,rack=r3$", "tor-r3,web-10,web-11,web-9"),
            (
                "db",
                r"^Groups\s+db\s+Services\s+db-sync\s+Jobs\s+db-1/backup$",
                "db-1,db-2,db-3,db-4",
            ),
            ("198.19.0.8/30", "^$", "web-10,web-11,web-8,web-9"),
            ("web/web-11", "^$", "web-11"),
            ("sitemap", r"^Jobs\s+sitemap$", ""),
        ] {
            shop.open(width, "services");
            shop.browser.write("#search", text);
            shop.shows("#hosts h1", &format!("“{text}”"));
            shop.shows("#found", found);
            let names = "[...document.querySelectorAll('#hosts tbody th a:first-child')]";
            shop.browser.until(&format!(
                "{names}.map((link) => link.innerText).sort().join() === '{hosts}'"
            ));
            shop.has_in_sight(if hosts.is_empty() { "#found" } else { "#hosts tbody tr" });
        }
        shop.browser.click("#found a");
        shop.shows("#page h1", "^sitemap");
    }
    assert_quiet(&shop.browser);
}

#[test]
fn services_of_a_dead_host_say_that_it_is_down() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let shop = Shop::start(&net);
    let service = "- name: db\n  services: [sql]\n  session_timeout: 1s\n";
    shop.daemon.reload(&CONFIG.replace("- name: db\n", service));
    shop.hosts[12].now(silent());
    for width in WIDTHS {
        shop.open(width, "services");
        shop.shows("#page", "0 of 4 up.*1 host is down; 4 dead");
        shop.browser.until(
            "[...document.querySelectorAll('#page tr')].filter((row) => row.textContent.includes('the host is down'))
                .map((row) => row.cells[2].textContent).join() === 'db-1 db'",
        );
    }
}

#[test]
fn events_are_paged_back_and_filtered() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    // No host answers, so each becomes critical and then dead.
    let daemon = Daemon::run(&net.monitor, &fleet(&["198.19.0.0/26"]));
    daemon.until_targets(62, "dead", WITHIN);
    // An event is written shortly after its verdict.
    let deaths = || daemon.json("events?limit=1000").to_string().matches(r#""to":"dead""#).count();
    assert!(eventually(WITHIN, || deaths() == 62), "{}", deaths());
    let browser = Browser::start(&net.monitor);
    let shop = Shop { daemon, browser, hosts: Vec::new(), servers: Vec::new() };
    let rows = |count: usize| {
        shop.browser
            .until(&format!("document.querySelectorAll('#page tbody tr').length === {count}"));
    };
    let all = shop.daemon.json("events?limit=1000&fleet=true")["events"].as_array().unwrap().len();
    assert!((101..200).contains(&all), "{all}");
    for width in WIDTHS {
        shop.open(width, "");
        shop.browser.click("#older");
        rows(100);
        shop.browser.click(".pages a");
        rows(all - 100);
        shop.shows(".pages", "^newest$");
        shop.browser.write("[name=host]", "198.19.0.7\u{E007}");
        rows(2);
        shop.browser.write("[name=period]", "2020-01-01 03:00 to 04:00\u{E007}");
        shop.shows("#page", "No event in this period");

        shop.open(width, "targets/test/198.19.0.7");
        shop.browser.click("#page h2 a");
        shop.shows("#page h1", "^Events");
        rows(2);
    }
    assert_quiet(&shop.browser);
}

#[test]
fn list_of_windows_offers_only_buttons_that_work() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let shop = Shop::start(&net);
    printed(&net.monitor, &format!("maintenance add db-1 --for 1h --reason {}", "x".repeat(190)));
    for width in WIDTHS {
        shop.open(width, "maintenance");
        shop.shows("#page", "Planned.*patches.*in the configuration");
        shop.browser.until("document.querySelectorAll('#page .change').length === 1");
        shop.has_in_sight("#page .change");
    }
}

#[test]
fn forms_refuse_in_their_own_words() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let shop = Shop::start(&net);
    for width in WIDTHS {
        for (duration, reason, refusal) in [
            (" ", "work", r"^Fill in the duration\.$"),
            ("1h", "  ", r"^Fill in the reason\.$"),
            ("40d", "work", r#"^Refused: invalid duration "40d": expected 1s to 30days$"#),
        ] {
            shop.open(width, "targets/db/db-1");
            shop.browser.click("#page .change");
            shop.shows("dialog", "This covers");
            shop.browser.press(&format!("\u{E004}{duration}\u{E004}{reason}\u{E007}"));
            shop.shows("dialog [role=alert]", refusal);
        }
        shop.open(width, "report?by=service");
        shop.shows("#page [role=alert]", "^Sum by: none of these targets has a label service$");
    }
    assert_eq!(shop.daemon.json("maintenance"), json!([]));
}

#[test]
fn form_waits_visibly_for_a_frozen_monitor_and_asks_only_once() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let shop = Shop::start(&net);
    // The test ends the wait, in place of the form's timeout.
    shop.browser.run_before_pages(
        "const timeout = AbortSignal.timeout;
         window.patience = new AbortController();
         AbortSignal.timeout = (time) => (time > 10000 ? patience.signal : timeout(time));",
    );
    shop.open(390, "targets/db/db-1");
    shop.browser.click("#page .change");
    shop.shows("dialog", "This covers");
    shop.daemon.signal(Signal::STOP);
    shop.browser.write("dialog [name=reason]", "work\u{E007}");
    shop.shows("dialog", "Waiting for the monitor");
    shop.browser.run("patience.abort()");
    shop.shows("dialog [role=alert]", "may still make the change");
    shop.daemon.signal(Signal::CONT);
    shop.browser.until("!document.querySelector('dialog .primary')");
}
