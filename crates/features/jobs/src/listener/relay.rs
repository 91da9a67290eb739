//! Passes the heartbeat of a service to every monitor by UDP, as `heartprobe beat --ack` would. So it is judged by the same rules.

use std::{
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use heartprobe_agent::{beats::socket::BeatSocket, status};
use heartprobe_os::clock;
use heartprobe_verdicts::beat_sequence::BeatAnswer;
use probe_common::{beat::BeatFate, siphash::Key, wire::Message};
use tokio::time::{Instant, timeout_at};

use super::BeatListener;

const ATTEMPTS: u32 = 4;
const ACK_TIMEOUT: Duration = Duration::from_millis(400);

/// Returns what became of the heartbeat; `None` if no monitor that judges the service has answered.
pub(super) async fn send(
    listener: &BeatListener,
    keys: [Key; 2],
    [host, service]: [u64; 2],
    epoch: u32,
    works: bool,
) -> Option<BeatFate> {
    let Some(port) = listener.live.ports.get()?.beats else {
        return Some(BeatFate::Stranger);
    };
    let members = listener.members.as_ref().map_or_default(|members| members.borrow().clone());
    let others = members
        .iter()
        .filter(|member| member.is_live)
        .filter_map(|member| Some(member.address?.ip().to_canonical()));
    let mut waiting: Vec<_> = others
        .chain([Ipv4Addr::LOCALHOST.into()])
        .map(|ip| SocketAddr::new(ip, port.get()))
        .collect();
    let beat = Message {
        boot: status::boot(),
        ..Message::beat(host, service, 1, epoch, clock::monotonic().0).with_details()
    };
    let beat = if works { beat } else { beat.with_failure() };
    let socket = BeatSocket::open(keys).await;
    let mut fate = None;
    for _ in 0..ATTEMPTS {
        waiting.retain(|&monitor| socket.send(&beat, monitor).is_ok());
        let deadline = Instant::now() + ACK_TIMEOUT;
        while !waiting.is_empty()
            && let Ok((answer, from)) = timeout_at(deadline, socket.receive()).await
        {
            if answer.epoch != epoch {
                continue;
            }
            waiting.retain(|monitor| monitor.ip() != from.ip());
            match BeatAnswer::of(&answer) {
                Some(BeatAnswer::Acked(ack)) if !ack.elsewhere => fate = Some(BeatFate::Ok),
                Some(BeatAnswer::Refused(why)) => fate = fate.or(Some(why)),
                _ => {}
            }
        }
    }
    fate
}
