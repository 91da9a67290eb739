//! The reason of a failed check in the archive.

use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe, reflect},
    net::Net,
    postgres::Postgres,
    process::Process,
    require_root,
};

use super::{ADDRESS, until_rows};
use crate::paging::incidents::FAST;

#[test]
fn outage_has_the_reason_of_its_failed_check() {
    require_root!("postgres");
    let net = Net::new();
    let files = folder();
    let database = Postgres::start(&net.fleet, ADDRESS);
    database.change(include_str!("archive-0.5.0.sql"));
    let _reflector = reflect(&net.fleet);
    let agent = "host: db-1\nmonitors: [198.18.0.1]\nreflect: off\nsocket: off\nrestart_time: 0s\n\
        services: [{name: app, interval: 200ms, check: {command: ['false']}, report: at-once}]\n";
    let path = files.path().join("agent.yml");
    std::fs::write(&path, agent).unwrap();
    let mut agent = heartprobe();
    let _agent = Process::start(&net.fleet, agent.args(["agent", "--config.file"]).arg(path));
    let config = format!(
        "{FAST}groups: [{{name: db, services: [app], session_timeout: 3s, \
         targets: [{{name: db-1, address: 198.19.0.1}}]}}]\n{}",
        database.section("fra", "silent_after: 6s")
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let checks = "SELECT DISTINCT cluster, failed_checks FROM heartprobe.outages ORDER BY 1";
    until_rows(&database, checks, "fra|app: false exited with 1 old|", &daemon);
}
