//! Draws the smoke graph of a host with a made-up day: a congested evening, an outage, maintenance and a longer route.

use std::{path::Path, time::SystemTime};

use heartprobe_latency::{FOLDER, HostState, Samples, Store, TIERS};
use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, State, folder},
    net::Net,
    peer::Host,
};
use probe_common::siphash::identity;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

const ADDRESS: &str = "198.19.0.1";

fn record_day(folder: &Path) {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let mut store = Store::new(folder.into(), u64::MAX);
    let mut random = SmallRng::seed_from_u64(1);
    for minute in 0..1_440 {
        let congestion = (1.0 - ((minute as f64 - 400.0) / 130.0).powi(2)).max(0.0);
        let route = if (1_050..1_250).contains(&minute) { 21e6 } else { 9e6 };
        let mut samples = Samples::default();
        for _ in 0..12 {
            let queue = -random.random::<f64>().ln() * (0.5e6 + 8e6 * congestion);
            let is_lost = random.random_bool(0.001 + 0.12 * congestion.powi(2));
            match minute {
                700..712 => samples.add(HostState::Down, None, [0, 0]),
                850..900 => samples.add(HostState::Maintenance, None, [0, 0]),
                _ if is_lost => samples.add(HostState::Up, None, [0, 1]),
                _ => samples.add(HostState::Up, Some((route + queue) as u32), [1, 0]),
            }
        }
        let series: Vec<_> = samples
            .take(1.0)
            .map(|summary| (identity("target=web/web-1"), summary))
            .into_iter()
            .collect();
        store
            .append(TIERS[0].floor(now) - 86_400 + 60 * minute, &series)
            .expect("the folder is ours");
    }
}

/// Draws it into a file.
pub fn draw(file: &Path) {
    let net = Net::new();
    let files = folder();
    record_day(&files.path().join(FOLDER));
    let _host = Host::start(&net.fleet, ADDRESS);
    let config = format!("groups: [{{name: web, targets: [{{name: web-1, address: {ADDRESS}}}]}}]");
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until("it is up", std::time::Duration::from_secs(30), |scrape| {
        scrape.state("web-1") == Some(State::Up)
    });
    let browser = Browser::start(&net.monitor);
    browser.emulate(1040, "light");
    browser.open(&format!("http://{}/targets/web/web-1?since=24h", Daemon::web()));
    browser.until("document.querySelector('.plot')");
    browser.run("document.querySelector('.smoke').scrollIntoView()");
    browser.draw_element(".smoke", file);
}
