//! A selector that takes too much work holds up nothing.

use std::{fmt::Write as _, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, State, heartprobe},
    net::Net,
    process::{Process, poll},
    require_root,
};

const WITHIN: Duration = Duration::from_secs(20);

#[test]
fn costly_selector_fails_a_report_and_silences_no_host() {
    require_root!();
    let net = Net::new();
    // The patterns of a selector share its work, so the others keep this test short.
    let costly = "serial!~.*[0-7].{16}x|(?:.?){50}y".to_owned() + &",serial=~.*".repeat(31);
    let mut config = format!(
        "maintenance: [{{name: a, hosts: '{costly}', cron: '0 0 * * *', time_zone: UTC, duration: 1day}}]
groups:
  - {{name: web, interval: 250ms, timeout: 200ms, targets: [{{name: silent, address: 127.0.0.2}}]}}
  - name: stock
    interval: 1h
    targets:
"
    );
    for number in 0..2_000_u128 {
        let serial = number.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
        let address = format!("127.1.{}.{}", number / 250, number % 250 + 1);
        let target = format!("{{address: {address}, labels: {{serial: '{serial:032x}'}}}}");
        writeln!(config, "      - {target}").unwrap();
    }
    let daemon = Daemon::run(&net.monitor, &config);
    let scrape = daemon.until_state("silent", State::Zombie);
    assert_eq!(scrape.sum("heartprobe_maintenance_targets", &[]), 0);
    let warned = || daemon.lines_with("a maintenance window covers no host").pop();
    assert!(poll(WITHIN, warned).is_some(), "{}", daemon.log());

    let mut report = heartprobe();
    report.args(["report", "--label", &costly]);
    let mut report = Process::start(&net.monitor, &mut report);
    assert!(!report.exit(WITHIN).success());
    let error = report.stderr();
    assert!(error.contains("takes too much work"), "{error}");
}
