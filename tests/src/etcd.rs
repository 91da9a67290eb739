//! Real servers of etcd, each at an address of the fleet.

use std::{net::SocketAddr, process::Command, time::Duration};

use rustix::process::Signal;
use tempfile::TempDir;

use crate::{
    http,
    net::Namespace,
    process::{Process, poll},
};

/// Until the servers have elected one of their own.
const START: Duration = Duration::from_secs(20);

/// A cluster of etcd servers, ended when this is dropped.
#[derive(Debug)]
pub struct Etcd<'net> {
    namespace: &'net Namespace,
    servers: Vec<Option<Process>>,
    folder: TempDir,
}

impl<'net> Etcd<'net> {
    /// Starts so many servers, at 198.19.1.1, 198.19.1.2 and so on.
    pub fn start(namespace: &'net Namespace, count: u8) -> Self {
        let mut etcd = Self {
            namespace,
            servers: (0..count).map(|_| None).collect(),
            folder: tempfile::tempdir().expect("a folder for its data"),
        };
        (0..count).for_each(|server| etcd.run(server));
        etcd.until_ready();
        etcd
    }

    /// Returns where clients find a server.
    pub fn client(server: u8) -> SocketAddr {
        SocketAddr::from(([198, 19, 1, server + 1], 2379))
    }

    /// Returns the URLs of all servers as a list in YAML.
    pub fn urls(&self) -> String {
        let urls =
            (0..self.servers.len() as u8).map(|server| format!("http://{}", Self::client(server)));
        format!("[{}]", urls.collect::<Vec<_>>().join(", "))
    }

    /// Starts a server, again if it was killed.
    pub fn run(&mut self, server: u8) {
        let peer = |server: u8| format!("http://198.19.1.{}:2380", server + 1);
        let client = format!("http://{}", Self::client(server));
        let all =
            (0..self.servers.len() as u8).map(|server| format!("etcd-{server}={}", peer(server)));
        let name = format!("etcd-{server}");
        let mut command = Command::new("etcd");
        command
            .args(["--name", &name])
            .arg("--data-dir")
            .arg(self.folder.path().join(&name))
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer(server)])
            .args(["--initial-advertise-peer-urls", &peer(server)])
            .args(["--initial-cluster", &all.collect::<Vec<_>>().join(",")])
            .args(["--log-level", "error"]);
        self.servers[usize::from(server)] = Some(Process::start(self.namespace, &mut command));
    }

    /// Kills a server.
    pub fn kill(&mut self, server: u8) {
        self.servers[usize::from(server)] = None;
    }

    /// Sends a signal to a server that runs.
    pub fn signal(&self, server: u8, signal: Signal) {
        if let Some(server) = &self.servers[usize::from(server)] {
            server.signal(signal);
        }
    }

    /// Waits until the servers answer.
    pub fn until_ready(&self) {
        let is_healthy = |server| {
            let answer = http::get(self.namespace, Self::client(server), "/health");
            answer.is_ok_and(|answer| answer.status == 200)
        };
        let running = (0..).zip(&self.servers).filter(|(_, process)| process.is_some());
        for (server, process) in running {
            let log = || process.as_ref().map(Process::stderr);
            let ready = poll(START, || is_healthy(server).then_some(()));
            assert!(ready.is_some(), "etcd-{server} is not ready\n{:?}", log());
        }
    }

    /// Calls a method of the JSON gateway; panics unless that succeeds.
    pub fn call(&self, method: &str, question: &str) -> String {
        let path = format!("/v3/{method}");
        let answer = http::post(self.namespace, Self::client(0), &path, question);
        let answer = answer.expect("etcd answers");
        assert_eq!(answer.status, 200, "{method}: {}", answer.body);
        answer.body
    }
}
