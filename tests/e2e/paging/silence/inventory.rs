//! What the pager hears when the inventory and the fleet disagree.

use heartprobe_tests::{agent::MONITOR, process::Process};

use super::*;

const DEFAULTS: &str = "defaults: {interval: 1s, timeout: 900ms, late_after: 900ms}\n";

#[test]
fn renamed_hosts_stay_up_and_share_one_ticket() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let agents = |names: [&str; 4]| {
        let start = |(number, name)| {
            let file = files.path().join(name);
            let config = format!(
                "host: {name}\nmonitors: [{MONITOR}]\nbeat_interval: 500ms\nsocket: off\n\
                 reflect: {{listen: ['{}:4862']}}\n",
                ["198.18.0.2", "198.19.0.2", "198.19.0.3", "198.19.0.4"][number as usize]
            );
            fs::write(&file, config).unwrap();
            Process::start(&net.fleet, heartprobe().args(["agent", "--config.file"]).arg(file))
        };
        (0_u8..).zip(names).map(start).collect::<Vec<_>>()
    };
    // Only the first agent's heartbeats leave from the address at which it answers.
    // Its service would go from `up` to `dead` without being `critical`.
    let config = format!(
        "{PAGER}{DEFAULTS}groups:
- {{name: db, dead_after: 10, services: [agent], session_timeout: 10s, beat_interval: 5s,
   targets: [{{name: db-1, address: 198.18.0.2}}]}}
- {{name: web, dead_after: 10, targets: [
   {{name: web-2, address: 198.19.0.2}}, {{name: web-3, address: 198.19.0.3}},
   {{name: web-4, address: 198.19.0.4}}]}}
- {{name: icmp, probe: icmp, targets: [
   {{name: web-3.example.org, address: 198.19.0.3}}, {{name: standby, address: 198.19.0.5}}]}}
"
    );
    let pager = Pager::start(&[&net.monitor]);
    let names = ["db-1", "web-2", "web-3", "web-4"];
    let old = agents(names);
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_targets(6, "up", WITHIN);
    daemon.until_service("db-1", "agent", State::Up, WITHIN);
    drop(old);
    let new = agents(["ip-198-18-0-2", "WEB-2", "web-3.example.org", "standby"]);
    pager.until(&["start warning unwatched=renamed", "4 hosts", "db/db-1"]);
    let scrape = daemon.until_targets(6, "up", WITHIN);
    assert_eq!(["dead", "zombie"].map(|state| scrape.changes_to(state)), [0; 2]);
    assert_eq!(pager.with("start").len(), 1, "{:#?}", pager.with(""));

    // The monitor saves the names of dead hosts.
    drop(new);
    daemon.until_targets(4, "dead", WITHIN);
    let daemon = daemon.restart(Signal::TERM);
    let _again = agents(["a", "b", "c", "d"]);
    daemon.until_targets(6, "up", WITHIN);
}

#[test]
fn each_group_without_its_targets_gets_a_ticket_that_holds_no_secret() {
    require_root!();
    let net = Net::new();
    let racks = Racks::start(&net, 6, 8);
    racks.kill(&host(1, 3));
    let files = folder();
    let pager = Pager::start(&[&net.monitor]);
    let _slow_list = http::serve(&net.monitor, ([127, 0, 0, 1], 9081).into(), |mut stream| {
        let _ = stream.read(&mut [0; 1024]);
        thread::sleep(Duration::from_secs(40));
        let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n";
        let _ = write!(stream, r#"{head}[{{"targets": ["198.19.200.1"]}}]"#);
    });
    let _broken_pager = http::serve(&net.monitor, ([127, 0, 0, 1], 9082).into(), |mut stream| {
        let _ = stream.read(&mut vec![0; 1 << 16]);
        let _ = write!(stream, "HTTP/1.1 404 Not Found\r\nContent-Length: 10\r\n\r\nno /sesame");
    });
    let broken =
        "}, {name: old, trigger: incidents, webhook: {url: 'http://127.0.0.1:9082/sesame'}}]";
    let config = format!(
        "{}{DEFAULTS}{}\
- {{name: typo, file_sd_configs: [{{files: [typo.json]}}]}}
- {{name: dropped, file_sd_configs: [{{files: [one.json]}}], relabel_configs: [{{action: drop, source_labels: [__address__]}}]}}
- {{name: slow, http_sd_configs: [{{url: 'http://127.0.0.1:9081/', refresh_interval: 5m}}]}}
",
        PAGER.replace("}]", broken),
        racks.configure(files.path())
    );
    let one = r#"[{"targets": ["198.19.200.2"]}]"#;
    let batch = files.path().join("batch.json");
    fs::write(files.path().join("one.json"), one).unwrap();
    let daemon = Daemon::run_unready(files, &net.monitor, &config);
    daemon.until_targets(u64::from(racks.targets()) - 1, "up", WITHIN);
    racks.kill(&host(0, 2));
    daemon.write("web.json", "[]");
    fs::remove_file(batch).unwrap();
    daemon.write("db.json", r#"[{"token=sesame": 1}]"#);
    daemon.reload(&config.replace("refresh_interval: 5m", "baerer_token=sesame"));
    daemon.until_logged("group web has no targets");
    daemon.until("the slow list is read", WITHIN, |scrape| {
        scrape.state("198.19.200.1") == Some(State::Up)
    });
    daemon.write("cache.json", r#"[{"targets": ["198.19.200.3", "token=sesame"]}]"#);

    for group in ["web", "batch", "typo", "dropped"] {
        pager.until(&["start warning unwatched=empty", &format!("group {group} has no targets")]);
    }
    pager.until(&["start warning unwatched=discovery: group db", "db.json:1;"]);
    pager.until(&["start warning unwatched=discovery/cache/invalid", "cache.json:1;"]);
    pager.until(&["start warning unwatched=reload", "heartprobe.yml:13;"]);
    pager.until(&["start warning unwatched=notifications", "404"]);
    assert_eq!(pager.with("start warning unwatched=").len(), 8, "{:#?}", pager.with(""));
    assert_eq!(daemon.lines_with("has stalled"), [""; 0]);
    daemon.until_logged("answered 404 Not Found: no /***");
    let reload = daemon.json("monitor")["config"].to_string();
    for public in [pager.with("").concat(), daemon.metrics(), reload] {
        assert!(!public.contains("sesame"), "{public}");
    }
    let status = net.monitor.enter(|| heartprobe().arg("status").output());
    let status = String::from_utf8(status.unwrap().stdout).unwrap();
    let is_shown = |line: &str| line.split_whitespace().eq(["web", "targets", "none"]);
    assert!(status.lines().any(is_shown), "{status}");
    assert!(status.contains("targets of group db"), "{status}");
    assert!(!status.contains("sesame"), "{status}");

    daemon.write("web.json", one);
    pager.until(&["end warning unwatched=empty", "group web"]);
}

#[test]
fn emptied_file_of_a_site_gets_a_ticket_despite_a_restart() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let pager = Pager::start(&[&net.monitor]);
    let lon = r#"[{"targets": ["198.19.2.1"]}]"#;
    for (site, list) in [("ams", "[]"), ("fra", r#"[{"targets": ["198.19.1.1"]}]"#), ("lon", lon)] {
        fs::write(files.path().join(format!("site-{site}.json")), list).unwrap();
    }
    let config = format!(
        "{PAGER}{DEFAULTS}groups:
- {{name: web, probe: icmp, file_sd_configs: [{{files: ['site-*.json']}}]}}
- {{name: spot, probe: icmp, min_up: 1, file_sd_configs: [{{files: ['site-*.json']}}]}}
"
    );
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_targets(4, "up", WITHIN);
    daemon.write("site-lon.json", "[]");
    daemon.until_targets(2, "up", WITHIN);
    let daemon = daemon.restart(Signal::TERM);
    pager.until(&["start warning unwatched=empty: group web has lost", "site-lon.json"]);
    daemon.write("site-lon.json", lon);
    pager.until(&["end warning unwatched=empty"]);
    assert_eq!(pager.with("start").len(), 1, "{:#?}", pager.with(""));
    assert_eq!(pager.with("more)"), [""; 0]);
}

#[test]
fn each_file_that_is_emptied_during_an_upgrade_gets_a_ticket() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let pager = Pager::start(&[&net.monitor]);
    let root = files.path().to_owned();
    let write = |site, list: &str| fs::write(root.join(format!("site-{site}.json")), list).unwrap();
    for site in 1..=3 {
        write(site, &format!(r#"[{{"targets": ["198.19.1.{site}"]}}]"#));
    }
    let group = "{name: web, probe: icmp, file_sd_configs: [{files: ['site-*.json']}]}";
    let config = format!("{PAGER}{DEFAULTS}groups: [{group}]\n");
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_targets(3, "up", WITHIN);
    let _daemon = daemon.restart_unready(Signal::TERM, || {
        // Release 0.5.0 saves only the lists themselves.
        let mut find = std::process::Command::new("find");
        find.arg(&root).args(["-name", "*.emptied", "-print", "-delete"]);
        assert!(!find.output().unwrap().stdout.is_empty());
        write(1, "[]");
        write(2, "[]");
    });
    for file in ["site-1.json", "site-2.json"] {
        pager.until(&["start warning unwatched=empty", file]);
    }
    assert_eq!(pager.with("start").len(), 2, "{:#?}", pager.with(""));
}
