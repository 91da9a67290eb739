//! People find hosts by their names and labels, and fill in the report's form.

use heartprobe_tests::{peer::Host, require_root};

use super::*;

#[test]
fn target_with_slashes_in_its_name_is_found() {
    require_root!("chromium", "chromedriver", "nginx", "curl");
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOSTS[0]);
    let url = "http://198.18.0.1:8081/shop";
    let odd = "http://198.18.0.1:8081/a//b";
    let config = format!(
        "groups:
- {{name: sites, probe: http, targets: ['{url}', '{odd}']}}
- {{name: ports, targets: [{{name: Gi0/1, address: {}}}]}}",
        HOSTS[0]
    );
    let site = Site::start(&net, &config);
    site.until_up(3);
    let browser = site.browser("bob", 1280);
    let is_up = |name: &str| {
        browser.until(&format!("document.querySelector('#page h1').innerText === '{name}'"));
        shows(&browser, ".verdict", "^up since");
    };

    for (group, name) in [("sites", url), ("ports", "Gi0/1")] {
        let encoded = name.replace('/', "%2F");
        let path = format!("{group}/{encoded}");
        assert_eq!(site.json(&format!("targets/{path}"))["target"], name);
        for health in [&path, &encoded] {
            let body = site.get(&format!("health/{health}"));
            assert!(body.contains(r#""state":"up""#) && body.contains(name), "{health}: {body}");
        }
        let badge = site.get(&format!("badge/{path}.svg"));
        assert!(badge.contains(&format!("aria-label=\"{name}: up\"")), "{badge}");
        let asked = site.run(&format!("heartprobe ask '{name}' --timeout 20000"));
        assert!(asked.starts_with(&format!("{group} {name}: up")), "{asked}");
        site.run(&format!("heartprobe maintenance add '{name}' --for 1h --reason work"));
        site.run(&format!("heartprobe maintenance end '{name}'"));
        open(&browser, &format!("targets/{path}"));
        is_up(name);
    }
    open(&browser, "targets/ports/Gi0/1");
    is_up("Gi0/1");

    // The page's own links also survive a name that nginx cannot pass on in a path.
    open(&browser, "?text=a//b");
    browser.click("#hosts tbody th a");
    is_up(odd);
    browser.open(browser.run("return location.href").as_str().unwrap());
    is_up(odd);
    assert!(site.get("health/sites/http:%2F%2Fnobody").starts_with("no such target"));
}

#[test]
fn search_finds_labels_and_forms_take_what_people_type() {
    require_root!("chromium", "chromedriver", "nginx", "curl");
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let job = "jobs: [{name: sync, every: 1s, grace: 1s, time_zone: UTC}]";
    let site = Site::start(&net, &(racks(&HOSTS, "") + job));
    site.until_up(10);
    let browser = site.browser("bob", 1280);
    browser.set_time_zone("Asia/Kolkata");
    let lists = |hosts: &str| {
        let names = "[...document.querySelectorAll('#hosts tbody th a:first-child')]";
        browser
            .until(&format!("{names}.map((link) => link.innerText).sort().join() === '{hosts}'"));
    };
    for text in ["rack=r1", "R1"] {
        open(&browser, "");
        browser.write("#search", text);
        lists("web-1,web-2,web-3,web-4");
        browser.run("history.back()");
        browser.until("location.search === '' && document.querySelector('#search').value === ''");
    }

    open(&browser, "?group=web");
    browser.click("#place .buttons a");
    shows(&browser, "#page", "10 in web");
    open(&browser, "report");
    browser.write("[name=zone]", "Europe/Berlin");
    browser.write("[name=label]", "web");
    browser.write("[name=objective]", &format!("99,9{ENTER}"));
    shows(&browser, "#page .report", "objective of 99.9 %.*Europe/Berlin.*10 with group=web");
    for (text, selector) in [("web-3", "target=web-3"), ("web/web-3", "group=web,target=web-3")] {
        open(&browser, "report");
        browser.write("[name=label]", &format!("{text}{ENTER}"));
        shows(&browser, "#page .report", &format!("1 with {selector}"));
    }

    site.until_incident("job=sync");
    open(&browser, "");
    shows(&browser, "#headlines", r"job sync did not start at (\d\d:\d\d)\s+\1:");
    open(&browser, "jobs");
    shows(&browser, "#page tbody", r"(\d\d:\d\d):\d\d\s+did not start at \1$");
}
