//! AF_XDP sockets on a veth pair, which need the same privilege as the programs.

use std::fs;

use heartprobe_net::xdp_socket::{FlushError, TX_RING, XdpSocket};

use super::{
    network::{in_namespace, ip, is_up, wait_for},
    *,
};

/// Runs a test with a socket on one end of a veth pair.
fn with_socket(test: fn(XdpSocket)) {
    in_namespace(move || {
        ip("link add probe0 type veth peer name probe1");
        for end in ["probe0", "probe1"] {
            ip(&format!("link set {end} addrgenmode none up"));
        }
        wait_for("probe0", || is_up("probe0"));
        test(XdpSocket::open(index_of("probe0").unwrap(), 0).unwrap());
    });
}

fn send(socket: &mut XdpSocket, frames: u32) -> Result<(), FlushError> {
    for _ in 0..frames {
        socket.queue(|to| {
            let frame = test_frame([2, 0, 0, 0, 0, 1]);
            to[..frame.len()].copy_from_slice(&frame);
            frame.len()
        });
    }
    socket.flush()
}

/// Returns how many frames have reached the other end.
fn arrived() -> u32 {
    let devices = fs::read_to_string("/proc/thread-self/net/dev").unwrap();
    let (_, counters) = devices.split_once("probe1:").unwrap();
    counters.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
#[ignore = "needs root"]
fn all_frames_arrive_as_the_rings_wrap() {
    with_socket(|mut socket| {
        for _ in 0..100 {
            send(&mut socket, TX_RING).unwrap();
        }
        assert_eq!(arrived(), 100 * TX_RING);
        let taken = XdpSocket::open(index_of("probe0").unwrap(), 0).unwrap_err();
        assert_eq!(taken.kind(), io::ErrorKind::ResourceBusy);
    });
}

#[test]
#[ignore = "needs root"]
fn dropped_frames_are_reported() {
    with_socket(|mut socket| {
        ip("link set probe1 down");
        assert!(matches!(send(&mut socket, 5), Err(FlushError::Dropped)));
        assert!(!socket.is_pending());
        ip("link set probe1 up");
        wait_for("probe0", || is_up("probe0"));
        send(&mut socket, 3).unwrap();
        assert_eq!(arrived(), 3);
    });
}

#[test]
#[ignore = "needs root"]
fn withdrawn_frames_never_leave() {
    with_socket(|mut socket| {
        ip("link set probe0 down");
        assert!(matches!(send(&mut socket, 16), Err(FlushError::Refused(_))));
        socket.withdraw();
        ip("link set probe0 up");
        wait_for("probe0", || is_up("probe0"));
        socket.flush().unwrap();
        send(&mut socket, 3).unwrap();
        assert_eq!(arrived(), 3);
    });
}
