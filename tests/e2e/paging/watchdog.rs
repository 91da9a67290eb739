//! The dead man's switch, and systemd's watchdog.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    cluster::HOST,
    config::fleet,
    daemon::{Daemon, folder, heartprobe, reflect},
    http,
    net::Net,
    require_root,
    systemd::Notices,
};
use rustix::process::Signal;

use crate::paging::silence::Pager;

#[test]
fn unknown_check_is_a_ticket_that_runs_no_narrowed_command() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let _reflector = reflect(&net.fleet);
    let pager = Pager::start(&[&net.monitor]);
    let _checks = http::serve(&net.monitor, ([127, 0, 0, 1], 9081).into(), |mut stream| {
        let head = BufReader::new(&stream).lines().map_while(Result::ok);
        head.take_while(|line| !line.is_empty()).for_each(drop);
        let _ = stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nOK (not found)");
    });
    let failover = files.path().join("failover");
    let config = |port: u16| {
        format!(
            "groups: [{{name: db, targets: [{HOST}]}}]
watchdog: {{url: 'http://127.0.0.1:{port}/sesame'}}
actions:
- {{name: pager, trigger: incidents, groups: [db], webhook: {{url: 'http://127.0.0.1:9080/'}}}}
- {{name: failover, trigger: incidents, groups: [db], command: {{start: [touch, {}]}}}}",
            failover.display()
        )
    };
    let daemon = Daemon::run(&net.monitor, &config(9081));
    pager.until(&["start warning unwatched=watchdog", "knows no check"]);
    assert!(!daemon.metrics().contains("sesame"));
    daemon.reload(&config(9080));
    pager.until(&["end warning unwatched=watchdog"]);
    assert!(!fs::exists(failover).unwrap());
}

#[test]
fn short_pause_does_not_starve_the_watchdog_of_systemd() {
    /// `WatchdogSec` of the shipped unit.
    const LIMIT: Duration = Duration::from_secs(30);
    require_root!();
    let net = Net::new();
    let mut command = heartprobe();
    let notices = Notices::of(&mut command);
    command.env("WATCHDOG_USEC", LIMIT.as_micros().to_string());
    let daemon = Daemon::run_by_in(command, folder(), &net.monitor, &fleet(&[HOST]));
    let next_feed = || {
        while notices.next() != "WATCHDOG=1" {}
        Instant::now()
    };
    let [first, last] = [next_feed(), next_feed()];
    // The next notification falls due during the pause.
    thread::sleep((last - first) * 3 / 4);
    daemon.signal(Signal::STOP);
    thread::sleep(Duration::from_secs(7));
    daemon.signal(Signal::CONT);
    let unfed = next_feed() - last;
    println!("unfed for {unfed:?}");
    assert!(unfed < LIMIT);
}
