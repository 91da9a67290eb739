//! Listens for the other monitors, and connects to them.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use anyhow::Context;
use heartprobe_os::threads;
use socket2::SockRef;
use tokio::{net::TcpStream, time::timeout};

use super::{Member, Membership, SILENCE, sealed::SealedStream};

/// Listens for streams of other monitors.
///
/// # Errors
/// When the port is taken.
pub fn listen(membership: &Membership) -> anyhow::Result<TcpListener> {
    let port = membership.members[membership.own].port;
    let listener = match membership.listen {
        Some(address) => TcpListener::bind(address),
        // The first takes IPv4 along; the second is for a kernel without IPv6.
        None => TcpListener::bind(
            &[
                SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)),
                (Ipv4Addr::UNSPECIFIED, port).into(),
            ][..],
        ),
    };
    let listener = listener.with_context(|| {
        let at = membership.listen.map_or(format!("port {port}"), |at| at.to_string());
        format!("cannot listen on TCP {at} for the other monitors; choose another address with cluster.listen")
    })?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Opens a stream to a monitor: where the gossip `found` it, or else where it is according to the configuration.
///
/// # Errors
/// When it cannot be reached.
pub async fn connect(
    membership: &Membership,
    to: usize,
    found: Option<SocketAddr>,
) -> anyhow::Result<SealedStream> {
    let member = &membership.members[to];
    if let Some(found) = found {
        let address = SocketAddr::new(found.ip(), member.port);
        if let Ok(stream) = open(membership, member, address).await {
            return Ok(stream);
        }
    }
    // It may take longer than an answer: a name server that is down costs 5 s.
    let mut result = Err(anyhow::anyhow!("its name has no address"));
    for address in threads::look_up(&member.host, member.port).await? {
        result = open(membership, member, address).await;
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Opens a stream to a monitor at an address, and says who this one is.
async fn open(
    membership: &Membership,
    to: &Member,
    address: SocketAddr,
) -> anyhow::Result<SealedStream> {
    let open = async {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        // After a cut, the kernel would wait ever longer before it tries again.
        SockRef::from(&stream).set_tcp_user_timeout(Some(SILENCE))?;
        let [key, _] = *membership.keys.borrow();
        let (mut stream, name) = SealedStream::open(stream, &key).await?;
        anyhow::ensure!(
            name == to.name.as_bytes(),
            "monitor {:?} answers at {address}",
            String::from_utf8_lossy(&name)
        );
        let own = &membership.members[membership.own];
        stream.send(own.name.as_bytes()).await?;
        Ok(stream)
    };
    timeout(SILENCE, open).await.context("no answer")?
}
