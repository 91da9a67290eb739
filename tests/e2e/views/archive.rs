//! The archive, in a real PostgreSQL with TLS and a password.

mod checks;
mod repair;

use std::{
    fs,
    io::Write as _,
    path::Path,
    thread,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_history::{PastEvent, record::Record};
use heartprobe_tests::{
    browser::Browser,
    cluster::{Cluster, configure, folder_with_key},
    daemon::{Daemon, folder, heartprobe},
    grafana::{self, list},
    net::{Namespace, Net},
    postgres::Postgres,
    process::poll,
    racks::{Racks, host, rack},
    require_root,
};
use heartprobe_verdicts::{cause::CauseFacts, verdict::State};
use rustix::process::Signal;

use crate::paging::incidents::{FAST, json, printed, until_open};

const WITHIN: Duration = Duration::from_mins(1);

/// On the fleet's side, beyond its racks.
const ADDRESS: &str = "198.19.250.1";

/// The incident of the host that is dead from the start.
const STANDING: &str = "down target=web/198.19.1.1";

/// For each cluster and rack: its outages, and how many of them are open.
const OUTAGES: &str = "SELECT cluster, labels ->> 'rack', count(*), count(*) - count(ended) \
    FROM heartprobe.outages WHERE cause <> 'at midnight' GROUP BY 1, 2 ORDER BY 1, 2";

#[track_caller]
fn until_rows(database: &Postgres<'_>, sql: &str, expected: &str, writer: &Daemon<'_>) {
    let rows = || database.read(sql).map(|rows| rows.replace('\n', " "));
    let found = poll(WITHIN, || {
        // Each look starts a process.
        thread::sleep(Duration::from_millis(200));
        rows().ok().filter(|rows| rows == expected)
    });
    assert!(found.is_some(), "{sql}\nnot {expected}: {:?}\n{}", rows(), writer.log());
}

/// Waits until the cursor of a cluster has passed the present.
#[track_caller]
fn until_archived(database: &Postgres<'_>, cluster: &str, writer: &Daemon<'_>) {
    let now = database.read("SELECT now()").unwrap();
    let sql =
        format!("SELECT archived > '{now}' FROM heartprobe.clusters WHERE cluster = '{cluster}'");
    until_rows(database, &sql, "t", writer);
}

/// Waits until so many hosts are dead or behind a dead parent, and all others are up.
fn until_down(daemon: &Daemon<'_>, down: u64) {
    daemon.until(&format!("{down} hosts are down"), WITHIN, |scrape| {
        let count = |state| scrape.sum("heartprobe_targets", &[("state", state)]);
        count("dead") + count("unknown") == down && count("critical") + count("pending") == 0
    });
}

#[track_caller]
fn until_printed(namespace: &Namespace, command: &str, text: &str) -> String {
    let look = || {
        thread::sleep(Duration::from_millis(200));
        Some(printed(namespace, command)).filter(|printed| printed.contains(text))
    };
    poll(WITHIN, look).unwrap_or_else(|| panic!("no {text:?} in:\n{}", printed(namespace, command)))
}

/// Writes the history of an earlier run, in which a host of the rack r03 was dead from 23:50 to 00:20.
fn write_old_history(storage: &Path) {
    let today = UNIX_EPOCH.elapsed().unwrap().as_secs() / 86_400;
    let time = |minutes: u64| ((today - 3) * 1_440 + 1_380 + minutes) * 60_000;
    let event = |id, minutes, from, to| {
        Record::Event(PastEvent {
            id,
            time: time(minutes),
            group: "web".into(),
            target: host(3, 1).into(),
            service: None,
            from: Some(from),
            to: Some(to),
            cause: "at midnight".into(),
            facts: CauseFacts::default(),
        })
    };
    let start = Record::Start { at: time(0), known_until: 0 };
    fs::create_dir(storage.join("events")).unwrap();
    let mut file = fs::File::create(storage.join(format!("events/{}.events", time(0)))).unwrap();
    for record in
        [start, event(1, 50, State::Up, State::Dead), event(2, 80, State::Dead, State::Up)]
    {
        file.write_all(&record.encode().unwrap()).unwrap();
    }
    file.set_modified(UNIX_EPOCH + Duration::from_millis(time(120))).unwrap();
}

#[test]
fn each_outage_is_archived_once_whatever_fails() {
    require_root!("postgres");
    let net = Net::new();
    let files = folder();
    let storage = files.path().to_owned();
    let mut database = Postgres::start(&net.fleet, ADDRESS);
    let fleet = Racks::start(&net, 6, 4);
    let config = fleet.configure(&storage)
        + "- {name: odd, targets: [{address: 198.19.9.9, labels: {site: \"x'); --\\\\\"}}]}\n"
        + FAST;
    fleet.kill(&host(5, 1));
    write_old_history(&storage);
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let outage = |daemon: &Daemon<'_>, number| {
        fleet.kill(&rack(number));
        until_open(daemon, &[&format!("down rack=r0{number}"), STANDING]);
        until_down(daemon, 6);
        fleet.revive(&rack(number));
        until_open(daemon, &[STANDING]);
    };
    until_open(&daemon, &[STANDING]);
    outage(&daemon, 0);
    assert_eq!(daemon.get("/api/v1/archive/clusters").unwrap().status, 404);

    // The history that is already there is uploaded, but not to a server with another name.
    let config = config + &database.section("fra", "silent_after: 6s");
    daemon.reload(&config.replace("server_name: 127.0.0.1", "server_name: other"));
    until_printed(&net.monitor, "status", "invalid peer certificate");
    daemon.reload(&config);
    until_rows(&database, OUTAGES, "fra|r00|5|0 fra|r05|1|1", &daemon);
    let days = "SELECT outages, down_seconds FROM heartprobe.daily_availability WHERE value = 'r03' AND down_seconds > 0 ORDER BY day";
    until_rows(&database, days, "1|600 0|1200", &daemon);
    let old = "SELECT ended - started FROM heartprobe.outages WHERE cause = 'at midnight'";
    assert_eq!(database.read(old).unwrap(), "00:30:00");

    // An outage while the database is down survives a kill of the monitor.
    database.stop();
    outage(&daemon, 1);
    daemon.until("the archive is down", WITHIN, |scrape| {
        scrape.count("heartprobe_archive_up", &[]) == Some(0)
    });
    daemon.until_incidents_are_saved();
    daemon.until_events_are_saved();
    let daemon = daemon.restart(Signal::KILL);
    database.run(&["default_transaction_read_only=on"]);
    until_printed(&net.monitor, "status", "read-only transaction");
    database.run(&[]);
    until_rows(&database, OUTAGES, "fra|r00|5|0 fra|r01|5|0 fra|r05|1|1", &daemon);

    // The upload breaks off between the outages and the cursor.
    database.change(
        "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END';
         CREATE TRIGGER refuse BEFORE INSERT ON heartprobe_data.sums EXECUTE FUNCTION refuse()",
    );
    outage(&daemon, 2);
    until_printed(&net.monitor, "status", "free disk space");
    database.change("DROP FUNCTION refuse CASCADE");
    until_archived(&database, "fra", &daemon);
    let all = "fra|r00|5|0 fra|r01|5|0 fra|r02|5|0 fra|r05|1|1";
    until_rows(&database, OUTAGES, all, &daemon);
    let incidents = "SELECT scope FROM heartprobe.incidents WHERE ended IS NOT NULL ORDER BY 1";
    until_rows(&database, incidents, "rack=r00 rack=r01 rack=r02", &daemon);

    sums_are_those_of_the_own_report(&daemon);
    assert!(printed(&net.monitor, "report --all-clusters --by site --csv").contains(",x'); --\\,"));
    dashboard_has_data(&database);
    assert!(
        database.read("DELETE FROM heartprobe.outages").unwrap_err().contains("permission denied")
    );

    // The monitor loses its disk, and the dead host stays one outage.
    let daemon = daemon.restart_unready(Signal::KILL, || {
        for name in ["events", "roster", "incidents"] {
            fs::remove_dir_all(storage.join(name)).unwrap();
        }
    });
    until_archived(&database, "fra", &daemon);
    until_rows(&database, OUTAGES, all, &daemon);
    fleet.revive(&host(5, 1));
    until_rows(&database, OUTAGES, &all.replace("1|1", "1|0"), &daemon);
    until_rows(
        &database,
        "SELECT count(*) FROM heartprobe.incidents WHERE ended IS NULL",
        "0",
        &daemon,
    );

    old_rows_expire_and_sums_remain(&database, &daemon);
}

/// Runs every query of the dashboard as the read-only role, with what Grafana puts in place of its variables and macros.
fn dashboard_has_data(database: &Postgres<'_>) {
    let dashboard = grafana::file("dashboards/heartprobe/archive.json");
    let variables =
        list(&dashboard["templating"]["list"]).filter(|variable| variable["type"] == "query");
    let targets = list(&dashboard["panels"]).flat_map(|panel| list(&panel["targets"]));
    let queries: Vec<_> =
        variables.map(|one| &one["query"]).chain(targets.map(|one| &one["rawSql"])).collect();
    assert_eq!(queries.len(), 10);
    for query in queries {
        let sql = query
            .as_str()
            .unwrap()
            .replace("${cluster:sqlstring}", "'ams','fra'")
            .replace("${zone:sqlstring}", "'site'")
            .replace("$__timeFilter(ended)", "ended BETWEEN $__timeFrom() AND $__timeTo()")
            .replace("$__timeFrom()", "'2020-01-01T10:00:00.5Z'")
            .replace("$__timeTo()", "'2200-01-01T10:00:00Z'");
        assert_ne!(database.read(&sql).unwrap(), "", "{sql}");
    }
}

#[test]
fn clusters_see_each_other_and_notice_a_silent_one() {
    require_root!("postgres", "chromium", "chromedriver");
    let cluster = Cluster::new(4);
    let mut database = Postgres::start(&cluster.net.fleet, ADDRESS);
    let fleet = Racks::start(&cluster.net, 6, 4);
    fleet.kill(&host(5, 1));
    let start = |number: usize| {
        let files = folder_with_key('1');
        let name = if number < 3 { "fra" } else { "ams" };
        let mut config =
            fleet.configure(files.path()) + FAST + &database.section(name, "silent_after: 12s");
        if number < 3 {
            config = configure(number, &cluster.addresses()[..3], &config);
        }
        Daemon::run_in(files, cluster.namespace(number), &config)
    };
    let mut fra: Vec<_> = (0..3).map(start).collect();
    let ams = start(3);
    for monitor in fra.iter().chain([&ams]) {
        until_down(monitor, 1);
    }
    until_rows(&database, OUTAGES, "ams|r05|1|1 fra|r05|1|1", &fra[0]);

    // The leader dies in the middle of an outage.
    fleet.kill(&rack(0));
    let during = "ams|r00|5|5 ams|r05|1|1 fra|r00|5|5 fra|r05|1|1";
    until_rows(&database, OUTAGES, during, &fra[0]);
    let leader = json(&fra[0], "cluster")["leader"].as_str().unwrap()[4..].parse().unwrap();
    drop(fra.remove(leader));
    let here = cluster.namespace(usize::from(leader == 0));
    fleet.revive(&rack(0));
    until_rows(&database, OUTAGES, &during.replace("5|5", "5|0"), &fra[0]);
    for monitor in fra.iter().chain([&ams]) {
        until_open(monitor, &[STANDING]);
    }
    until_rows(
        &database,
        "SELECT cluster, state, up, down FROM heartprobe.clusters ORDER BY 1",
        "ams|current|32|1 fra|current|32|1",
        &ams,
    );
    until_printed(here, "status --all-clusters", "critical ams: 198.19.1.1: down since");
    until_printed(here, "report --all-clusters --by rack", "fra/r05");
    until_printed(here, "report --all-clusters --by rack", "ams/r05");
    let past = printed(here, "incidents --all-clusters --since 1h --kind down");
    assert_eq!(past.lines().filter(|line| line.contains("rack=r00")).count(), 2, "{past}");

    // The database is away for longer than `silent_after`, which is nobody's death.
    database.stop();
    ams.until("the archive is behind", WITHIN, |scrape| {
        scrape.count("heartprobe_archive_delay_seconds", &[]) > Some(15)
    });
    let status = here.enter(|| heartprobe().args(["status", "--all-clusters"]).output().unwrap());
    assert_eq!(status.status.code(), Some(3), "{status:?}");
    database.run(&[]);
    until_archived(&database, "ams", &ams);
    until_archived(&database, "fra", &fra[0]);
    let silent = |monitor| {
        json(monitor, "incidents?since=1h&kind=cluster")["incidents"].as_array().unwrap().len()
    };
    assert_eq!([&ams, &fra[0]].map(silent), [0, 0]);

    let _ams = ams.restart_unready(Signal::KILL, || {
        let ids: Vec<_> = fra
            .iter()
            .map(|monitor| until_open(monitor, &["cluster cluster=ams", STANDING])[0]["id"].clone())
            .collect();
        assert_eq!(ids[0], ids[1]);
        assert_eq!(fra[0].scrape().sum("heartprobe_incident_affected", &[("kind", "cluster")]), 1);
        assert!(
            printed(here, "report --all-clusters")
                .contains("clusters that are silent: ams (until ")
        );
        page_shows_both_clusters(here);
    });
    until_open(&fra[0], &[STANDING]);
}

fn sums_are_those_of_the_own_report(daemon: &Daemon<'_>) {
    let [own, archived] =
        ["report", "archive/report"].map(|path| json(daemon, &format!("{path}?by=rack")));
    for rack in ["r00", "r01", "r02", "r03"] {
        let [own, archived] = [&own, &archived].map(|report| {
            let zone = list(&report["zones"]).find(|zone| zone["zone"] == rack).unwrap();
            ["targets", "outages", "down_seconds", "longest_outage_seconds"].map(|key| &zone[key])
        });
        assert_eq!(own, archived, "{rack}");
    }
}

fn old_rows_expire_and_sums_remain(database: &Postgres<'_>, daemon: &Daemon<'_>) {
    database.change(
        "UPDATE heartprobe_data.outages SET started = started - interval '2 years', ended = ended - interval '2 years'
            WHERE labels ->> 'rack' = 'r00';
         UPDATE heartprobe_data.incidents SET ended = ended - interval '2 years' WHERE report ->> 'scope' = 'rack=r00';
         UPDATE heartprobe_data.sums SET since = since - interval '2 years' WHERE value = 'r00' AND outages > 0",
    );
    until_rows(database, OUTAGES, "fra|r01|5|0 fra|r02|5|0 fra|r05|1|0", daemon);
    until_rows(
        database,
        "SELECT count(*) FROM heartprobe.incidents WHERE scope = 'rack=r00'",
        "0",
        daemon,
    );
    let old =
        "SELECT sum(outages) FROM heartprobe.daily_availability WHERE day < current_date - 365";
    assert_eq!(database.read(old).unwrap(), "5");
}

fn page_shows_both_clusters(here: &Namespace) {
    let browser = Browser::start(here);
    browser.open(&format!("http://{}/clusters", Daemon::web()));
    browser
        .until("document.querySelector('#page').innerText.includes('1 of 2 clusters are current')");
    browser.until("!document.querySelector('[data-page=clusters]').hidden");
    browser.until("document.querySelectorAll('#page a[href*=\"/incidents/\"]').length === 2");
}
