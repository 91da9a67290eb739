//! Which pings leave by a socket although the engine has raw frames.

use heartprobe_fleet::Class;
use probe_common::index::TargetIndex;

use super::network::{RawFrames, Site};

/// Returns one host that has answered eight raw frames.
fn host(paths: u8, retries: bool) -> Site {
    let mut site = Site::with_paths(1, Class { retries, ..Class::default() }, paths);
    site.network.raw_frames = RawFrames::Working;
    site.run(3);
    assert_eq!(pings(&mut site, 8), "rrrrrrrr");
    site
}

/// Returns a letter for each interval: `s` if a ping left by a socket, or else `r`.
fn pings(site: &mut Site, intervals: usize) -> String {
    let letter = |_| {
        site.network.pings_by_socket = 0;
        site.run(5);
        if site.network.pings_by_socket > 0 { 's' } else { 'r' }
    };
    (0..intervals).map(letter).collect()
}

#[test]
fn silent_host_gets_checks_before_it_is_dead_and_few_afterwards() {
    for paths in [1, 4] {
        let mut site = host(paths, false);
        site.network.is_alive = |_| false;
        assert_eq!(pings(&mut site, 16), "rssrrrrrrrrrrsrr");
    }
}

#[test]
fn random_loss_does_not_move_a_host_to_the_sockets() {
    let mut site = host(1, false);
    site.network.loss_percent = 10;
    let pings = pings(&mut site, 10_000);
    assert!(pings.contains("rsrsrs"), "the short run occurs by chance");
    assert!(!pings.contains("sss"));
}

#[test]
fn lossy_host_that_answers_only_sockets_needs_a_longer_run() {
    let mut site = host(1, false);
    site.network.loss_percent = 100;
    site.run(5);
    site.network.loss_percent = 0;
    site.run(25);
    site.network.raw_frames = RawFrames::Broken;
    assert_eq!(pings(&mut site, 22), "rs".repeat(10) + "ss");
}

#[test]
fn host_that_answers_only_sockets_stays_with_them_for_an_hour() {
    for retries in [false, true] {
        let mut site = host(1, retries);
        site.network.raw_frames = RawFrames::Broken;
        site.run(3_400);
        let states = &site.network.observed.target_states;
        assert_eq!(states.scheduled_missed(TargetIndex(0)), 3);
        site.network.raw_frames = RawFrames::Working;
        assert_eq!(pings(&mut site, 3), "sss");
        site.run(200);
        assert_eq!(pings(&mut site, 3), "rrr");
    }
}
