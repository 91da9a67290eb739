use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    thread,
    time::Duration,
};

use heartprobe_fleet::{HttpQuery, Query};
use heartprobe_values::egress::Egress;
use heartprobe_verdicts::connection::Failure;

use super::*;

const PATIENT: Duration = Duration::from_secs(4);

fn begin(to: SocketAddr, is_http: bool, timeout: Duration) -> Dialer<()> {
    let query = Query::Http(HttpQuery::default());
    let request = ConnectionRequest {
        to,
        name: None,
        query: is_http.then_some(&query),
        egress: &Egress::default(),
        traffic_class: 0,
        timeout,
    };
    let mut dialer = Dialer::new().unwrap();
    dialer.begin((), &request).unwrap();
    dialer
}

/// Returns the result when the socket is closed.
fn finish(mut dialer: Dialer<()>) -> ConnectionResult {
    let waker = Waker::new().unwrap();
    let mut found = None;
    loop {
        dialer.advance(|(), finding| assert!(found.replace(finding.result).is_none())).unwrap();
        let ended = dialer.pop_ended().map(|((), finding)| finding.result);
        if dialer.open == 0 {
            return found.or(ended).unwrap();
        }
        dialer.wait(&waker, dialer.next_end().unwrap()).unwrap();
    }
}

/// Starts a server for one request.
fn serve(answer: impl FnOnce(TcpStream) + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let at = listener.local_addr().unwrap();
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        if stream.read(&mut [0; 1000]).is_ok() {
            answer(stream);
        }
    });
    at
}

fn status(result: ConnectionResult) -> Result<Option<u16>, Failure> {
    match result {
        ConnectionResult::Answered { rtt: 1.., status } => Ok(status),
        ConnectionResult::Failed(failure) => Err(failure),
        other => panic!("{other:?}"),
    }
}

#[test]
fn open_port_answers_and_closed_port_refuses() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let at = listener.local_addr().unwrap();
    assert_eq!(status(finish(begin(at, false, PATIENT))), Ok(None));
    // The listener keeps the port from others, and does not listen at this address.
    let closed = SocketAddr::from(([127, 0, 0, 2], at.port()));
    for is_http in [false, true] {
        assert_eq!(status(finish(begin(closed, is_http, PATIENT))), Err(Failure::Refused));
    }
}

#[test]
fn answer_is_judged_by_its_head() {
    for (answer, expected) in [
        ("HTTP/1.1 302 Found\r\n\r\n", Ok(Some(302))),
        ("HTTP/1.1 503 Busy\r\n\r\nlater", Err(Failure::Status(503))),
        ("HTTP/1.1 200 OK\r\n", Err(Failure::Closed)),
        ("220 mail.example.org ESMTP\r\n", Err(Failure::NotHttp)),
    ] {
        let at = serve(move |mut stream| stream.write_all(answer.as_bytes()).unwrap());
        assert_eq!(status(finish(begin(at, true, PATIENT))), expected, "{answer}");
    }
}

#[test]
fn endless_answers_are_cut_off() {
    for (head, expected) in [
        ("HTTP/1.1 200 OK\r\n\r\n", Ok(Some(200))),
        ("HTTP/1.1 200 OK\r\n", Err(Failure::EndlessHeaders)),
    ] {
        let at = serve(move |mut stream| {
            stream.write_all(head.as_bytes()).unwrap();
            while stream.write_all(&[b'a'; 4096]).is_ok() {}
        });
        assert_eq!(status(finish(begin(at, true, PATIENT))), expected, "{head}");
    }
}

#[test]
fn server_that_hangs_is_to_blame_unless_the_monitor_stalled() {
    // The kernel accepts for it.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let timeout = Duration::from_millis(20);
    let after_stall = |stalled| {
        let mut dialer = begin(listener.local_addr().unwrap(), true, timeout);
        assert!(dialer.advance(|(), finding| panic!("{finding:?}")).unwrap());
        let entry = dialer.queues[0].entries.front()?;
        dialer.looked = entry.began + 20_000_000;
        dialer.stalled = entry.stalled + stalled;
        dialer.pop_ended().map(|((), finding)| finding.result)
    };
    assert_eq!(after_stall(0), Some(ConnectionResult::Failed(Failure::Timeout)));
    assert_eq!(after_stall(6_000_000), Some(ConnectionResult::Unsent));
}

#[test]
fn handshake_that_is_read_late_counts_with_the_time_of_the_kernel() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut dialer = begin(listener.local_addr().unwrap(), false, PATIENT);
    let began = &mut dialer.queues[0].entries[0].began;
    *began = began.saturating_sub(2 * PATIENT.as_nanos() as u64);
    assert_eq!(status(finish(dialer)), Ok(None));
}

#[test]
fn socket_that_is_used_again_has_a_result_of_its_own() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let open = listener.local_addr().unwrap();
    let waker = Waker::new().unwrap();
    let closed = SocketAddr::from(([127, 0, 0, 2], open.port()));
    let mut dialer = begin(open, false, PATIENT);
    for (expected, spares, next) in [
        (Ok(None), 1, open),
        (Ok(None), 1, closed),
        (Err(Failure::Refused), 0, open),
        (Ok(None), 1, open),
    ] {
        let mut results = Vec::new();
        while dialer.open > 0 {
            dialer.wait(&waker, dialer.next_end().unwrap()).unwrap();
            dialer.advance(|(), finding| results.push(status(finding.result))).unwrap();
        }
        assert_eq!((results, dialer.spares.len()), (vec![expected], spares));
        let request = ConnectionRequest {
            to: next,
            name: None,
            query: None,
            egress: &Egress::default(),
            traffic_class: 0,
            timeout: PATIENT,
        };
        dialer.begin((), &request).unwrap();
    }
}
