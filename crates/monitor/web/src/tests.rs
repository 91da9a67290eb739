mod badge;
mod common;
mod delays;
mod events;
mod incidents;
mod known_dead;
mod names;
mod representation;
mod scrape_parts;
mod selectors;
mod services;
mod targets;

use std::{
    collections::HashMap,
    io::{BufRead, BufReader, Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpStream},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    thread,
    time::SystemTime,
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use flate2::read::GzDecoder;
use heartprobe_fleet::{Class, Detail, Fleet, Group, Target, TargetId};
use heartprobe_http::{access::WebAccess, bind::bind};
use heartprobe_live::{
    maintenance::MaintenanceWindow,
    snapshot::Live,
    testing::{incident, sample, without_ages},
};
use heartprobe_rows::{
    received::{Received, Source},
    table::Table,
};
use heartprobe_time::Moment;
use probe_common::index::TargetIndex;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpSocket,
    runtime::Runtime,
};

use super::{testing::*, *};

/// Returns an hour of maintenance of this target.
fn maintenance_of(target: &str) -> MaintenanceWindow {
    let since = SystemTime::now();
    MaintenanceWindow {
        id: "a".to_owned(),
        labels: [("target".to_owned(), target.to_owned())].into(),
        reason: "a new disk".to_owned(),
        since,
        until: since + Duration::from_hours(1),
        ended: false,
        plan: None,
        list: None,
        author: None,
    }
}

/// Returns an exporter whose scrape is far larger than the buffers of sockets and channels.
fn large() -> Exporter {
    const TARGETS: u32 = 100_000;
    let group = Group {
        name: "web".into(),
        labels: [("dc".into(), "ams".into())].into(),
        gone: false,
        min_up: None,
    };
    let target = |number: u32| Target {
        address: Some((Ipv4Addr::from_bits(0xc612_0000 + number), 4862).into()),
        ..Target::default()
    };
    let live = Live::new(Arc::new(Table::in_memory(TARGETS).unwrap()), TARGETS as usize, 1);
    live.fleet.store(Arc::new(Fleet {
        detail: Detail::All,
        groups: vec![group],
        classes: vec![Class::default()],
        targets: (0..TARGETS).map(|number| Some(target(number))).collect(),
        ..Fleet::default()
    }));
    for (seq, row) in (1_u32..).zip(live.observed.table.rows()) {
        row.open();
        row.record(1, seq.wrapping_mul(2_654_435_761) >> 6, false, u32::MAX, 0);
    }
    Exporter { live: Arc::new(live), metrics: Arc::default(), sources: Vec::new() }
}

#[test]
fn metrics_match_the_exporter() {
    let mut server = Server::start(sample());
    let answer = server.get("/metrics");
    assert_eq!(answer.status, 200);
    let content_type = "\r\ncontent-type: text/plain; version=0.0.4; charset=utf-8\r\n";
    assert!(answer.headers.contains(content_type), "{}", answer.headers);
    assert!(!answer.headers.contains("content-encoding"));
    let text = heartprobe_live::testing::text(&server.exporter);

    assert_eq!(without_ages(answer.text()), without_ages(&text));
    server.stop();
}

#[test]
fn large_scrape_is_complete_with_and_without_gzip() {
    let mut server = Server::start(large());
    let text = heartprobe_live::testing::text(&server.exporter);
    let plain = server.get("/metrics");
    // The text is too large to print.
    assert!(plain.text() == text, "the plain scrape differs");

    let gzipped = server.ask("GET /metrics", "Accept-Encoding: gzip;q=0.8\r\n");
    assert!(gzipped.headers.contains("\r\ncontent-encoding: gzip\r\n"));
    assert!(gzipped.headers.contains("\r\nvary: accept-encoding\r\n"));
    assert!(gzipped.body.len() < plain.body.len() / 5);
    let mut unpacked = String::new();
    GzDecoder::new(&*gzipped.body).read_to_string(&mut unpacked).unwrap();
    assert!(unpacked == text, "the unpacked scrape differs");
    server.stop();
}

#[test]
fn head_returns_only_headers() {
    let mut server = Server::start(sample());
    for path in ["/", "/metrics", "/-/healthy"] {
        let mut client = server.request(&format!("HEAD {path}"), "");
        let mut all = String::new();
        client.read_to_string(&mut all).unwrap();
        assert!(all.starts_with("HTTP/1.1 200 OK\r\n"), "{all}");
        assert!(all.ends_with("\r\n\r\n"), "{all}");
    }
    server.stop();
}

#[test]
fn ready_once_the_fleet_is_probed() {
    let mut server = Server::start(sample());
    assert_eq!(server.get("/-/healthy").status, 200);
    let before = server.get("/-/ready");
    assert_eq!(
        (before.status, before.text()),
        (503, "heartprobe does not probe all targets yet\n")
    );
    server.exporter.live.observed.probers.set_settled(0, 1);
    server.exporter.live.observed.probers.set_published(1);
    assert_eq!(server.get("/-/ready").status, 200);
    assert_eq!(server.get("/-/healthy").status, 200);
    server.stop();
}

#[test]
fn hanging_prober_is_not_healthy() {
    use heartprobe_rows::probers::PROBER_STALL;
    let probers = ProberHealth::default();
    probers.turn(0);
    let now = Instant::now();
    assert_eq!(health(&probers, now + PROBER_STALL / 2).0, StatusCode::OK);
    let (status, text) = health(&probers, now + PROBER_STALL);
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(text, "prober loop stalled for 5 s\n");
}

#[test]
fn reload_returns_its_result() {
    let mut server = Server::start(sample());
    let mut outcomes =
        [Ok(ReloadReport::default()), Err("fleet.yml:3: no such key".to_owned())].into_iter();
    let (_, mut reloads) = mpsc::channel(1);
    std::mem::swap(&mut server.reloads, &mut reloads);
    let reloader = server.runtime.spawn(async move {
        while let Some(wish) = reloads.recv().await {
            let Some(outcome) = outcomes.next() else {
                break;
            };
            wish.send(outcome).unwrap();
        }
    });
    assert_eq!(server.ask("POST /-/reload", "").status, 200);
    let failed = server.ask("PUT /-/reload", "");
    assert_eq!(failed.status, 500);
    assert!(failed.text().contains("fleet.yml:3: no such key"));
    assert_eq!(server.get("/-/reload").status, 405);
    // The third is dropped, and nobody waits for the fourth.
    assert_eq!(server.ask("POST /-/reload", "").status, 503);
    server.runtime.block_on(reloader).unwrap();
    assert_eq!(server.ask("POST /-/reload", "").status, 503);
    server.stop();
}

#[test]
fn page_is_served_at_each_of_its_addresses() {
    let mut server = Server::start(sample());
    for (address, root) in [("/", "./"), ("/targets/web/192.0.2.11", "../../")] {
        let page = server.get(address);
        assert_eq!(page.status, 200);
        assert!(page.headers.contains("\r\ncontent-type: text/html"));
        let policy = "\r\ncontent-security-policy: default-src 'none'";
        assert!(page.headers.contains(policy), "{}", page.headers);
        let base = format!("<base href=\"{root}\" ");
        assert!(page.text().contains(&base), "{}", page.text());
    }
    let script = server.get("/page/main.js");
    let kind = "\r\ncontent-type: text/javascript";
    assert!(script.headers.contains(kind), "{}", script.headers);
    assert_eq!(server.get("/page/nothing.js").status, 404);
    server.stop();
}

#[test]
fn server_stops_although_a_client_reads_nothing() {
    let mut server = Server::start(large());
    let idle = TcpStream::connect(server.address).unwrap();
    let mut slow = server.request("GET /metrics", "");
    let mut first = String::new();
    slow.read_line(&mut first).unwrap();
    assert_eq!(first, "HTTP/1.1 200 OK\r\n");
    server.stop();
    // What the client got must not look complete.
    drop(server);
    let mut rest = Vec::new();
    let _ = slow.read_to_end(&mut rest);
    assert!(!rest.ends_with(b"\r\n0\r\n\r\n"));
    drop(idle);
}

#[test]
fn failed_scrape_does_not_look_complete() {
    struct Broken;
    impl Source for Broken {
        fn received(&self) -> Received {
            panic!("as the test wants it");
        }

        fn forget_group(&self, _: u32) {}
    }
    let mut exporter = sample();
    exporter.sources.push(Arc::new(Broken));
    let mut server = Server::start(exporter);
    assert!(WebAnswer::read(server.request("GET /metrics", "")).is_err());
    assert_eq!(server.get("/-/healthy").status, 200);
    server.stop();
}

#[test]
fn idle_web_clients_do_not_block_others() {
    let mut server = Server::start(large());
    let slow: Vec<_> = (0..3 * SCRAPES)
        .map(|_| {
            let mut client = server.request("GET /metrics", "");
            client.read_line(&mut String::new()).unwrap();
            client
        })
        .collect();
    assert_eq!(server.get("/metrics").status, 200);
    drop(slow);
    server.stop();
}

#[test]
fn clients_with_endless_headers_do_not_block_others() {
    let mut server = Server::start(sample());
    let mut silent: Vec<_> = (0..3 * server::MOST)
        .map(|_| {
            let mut client = TcpStream::connect(server.address).unwrap();
            client.write_all(b"GET /metrics HTTP/1.1\r\nX: ").unwrap();
            client
        })
        .collect();
    assert_eq!(server.get("/metrics").status, 200);
    // The connection that was silent for longest was closed first.
    let first = &mut silent[0];
    first.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    assert!(!matches!(first.read(&mut [0]), Ok(1..)));
    server.stop();
}

#[test]
fn endless_body_is_not_read() {
    let mut server = Server::start(sample());
    let mut client = server.request("GET /metrics", "Content-Length: 1000000000000\r\n");
    let limit = Some(Duration::from_secs(2));
    client.get_ref().set_write_timeout(limit).unwrap();
    let body = [b'x'; 1 << 12];
    let begin = Instant::now();
    while client.get_mut().write_all(&body).is_ok() {
        assert!(begin.elapsed() < Duration::from_secs(20), "it reads on");
    }
    assert_eq!(server.get("/metrics").status, 200);
    server.stop();
}

#[test]
fn unavailable_address_is_reported() {
    let runtime = Runtime::new().unwrap();
    let taken = runtime.block_on(bind("127.0.0.1:0")).unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let error = |address: &str| runtime.block_on(bind(address)).unwrap_err().to_string();
    assert_eq!(
        error(&address),
        format!(
            "cannot listen on {address}: address already in use; is another heartprobe running? choose another with \
             --web.listen-address"
        )
    );
    assert!(error("192.0.2.1:9862").contains("no interface of this machine has that address"));
    for address in ["127.0.0.1", "127.0.0.1:http", "127.0.0.1:99999", ":x", ""] {
        let error = error(address);
        assert!(error.contains("takes HOST:PORT"), "{error}");
    }
}

#[test]
fn port_alone_means_every_address() {
    let runtime = Runtime::new().unwrap();
    let listener = runtime.block_on(bind(":0")).unwrap();
    assert!(listener.local_addr().unwrap().ip().is_unspecified());
}

#[test]
fn burst_of_connections_does_not_fill_the_queue() {
    let runtime = Runtime::new().unwrap();
    let listener = runtime.block_on(bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    let connect = |_| TcpStream::connect_timeout(&address, Duration::from_millis(900));
    let clients: io::Result<Vec<TcpStream>> = (0..300).map(connect).collect();
    assert_eq!(clients.unwrap().len(), 300);
}

#[test]
fn connection_ends_with_the_access_that_let_it_in() {
    let mut server = Server::start(sample());
    let connections = ["", "GET /metrics HTTP/1.1\r\n"].map(|next| {
        let mut client = TcpStream::connect(server.address).unwrap();
        let limit = Some(Duration::from_secs(20));
        client.set_read_timeout(limit).unwrap();
        write!(client, "GET /-/healthy HTTP/1.1\r\nHost: a\r\n\r\n{next}").unwrap();
        let mut answer = Vec::new();
        while !answer.ends_with(HEALTHY.as_bytes()) {
            let mut byte = [0];
            client.read_exact(&mut byte).unwrap();
            answer.extend(byte);
        }
        client
    });
    server.access.send_replace(Arc::default());
    for mut client in connections {
        // It may be closed already.
        let _ = client.write_all(b"Host: a\r\n\r\n");
        let mut answer = String::new();
        let _ = client.read_to_string(&mut answer);
        assert!(!answer.contains("200 OK"), "{answer}");
    }
    assert_eq!(server.get("/metrics").status, 200);
    server.stop();
}

fn authorization(password: &str) -> String {
    let credentials = BASE64_STANDARD.encode(format!("prometheus:{password}"));
    format!("Authorization: Basic {credentials}\r\n")
}

/// Sends wrong passwords on one connection until the server closes it.
async fn try_passwords(address: SocketAddr, tried: &AtomicU64) -> io::Result<()> {
    let client = TcpSocket::new_v4()?;
    client.bind(([127, 0, 0, 2], 0).into())?;
    let mut client = client.connect(address).await?;
    loop {
        let password = tried.fetch_add(1, Relaxed).to_string();
        let headers = authorization(&password);
        let request = format!("GET /metrics HTTP/1.1\r\nHost: a\r\n{headers}\r\n");
        client.write_all(request.as_bytes()).await?;
        if client.read(&mut [0; 4096]).await? == 0 {
            return Ok(());
        }
    }
}

#[test]
fn scrapes_are_answered_while_hundreds_try_passwords() {
    let mut server = Server::start(sample());
    let allow = |password: &str| {
        let hash = bcrypt::hash(password, 10).unwrap();
        let access = WebAccess {
            users: HashMap::from([("prometheus".to_owned(), hash)]).into(),
            ..WebAccess::default()
        };
        server.access.send_replace(Arc::new(access));
    };
    allow("sesame");
    let address = server.address;
    let tried = Arc::new(AtomicU64::new(0));
    let attackers = Runtime::new().unwrap();
    for _ in 0..300 {
        let tried = tried.clone();
        attackers.spawn(async move {
            loop {
                // Its connection may have been closed for another one.
                let _ = try_passwords(address, &tried).await;
            }
        });
    }
    while tried.load(Relaxed) < 1_000 {
        thread::yield_now();
    }
    for password in ["sesame", "another"] {
        allow(password);
        for _ in 0..3 {
            let mut scrape = server.request("GET /metrics", &authorization(password));
            // Prometheus waits no longer.
            let patience = Some(Duration::from_secs(10));
            scrape.get_mut().set_read_timeout(patience).unwrap();
            assert_eq!(WebAnswer::read(scrape).unwrap().status, 200);
        }
    }
    attackers.shutdown_background();
    server.stop();
}

#[test]
fn client_that_fills_the_server_loses_its_own_connections() {
    let mut server = Server::start(sample());
    let mut scrape = TcpStream::connect(server.address).unwrap();
    let runtime = Runtime::new().unwrap();
    let _silent = runtime.block_on(async {
        let mut silent = Vec::new();
        for _ in 0..heartprobe_http::server::MOST {
            let client = TcpSocket::new_v4().unwrap();
            client.bind(([127, 0, 0, 2], 0).into()).unwrap();
            silent.push(client.connect(server.address).await.unwrap());
        }
        silent
    });
    // Once this is answered, the server has accepted all earlier connections.
    assert_eq!(server.get("/-/healthy").status, 200);
    let request = b"GET /metrics HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    scrape.write_all(request).unwrap();
    assert_eq!(WebAnswer::read(BufReader::new(scrape)).unwrap().status, 200);
    server.stop();
}

#[test]
fn cross_origin_reload_is_refused() {
    let mut server = Server::start(sample());
    server
        .access
        .send_replace(Arc::new(WebAccess { allows_changes: true, ..WebAccess::default() }));
    let answer = server.ask("POST /-/reload", "Origin: http://evil\r\n");
    assert_eq!(answer.status, 403);
    assert!(server.reloads.try_recv().is_err());
    server.stop();
}
