//! What real scripts do around their jobs: parameters, retries, and daemons that they start.

use std::{fs, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe},
    net::Net,
    process::eventually,
    require_root,
};

use crate::{
    hosts::jobs::{UUID, curl, listening, until_job, write_secrets},
    paging::incidents::printed,
};

#[test]
fn unknown_parameters_are_ignored_and_refusals_are_shown() {
    require_root!();
    let net = Net::new();
    let files = folder();
    write_secrets(files.path());
    let config = "jobs: [{name: backup, every: 1month, token_file: uuid}]";
    let daemon = Daemon::run_by_in(listening(), files, &net.monitor, config);
    let queries = ["host=db-1", "status=ok", "msg=copied+3/3", "rid=7", "rid=7", "exit=3"];
    let statuses = queries.map(|query| curl(&net.monitor, &format!("/{UUID}?{query}")));
    assert_eq!(statuses, [200, 200, 200, 200, 200, 400]);
    let job = until_job(&daemon, "backup", "ok");
    assert_eq!(job["runs"].as_array().unwrap().len(), 4);
    let shown = printed(&net.monitor, "jobs");
    assert!(shown.contains("a request for backup was refused at"), "{shown}");
}

#[test]
fn daemon_of_a_job_outlives_beat_and_the_error_is_reported() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let daemon = Daemon::run(&net.monitor, "jobs: [{name: backup, every: 1d}]");
    let script = "echo disk full >&2; sleep 0.2; seq 2000
        (while kill -0 $PPID 2> /dev/null; do sleep 0.1; done; echo >&2; echo alive) & exit 3";
    let log = files.path().join("log");
    let mut beat = heartprobe();
    beat.args("beat --to 127.0.0.1 --job backup --output -- sh -c".split(' '));
    beat.arg(script).stdout(fs::File::create(&log).unwrap());
    assert_eq!(net.monitor.enter(|| beat.status()).unwrap().code(), Some(3));
    let job = until_job(&daemon, "backup", "failed");
    let output = job["runs"][0]["output"].as_str().unwrap();
    assert!(output.ends_with("2000\ndisk full"), "{output}");
    let has_written = || fs::read_to_string(&log).unwrap().ends_with("alive\n");
    assert!(eventually(Duration::from_secs(40), has_written));
}
