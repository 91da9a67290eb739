//! A web server and small fleets for tests, also those of features.

#![expect(clippy::unwrap_used, missing_docs, reason = "a helper of tests")]

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    sync::{Arc, mpsc::channel},
    time::Duration,
};

use heartprobe_fleet::{Class, Fleet, Group, LabelSets, Name, Target};
use heartprobe_http::{access::WebAccess, bind::bind};
use heartprobe_live::{exposition::Exporter, snapshot::Live, verdicts::Verdict};
use heartprobe_rows::table::Table;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::TargetIndex;
use tokio::{
    runtime::Runtime,
    sync::{mpsc, oneshot, watch},
};

use crate::{ReloadRequest, Routes, Web, serve};

/// A test server with its own port. It must stop within a second.
pub struct Server {
    pub address: SocketAddr,
    pub exporter: Arc<Exporter>,
    pub reloads: mpsc::Receiver<ReloadRequest>,
    pub access: watch::Sender<Arc<WebAccess>>,
    pub stop: Option<oneshot::Sender<()>>,
    pub ended: std::sync::mpsc::Receiver<()>,
    pub runtime: Runtime,
}

impl Server {
    pub fn start(exporter: Exporter) -> Self {
        Self::with_routes(exporter, Routes::default())
    }

    pub fn with_routes(exporter: Exporter, routes: Routes) -> Self {
        let runtime = Runtime::new().unwrap();
        let listener = runtime.block_on(bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let exporter = Arc::new(exporter);
        let (reload, reloads) = mpsc::channel(1);
        let (access, current) = watch::channel(Arc::default());
        let web = Web {
            exporter: exporter.clone(),
            reload,
            cluster: None,
            history: None,
            links: Vec::new(),
            routes,
            access: current,
        };
        let (stop, stopped) = oneshot::channel::<()>();
        let (end, ended) = channel();
        runtime.spawn(async move {
            serve(listener, web, async { drop(stopped.await) }).await;
            let _ = end.send(());
        });
        Self { address, exporter, reloads, access, stop: Some(stop), ended, runtime }
    }

    pub fn request(&self, line: &str, headers: &str) -> BufReader<TcpStream> {
        let mut client = TcpStream::connect(self.address).unwrap();
        client.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        write!(client, "{line} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n{headers}\r\n").unwrap();
        BufReader::new(client)
    }

    pub fn ask(&self, line: &str, headers: &str) -> WebAnswer {
        WebAnswer::read(self.request(line, headers)).unwrap()
    }

    pub fn get(&self, path: &str) -> WebAnswer {
        self.ask(&format!("GET {path}"), "")
    }

    pub fn stop(&mut self) {
        drop(self.stop.take());
        let ended = self.ended.recv_timeout(Duration::from_secs(1));
        ended.expect("it ends within a second");
    }
}

pub struct WebAnswer {
    pub status: u16,
    pub headers: String,
    pub body: Vec<u8>,
}

impl WebAnswer {
    pub fn read(mut client: BufReader<TcpStream>) -> io::Result<Self> {
        let mut headers = String::new();
        while !headers.ends_with("\r\n\r\n") {
            if client.read_line(&mut headers)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let headers = headers.to_ascii_lowercase();
        let status = headers.split(' ').nth(1).unwrap().parse().unwrap();
        let mut body = Vec::new();
        if headers.contains("transfer-encoding: chunked") {
            loop {
                let mut size = String::new();
                client.read_line(&mut size)?;
                let size = usize::from_str_radix(size.trim_end(), 16)
                    .map_err(|_| io::ErrorKind::UnexpectedEof)?;
                let mut chunk = vec![0; size + 2];
                client.read_exact(&mut chunk)?;
                body.extend_from_slice(&chunk[..size]);
                if size == 0 {
                    break;
                }
            }
        } else {
            client.read_to_end(&mut body)?;
        }
        Ok(Self { status, headers, body })
    }

    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }
}

/// Returns the groups `web` and `db`. Both have a `db-1`, which is dead in `db`; only `web` has a `web-1`.
pub fn groups() -> Exporter {
    let group =
        |name: &str| Group { name: name.into(), labels: [].into(), gone: false, min_up: None };
    let class = |group| Class { group, ..Class::default() };
    let target = |name: &str, class| Target {
        name: Name::Given(name.into()),
        class: probe_common::index::ClassIndex(class),
        ..Target::default()
    };
    let targets = [target("web-1", 0), target("db-1", 0), target("db-1", 1)];
    let live = Live::new(Arc::new(Table::in_memory(3).unwrap()), 3, 1);
    live.fleet.store(Arc::new(Fleet {
        groups: vec![group("web"), group("db")],
        classes: vec![class(0), class(1)],
        targets: targets.map(Some).into_iter().collect(),
        ..Fleet::default()
    }));
    let dead = Verdict::new(State::Dead, &Cause::Missed(3), Moment(0));
    live.published.verdicts.set(TargetIndex(2), dead);
    Exporter { live: Arc::new(live), metrics: Arc::default(), sources: Vec::new() }
}

/// Returns a fleet whose hosts have one label each, and are named by their numbers.
pub fn labelled(labels: impl Iterator<Item = (&'static str, String)>) -> Exporter {
    let mut sets = LabelSets::default();
    let targets = labels.enumerate().map(|(number, (name, value))| {
        Some(Target {
            name: Name::Given(number.to_string().into()),
            labels: sets.number(&[(name.into(), value.into())].into()),
            ..Target::default()
        })
    });
    let targets: Vec<_> = targets.collect();
    let table = Table::in_memory(targets.len() as u32).unwrap();
    let live = Live::new(Arc::new(table), targets.len(), 1);
    live.fleet
        .store(Arc::new(Fleet { labels: sets.into_sets(), ..Fleet::of_group("web", targets) }));
    Exporter { live: Arc::new(live), metrics: Arc::default(), sources: Vec::new() }
}

pub fn select(server: &Server, route: &str, selector: &str) -> WebAnswer {
    let encoded = selector.bytes().map(|byte| format!("%{byte:02x}"));
    let encoded = encoded.collect::<Vec<_>>().concat();
    server.get(&format!("/api/v1/{route}label={encoded}"))
}
