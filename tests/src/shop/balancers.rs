//! HAProxy and nginx, as the guides set them up and without heartprobe.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Write as _},
    net::SocketAddr,
    os::unix::net::UnixStream,
    path::Path,
    thread,
};

use rustix::process::Signal;

use super::{
    ShopPlan,
    files::{Files, address},
    guide,
};
use crate::{
    balanced::{WEB_PORT, until_listening},
    net::Namespace,
    process::Process,
    worker::{NAP, Worker},
};

/// A load balancer with its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Balancer {
    /// As in the guide.
    Haproxy,
    /// With the guide's retries and check, but without the monitor and the backups.
    HaproxyAlone,
    /// The same with `fall 1`, and with the backups.
    HaproxyTuned,
    /// As in the guide.
    Nginx,
    /// With a fixed list of servers.
    NginxAlone,
}

impl Balancer {
    pub(super) fn front(self) -> SocketAddr {
        ([127, 0, 0, 1], 8000 + self as u16).into()
    }

    /// Starts it. The worker owns the process, and stands in for the path unit that reloads nginx.
    pub(super) fn start(self, namespace: &Namespace, files: &Files, plan: &ShopPlan) -> Worker {
        let (program, options, config) = match self {
            Self::Nginx | Self::NginxAlone => {
                ("nginx", &["-e", "stderr", "-p", ".", "-c"][..], self.nginx(plan))
            }
            _ => ("haproxy", &["-db", "-f"][..], self.haproxy(plan)),
        };
        let file = files.write(&format!("{self:?}.conf"), &config);
        let upstreams = files.path("upstreams.conf");
        let read = move || (self == Self::Nginx).then(|| fs::read(&upstreams).ok());
        let mut loaded = read();
        let process = Process::start(namespace, files.command(program).args(options).arg(file));
        let process = process.with_children();
        until_listening(namespace, self.front(), &process);
        Worker::repeat(move || {
            thread::sleep(5 * NAP);
            if std::mem::replace(&mut loaded, read()) != loaded {
                process.signal(Signal::HUP);
            }
        })
    }

    fn haproxy(self, plan: &ShopPlan) -> String {
        let mut backend = plan.without_other_hosts(&guide::block("services", "backend web"));
        let left_out: &[&str] = match self {
            Self::HaproxyAlone => &["agent-addr", "backup"],
            Self::HaproxyTuned => &["agent-addr"],
            _ => &[],
        };
        let lines = backend.split_inclusive('\n');
        let lines = lines.filter(|line| !left_out.iter().any(|word| line.contains(word)));
        backend = lines.collect();
        if self == Self::HaproxyTuned {
            backend = backend.replace("check inter", "check fall 1 inter");
        }
        format!(
            "global
  maxconn 400
  stats socket /var/lib/heartprobe/{self:?}.sock
defaults
  mode http
  timeout client 50s
  timeout server 50s
frontend front
  bind {}
  default_backend web
{backend}",
            self.front()
        )
    }

    fn nginx(self, plan: &ShopPlan) -> String {
        let mut http = guide::block("actions", "proxy_pass")
            .replace("listen 80", &format!("listen {}", self.front()));
        if self == Self::NginxAlone {
            let server = |host: &&str| format!("server {}:{WEB_PORT};", address(host));
            let servers: Vec<_> = plan.hosts().iter().map(server).collect();
            http = http.replace("include ", &format!("upstream web {{{}}} # ", servers.concat()));
        }
        let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        http.extend(folders.map(|kind| format!("{kind}_temp_path {kind};\n")));
        format!(
            "user root; daemon off; pid {self:?}.pid; error_log stderr; events {{}}\nhttp {{ access_log off;\n{http}}}\n"
        )
    }
}

/// Asks HAProxy which servers the monitor's answers keep out of service.
pub fn drained(socket: &Path) -> io::Result<BTreeSet<String>> {
    with_zero_in(socket, &["uweight", "agent_health"])
}

/// Asks HAProxy which servers are drained, or fail its own check.
pub fn out_of_service(socket: &Path) -> io::Result<BTreeSet<String>> {
    with_zero_in(socket, &["uweight", "agent_health", "check_health"])
}

fn with_zero_in(socket: &Path, columns: &[&str]) -> io::Result<BTreeSet<String>> {
    let mut stream = UnixStream::connect(socket)?;
    stream.write_all(b"show stat -1 4 -1\n")?;
    let table = io::read_to_string(stream)?;
    let mut rows = table.trim().lines().map(|row| row.split(',').collect::<Vec<_>>());
    let head = rows.next().unwrap_or_default();
    let has_zero = |row: &Vec<&str>| {
        let mut cells = head.iter().zip(row);
        cells.any(|(name, value)| columns.contains(name) && *value == "0")
    };
    Ok(rows.filter(has_zero).map(|row| row[1].to_owned()).collect())
}
