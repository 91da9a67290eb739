//! The history of delay and loss with 10,000 hosts and a full year: its size, its CPU time beside the rest of the monitor, and how
//! fast a browser draws it.

use std::{
    fs,
    path::Path,
    thread,
    time::{Duration, Instant, SystemTime},
};

use heartprobe_latency::{FOLDER, Store, Summary, TIERS};
use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder, reflect},
    net::Net,
    privilege,
};
use probe_common::siphash::identity;

use crate::{
    cost::{cpu_time, thread_time},
    progress,
    table::{self, median, time},
};

const HOSTS: u32 = 10_000;

/// For how long CPU time is measured: whole minutes, since one is written at the end of each.
const WINDOW: Duration = Duration::from_mins(2);

/// Asks for a range and draws it. Returns the time until the next frame, ms.
const DRAW: &str = "
    const { askSmoke, smokeSection } = await import(new URL('page/smoke.js', document.baseURI));
    const begin = performance.now();
    const smoke = await askSmoke({ group: 'web', target: 'TARGET', since: 'SINCE' });
    document.querySelector('footer').replaceChildren(smokeSection(smoke, 1000));
    await new Promise(requestAnimationFrame);
    await new Promise(setTimeout);
    return [performance.now() - begin, smoke.report.steps.length];";

fn address(host: u32) -> String {
    format!("198.19.{}.{}", host / 250, 1 + host % 250)
}

/// Fills all tiers. Returns the time that merging an hour of them takes.
fn fill(folder: &Path) -> f64 {
    let now = SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_secs();
    let keys: Vec<_> = (0..HOSTS)
        .map(|host| identity(&format!("target=web/{}", address(host))))
        .collect();
    let row = |time: u64| {
        let summary = |key: u64| Summary {
            rtts: Some(
                [90, 95, 100, 110, 150]
                    .map(|percent| percent * (90_000 + (key ^ (time / 60)) as u32 % 20_011)),
            ),
            loss: Some(0.001),
            observed: 1.0,
            ..Summary::default()
        };
        keys.iter()
            .map(|&key| (key, summary(key)))
            .collect::<Vec<_>>()
    };
    let mut store = Store::new(folder.into(), u64::MAX);
    let last_hour = TIERS[2].floor(now) - 3_600;
    for tier in TIERS {
        for time in (tier.floor(now - tier.days * 86_400)..tier.floor(last_hour))
            .step_by(tier.step as usize)
        {
            store
                .write(tier, time, &row(time))
                .expect("the disk has room");
        }
    }
    let rows: Vec<_> = (last_hour..=last_hour + 3_600)
        .step_by(60)
        .map(|time| (time, row(time)))
        .collect();
    let begin = Instant::now();
    for (time, row) in &rows {
        store.append(*time, row).expect("the disk has room");
    }
    begin.elapsed().as_secs_f64()
}

fn size(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size(&entry.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.len()),
    }
}

/// Measures and prints.
pub fn run() {
    if let Err(missing) = privilege::check(&["chromium", "chromedriver"]) {
        eprintln!("the history is not measured: {missing}");
        return;
    }
    progress("the history", HOSTS);
    let (net, files) = (Net::new(), folder());
    let store = files.path().join(FOLDER);
    let hour = fill(&store);
    let _reflector = reflect(&net.fleet);
    let targets: Vec<_> = (0..HOSTS).map(address).collect();
    let config = format!("groups: [{{name: web, targets: [{}]}}]", targets.join(", "));
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    thread::sleep(Duration::from_secs(10));
    let times = || {
        [
            cpu_time(daemon.id()).expect("it runs"),
            thread_time(daemon.id(), "latency"),
        ]
    };
    let before = times();
    thread::sleep(WINDOW);
    let after = times();
    let [all, recorder] = [0, 1].map(|at| 100.0 * (after[at] - before[at]) / WINDOW.as_secs_f64());

    let browser = Browser::start(&net.monitor);
    browser.open(&format!("http://{}/monitor", Daemon::web()));
    let mut rows = table::new(&["range", "steps", "asked and drawn in", "at most"]);
    // The first range of each host is read from the disk unless the page cache still has it, and includes the year's availability.
    for since in ["24h", "30d", "365d"] {
        let draw = |host| {
            let script = DRAW
                .replace("TARGET", &address(host))
                .replace("SINCE", since);
            browser.run_async(&script)
        };
        let drawn: Vec<_> = (0..HOSTS).step_by(1_111).map(draw).collect();
        let seconds: Vec<_> = drawn
            .iter()
            .map(|one| one[0].as_f64().unwrap_or(f64::NAN) / 1e3)
            .collect();
        let longest = seconds.iter().copied().fold(0.0, f64::max);
        rows.add_row([
            since.to_owned(),
            drawn[0][1].to_string(),
            time(median(seconds)),
            time(longest),
        ]);
    }
    println!(
        "The history: {HOSTS} hosts for a year take {:.2} GB. Recording takes {recorder:.2} % of a core, the rest of the monitor {:.2} %. \
         Writing and merging an hour takes {}.\n\n{rows}\n",
        size(&store) as f64 / 1e9,
        all - recorder,
        time(hour)
    );
    println!("Aims: 2 GB, 2 % of a core, a day in 200 ms, a year in 500 ms.\n");
}
