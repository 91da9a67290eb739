//! The monitor's page with a million hosts: how fast it loads, shows that a host has died, and scrolls, as a browser measures it.

use heartprobe_tests::{
    behaviour::silent, browser::Browser, daemon::Daemon, net::Net, peer::Host, privilege,
};
use serde_json::Value;

use crate::{
    million::run_million,
    table::{self, median, time},
};

/// So many hosts die, one after the other. Each is a group, so that it has a cell of its own.
const DEATHS: u8 = 20;

/// Waits until one more host is dead on the map. Returns how long the monitor had known it, ms.
const DEATH: &str = "
    const canvas = document.querySelector('#map canvas');
    const [red, green, blue] = getComputedStyle(document.documentElement).getPropertyValue('--dead')
        .match(/[0-9a-f]{2}/g).map((part) => parseInt(part, 16));
    const colour = (0xff << 24) | (blue << 16) | (green << 8) | red;
    const shown = () => {
        const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
        return new Int32Array(data.buffer).reduce((count, pixel) => count + (pixel === colour), 0);
    };
    const before = shown();
    while (shown() <= before) {
        await new Promise(requestAnimationFrame);
    }
    const seen = Date.now();
    const { events } = await (await fetch('api/v1/events?state=dead&limit=1')).json();
    return seen - new Date(events[0].time);";

/// Zooms in step by step, and scrolls at each step for two seconds. Returns for each the frames a second, and the longest time
/// between two of them, ms.
const SCROLL: &str = "
    const [frame, larger] = ['#frame', '#larger'].map((selector) => document.querySelector(selector));
    const nextFrame = () => new Promise(requestAnimationFrame);
    const steps = [];
    while (!larger.hidden) {
        larger.click();
        const begin = await nextFrame();
        let [last, longest, frames] = [begin, 0, 0];
        while (last < begin + 2_000) {
            frame.scrollTop += 20;
            const now = await nextFrame();
            longest = Math.max(longest, now - last);
            last = now;
            frames += 1;
        }
        steps.push([frames / (last - begin) * 1_000, longest]);
    }
    return steps;";

/// Measures and prints.
pub fn run() {
    if let Err(missing) = privilege::check(&["chromium", "chromedriver"]) {
        eprintln!("the page is not measured: {missing}");
        return;
    }
    let net = Net::new();
    let dying = (1..=DEATHS).map(|host| format!("198.19.0.{host}"));
    let dying: Vec<_> = dying
        .map(|host| (Host::start(&net.fleet, &host), host))
        .collect();
    let groups = dying.iter().map(|(_, host)| {
        format!("- name: {host}\n  interval: 500ms\n  timeout: 400ms\n  targets: [{host}]\n")
    });
    let _daemon = run_million(&net, &groups.collect::<String>());
    let browser = Browser::start(&net.monitor);
    let open = || {
        browser.open(&format!("http://{}/", Daemon::web()));
        browser.until("performance.getEntriesByName('shown').length");
        let loaded = browser.run("return performance.getEntriesByName('shown')[0].startTime");
        seconds(&loaded)
    };
    let loaded = open();
    let steps = browser.run_async(SCROLL);
    let mut rows = table::new(&["zoom", "frames a second", "longest frame"]);
    for (step, measured) in (1..).zip(steps.as_array().into_iter().flatten()) {
        rows.add_row([
            format!("{} ×", 4_u32.pow(step)),
            format!("{:.0}", measured[0].as_f64().unwrap_or_default()),
            time(seconds(&measured[1])),
        ]);
    }
    // The whole fleet again.
    open();
    let deaths = dying.iter().map(|(host, _)| {
        host.now(silent());
        seconds(&browser.run_async(DEATH))
    });
    let deaths: Vec<_> = deaths.collect();
    let longest = deaths.iter().copied().fold(0.0, f64::max);
    println!(
        "The page: a million hosts, loaded in {}. {DEATHS} of them died: their cells changed {} after the monitor knew it, at the most {}.\n\
         Scrolling the map:\n\n{rows}\n",
        time(loaded),
        time(median(deaths)),
        time(longest)
    );
    println!("Aims: loaded in 3 s, a death shown within 1 s, 30 frames a second.\n");
}

/// Returns a time that a browser tells in ms.
fn seconds(milliseconds: &Value) -> f64 {
    milliseconds.as_f64().unwrap_or_default() / 1_000.0
}
