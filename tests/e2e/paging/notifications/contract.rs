//! The paging contract at the pager, on 3,244 hosts of which some are already down.

use std::fs;

use heartprobe_tests::{
    daemon::{Daemon, folder},
    metrics::Scrape,
    net::Net,
    process::poll,
    racks::{Racks, host, rack},
    require_root,
};

use super::{Receivers, WITHIN, start_alerting};
use crate::paging::incidents::{json, printed};

/// No deadline passes during the test, except for that of the primary and of the group `new`.
const CONFIG: &str = "\
metrics: {detail: groups}
defaults: {interval: 2s, timeout: 1s, late_after: 1s, witnesses: off, incident_after: 1h}
incidents: {resolve_after: 10s}
";
const NEW: &str = "- {name: new, incident_after: 0s, file_sd_configs: [{files: [new.json]}]}\n";
const PRIMARY: &str = "198.19.16.2";

#[track_caller]
fn until_field(daemon: &Daemon<'_>, target: &str, pointer: &str, expected: Option<&str>) {
    let answer = || json(daemon, &format!("targets/{target}"));
    let has_it =
        || (answer().pointer(pointer).and_then(|field| field.as_str()) == expected).then_some(());
    assert!(poll(WITHIN, has_it).is_some(), "{pointer}: {:#}", answer());
}

#[test]
fn neither_backoff_nor_inventory_nor_maintenance_hides_an_outage() {
    require_root!("prometheus", "prometheus-alertmanager", "nft");
    let net = Net::new();
    let fleet = Racks::start(&net, 40, 80);
    let files = folder();
    let [db, new] = ["db.json", "new.json"].map(|name| files.path().join(name));
    fs::write(&new, r#"[{"targets": ["198.19.99.1"]}]"#).unwrap();
    let primary = format!("name: db, overrides: [{{match: {PRIMARY}, incident_after: 0s}}],");
    let config =
        [CONFIG, &fleet.configure(files.path()).replace("name: db,", &primary), NEW].concat();
    let mut receivers = Receivers::start(&net.monitor);
    (12..36).for_each(|rack| fleet.kill(&host(rack, 40 + rack)));
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let _alerting = start_alerting(&net, 3_244 - 24);
    receivers.expect_page("fleet: 24 of 3,244 hosts down");

    // A rack comes back, and another one dies. That is the third page for each group.
    fleet.kill(&rack(7));
    receivers.expect_page("rack=r07: 81 of 81 hosts down; behind tor-r07, which failed");
    fleet.revive(&rack(7));
    receivers.expect_resolved(&["rack=r07"]);
    fleet.kill(&rack(5));
    receivers.expect_page("rack=r05: 81 of 81 hosts down; behind tor-r05, which failed");

    // Replicas reboot and wait, but their primary does not.
    let replicas = [1, 2].map(|rack| host(rack, 6));
    for replica in &replicas {
        fleet.kill(replica);
    }
    until_field(&daemon, &format!("db/{}", replicas[1]), "/paging/state", Some("waiting"));
    fleet.kill(PRIMARY);
    receivers.expect_page(&format!(
        "{PRIMARY}: down; no reply to 3 probes in a row; in group db, 29 of 800 hosts are down now"
    ));

    // Discovery drops the primary for a moment, and then its group is renamed.
    let list = fs::read_to_string(&db).unwrap();
    fs::write(&db, list.replace(&format!("\"{PRIMARY}\","), "")).unwrap();
    until_field(&daemon, &format!("db/{PRIMARY}"), "/state", None);
    fs::write(&db, list).unwrap();
    until_field(&daemon, &format!("db/{PRIMARY}"), "/state", Some("dead"));
    daemon.reload(&config.replace("name: db,", "name: sql,"));
    let pings = |scrape: &Scrape| scrape.sum("heartprobe_rtt_seconds_count", &[("group", "new")]);
    let before = pings(&daemon.scrape());
    daemon.until("resolve_after has passed", WITHIN, |scrape| pings(scrape) > before + 6);
    until_field(&daemon, &format!("sql/{PRIMARY}"), "/paging/state", Some("paged"));
    receivers.expect_nothing();

    // A switch ignores pings and is marked as known dead. Later its rack dies.
    fleet.kill(&host(9, 250));
    until_field(&daemon, "switch/tor-r09", "/state", Some("dead"));
    printed(&net.monitor, "maintenance add tor-r09 --until-up --reason filtered");
    until_field(&daemon, "switch/tor-r09", "/paging/state", Some("excused"));
    fleet.kill(&rack(9));
    receivers.expect_page("rack=r09: 80 of 81 hosts down");

    // A host is added during maintenance, answers, and dies.
    printed(&net.monitor, "maintenance add new --for 1h --reason work");
    fs::write(&new, r#"[{"targets": ["198.19.99.1", "198.19.99.2"]}]"#).unwrap();
    until_field(&daemon, "new/198.19.99.2", "/state", Some("up"));
    fleet.kill("198.19.99.2");
    until_field(&daemon, "new/198.19.99.2", "/state", Some("dead"));
    receivers.expect_nothing();
    printed(&net.monitor, "maintenance end new");
    receivers.expect_page("198.19.99.2: down");
}
