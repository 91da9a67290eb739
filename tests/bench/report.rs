//! A month's report and 1,000 windows of maintenance with 100,000 hosts, beside a bare read of the history and an empty list.

use std::{
    fmt::Write as _,
    fs,
    path::Path,
    time::{Duration, Instant, SystemTime},
};

use heartprobe_fleet::TargetId;
use heartprobe_history as history;
use heartprobe_history::{PastEvent, record::Record};
use heartprobe_live::events::Subject;
use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe, reflect},
    net::Net,
};
use heartprobe_verdicts::verdict::State;
use serde_json::json;

use crate::{
    progress,
    table::{self, median, time},
};

const GROUPS: [&str; 2] = ["web", "db"];
const RACKS: u32 = 200;
const PER_RACK: u32 = 250;
const HOSTS: u32 = GROUPS.len() as u32 * RACKS * PER_RACK;

/// With three events each, they fill the default history.
const OUTAGES: u64 = 500_000;
const FILES: u64 = 15;

/// ms.
const MONTH: u64 = 30 * 86_400_000;

fn address(host: u32) -> String {
    format!("198.19.{}.{}", host / PER_RACK % RACKS, 1 + host % PER_RACK)
}

/// Writes a month of events that ends now.
fn fill(folder: &Path) {
    let start = SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_millis() as u64
        - MONTH;
    let (step, per_file) = (MONTH / OUTAGES, OUTAGES / FILES);
    fs::create_dir(folder).expect("the folder is ours");
    for first in (0..FILES).map(|file| file * per_file) {
        let at = start + first * step;
        let mut records = vec![Record::Start {
            at,
            known_until: at,
        }];
        for outage in first..first + per_file {
            let host = (outage * 7_919 % u64::from(HOSTS)) as u32;
            let subject = Subject::Target(TargetId {
                group: GROUPS[(host / RACKS / PER_RACK) as usize].into(),
                target: address(host).into(),
            });
            for (number, change) in
                (0..).zip([State::Up, State::Critical, State::Dead, State::Up].windows(2))
            {
                let (id, time) = (
                    1 + 3 * outage + number,
                    start + outage * step + number * 1_000,
                );
                records.push(Record::Event(PastEvent::new(
                    id,
                    time,
                    &subject,
                    [Some(change[0]), Some(change[1])],
                    "3 missed in a row".into(),
                )));
            }
        }
        let bytes: Vec<_> = records
            .iter()
            .flat_map(|record| record.encode().expect("memory has room"))
            .collect();
        fs::write(folder.join(format!("{at}.events")), bytes).expect("the disk has room");
    }
}

/// Returns windows of which each fourth has a rack, a host, a regular expression or a network.
fn windows() -> String {
    let mut text = "\nmaintenance:\n".to_owned();
    for number in 0..1_000 {
        let rack = number / 4 % RACKS;
        let hosts = [
            format!("group=web,rack=r{rack}"),
            format!("target={}", address(number * 37)),
            format!(r"target=~198\.19\.{rack}\.{}.*", 1 + number % 9),
            format!("198.19.{rack}.{}/28", number % 15 * 16),
        ];
        let _ = writeln!(
            text,
            "- {{name: w{number}, hosts: '{}', cron: '@daily', duration: 25h}}",
            hosts[number as usize % 4]
        );
    }
    text
}

/// Measures and prints.
pub fn run() {
    progress("reports and maintenance", HOSTS);
    let (net, files) = (Net::new(), folder());
    let events = files.path().join(history::FOLDER);
    fill(&events);
    let racks = (0..RACKS).map(|rack| {
        let hosts: Vec<_> = (0..PER_RACK).map(|host| address(rack * PER_RACK + host)).collect();
        json!({"targets": hosts, "labels": {"site": format!("s{}", rack % 5), "rack": format!("r{rack}")}})
    });
    fs::write(
        files.path().join("hosts.json"),
        json!(racks.collect::<Vec<_>>()).to_string(),
    )
    .expect("the disk has room");
    let groups = GROUPS.map(|name| {
        format!("{{name: {name}, interval: 30s, file_sd_configs: [{{files: [hosts.json]}}]}}")
    });
    let config = format!("groups: [{}]", groups.join(", "));
    let _reflector = reflect(&net.fleet);
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_targets(u64::from(HOSTS), "up", Duration::from_mins(3));

    let mut rows = table::new(&["", "takes", "lines"]);
    let mut measure = |name: &str, work: &dyn Fn() -> usize| {
        let runs = [(); 3].map(|()| {
            let begin = Instant::now();
            (work(), begin.elapsed().as_secs_f64())
        });
        rows.add_row([
            name.to_owned(),
            time(median(runs.map(|(_, seconds)| seconds).to_vec())),
            runs[0].0.to_string(),
        ]);
    };
    let command = |arguments: &str| {
        let output = net
            .monitor
            .enter(|| heartprobe().args(arguments.split(' ')).output())
            .expect("the program runs");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8_lossy(&output.stdout).lines().count()
    };
    measure("bare: reading the files", &|| {
        let files = fs::read_dir(&events).expect("it is ours").flatten();
        files
            .map(|file| {
                fs::read(file.path())
                    .expect("it is ours")
                    .split(|&byte| byte == 0)
                    .count()
            })
            .sum()
    });
    for arguments in [
        "report --by site --objective 99.9",
        "report --csv",
        "events --csv",
        "maintenance list",
    ] {
        measure(arguments, &|| command(arguments));
    }
    daemon.reload(&(config + &windows()));
    daemon.until_logged("configuration reloaded");
    measure("maintenance list, 1,000 windows", &|| {
        command("maintenance list")
    });
    println!("A month of {HOSTS} hosts with {OUTAGES} outages. Aim: a report in 5 s.\n\n{rows}\n");
}
