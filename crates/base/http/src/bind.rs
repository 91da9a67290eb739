//! Opens the port of a server.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
};

use tokio::net::TcpListener;

/// How many connections can wait. The kernel drops further ones, and their clients try again after seconds.
const QUEUE: i32 = 4096;

/// Why the server cannot listen.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The port is in use.
    #[error(
        "cannot listen on {0}: address already in use; is another heartprobe running? choose another with \
         --web.listen-address"
    )]
    InUse(String),
    /// The address does not belong to this machine.
    #[error(
        "cannot listen on {0}: no interface of this machine has that address; choose another with --web.listen-address"
    )]
    NotOurs(String),
    /// This user may not use the port.
    #[error(
        "cannot listen on {0}: permission denied; ports below 1024 require CAP_NET_BIND_SERVICE, choose another with \
         --web.listen-address"
    )]
    Denied(String),
    /// The address is invalid, or the kernel refuses for another reason.
    #[error(
        "cannot listen on {0}: {1}; --web.listen-address takes HOST:PORT, [IPV6]:PORT or :PORT"
    )]
    Other(String, io::Error),
}

/// Listens on `HOST:PORT`, or on every address with `:PORT`.
pub async fn bind(address: &str) -> Result<TcpListener, BindError> {
    let everywhere = address.strip_prefix(':').and_then(|port| port.parse().ok());
    let bound = match everywhere {
        Some(port) => {
            // The first one also accepts IPv4; the second is for kernels without IPv6.
            let any: [SocketAddr; 2] =
                [(Ipv6Addr::UNSPECIFIED, port).into(), (Ipv4Addr::UNSPECIFIED, port).into()];
            TcpListener::bind(&any[..]).await
        }
        None => TcpListener::bind(address).await,
    };
    let queued = bound.and_then(|listener| {
        // Tokio's default of 128 is too low for a burst of connections.
        rustix::net::listen(&listener, QUEUE)?;
        Ok(listener)
    });
    queued.map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => BindError::InUse(address.to_owned()),
        io::ErrorKind::AddrNotAvailable => BindError::NotOurs(address.to_owned()),
        _ if error.raw_os_error() == Some(libc::EACCES) => BindError::Denied(address.to_owned()),
        _ => BindError::Other(address.to_owned(), error),
    })
}
