use std::net::UdpSocket;

use heartprobe_metrics::InterfaceEngine;
use probe_common::index::ClassIndex;

use super::*;

#[test]
fn stamp_ping_waits_for_no_batch_with_ebpf() {
    let metrics = Arc::new(MonitorMetrics::new());
    metrics.set_engines(vec![InterfaceEngine {
        receive: Receive::XdpGeneric,
        ..InterfaceEngine::loopback()
    }]);
    let mut engine = SocketEngine::open(None, 1, Arc::default(), metrics).unwrap();
    let classes = [ProbeKind::Heartprobe, ProbeKind::Stamp]
        .map(|probe| ProbePolicy { probe, ..ProbePolicy::default() });
    let host = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = host.local_addr().unwrap();
    let table = Table::in_memory(7).unwrap();
    for (row, class) in table.rows().iter().zip([0, 0, 0, 1, 1, 0, 0]) {
        row.assign(Some((address.ip().into(), address.port())), ClassIndex(class));
    }
    let mut targets = (0..7).map(TargetIndex).collect();
    let mut departures = Vec::new();
    engine.send(table.rows(), &classes, &mut targets, &mut departures);
    let batches = departures.chunk_by(|one, next| one.at == next.at);
    assert_eq!(batches.map(<[_]>::len).collect::<Vec<_>>(), [3, 1, 1, 2]);
}
