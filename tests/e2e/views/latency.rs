//! The history of delay and loss: from pings to the API, the CSV and the smoke graph.

use std::{fs, time::Duration};

use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, State, folder},
    net::Net,
    process::poll,
    racks::{Racks, host, rack},
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

use crate::{
    paging::incidents::{json, until_all_up, until_open},
    views::page::assert_quiet,
};

/// Until the end of the next full minute, on a busy machine.
const WITHIN: Duration = Duration::from_secs(150);

#[test]
fn history_survives_a_kill_and_is_drawn() {
    require_root!("nft", "chromium", "chromedriver");
    let net = Net::new();
    let fleet = Racks::start(&net, 4, 12);
    let files = folder();
    let config = format!(
        "defaults: {{interval: 1s, timeout: 800ms, late_after: 800ms, witnesses: off}}\n{}- {{name: plain, history: off, targets: [198.19.200.1]}}\n",
        fleet.configure(files.path())
    );
    fleet.lose(&format!("ip daddr {}", rack(1)), 30);
    fleet.kill(&host(2, 1));
    let mut daemon = Daemon::run_in(files, &net.monitor, &config);
    let steps = |daemon: &Daemon<'_>, query: &str| {
        json(daemon, &format!("latency?{query}"))["steps"].as_array().unwrap().clone()
    };
    let long = poll(WITHIN, || {
        steps(&daemon, "label=rack=r01")
            .into_iter()
            .find(|step| step["observed"].as_f64() > Some(0.3))
    });
    let step = long.unwrap_or_else(|| panic!("no step\n{}", daemon.log()));
    assert!((0.15..0.45).contains(&step["loss"].as_f64().unwrap()), "{step}");
    let [sent, lost, loss] =
        ["pings_sent", "pings_lost", "loss"].map(|key| step[key].as_f64().unwrap());
    // The rack's 13 targets get a ping each second, and a minute's samples can lag by one period.
    assert!(sent <= 13.0 * 70.0 && (lost / sent - loss).abs() < 0.001, "{step}");
    let rtts: Vec<_> =
        step["rtt_seconds"].as_array().unwrap().iter().filter_map(Value::as_f64).collect();
    assert!(rtts.len() == 5 && rtts.is_sorted() && rtts[0] > 0.0, "{step}");
    let scope = "site=lon,rack=r01";
    assert!(daemon.scrape().metric("heartprobe_scope_loss_ratio", &[("scope", scope)]).is_some());
    let dead = format!("group=web&target={}", host(2, 1));
    until_open(&daemon, &["down target=web/198.19.0.1", "loss rack=r01"]);

    daemon.until_incidents_are_saved();
    daemon = daemon.restart(Signal::KILL);
    let report = json(&daemon, "latency?label=site=lon,rack=r01&since=30d");
    assert_eq!(
        (report["step_seconds"].as_u64(), report["incidents"][0]["kind"].as_str()),
        (Some(3_600), Some("loss"))
    );
    assert!(steps(&daemon, "label=rack=r01").contains(&step));
    let report = json(&daemon, &format!("latency?{dead}"));
    assert_eq!(report["steps"][0]["rtt_seconds"], Value::Null);
    // It may have been sampled once before it was dead.
    assert!(report["availability"][2]["availability"].as_f64().unwrap() < 0.6, "{report}");
    assert_eq!(report["incidents"].as_array().unwrap().len(), 1);
    assert_csv_and_refusals(&daemon);
    assert_report_describes_its_scopes(&daemon);
    assert_graphs_are_drawn(&net);
}

fn assert_report_describes_its_scopes(daemon: &Daemon<'_>) {
    let scope = |label: &str| {
        json(daemon, &format!("report?label={label}"))["network"]["scopes"][0].clone()
    };
    assert_eq!(scope("rack=r01")["has_other_hosts"], false);
    assert_eq!(scope("rack=r01&group=web")["has_other_hosts"], true);
    let with_dead_host = scope("rack=r02");
    assert!(with_dead_host["unreachable"].as_f64() > Some(0.0), "{with_dead_host}");
}

fn assert_csv_and_refusals(daemon: &Daemon<'_>) {
    let csv = daemon.get("/api/v1/latency?group=db&format=csv").unwrap().body;
    let [head, first] =
        [0, 1].map(|line| csv.lines().nth(line).unwrap().split(',').collect::<Vec<_>>());
    assert_eq!((head[3], head.len(), first.len()), ("rtt_p50_seconds", 15, 15), "{csv}");
    for (query, status, text) in [
        ("label=rack=r01&format=csv", 200, ",198.18.0.1,198.19.32.0/24\r\n"),
        ("group=plain&target=198.19.200.1", 200, "set history: on"),
        ("label=rack=~r0[12]", 200, "no single zone"),
        ("group=nope", 404, "no group"),
        ("group=web&label=rack=r01", 400, "expected group"),
        ("group=web&since=1h&until=2h", 400, "before until"),
    ] {
        let answer = daemon.get(&format!("/api/v1/latency?{query}")).unwrap();
        assert!(answer.status == status && answer.body.contains(text), "{query}: {}", answer.body);
    }
}

fn assert_graphs_are_drawn(net: &Net) {
    let browser = Browser::start(&net.monitor);
    let is_drawn = |part: &str| {
        format!("document.querySelector('.plot .{part}')?.getAttribute('d').length > 0")
    };
    browser.open("http://127.0.0.1:9862/?label=rack%3Dr01");
    browser.until(&format!(
        "{} && {} && document.querySelector('.plot a')",
        is_drawn("median"),
        is_drawn("loss")
    ));
    browser.open(&format!("http://127.0.0.1:9862/targets/web/{}?since=1h", host(2, 1)));
    browser.until(&is_drawn("down"));
    browser.click(".smoke-head a[href$='365d']");
    browser.until("location.search === '?since=365d' && document.querySelector('.smoke-head [aria-current=true]').textContent === 'year'");
    browser.until("document.querySelector('.smoke').textContent.includes('Available in the last')");
    assert_report_suits_a_carrier(&browser);
    assert_quiet(&browser);
}

fn assert_report_suits_a_carrier(browser: &Browser<'_>) {
    browser.open("http://127.0.0.1:9862/report?label=rack%3Dr01&period=1h");
    browser.until(
        r"/^[\d.]+ % of pings lost: [1-9][\d,]* of [\d,]+ sent.*From\s+198.18.0.1\s+To\s+13 addresses in 198.19.32.0.24.*% available/s
            .test(document.querySelector('.report').innerText)",
    );
    browser.until("document.querySelector('.report .plot').clientWidth === document.querySelector('#page').clientWidth");
    browser.until("/0 %.*(25|50) %/.test(document.querySelector('.report .plot').textContent)");
    let csv = browser.run_async(
        "return (await fetch(document.querySelector('[download^=latency]').href)).text();",
    );
    assert!(csv.as_str().unwrap().contains(",198.19.32.0/24"), "{csv}");
    let bars = browser.run_async(
        "const { largeGraph } = await import(new URL('page/report-network.js', document.baseURI));
         const [since, until] = ['2026-01-01T00:00Z', '2026-01-01T00:01Z'];
         const zombies = { time: since, rtt_seconds: Array(5).fill(0.01), loss: 0, down: 0.5 };
         const steps = [{ ...zombies, unreachable: 0 }, zombies, { ...zombies, unreachable: 0.2 }, { ...zombies, rtt_seconds: null, down: 1 }];
         return steps.map((step) => largeGraph({ scope: 'site=a', labels: [['site', 'a']], since, until, step_seconds: 60, steps: [step], loss: 0, pings_sent: null, pings_lost: null,
             observed_seconds: 60 }, [], 'UTC', 800).querySelector('.plot .down').getAttribute('d') !== '');",
    );
    assert_eq!(bars, serde_json::json!([false, true, true, true]));
}

#[test]
fn failing_disk_is_logged_and_stops_no_verdict() {
    require_root!();
    let net = Net::new();
    let fleet = Racks::start(&net, 1, 4);
    let files = folder();
    fs::write(files.path().join("latency"), "no folder").unwrap();
    let config = format!("defaults: {{interval: 1s}}\n{}", fleet.configure(files.path()));
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    until_all_up(&daemon, &fleet);
    poll(WITHIN, || daemon.lines_with("cannot save the delay history in ").pop())
        .expect("it is logged");
    assert_eq!(daemon.get("/api/v1/latency?group=web").unwrap().status, 503);
    fleet.kill(&host(0, 1));
    daemon.until("it is dead", WITHIN, |scrape| scrape.state(&host(0, 1)) == Some(State::Dead));
}
