//! The archive with a month of 100 simulated clusters: its size, its answers, and a real monitor that loses 100,000 hosts at once.

use std::{
    thread,
    time::{Duration, Instant, UNIX_EPOCH},
};

use heartprobe_rig::monitor::poll;
use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe},
    memory::Memory,
    net::{Namespace, Net},
    postgres::Postgres,
    privilege,
};

use crate::{
    Plan,
    aims::Aims,
    fleet::Fleet,
    progress,
    table::{self, bound, median, megabytes, time},
};

const CONFIG: &str = "\
engine: socket
metrics: {detail: groups}
defaults: {probe: icmp, interval: 10s, timeout: 900ms}
groups:
- {name: lost, targets: [10.0.0.0/16, 10.1.0.0/17, 10.1.128.0/21]}
- {name: spared, targets: [10.8.0.0/18]}
";

/// The hosts of the two groups.
const LOST: u64 = 100_346;
const SPARED: u64 = 16_382;

const WITHIN: Duration = Duration::from_mins(10);

/// Measures and prints.
pub fn run(plan: &Plan) {
    if let Err(missing) = privilege::check(&["postgres"]) {
        eprintln!("the archive is not measured: {missing}");
        return;
    }
    progress("the archive", (LOST + SPARED) as u32);
    let fleet = Fleet::without_reflector();
    let net = &fleet.net;
    let mut database = Postgres::start(&net.monitor, "127.0.0.1");
    // `--quick` omits the largest fleets, and here all but one day of outages.
    let days = if plan.sizes.contains(&crate::fleet::MOST) { 30 } else { 1 };
    measure_answers(net, &database, days);
    measure_outage(net, &mut database);
}

/// Fills the database with a month of sums and so many days of outages, and asks a monitor about it.
fn measure_answers(net: &Net, database: &Postgres<'_>, days: u32) {
    let section = database.section("real", "");
    let _daemon = Daemon::run(
        &net.monitor,
        &format!("groups: [{{name: spared, probe: icmp, targets: [10.8.0.1]}}]\n{section}"),
    );
    until(|| {
        database.read("SELECT state FROM heartprobe.clusters").is_ok_and(|state| state == "current")
    });
    database.change(&include_str!("archive.sql").replace(":days", &days.to_string()));
    print_sizes(database, days);
    let mut aims = Vec::new();
    for (command, limit) in
        [("status --all-clusters", 1.0), ("report --all-clusters --by site", 5.0)]
    {
        let took = median((0..5).map(|_| ask(&net.monitor, command)).collect());
        aims.push((format!("{command} in under {limit} s"), time(took), took < limit));
    }
    println!("{}", Aims(aims));
}

fn measure_outage(net: &Net, database: &mut Postgres<'_>) {
    let config = CONFIG.to_owned() + &database.section("real", "");
    let mut aims = Vec::new();
    let daemon = Daemon::run_measured(heartprobe(), true, folder(), &net.monitor, &config);
    let count = |state| daemon.scrape().sum("heartprobe_targets", &[("state", state)]);
    let lag = || daemon.counts().lag;
    // Events that still wait for the disk would count as memory.
    let until_recorded = || {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        until(|| {
            daemon.scrape().count("heartprobe_events_recorded_timestamp_seconds", &[]) > Some(now)
        });
    };
    let fail = || {
        net.fleet.ip("route add blackhole 10.0.0.0/15 table local");
        until(|| count("dead") + count("unknown") >= LOST);
    };
    let recover = || {
        net.fleet.ip("route del blackhole 10.0.0.0/15 table local");
        until(|| count("up") == LOST + SPARED);
        until_recorded();
    };
    let until_rows = |database: &Postgres<'_>, rows: u64| {
        let sql = "SELECT count(*) FROM heartprobe.outages WHERE cluster = 'real' AND group_name = 'lost'";
        until(|| database.change(sql).parse().is_ok_and(|count: u64| count >= rows));
        database.change(sql)
    };
    until(|| count("up") == LOST + SPARED);
    fail();
    let judged = Instant::now();
    let before = lag();
    until_rows(database, LOST);
    let took = judged.elapsed();
    let busy = lag().since(&before);
    aims.push((
        format!("an outage of {LOST} hosts is archived within a minute of the verdicts"),
        time(took.as_secs_f64()),
        took.as_secs() < 60,
    ));

    // The same hosts are down for the same time, and nothing is uploaded.
    database.stop();
    let before = lag();
    thread::sleep(took);
    let idle = lag().since(&before);
    aims.push((
        "the upload delays no ping".into(),
        format!(
            "lag at p99 {}, without the database {}",
            bound(busy.quantile(0.99)),
            bound(idle.quantile(0.99))
        ),
        busy.fraction_above(0.002) <= idle.fraction_above(0.002) + 0.01,
    ));
    let memory = || Memory::of(daemon.id()).map_or(f64::NAN, |memory| memory.own);
    recover();
    let first = memory();
    fail();
    recover();
    let second = memory();
    aims.push((
        "memory does not grow while the database is away".into(),
        format!("{}, after another such outage {}", megabytes(first), megabytes(second)),
        second < 1.1 * first,
    ));
    database.run(&[]);
    let rows = until_rows(database, 2 * LOST);
    aims.push((
        "both outages are stored once".into(),
        format!("{rows} rows"),
        rows == (2 * LOST).to_string(),
    ));
    println!("{}", Aims(aims));
}

fn until(holds: impl Fn() -> bool) {
    let look = || {
        thread::sleep(Duration::from_millis(500));
        holds().then_some(())
    };
    poll(WITHIN, look).expect("the monitor and the database work");
}

/// Returns how long a command takes, s.
fn ask(namespace: &Namespace, command: &str) -> f64 {
    let begin = Instant::now();
    let output = namespace
        .enter(|| heartprobe().args(command.split(' ')).output())
        .expect("heartprobe runs");
    let took = begin.elapsed().as_secs_f64();
    assert!(String::from_utf8_lossy(&output.stdout).contains("c199"), "{output:?}");
    took
}

fn print_sizes(database: &Postgres<'_>, days: u32) {
    let mut rows = table::new(&["table", "rows", "bytes a row, with indexes", "a year"]);
    for (name, days) in [("outages", days.into()), ("incidents", 1.0), ("sums", 31.0)] {
        let [count, bytes] = [
            format!("SELECT count(*) FROM heartprobe_data.{name}"),
            format!("SELECT pg_total_relation_size('heartprobe_data.{name}')"),
        ]
        .map(|sql| database.change(&sql).parse().unwrap_or(f64::NAN));
        let year = format!("{:.1} GB", bytes / days * 365.0 / 1e9);
        rows.add_row([name.to_owned(), count.to_string(), format!("{:.0}", bytes / count), year]);
    }
    println!("The archive: 100 clusters with 100 million hosts in all\n\n{rows}\n");
}
