//! A monitor of a later release sends messages that this one does not know.

use std::net::TcpListener;

use tokio::{sync::mpsc, time::timeout};

use super::*;
use crate::{Cluster, PeerMessage, broadcast::Announcement, connect::connect};

#[tokio::test]
async fn votes_count_after_unknown_messages() {
    let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    // The port of the other monitors stays taken, so that no other test gets their connections.
    let others = bind();
    let free = bind().local_addr().unwrap();
    let mut own = membership(0, 0);
    for member in &mut own.members {
        member.port = others.local_addr().unwrap().port();
    }
    own.members[0].port = free.port();
    own.listen = Some(free);
    let later = Membership { own: 1, ..own.clone() };
    let names = ["mon-0", "mon-1", "mon-2"].map(Arc::from);
    let metrics = ClusterMetrics::new(&Arc::default(), &names, 0);
    let (heard, mut ballots) = mpsc::unbounded_channel();
    let hear = move |message| {
        if let PeerMessage::Ballot { from, .. } = message {
            let _ = heard.send(from);
        }
    };
    let cluster = Cluster::join(own, metrics, Arc::default(), Vec::new(), hear).unwrap();
    cluster.announce(Announcement::default());

    let mut stream = connect(&later, 0, None).await.unwrap();
    let ballot = Ballot::default().encode();
    for message in [&b"\xf0"[..], b"\xfc{}", b"\xfe{\"new\": 1}", b"\xff\x09", &ballot] {
        stream.send(message).await.unwrap();
    }
    assert_eq!(timeout(Duration::from_secs(20), ballots.recv()).await, Ok(Some(1)));
}
