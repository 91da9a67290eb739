//! What scripts and people are told of a host and of its cause.

use std::{fs, time::Duration};

use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder, heartprobe, reflect},
    net::Net,
    require_root,
};
use serde_json::{Value, json};

use super::{
    incidents::{FAST, printed, until_open, until_recorded},
    silence::Pager,
};

const WITHIN: Duration = Duration::from_secs(40);

/// Both groups have a `sql-1`.
const GROUPS: &str = "groups:
  - name: prod
    incident_after: 0s
    targets: [{name: sql-1, address: 198.19.1.1}, {name: web-1, address: 198.19.1.2}, 198.19.1.8/29]
  - name: staging
    incident_after: 0s
    targets: [{name: sql-1, address: 198.19.2.1}, 198.19.2.8/29]
";

fn start<'net>(net: &'net Net, actions: &str) -> Daemon<'net> {
    let daemon = Daemon::run(&net.monitor, &format!("{FAST}{GROUPS}actions: [{actions}]\n"));
    daemon.until("all hosts are up", WITHIN, |scrape| {
        let count = |state| scrape.sum("heartprobe_targets", &[("state", state)]);
        count("up") > 0 && count("pending") + count("critical") == 0
    });
    daemon
}

fn kill(net: &Net, address: &str) {
    net.fleet.ip(&format!("route add blackhole {address} table local"));
}

#[test]
fn script_gets_the_words_of_the_history_and_the_kind() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let _reflector = reflect(&net.fleet);
    let [script, told, input] = ["script", "told", "input"].map(|name| files.path().join(name));
    let text = format!(
        "cat >{}\n\
         echo \"$HEARTPROBE_CAUSE; $HEARTPROBE_CAUSE_KIND: $HEARTPROBE_EXPLANATION\" >>{}\n",
        input.display(),
        told.display()
    );
    fs::write(&script, text).unwrap();
    let rule = format!(
        "{{name: act, states: [dead], for: 0s, command: {{start: [sh, {}]}}}}",
        script.display()
    );
    let _daemon = start(&net, &rule);
    kill(&net, "198.19.1.2");
    until_recorded(&told, &["3 missed in a row; missed: no reply to 3 probes in a row"]);
    let event: Value = serde_json::from_slice(&fs::read(input).unwrap()).unwrap();
    assert_eq!(event["facts"], json!({"kind": "missed", "number": 3}));
    assert_eq!(event["explanation"], "no reply to 3 probes in a row");
}

#[test]
fn group_is_named_only_if_the_name_is_ambiguous() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let _reflector = reflect(&net.fleet);
    let pager = Pager::start(&[&net.monitor]);
    let rule = "{name: pager, trigger: incidents, webhook: {url: 'http://127.0.0.1:9080/'}}";
    let daemon = start(&net, rule);
    kill(&net, "198.19.1.1");
    pager.until(&["start", ": prod/sql-1: down since"]);
    kill(&net, "198.19.2.1");
    pager.until(&["start", ": staging/sql-1: down since"]);
    net.fleet.ip("route del blackhole 198.19.2.1 table local");
    pager.until(&["end", ": staging/sql-1: was down from"]);
    kill(&net, "198.19.1.2");
    pager.until(&["start", ": web-1: down since"]);

    let open = until_open(&daemon, &["down target=prod/sql-1", "down target=prod/web-1"]);
    assert_eq!(open[0]["facts"]["kind"], "missed");
    for (command, text) in [("status", "critical prod/sql-1: down"), ("incidents", " prod/sql-1 ")]
    {
        let shown = printed(&net.monitor, command);
        assert!(shown.contains(text) && !shown.contains("prod/web-1"), "{shown}");
    }

    let browser = Browser::start(&net.monitor);
    let id = open[0]["id"].as_str().unwrap();
    for (path, links, names) in [
        ("", "#changes a", "staging/sql-1"),
        ("", "#changes a", "web-1"),
        ("report", "#page a", "staging/sql-1"),
        (&format!("incidents/{id}"), "#page h1", "prod/sql-1"),
        (&format!("incidents/{id}"), "#page table a", "prod/sql-1"),
    ] {
        browser.open(&format!("http://{}/{path}", Daemon::web()));
        browser.until(&format!(
            "[...document.querySelectorAll('{links}')].some((link) => link.textContent === '{names}')"
        ));
    }
    assert_eq!(browser.errors(), [""; 0]);
}

#[test]
fn ambiguous_parent_has_its_group_and_a_failed_host_shows_its_changes_first() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let _reflector = reflect(&net.fleet);
    let config = format!(
        "{FAST}{GROUPS}  - {{name: apps, parents: [prod/sql-1], targets: [198.19.3.1]}}
actions: [{{name: act, groups: [staging], states: [zombie], command: {{start: [/bin/true]}}}}]"
    );
    let files = folder();
    let file = files.path().join("heartprobe.yml");
    fs::write(&file, &config).unwrap();
    let mut check = heartprobe();
    let checked = check.args(["check-config", "--config.file"]).arg(&file);
    let checked = String::from_utf8(checked.output().unwrap().stdout).unwrap();
    assert!(checked.contains(": staging/sql-1, 198.19.2."), "{checked}");

    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until("all hosts are up", WITHIN, |scrape| {
        scrape.sum("heartprobe_targets", &[("state", "up")]) == 16
    });
    kill(&net, "198.19.1.1");
    kill(&net, "198.19.3.1");
    let browser = Browser::start(&net.monitor);
    for (host, pattern) in [
        ("apps/198.19.3.1", "behind prod.sql-1, which is dead"),
        ("prod/sql-1", "Changes.*Last pings"),
    ] {
        browser.open(&format!("http://{}/targets/{host}", Daemon::web()));
        browser.until(&format!("/{pattern}/s.test(document.body.innerText)"));
    }
}
