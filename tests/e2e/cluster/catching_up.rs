//! A leader that was cut off from its cluster returns.

use std::{fs, time::Duration};

use heartprobe_tests::{
    behaviour::{answer, silent},
    cluster::{ALIVE, Cluster, HOST, configure, until_all_up},
    config::fleet,
    daemon::{Daemon, folder, heartprobe},
    process::poll,
    require_root,
};
use serde_json::Value;

/// For a change of the leader and a message, on a busy machine.
const WITHIN: Duration = Duration::from_secs(40);

fn leads(monitor: &Daemon<'_>) -> bool {
    monitor.scrape().count("heartprobe_cluster_leader", &[]) == Some(1)
}

/// Returns the id, the scope and the time of recovery of each outage that a monitor lists.
fn outages(monitor: &Daemon<'_>) -> Vec<[Value; 3]> {
    let answer = monitor.get("/api/v1/incidents?since=1h").unwrap();
    let page: Value = serde_json::from_str(&answer.body).unwrap();
    let all = page["incidents"].as_array().unwrap().iter();
    let outages = all.filter(|incident| incident["kind"] == "down");
    outages.map(|incident| ["id", "scope", "until"].map(|key| incident[key].clone())).collect()
}

#[test]
fn returned_leader_sends_nothing_stale_and_lists_what_it_missed() {
    require_root!();
    let cluster = Cluster::new(3);
    let [host, other] = cluster.start_hosts();
    let folder = folder();
    let path = folder.path().join("log");
    let note =
        format!("[sh, -c, 'echo $HEARTPROBE_ACTION $HEARTPROBE_SCOPE >>{}']", path.display());
    let rest = format!(
        "incidents: {{resolve_after: 4s}}\n\
         actions: [{{name: tell, trigger: incidents, severities: [critical], command: {{start: {note}, end: {note}}}}}]\n{}",
        fleet(&[HOST, ALIVE]).replace("defaults: {", "defaults: {flapping: off, ")
    );
    let monitors = [0, 1, 2].map(|number| {
        let config = configure(number, &cluster.addresses(), &rest);
        cluster.start_by(heartprobe(), number, &config)
    });
    let logs = || monitors.each_ref().map(Daemon::log).join("\n");
    let mut expected = Vec::new();
    let mut until_sent = |action: &str, target: &str| {
        expected.push(format!("{action} target=test/{target}"));
        let sent = || fs::read_to_string(&path).unwrap_or_default();
        poll(WITHIN, || sent().lines().eq(&expected).then_some(()))
            .unwrap_or_else(|| panic!("{}\n{}", sent(), logs()));
    };
    until_all_up(&monitors);
    host.now(silent());
    until_sent("start", HOST);
    // A message that the next leader does not know to be delivered is sent again.
    for monitor in &monitors {
        monitor.until("the start is known", WITHIN, |scrape| {
            let count = |metric| scrape.count(metric, &[("rule", "tell")]);
            count("heartprobe_action_active") == Some(1)
                && count("heartprobe_action_waiting") == Some(0)
        });
    }

    let first = poll(WITHIN, || monitors.iter().position(leads)).unwrap();
    let returned = &monitors[first];
    let stayed = &monitors[(first + 1) % 3];
    cluster.set_reachable(first as u8, false);
    returned.until("it has no quorum", WITHIN, |scrape| {
        scrape.count("heartprobe_cluster_quorum", &[]) == Some(0)
    });
    host.now(answer());
    until_sent("end", HOST);
    other.now(silent());
    until_sent("start", ALIVE);
    other.now(answer());
    until_sent("end", ALIVE);

    cluster.set_reachable(first as u8, true);
    // Until its own incident has ended, the returned monitor shows the time at which it saw the recovery itself.
    let has_caught_up = || {
        let [own, theirs] = [returned, stayed].map(outages);
        let has = |outage: &[Value; 3]| own.iter().any(|known| known[..2] == outage[..2]);
        let recovery = |target: &str| {
            let scope = format!("target=test/{target}");
            own.iter().find(|outage| outage[1] == scope)?[2].as_str()
        };
        (theirs.iter().all(has) && recovery(HOST)? < recovery(ALIVE)?).then_some(())
    };
    poll(WITHIN, has_caught_up).unwrap_or_else(|| panic!("{:?}\n{}", outages(returned), logs()));

    // Anything stale would come before this message.
    poll(WITHIN, || leads(returned).then_some(())).unwrap_or_else(|| panic!("{}", logs()));
    until_all_up(&monitors);
    other.now(silent());
    until_sent("start", ALIVE);
}
