//! Starts a monitor in a namespace, waits until it is ready, and stops it.

use std::{
    fmt::Display,
    io::{self, BufRead},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::Path,
    process::{Child, Command},
    thread,
    time::{Duration, Instant},
};

use heartprobe_net::namespace::Namespace;
use rustix::process::{Pid, Signal, kill_process};

use crate::http;

/// Where a monitor serves its pages, inside its namespace.
pub const WEB: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9862);

/// Time between two checks of a condition.
const POLL: Duration = Duration::from_millis(20);

/// How long a process may take to stop.
const GRACE: Duration = Duration::from_secs(5);

/// Adds the arguments that make `program` run a monitor. Old builds take no `storage`.
pub fn add_arguments(program: &mut Command, config: &Path, storage: Option<&Path>) {
    program.args(["run", "--config.file"]).arg(config);
    if let Some(storage) = storage {
        program.arg("--storage.path").arg(storage);
    }
}

/// Returns the `cluster` section for monitor number `own`. Monitor N is called `mon-N`, and has the Nth address.
pub fn cluster(addresses: &[impl Display], own: usize, key_file: &str) -> String {
    let members = addresses.iter().enumerate();
    let members = members.map(|(number, address)| format!("mon-{number}: \"{address}\""));
    format!(
        "cluster:\n  name: mon-{own}\n  monitors: {{{}}}\n  keys: {{current: {key_file}}}\n",
        members.collect::<Vec<_>>().join(", ")
    )
}

/// Requests a page of the monitor in this namespace. Any status but 200 is an error.
pub fn get(namespace: &Namespace, path: &str) -> io::Result<impl BufRead + use<>> {
    let response = http::request(http::connect(namespace, WEB)?, &format!("GET {path}"), "", "")?;
    match response.status {
        200 => Ok(response.body),
        status => Err(io::Error::other(format!("{path}: status {status}"))),
    }
}

/// Returns whether the monitor in this namespace probes its targets.
pub fn is_ready(namespace: &Namespace) -> bool {
    get(namespace, "/-/ready").is_ok()
}

/// Asks a process to stop, unless it has ended, and returns whether it ended in time.
pub fn terminate(child: &mut Child) -> io::Result<bool> {
    if child.try_wait()?.is_none() {
        kill_process(Pid::from_child(child), Signal::TERM)?;
    }
    let ended = poll(GRACE, || child.try_wait().transpose());
    Ok(ended.transpose()?.is_some())
}

/// Calls `look` until it returns a value; `None` if it returned none in time.
pub fn poll<T>(within: Duration, mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + within;
    loop {
        // The time is taken first, so that the last check begins after the deadline.
        let last = Instant::now() >= deadline;
        let seen = look();
        if seen.is_some() || last {
            return seen;
        }
        thread::sleep(POLL);
    }
}
