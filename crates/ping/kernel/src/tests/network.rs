//! Network namespaces that go with the test.

use std::{
    process::Command,
    thread,
    time::{Duration, Instant},
};

use heartprobe_net::namespace::Namespace;

/// Runs `test` in a network namespace of its own.
pub fn in_namespace(test: impl FnOnce() + Send) {
    inside(&Namespace::new().unwrap(), test);
}

pub fn inside<R: Send>(namespace: &Namespace, work: impl FnOnce() -> R + Send) -> R {
    namespace.enter(|| Ok(work())).unwrap()
}

pub fn ip(arguments: &str) {
    let status = Command::new("ip").args(arguments.split(' ')).status();
    assert!(status.unwrap().success(), "ip {arguments}");
}

pub fn tc(arguments: &str) -> String {
    let output = Command::new("tc").args(arguments.split(' ')).output();
    String::from_utf8_lossy(&output.unwrap().stdout).into_owned()
}

pub fn is_up(interface: &str) -> bool {
    let link = Command::new("ip").args(["-o", "link", "show", "up", interface]).output();
    String::from_utf8_lossy(&link.unwrap().stdout).contains("state UP")
}

pub fn wait_for(what: &str, is_so: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(10);
    while !is_so() {
        assert!(Instant::now() < deadline, "waited in vain: {what}");
        thread::yield_now();
    }
}
