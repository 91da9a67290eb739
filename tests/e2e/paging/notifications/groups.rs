//! Elastic groups, at the pager and in the commands.

use std::{fmt::Write as _, fs};

use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe},
    net::Net,
    process::eventually,
    racks::Racks,
    require_root,
};

use super::{Receivers, WITHIN, start_alerting};

#[test]
fn hub_with_elastic_pairs_pages_once() {
    require_root!("prometheus", "prometheus-alertmanager");
    let net = Net::new();
    let fleet = Racks::start(&net, 1, 1);
    let files = folder();
    let mut config = "\
defaults: {interval: 2s, timeout: 1s, late_after: 1s, witnesses: off}
incidents: {resolve_after: 2s}
groups:
- {name: core, targets: [{name: hub, address: 198.19.0.1}]}
- {name: office, targets: [198.19.100.0/25]}
- {name: web, min_up: 2, file_sd_configs: [{files: [web.json]}]}
- {name: db, min_up: 2, file_sd_configs: [{files: [db.json]}]}
"
    .to_owned();
    for shop in 1..=40 {
        let targets = format!("[198.19.{shop}.1, 198.19.{shop}.2]");
        writeln!(
            config,
            "- {{name: shop{shop}, min_up: 1, parents: [core/hub], targets: {targets}}}"
        )
        .unwrap();
    }
    let pair = r#"[{"targets": ["198.19.101.1", "198.19.101.2"]}]"#;
    for list in ["web.json", "db.json"] {
        fs::write(files.path().join(list), pair).unwrap();
    }
    let mut receivers = Receivers::start(&net.monitor);
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let _alerting = start_alerting(&net, 211);

    fleet.kill("198.19.0.0/18");
    receivers.expect_page("parent=core/hub: 81 of 81 hosts down");
    receivers.expect_nothing();
    fleet.revive("198.19.0.0/18");
    receivers.expect_resolved(&["parent=core/hub"]);

    // All listed hosts are up, so only the incident shows the shortage.
    let status = |options: &[&str]| {
        let run = || heartprobe().arg("status").args(options).output().unwrap();
        net.monitor.enter(run).status.code().unwrap()
    };
    assert_eq!(status(&[]), 0);
    for list in ["web.json", "db.json"] {
        daemon.write(list, r#"[{"targets": ["198.19.101.1"]}]"#);
    }
    let mut pages = receivers.next("firing", 2);
    pages.sort();
    assert!(
        matches!(&pages[..], [db, web] if db.starts_with("group=db:") && web.starts_with("group=web:")),
        "{pages:?}"
    );
    assert_eq!([status(&[]), status(&["--group", "db"])], [2, 2]);
    daemon.write("db.json", pair);
    assert!(eventually(WITHIN, || status(&["--group", "db"]) == 0));
    assert_eq!(status(&["--group", "web"]), 2);
}

#[test]
fn check_config_shows_when_groups_page() {
    let files = folder();
    let check = |keys: &str| {
        let file = files.path().join("heartprobe.yml");
        let group = format!("name: pair, probe: icmp, targets: [127.0.0.1, 127.0.0.2], {keys}");
        fs::write(&file, format!("groups: [{{{group}}}]")).unwrap();
        let output = heartprobe()
            .args(["check-config", "--no-dns", "--config.file"])
            .arg(file)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let warnings = |text: &str| {
        ["pair: min_up is", "shared_incident_after has no effect"]
            .map(|phrase| text.contains(phrase))
    };
    let sound = check("min_up: 2, incident_after: 5m, shared_incident_after: 1m");
    assert!(
        sound.contains("group incident_after shared_incident_after min_up pair 5m 1m 2"),
        "{sound}"
    );
    assert_eq!(warnings(&sound), [false; 2]);
    assert_eq!(warnings(&check("min_up: 3, shared_incident_after: 5m")), [true; 2]);
    assert_eq!(warnings(&check("min_up: 3, file_sd_configs: [{files: ['*.json']}]")), [false; 2]);
}
