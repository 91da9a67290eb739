//! Availability reports of a fleet with sites and racks.

mod truth;

use std::{
    fs, thread,
    time::{Duration, SystemTime},
};

use heartprobe_live::incidents::report::rfc3339;
use heartprobe_tests::{
    browser::Browser,
    config,
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    peer::Host,
    process::{Process, poll},
    racks::{Racks, host, rack},
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

use crate::paging::incidents::{FAST, json, printed, until_all_up, until_open};

const WITHIN: Duration = Duration::from_secs(40);

#[track_caller]
fn row<'a>(report: &'a Value, list: &str, key: &str, name: &str) -> &'a Value {
    let mut rows = report[list].as_array().unwrap().iter();
    rows.find(|row| row[key] == name).unwrap_or_else(|| panic!("no {name} in {report:#}"))
}

#[test]
fn report_tells_outages_from_maintenance_and_keeps_the_past() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let files = folder();
    let fleet = Racks::start(&net, 6, 8);
    let config = fleet.configure(files.path()) + FAST;
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    until_all_up(&daemon, &fleet);
    printed(&net.monitor, "maintenance add tor-r01 --for 1h --reason firmware");
    let is_recorded = || {
        (json(&daemon, "report?group=switch")["total"]["maintenance_seconds"].as_f64()? > 0.0)
            .then_some(())
    };
    poll(WITHIN, is_recorded).unwrap();
    for number in [0, 1] {
        fleet.kill(&rack(number));
    }
    until_open(&daemon, &["down rack=r00"]);
    daemon.until("both racks are cut off", WITHIN, |scrape| {
        scrape.sum("heartprobe_targets", &[("state", "unknown")]) == 16
    });
    for number in [0, 1] {
        fleet.revive(&rack(number));
    }
    until_open(&daemon, &[]);
    until_all_up(&daemon, &fleet);
    daemon.until_incidents_are_saved();
    daemon.until_events_are_saved();

    let report = json(&daemon, "report?by=rack&objective=99.9");
    let [broken, planned, well] =
        ["r00", "r01", "r02"].map(|rack| row(&report, "zones", "zone", rack));
    let behind = row(&report, "targets", "target", &host(0, 1));
    assert_eq!(
        [&behind["cause"], &behind["outages"]],
        [&Value::from("behind tor-r00, which is dead"), &1.into()]
    );
    assert!(broken["outages"] == 9 && broken["budget_left"].as_f64() < Some(0.0), "{broken:#}");
    assert!(
        planned["maintenance_seconds"].as_f64() > Some(0.0)
            && planned["down_seconds"].as_f64() < broken["down_seconds"].as_f64()
    );
    assert!(
        well["availability"] == 1.0
            && well["budget_left"] == 1.0
            && well["observed"].as_f64() < Some(0.01),
        "{well:#}"
    );
    assert!(report["missing"].as_str().unwrap().contains(" of 30 days; it has no record from "));
    assert_eq!(
        [broken, well, &report["total"]].map(|row| row["incidents"].as_u64()),
        [Some(1), None, Some(1)]
    );
    assert_eq!(report["incidents"][0]["incident"]["scope"], "rack=r00");
    let [cost, down] = [&report["incidents"][0]["host_seconds"], &broken["down_seconds"]]
        .map(|seconds| seconds.as_f64().unwrap());
    assert!(0.0 < cost && cost <= down + 0.001, "{report:#}");
    assert_eq!(daemon.get("/api/v1/report?by=stie").unwrap().status, 400);
    assert_eq!(json(&daemon, "report?label=site%3Dfra")["incidents"], serde_json::json!([]));

    // A name takes a shorter way through the history than a pattern does.
    for name in [host(0, 1), host(1, 1), host(2, 1)] {
        let until = report["until"].as_str().unwrap();
        let [by_name, by_pattern] = ["%3D", "%3D~"].map(|operator| {
            let query =
                format!("since=2020-01-01T00:00:00Z&until={until}&label=target{operator}{name}");
            json(&daemon, &format!("report?{query}"))
        });
        assert_eq!(by_name["target_count"], 1);
        assert_eq!(by_name, by_pattern);
    }

    // The group of the host is renamed while the monitor is stopped.
    daemon.configure(&config.replace("name: web", "name: www"));
    let daemon = daemon.restart(Signal::TERM);
    until_all_up(&daemon, &fleet);
    let later = json(&daemon, "report?label=rack%3Dr00");
    let [web, www] = ["web", "www"].map(|group| row(&later, "groups", "group", group));
    assert_eq!([&web["targets"], &web["outages"], &www["outages"]], [2, 2, 0]);
    assert_eq!(
        row(&later, "targets", "target", &host(0, 1))["down_seconds"],
        behind["down_seconds"]
    );

    assert_text_and_page(&net, &report["until"].as_str().unwrap()[..7]);
}

fn assert_text_and_page(net: &Net, month: &str) {
    let text = printed(
        &net.monitor,
        &format!("report --month {month} --time-zone UTC --by site --objective 99.9%"),
    );
    assert!(
        text.starts_with(&format!("{month}-01T00:00:00Z to "))
            && text.contains("\nams ")
            && text.contains(" (1 incident) ")
            && text.contains("rack=r00: "),
        "{text}"
    );
    let browser = Browser::start(&net.monitor);
    browser.open(&format!("http://{}/report", Daemon::web()));
    browser.until("document.body.innerText.includes('Incidents that cost the most')");
    browser.write("input[name=by]", "site\u{E007}");
    browser.until("location.search === '?by=site' && document.body.innerText.includes('By site')");
    assert_form_takes_periods(&browser);
}

fn assert_form_takes_periods(browser: &Browser<'_>) {
    browser.write("input[name=period]", "last nigth\u{E007}");
    browser.until("document.querySelector('#page [role=alert]').innerText.includes('expected last night, today')");
    browser.click(".report-periods a");
    browser.until("location.search === '?period=last+night&by=site' && document.querySelector('.report dd').innerText.includes('18:00')");
    browser.open(&format!("http://{}/report?period=2020-01", Daemon::web()));
    browser.until("document.querySelector('input[name=period]').value === '2020-01' && document.querySelector('.report')");
    // In Berlin the clocks go forward on 29 March 2026, and in Havana they skip midnight on 8 March.
    for (period, zone, now, expected) in [
        ("Last  night", "Europe/Berlin", "2026-03-29T20:00Z", "2026-03-28T17:00 2026-03-29T06:00"),
        ("last night", "Asia/Tokyo", "2026-12-31T18:00Z", "2026-12-31T09:00 2026-12-31T23:00"),
        ("yesterday", "-03:30", "2026-03-01T03:00Z", "2026-02-27T03:30 2026-02-28T03:30"),
        ("last week", "UTC", "2026-03-29T20:00Z", "2026-03-16T00:00 2026-03-23T00:00"),
        ("last month", "UTC", "2026-01-31T20:00Z", "2025-12-01T00:00 2026-01-01T00:00"),
        ("2026-03-08", "America/Havana", "2026-04-01T00:00Z", "2026-03-08T05:00 2026-03-09T04:00"),
        ("13:20 to 13:30", "Asia/Tokyo", "2026-04-01T00:00Z", "2026-03-31T04:20 2026-03-31T04:30"),
        (
            "23:00 to 04:00",
            "Europe/Berlin",
            "2026-03-29T20:00Z",
            "2026-03-28T22:00 2026-03-29T02:00",
        ),
        ("12h", "UTC", "2026-04-01T00:00Z", "12h"),
        ("2026-02-30", "UTC", "2026-04-01T00:00Z", "unknown period"),
        ("today", "Mars", "2026-04-01T00:00Z", "unknown time zone"),
    ] {
        let read = browser.run_async(&format!(
            "const {{ readPeriod }} = await import(new URL('page/report-period.js', document.baseURI));
             try {{
                 return Object.values(readPeriod('{period}', '{zone}', Date.parse('{now}'))).map((time) => time.slice(0, 16)).join(' ');
             }} catch ({{ message }}) {{
                 return message.split(' “')[0];
             }}"
        ));
        assert_eq!(read, expected, "{period} in {zone}");
    }
}

#[test]
fn csv_has_all_rows() {
    require_root!();
    let net = Net::new();
    let _reflector = Process::start(&net.fleet, heartprobe().arg("reflect"));
    let config = format!(
        "{FAST}groups: [{{name: web, targets: [198.19.0.0/21], mass_failure: off, retries: off}}]"
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let until = |state| {
        daemon.until(state, WITHIN, |scrape| {
            scrape.sum("heartprobe_targets", &[("state", state)]) == 2_046
        })
    };
    let listed = || printed(&net.monitor, "report").matches(" 198.19.").count();
    until("up");
    assert_eq!(listed(), 0, "the table has no hosts that were never down");
    net.fleet.ip("route add blackhole 198.19.0.0/21 table local");
    until("dead");
    assert!(poll(WITHIN, || (listed() >= 100).then_some(())).is_some());
    assert_eq!(printed(&net.monitor, "report --csv").lines().count(), 2 + 2_046);
    assert_eq!(printed(&net.monitor, "report --csv --limit 5").lines().count(), 2 + 5);
    let deaths = || {
        printed(&net.monitor, "events --csv --state dead")
            .lines()
            .filter(|line| line.contains(",critical,dead,"))
            .count()
    };
    assert!(poll(WITHIN, || (deaths() == 2_046).then_some(())).is_some(), "{}", deaths());
}

#[test]
fn paused_monitor_observes_nothing() {
    require_root!();
    let net = Net::new();
    let _reflector = Process::start(&net.fleet, heartprobe().arg("reflect"));
    let daemon =
        Daemon::run(&net.monitor, &format!("{FAST}groups: [{{name: web, targets: [198.19.0.1]}}]"));
    daemon.until("the history is recorded", WITHIN, |scrape| {
        scrape.sum("heartprobe_events_recorded_timestamp_seconds", &[]) > 0
    });
    daemon.signal(Signal::STOP);
    let [since, until] = [1, 7].map(|seconds| {
        thread::sleep(Duration::from_secs(seconds));
        rfc3339(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64)
    });
    daemon.signal(Signal::CONT);
    let total = || json(&daemon, &format!("report?since={since}&until={until}"))["total"].clone();
    assert!(poll(WITHIN, || (total()["observed"] == 0.0).then_some(())).is_some(), "{}", total());
}

#[test]
fn boot_of_a_discovered_host_is_no_outage() {
    const HOSTS: [&str; 2] = ["198.19.0.1", "198.19.0.2"];
    require_root!();
    let net = Net::new();
    let files = folder();
    let [configured, discovered] = HOSTS;
    fs::write(files.path().join("hosts.json"), "[]").unwrap();
    let config = |written: &[&str]| {
        config::fleet(written) + "    file_sd_configs: [{files: [hosts.json]}]\n"
    };
    let daemon = Daemon::run_in(files, &net.monitor, &config(&[]));
    daemon.until("the history is recorded", WITHIN, |scrape| {
        scrape.sum("heartprobe_events_recorded_timestamp_seconds", &[]) > 0
    });
    daemon.write("hosts.json", &format!(r#"[{{"targets": ["{discovered}"]}}]"#));
    daemon.reload(&config(&[configured]));
    let until_both = |state: State| {
        daemon.until(&format!("both are {state:?}"), WITHIN, |scrape| {
            HOSTS.iter().all(|host| scrape.state(host) == Some(state))
        })
    };
    let until_outages = |expected: [u64; 2]| {
        let report = poll(WITHIN, || {
            let report = json(&daemon, "report");
            let outages =
                HOSTS.map(|host| row(&report, "targets", "target", host)["outages"].clone());
            (outages == expected).then_some(report)
        });
        report.unwrap_or_else(|| panic!("not {expected:?}: {:#}", json(&daemon, "report")))
    };
    until_both(State::Dead);
    // Reports know a host from the time at which the roster notes it, which can be after so short an outage.
    let is_listed = || (json(&daemon, "report")["target_count"] == 2).then_some(());
    poll(WITHIN, is_listed).expect("the report lists both hosts");
    let hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    until_both(State::Up);
    let report = until_outages([1, 0]);
    assert_eq!(row(&report, "targets", "target", discovered)["down_seconds"], 0.0);
    drop(hosts);
    until_both(State::Dead);
    until_outages([2, 1]);
}
