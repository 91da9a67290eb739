//! The page and the pager show the monitor's sentence, also after an incident has changed.

use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder},
    net::Net,
    racks::{FRA, Racks, host},
    require_root,
};

use super::{Receivers, WITHIN, start_alerting};

const DEFAULTS: &str = "defaults: {interval: 1s, timeout: 900ms, late_after: 900ms, witnesses: off, incident_after: 0s}\n";

fn shows(browser: &Browser<'_>, selector: &str, pattern: &str) {
    browser.until(&format!("/{pattern}/.test(document.querySelector('{selector}')?.innerText)"));
}

#[test]
fn outage_that_is_over_before_the_first_scrape_pages_with_its_true_count() {
    require_root!("prometheus", "prometheus-alertmanager");
    let net = Net::new();
    let fleet = Racks::start(&net, 6, 8);
    let files = folder();
    let config =
        format!("{DEFAULTS}incidents: {{resolve_after: 5m}}\n{}", fleet.configure(files.path()));
    let mut receivers = Receivers::start(&net.monitor);
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_targets(fleet.targets().into(), "up", WITHIN);
    let hosts = [host(0, 1), host(1, 2), host(2, 3), host(3, 4)];
    for host in &hosts {
        fleet.kill(host);
    }
    daemon.until("the incident is open", WITHIN, |scrape| {
        scrape.sum("heartprobe_incident_affected", &[("scope", "fleet")]) == 4
    });
    for host in &hosts {
        fleet.revive(host);
    }
    daemon.until("the hosts have recovered", WITHIN, |scrape| {
        scrape.sum("heartprobe_incident_affected", &[]) == 1
    });
    let _alerting = start_alerting(&net, fleet.targets());
    receivers.expect_page("fleet: 4 of 57 hosts were down; affected: ");
}

#[test]
fn page_shows_how_many_hosts_of_a_group_work_now() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let fleet = Racks::start(&net, 3, 12);
    let files = folder();
    let groups = fleet.configure(files.path()).replace("name: web,", "name: web, min_up: 9,");
    let daemon = Daemon::run_in(files, &net.monitor, &format!("{DEFAULTS}{groups}"));
    daemon.until_targets(fleet.targets().into(), "up", WITHIN);
    daemon.write("web.json", "[]");
    let browser = Browser::start(&net.monitor);
    browser.open(&format!("http://{}/", Daemon::web()));
    shows(&browser, "#headlines", "group=web no host is listed, but min_up is 9");
    daemon.write("web.json", &format!(r#"[{{"targets": ["{}"]}}]"#, host(0, 1)));
    shows(&browser, "#headlines", "group=web 1 of 1 host working, but min_up is 9");
}

#[test]
fn page_shows_a_dead_site_with_one_count_for_all_owners() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let fleet = Racks::start(&net, 9, 32);
    let files = folder();
    let mut groups = fleet.configure(files.path());
    for team in ["web", "db", "cache"] {
        groups = groups.replace(
            &format!("name: {team},"),
            &format!("name: {team}, labels: {{team: {team}}},"),
        );
    }
    let config = format!("{DEFAULTS}incidents: {{owner_label: team}}\n{groups}");
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_targets(fleet.targets().into(), "up", WITHIN);
    let browser = Browser::start(&net.monitor);
    browser.open(&format!("http://{}/", Daemon::web()));

    fleet.kill(FRA);
    for part in ["24 with team=web", "24 with team=db", "24 with team=cache", "28 without team"] {
        shows(
            &browser,
            "#headlines",
            &format!("site=fra 100 of 100 hosts down since .*, including {part}"),
        );
    }
    shows(&browser, "#hosts tbody th", "^fra router");
    browser.until("document.querySelectorAll('#slowest .sparkline').length === 10");

    // The browser runs as root, so its button works.
    browser.click("#headlines a");
    browser.click("#page .change");
    // Each owner has an incident of its own.
    shows(&browser, "dialog .extent", "^This covers (24|28) hosts");
    browser.click("dialog .primary");
    shows(&browser, ".silence", "^Silenced by root: known dead");
    browser.until("!document.querySelector('#page').innerText.includes('Silence until')");
}
