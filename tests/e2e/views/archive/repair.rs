//! The archive converges on the monitors' history, and each cluster keeps its own rows.

use std::{fmt::Write as _, net::TcpListener, thread, time::Duration};

use heartprobe_tests::{
    cluster::{Cluster, configure, folder_with_key, until_heard},
    daemon::{Daemon, folder, heartprobe},
    grafana::list,
    net::Net,
    postgres::Postgres,
    process::poll,
    racks::{Racks, host, rack},
    require_root,
};
use rustix::process::Signal;

use super::{
    ADDRESS, OUTAGES, WITHIN, until_archived, until_down, until_printed, until_rows,
    write_old_history,
};
use crate::paging::incidents::{FAST, json, printed};

const CLUSTERS: &str = "SELECT left(cluster, 4), down FROM heartprobe.clusters ORDER BY 1";

/// All that the views show of the history in the archive of an earlier release.
const OLD_HISTORY: &str = "SELECT (cluster, group_name, target, labels, started, ended, planned, cause)::text
    FROM heartprobe.outages WHERE cluster = 'old'
    UNION ALL SELECT row::text FROM heartprobe.incidents row WHERE cluster = 'old'
    UNION ALL SELECT row::text FROM heartprobe.daily_availability row WHERE cluster = 'old' ORDER BY 1";

#[test]
fn archive_of_0_3_0_is_migrated_and_repaired_after_a_restore() {
    require_root!("postgres");
    assert_migrated_and_repaired(include_str!("archive-0.3.0.sql"));
}

#[test]
fn archive_of_0_4_0_is_migrated_and_repaired_after_a_restore() {
    require_root!("postgres");
    assert_migrated_and_repaired(include_str!("archive-0.4.0.sql"));
}

#[test]
fn archive_of_0_5_0_is_migrated_and_repaired_after_a_restore() {
    require_root!("postgres");
    assert_migrated_and_repaired(include_str!("archive-0.5.0.sql"));
}

#[test]
fn heartbeats_continue_while_a_migration_waits_for_a_backup() {
    require_root!("postgres");
    let net = Net::new();
    let files = folder();
    let database = Postgres::start(&net.fleet, ADDRESS);
    database.change(include_str!("archive-0.5.0.sql"));
    let backup = database.lock_as_backup();
    let fleet = Racks::start(&net, 6, 4);
    let config =
        fleet.configure(files.path()) + FAST + &database.section("fra", "silent_after: 6s");
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    until_printed(&net.monitor, "status", "a backup or a long transaction holds a lock");
    fleet.kill(&host(1, 1));
    let down = "SELECT down FROM heartprobe.clusters WHERE cluster = 'fra'";
    until_rows(&database, down, "1", &daemon);
    assert_eq!(database.change("SELECT max(version) FROM heartprobe_data.migrations"), "2");

    drop(backup);
    let outages = "SELECT target FROM heartprobe.outages WHERE cluster = 'fra'";
    until_rows(&database, outages, &host(1, 1), &daemon);
}

fn assert_migrated_and_repaired(dump: &str) {
    let net = Net::new();
    let files = folder();
    let database = Postgres::start(&net.fleet, ADDRESS);
    database.change(dump);
    let old_history = database.read(OLD_HISTORY).unwrap();
    assert!(old_history.contains("rack=r1"), "{old_history}");
    database.dump();

    // The database would compress a name that repeats itself.
    let mut long = String::new();
    for number in 1..190_u64 {
        write!(long, "{:016x}", (2 * number + 1).wrapping_pow(41)).unwrap();
    }
    let fleet = Racks::start(&net, 6, 4);
    let _hanging = net.fleet.enter(|| TcpListener::bind("198.19.250.2:5432")).unwrap();
    let url = format!(
        "198.19.250.2,{ADDRESS}/heartprobe?port=5432&channel_binding=require&connect_timeout=1"
    );
    let section = database.section("fra", "silent_after: 6s");
    let config = format!(
        "{}- {{name: long, probe: http, targets: ['http://198.19.9.9:81/{long}']}}\n{FAST}{}",
        fleet.configure(files.path()),
        section.replace(&format!("{ADDRESS}/heartprobe"), &url)
    );
    write_old_history(files.path());
    fleet.kill(&rack(0));
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let counts =
        "SELECT (SELECT count(*) FROM heartprobe.outages WHERE cluster = 'fra'), sum(outages)
        FROM heartprobe.daily_availability WHERE cluster = 'fra' AND label = ''";
    until_rows(&database, counts, "7|7", &daemon);
    assert_eq!(database.read(OLD_HISTORY).unwrap(), old_history);

    // The backup has the former schema.
    database.restore();
    until_rows(&database, counts, "7|7", &daemon);

    // This backup lacks rows from days before its cursor, and has one that never happened.
    // The outage of a host that this monitor does not know must remain.
    database.change(&format!(
        "INSERT INTO heartprobe_data.outages SELECT started, ended, planned, cluster, group_name, 'foreign', '', labels
            FROM heartprobe_data.outages WHERE cause = 'at midnight';
         UPDATE heartprobe_data.outages SET target = '{}' WHERE cause = 'at midnight';
         DELETE FROM heartprobe_data.sums WHERE cluster = 'fra' AND since < now() - interval '1 day'",
        host(4, 1)
    ));
    database.dump();
    fleet.kill(&host(1, 1));
    until_rows(
        &database,
        "SELECT count(*) FROM heartprobe.outages WHERE cluster = 'fra'",
        "9",
        &daemon,
    );
    database.restore();
    until_rows(&database, counts, "9|8", &daemon);
    let old = "SELECT target FROM heartprobe.outages WHERE cause = 'at midnight'";
    until_rows(&database, old, &host(3, 1), &daemon);

    database.change(
        "ALTER TABLE heartprobe_data.outages ADD CHECK (target <> 'tor-r02');
         ALTER TABLE heartprobe_data.sums ADD CHECK (value <> 'r02' OR outages = 0)",
    );
    fleet.kill(&rack(2));
    until_rows(&database, counts, "13|13", &daemon);
    until_archived(&database, "fra", &daemon);
    until_printed(&net.monitor, "status", "the archive lacks ");
    assert_eq!(database.read(OLD_HISTORY).unwrap(), old_history);
}

/// Sets up a `fault` that strikes an upload once, when it takes the first value of `strikes`.
fn assert_counted_once_after(fault: &str) {
    let net = Net::new();
    let files = folder();
    let database = Postgres::start(&net.fleet, ADDRESS);
    let fleet = Racks::start(&net, 6, 4);
    let config =
        fleet.configure(files.path()) + FAST + &database.section("fra", "silent_after: 6s");
    fleet.kill(&rack(0));
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let count = "SELECT sum(outages) FROM heartprobe.daily_availability
        JOIN heartprobe.clusters USING (cluster) WHERE label = '' AND archived IS NOT NULL";
    until_rows(&database, count, "5", &daemon);

    database.change(&format!("CREATE SEQUENCE heartprobe_data.strikes; {fault}"));
    let is_over = || database.change("SELECT last_value > 2 FROM heartprobe_data.strikes") == "t";
    assert!(poll(WITHIN, || is_over().then_some(())).is_some());
    until_rows(&database, count, "5", &daemon);
}

#[test]
fn restore_during_an_upload_counts_no_outage_twice() {
    require_root!("postgres");
    // An upload deletes expired outages after it has read the cursor, and before it writes sums.
    // The restore lasts until these are due.
    assert_counted_once_after(
        "CREATE FUNCTION heartprobe_data.restore() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            IF nextval('heartprobe_data.strikes') = 1 THEN
                DELETE FROM heartprobe_data.sums;
                UPDATE heartprobe_data.clusters SET archived = NULL;
                PERFORM pg_sleep(3);
            END IF;
            RETURN NULL;
         END $$;
         CREATE TRIGGER restore AFTER DELETE ON heartprobe_data.outages
            EXECUTE FUNCTION heartprobe_data.restore()",
    );
}

#[test]
fn interrupted_upload_with_refused_rows_counts_no_outage_twice() {
    require_root!("postgres");
    assert_counted_once_after(
        "LOCK heartprobe_data.clusters;
         DELETE FROM heartprobe_data.sums;
         UPDATE heartprobe_data.clusters SET archived = NULL;
         ALTER TABLE heartprobe_data.sums ADD CHECK (value <> 'r02');
         CREATE FUNCTION heartprobe_data.interrupt() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            ASSERT nextval('heartprobe_data.strikes') > 1;
            RETURN NULL;
         END $$;
         CREATE TRIGGER interrupt AFTER UPDATE OF archived ON heartprobe_data.clusters
            FOR EACH ROW EXECUTE FUNCTION heartprobe_data.interrupt()",
    );
}

#[test]
fn clusters_keep_their_rows_whatever_their_names() {
    require_root!("postgres");
    let sites = Cluster::new(2);
    let database = Postgres::start(&sites.net.fleet, ADDRESS);
    let fleet = Racks::start(&sites.net, 6, 4);
    let files = folder();
    let section = FAST.to_owned() + &database.section("fra", "silent_after: 9s");
    let config = fleet.configure(files.path()) + &section;
    fleet.kill(&rack(0));
    let first = Daemon::run_in(files, sites.namespace(0), &config);
    until_rows(&database, OUTAGES, "fra|r00|5|5", &first);
    let other = sites.namespace(1);
    let second =
        Daemon::run(other, &format!("groups: [{{name: web, targets: [198.19.9.9]}}]\n{section}"));
    until_printed(other, "status", "another cluster has the name fra");

    let first = first.restart_unready(Signal::KILL, || {
        until_printed(other, "status --all-clusters", "silent for");
    });
    until_archived(&database, "fra", &first);
    until_rows(&database, CLUSTERS, "fra|5 fra-|0", &first);
    let status = other.enter(|| heartprobe().args(["status", "--all-clusters"]).output());
    let status = status.unwrap();
    assert_eq!(status.status.code(), Some(2), "{status:?}");

    database.dump();
    first.reload(&config.replace("cluster: fra", "cluster: ams"));
    until_rows(&database, CLUSTERS, "ams|5 fra|0", &second);
    until_archived(&database, "ams", &first);
    until_rows(&database, OUTAGES, "ams|r00|5|5", &first);
    let sums = "SELECT cluster, sum(outages) FROM heartprobe.daily_availability WHERE label = '' GROUP BY 1 ORDER BY 1";
    until_rows(&database, sums, "ams|5 fra|0", &first);

    // The backup has the former names.
    database.restore();
    until_rows(&database, CLUSTERS, "ams|5 fra|0", &second);
    until_rows(&database, OUTAGES, "ams|r00|5|5", &first);
}

/// Waits until the reports of all monitors, the archive's report and both views count so many outages.
#[track_caller]
fn until_all_count(expected: u64, database: &Postgres<'_>, monitors: &[Daemon<'_>]) {
    let reported = |monitor, path| json(monitor, path)["total"]["outages"].to_string();
    let counts = || -> Vec<_> {
        let views = [
            "SELECT count(*) FROM heartprobe.outages",
            "SELECT sum(outages) FROM heartprobe.daily_availability WHERE label = ''",
        ];
        let own = monitors.iter().map(|monitor| reported(monitor, "report"));
        own.chain([reported(&monitors[0], "archive/report")])
            .chain(views.map(|sql| database.read(sql).unwrap_or_default()))
            .collect()
    };
    let agree = || {
        thread::sleep(Duration::from_secs(1));
        counts().iter().all(|count| *count == expected.to_string()).then_some(())
    };
    assert!(
        poll(2 * WITHIN, agree).is_some(),
        "not {expected}: {:?}\n{:?}\n{}",
        counts(),
        database.read("SELECT target, started, ended, cause FROM heartprobe.outages ORDER BY 1, 2"),
        monitors[0].log()
    );
}

/// Waits until a monitor has copied a further period of the history.
fn until_copied(monitor: &Daemon<'_>) {
    let text = "copied a period of the history";
    monitor.until_logged_times(text, monitor.lines_with(text).len() + 1, WITHIN);
}

#[test]
fn archive_converges_on_the_history_of_a_sharded_cluster() {
    require_root!("postgres");
    let cluster = Cluster::new(3);
    let mut database = Postgres::start(&cluster.net.fleet, ADDRESS);
    let fleet = Racks::start(&cluster.net, 6, 4);
    let section = database.section("fra", "silent_after: 6s");
    let start = |number: usize| {
        let files = folder_with_key('1');
        let rest = format!("  observers: 1\n{}{FAST}{section}", fleet.configure(files.path()));
        let config = configure(number, &cluster.addresses(), &rest);
        Daemon::run_in(files, cluster.namespace(number), &config)
    };
    fleet.kill(&host(5, 1));
    let mut monitors: Vec<_> = (0..3).map(start).collect();
    let until_settled = |monitors: &[Daemon<'_>], down| {
        for monitor in monitors {
            until_heard(monitor, monitors.len() - 1);
            until_down(monitor, down);
        }
    };
    let leader = |monitor: &Daemon<'_>| -> usize {
        let number = || json(monitor, "cluster")["leader"].as_str()?[4..].parse().ok();
        poll(WITHIN, number).unwrap()
    };
    until_settled(&monitors, 1);
    until_all_count(1, &database, &monitors);

    // Only the leader cannot reach the database, while a rack outlasts its maintenance.
    let number = leader(&monitors[0]);
    let here = cluster.namespace(number);
    printed(here, "maintenance add rack=r00 --for 1h --reason cables");
    here.ip(&format!("route add unreachable {ADDRESS}"));
    fleet.kill(&rack(0));
    until_rows(&database, OUTAGES, "fra|r00|5|5 fra|r05|1|1", &monitors[number]);
    here.ip(&format!("route del unreachable {ADDRESS}"));
    monitors[number].until_logged_times("the archive works again", 1, WITHIN);
    printed(here, "maintenance end rack=r00");
    until_all_count(6, &database, &monitors);

    // All monitors are killed at once.
    for monitor in &monitors {
        monitor.signal(Signal::STOP);
    }
    monitors = monitors.into_iter().map(|one| one.restart_unready(Signal::KILL, || {})).collect();
    until_settled(&monitors, 6);
    until_copied(&monitors[2]);
    until_all_count(6, &database, &monitors);
    for monitor in &monitors {
        let events = json(monitor, "events?target=tor-r00");
        let deaths = list(&events["events"])
            .filter(|event| event["to"] == "dead" && event["from"] != "dead");
        assert_eq!(deaths.count(), 1, "{events}");
    }

    // Leader and database are away during an outage, and the leader restarts before it has caught up.
    let number = leader(&monitors[0]);
    database.stop();
    let returned = monitors.remove(number).restart_unready(Signal::KILL, || {
        fleet.kill(&rack(1));
        until_settled(&monitors, 11);
        until_printed(cluster.namespace((number + 1) % 3), "report", "tor-r01");
        fleet.revive(&rack(1));
        until_settled(&monitors, 6);
    });
    until_heard(&returned, 2);
    database.run(&[]);
    until_archived(&database, "fra", &returned);
    monitors.insert(number, returned.restart(Signal::KILL));
    until_all_count(11, &database, &monitors);

    // The leader loses its network for 24 s, and with it the healthy hosts of its shard.
    let number = leader(&monitors[0]);
    cluster.set_reachable(number as u8, false);
    monitors[number].until("the archive is behind", WITHIN, |scrape| {
        scrape.count("heartprobe_archive_delay_seconds", &[]) >= Some(24)
    });
    until_down(&monitors[(number + 1) % 3], 6);
    until_archived(&database, "fra", &monitors[(number + 1) % 3]);
    cluster.set_reachable(number as u8, true);
    until_settled(&monitors, 6);
    until_copied(&monitors[number]);
    until_all_count(11, &database, &monitors);
}
