//! What happens to a running monitor: discovery replaces one host, a reload, and a restart.

use std::time::{Duration, Instant};

use heartprobe_rig::monitor::{is_ready, poll};
use heartprobe_tests::net::Net;
use rustix::process::Signal;

use super::{
    INTERVAL, WITHIN,
    hosts::Hosts,
    phase::{Reading, cpu_outside_probers},
    setup::{self, PRIORITY, SCRAPE_INTERVAL, SITE, Setup, with_priority},
};
use crate::{
    aims::{Aims, at_most, none},
    table::time,
};

/// Covers a scrape, an evaluation of the rules, and Alertmanager's `group_wait`.
pub const UNTIL_PAGE: Duration = Duration::from_secs(35);

/// Compares two windows in which one host is replaced with two idle ones. Each window has one
/// scrape. The monitor also has work that is due once a minute, so the result is rough.
pub fn replace_one_host(setup: &mut Setup<'_>, hosts: &Hosts) {
    let mut slowest = Duration::ZERO;
    let pages = setup.pages.len();
    let windows = [None, Some(0), Some(1), None].map(|turn| {
        let start = Instant::now();
        let before = cpu_outside_probers(&setup.daemon);
        if let Some(turn) = turn {
            slowest = slowest.max(setup::replace_host(&setup.daemon, hosts, setup.lists, turn));
        }
        setup.wait_until(start + SCRAPE_INTERVAL);
        cpu_outside_probers(&setup.daemon) - before
    });
    let cost = (windows[1] + windows[2] - windows[0] - windows[3]).max(0.0) / 2.0;
    let [slowest, interval] = [slowest, INTERVAL].map(|time| time.as_secs_f64());
    let aims = Aims(vec![
        at_most("CPU time to replace one host", cost, 0.5, time),
        at_most("time until the new host is pinged", slowest, interval, time),
        none("further page after the replacement", further_pages(setup, pages)),
    ]);
    let windows = windows.map(time).join(", ");
    println!("CPU time outside the probers (idle, change, change, idle): {windows}\n\n{aims}");
}

/// Reloads a configuration with one more group.
pub fn reload(setup: &mut Setup<'_>, hosts: &Hosts) {
    let unsent = setup.daemon.counts().unsent;
    let start = Instant::now();
    setup::add_group(&setup.daemon, setup.lists);
    println!("A reload takes {}.\n", time(start.elapsed().as_secs_f64()));
    // A later page counts against the restart.
    println!("{}", aftermath(setup, hosts, "reload", unsent, 3 * INTERVAL));
}

/// Stops the monitor, and starts it with the same storage.
pub fn restart(mut setup: Setup<'_>, net: &Net, hosts: &Hosts) {
    // The monitor saves its counters.
    let unsent = setup.daemon.counts().unsent;
    let start = Instant::now();
    let mut stop = 0.0;
    let daemon = setup.daemon;
    setup.daemon = with_priority(PRIORITY, || {
        daemon.restart_unready(Signal::TERM, || stop = start.elapsed().as_secs_f64())
    });
    poll(WITHIN, || is_ready(net.monitor.shared()).then_some(())).expect("the monitor is ready");
    let ready = time(start.elapsed().as_secs_f64());
    println!("A restart takes {ready}, from the signal until the monitor is ready.\n");
    let mut aims = aftermath(&mut setup, hosts, "restart", unsent, UNTIL_PAGE);
    aims.0.push(at_most("time until the monitor stops", stop, 5.0, time));
    println!("{aims}");
}

/// Counts the site's pages beyond the `earlier` ones. Its first page may come late.
fn further_pages(setup: &Setup<'_>, earlier: usize) -> usize {
    setup.pages.len().saturating_sub(earlier.max(1))
}

/// Checks all verdicts once an interval. `unsent` is the monitor's counter before the change.
fn aftermath(
    setup: &mut Setup<'_>,
    hosts: &Hosts,
    change: &str,
    unsent: u64,
    length: Duration,
) -> Aims {
    let end = Instant::now() + length;
    let mut false_verdicts = 0;
    let pages = setup.pages.len();
    let last = loop {
        let now = Instant::now();
        let reading = Reading::take(&setup.daemon, hosts);
        false_verdicts = false_verdicts.max(reading.false_verdicts);
        if now >= end {
            break reading;
        }
        setup.wait_until(end.min(now + INTERVAL));
    };
    let incidents = setup.daemon.json("incidents");
    let mut incidents = incidents["incidents"].as_array().into_iter().flatten();
    let is_open = incidents
        .any(|incident| incident["summary"].as_str().is_some_and(|text| text.starts_with(SITE)));
    Aims(vec![
        none(&format!("lost incident after the {change}"), (!is_open).into()),
        none(&format!("unsent ping after the {change}"), (last.counts.unsent - unsent) as usize),
        none(&format!("false verdict after the {change}"), false_verdicts),
        none(&format!("further page after the {change}"), further_pages(setup, pages)),
    ])
}
