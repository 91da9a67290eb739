//! All monitors of a cluster tell the same past, and a backup of the storage folder brings that past back.

use std::{
    fs,
    process::Command,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_live::incidents::report::rfc3339;
use heartprobe_tests::{
    browser::Browser,
    cluster::{Cluster, configure, folder_with_key, hears},
    daemon::{Daemon, folder, heartprobe},
    net::{Namespace, Net},
    process::poll,
    racks::{FRA, Racks, host},
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

/// For shards to move, and for the history to be ranked and copied, on a busy machine.
const WITHIN: Duration = Duration::from_mins(2);

const DEFAULTS: &str = "engine: socket\nxdp: off\nincidents: {resolve_after: 2s}\n\
    defaults: {interval: 1s, timeout: 900ms, late_after: 900ms, witnesses: off, flapping: off}\n";

/// Runs a command against the monitor in a namespace, and returns its answer.
fn ask(namespace: &Namespace, command: &str) -> Value {
    let mut program = heartprobe();
    program.args(command.split(' ')).args(["--output", "json"]);
    let output = namespace.enter(|| program.output()).unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn api(monitor: &Daemon<'_>, path: &str) -> Value {
    serde_json::from_str(&monitor.get(&format!("/api/v1/{path}")).unwrap().body).unwrap()
}

fn now() -> String {
    rfc3339(UNIX_EPOCH.elapsed().unwrap().as_millis() as u64)
}

/// Returns these fields of each item of a list, sorted.
fn rows(list: &Value, fields: &[&str]) -> Vec<String> {
    let row = |item: &Value| {
        fields.iter().map(|field| item[field].to_string()).collect::<Vec<_>>().join(" ")
    };
    let mut rows: Vec<_> = list.as_array().into_iter().flatten().map(row).collect();
    rows.sort();
    rows
}

fn until_down(monitor: &Daemon<'_>, count: u64) {
    monitor.until(&format!("{count} hosts are down"), WITHIN, |scrape| {
        let sum = |state| scrape.sum("heartprobe_targets", &[("state", state)]);
        sum("dead") > 0
            && sum("dead") + sum("unknown") == count
            && sum("critical") + sum("pending") == 0
    });
}

/// What a monitor tells of a window.
#[derive(Debug)]
struct Past {
    /// The availability of the fleet and of each site, in percent.
    percents: Vec<f64>,
    /// Outages, seconds of maintenance and observed fraction of each site.
    sites: Vec<String>,
    events: Vec<String>,
    incidents: Vec<String>,
}

impl Past {
    fn ask(namespace: &Namespace, window: &str) -> Self {
        let report = ask(namespace, &format!("report {window} --by site"));
        let mut sites = report["zones"].as_array().cloned().unwrap_or_default();
        sites.sort_by_key(|site| site["zone"].to_string());
        let all = std::iter::once(&report["total"]).chain(&sites);
        let events = ask(namespace, &format!("events {window} --maintenance --limit 1000"));
        let mut events = rows(&events["events"], &["group", "target", "to"]);
        // A monitor can get two votes at once, and skip this state.
        events.retain(|event| !event.ends_with("\"critical\""));
        Self {
            percents: all.map(|sum| 100.0 * sum["availability"].as_f64().unwrap_or(0.0)).collect(),
            sites: rows(&report["zones"], &["zone", "outages", "maintenance_seconds", "observed"]),
            events,
            incidents: rows(&ask(namespace, "incidents --since 1h")["incidents"], &["id", "scope"]),
        }
    }

    fn agrees_with(&self, other: &Self) -> bool {
        let mut percents = self.percents.iter().zip(&other.percents);
        percents.all(|(own, other)| (own - other).abs() <= 0.01)
            && (&self.sites, &self.events, &self.incidents)
                == (&other.sites, &other.events, &other.incidents)
    }
}

/// Waits until all monitors tell the same past, and returns it.
fn until_agreed(cluster: &Cluster, monitors: &[Daemon<'_>], window: &str) -> Past {
    let mut pasts = Vec::new();
    let agree = || {
        pasts = (0..monitors.len())
            .map(|number| Past::ask(cluster.namespace(number), window))
            .collect();
        // Asking is expensive, and copies arrive only every few seconds.
        std::thread::sleep(Duration::from_secs(1));
        pasts.iter().all(|one| pasts.iter().all(|other| one.agrees_with(other))).then_some(())
    };
    let logs = || monitors.iter().map(Daemon::log).collect::<Vec<_>>().join("\n");
    assert!(poll(WITHIN, agree).is_some(), "{pasts:#?}\n{}", logs());
    pasts.swap_remove(0)
}

#[test]
fn monitors_agree_on_the_past_after_a_partition_and_a_lost_disk() {
    require_root!("chromium", "chromedriver");
    let cluster = Cluster::new(4);
    let fleet = Racks::start(&cluster.net, 6, 8);
    let start = |number: usize| {
        let files = folder_with_key('1');
        let rest = format!("  observers: 2\n{DEFAULTS}{}", fleet.configure(files.path()));
        let mut program = Command::new("sh");
        program
            .arg("-c")
            .arg(format!("exec \"$0\" \"$@\" --web.external-url http://mon-{number}.invalid"));
        program.arg(heartprobe().get_program());
        let config = configure(number, &cluster.addresses(), &rest);
        Daemon::run_by_in(program, files, cluster.namespace(number), &config)
    };
    fleet.kill(&host(0, 1));
    let mut monitors: Vec<_> = (0..4).map(start).collect();
    for monitor in &monitors {
        monitor.until("all peers are heard", WITHIN, |scrape| hears(monitor, scrape, 3));
        until_down(monitor, 1);
    }
    let since = now();

    // Only two monitors observe each of these hosts.
    let failed = [host(1, 2), host(3, 3), host(4, 4)];
    for host in &failed {
        fleet.kill(host);
    }
    for (number, monitor) in monitors.iter().enumerate() {
        until_down(monitor, 4);
        let deaths =
            ask(cluster.namespace(number), &format!("events --since {since} --state dead"));
        assert_eq!(rows(&deaths["events"], &["target"]).len(), failed.len(), "{deaths}");
    }
    for host in &failed {
        fleet.revive(host);
    }
    until_down(&monitors[0], 1);

    // The site has a router, and two racks with a switch and eight hosts each.
    cluster.set_reachable(3, false);
    fleet.kill(FRA);
    until_down(&monitors[0], 1 + 19);
    ask(cluster.namespace(0), "maintenance add rack=r01 --for 3s --reason cables");
    let has_ended = || {
        api(&monitors[1], "events?maintenance=true").to_string().contains("has ended").then_some(())
    };
    poll(WITHIN, has_ended).unwrap();
    fleet.revive(FRA);
    cluster.set_reachable(3, true);
    for monitor in &monitors {
        until_down(monitor, 1);
    }
    let window = format!("--since {since} --until {}", now());
    let past = until_agreed(&cluster, &monitors, &window);
    assert!(past.sites[1].starts_with("\"fra\" 19 0.0 1.0"), "{past:#?}");
    assert!(!past.sites[2].ends_with(" 0.0 1.0"), "it lacks the maintenance: {past:#?}");
    assert!(past.incidents.iter().any(|incident| incident.contains("site=fra")), "{past:#?}");

    drop(monitors.remove(0));
    monitors.insert(0, start(0));
    let after = until_agreed(&cluster, &monitors, &window);
    assert!(after.percents[2] < 99.0 && after.events == past.events, "{past:#?} {after:#?}");
    for monitor in &monitors {
        assert_pages_list_each_event_once(monitor, &now());
    }
    assert_graphs_name_their_shard(&monitors[1], cluster.namespace(1));
}

/// A monitor's own events and its copies have separate ids.
fn assert_pages_list_each_event_once(monitor: &Daemon<'_>, until: &str) {
    let page = |more: &str| api(monitor, &format!("events?until={until}&{more}"));
    let list = |page: &Value| page["events"].as_array().unwrap().clone();
    let is_same = || {
        let mut last = page("limit=7");
        let mut paged = list(&last);
        while let Some(next) = last["next"].as_str() {
            last = page(&format!("limit=7&after={next}"));
            paged.extend(list(&last));
        }
        // A copy may arrive between two pages.
        (paged.len() > 7 && paged == list(&page("limit=1000"))).then_some(())
    };
    assert!(poll(WITHIN, is_same).is_some(), "{}", page("limit=1000"));
}

fn assert_graphs_name_their_shard(monitor: &Daemon<'_>, namespace: &Namespace) {
    let browser = Browser::start(namespace);
    browser.open(&format!("http://{}/?group=web", Daemon::web()));
    browser.until(
        "/probes \\d+ of these 12 hosts/.test(document.querySelector('.smoke')?.textContent)",
    );
    let targets = api(monitor, "targets?group=web");
    let elsewhere =
        targets["targets"].as_array().unwrap().iter().find(|target| target["elsewhere"] == true);
    let path = format!("/targets/web/{}", elsewhere.unwrap()["target"].as_str().unwrap());
    browser.open(&format!("http://{}{path}", Daemon::web()));
    browser.until(&format!(
        "document.querySelectorAll('.smoke a[href$=\".invalid{path}\"]').length === 2"
    ));
}

#[test]
fn backup_of_a_running_monitor_restores_its_past() {
    require_root!();
    let net = Net::new();
    let fleet = Racks::start(&net, 3, 4);
    let files = folder();
    let backups = folder();
    let config = format!("{DEFAULTS}{}", fleet.configure(files.path()));
    let storage = files.path().to_owned();
    let manual =
        fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/operating.md")).unwrap();
    let run_from_manual = |start: &str| {
        let line = manual.lines().find(|line| line.trim().starts_with(start)).unwrap();
        let line = line.replace("/var/lib/heartprobe", storage.to_str().unwrap());
        let status = Command::new("sh").args(["-c", &line]).current_dir(backups.path()).status();
        status.unwrap().code()
    };
    fleet.kill(&host(0, 1));
    let monitor = Daemon::run_in(files, &net.monitor, &config);
    until_down(&monitor, 1);
    let since = now();
    fleet.kill(FRA);
    until_down(&monitor, 1 + 6);
    ask(&net.monitor, "maintenance add rack=r01 --for 1h --reason cables");
    poll(WITHIN, || api(&monitor, "incidents").to_string().contains("site=fra").then_some(()))
        .unwrap();
    let window = format!("--since {since} --until {}", now());
    fleet.revive(FRA);
    until_down(&monitor, 1);
    let is_over = || (!api(&monitor, "incidents").to_string().contains("site=fra")).then_some(());
    poll(WITHIN, is_over).unwrap();
    monitor.until_incidents_are_saved();
    monitor.until_events_are_saved();
    let past = Past::ask(&net.monitor, &window);
    assert!(past.percents[2] < 99.0 && past.events.len() >= 6, "{past:#?}");

    assert!(matches!(run_from_manual("tar --create"), Some(0 | 1)));
    let monitor = monitor.restart_unready(Signal::KILL, || {
        assert_eq!(run_from_manual("find /var/lib/heartprobe"), Some(0));
        assert!(!storage.join("events").exists());
        assert_eq!(run_from_manual("tar --extract"), Some(0));
    });
    until_down(&monitor, 1);
    let restored = Past::ask(&net.monitor, &window);
    assert!(restored.agrees_with(&past), "{past:#?} {restored:#?}");
    assert!(api(&monitor, "maintenance").to_string().contains("cables"));
}
