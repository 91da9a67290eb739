//! Checks that a connection is accepted.

use std::{
    fmt, io,
    net::{IpAddr, SocketAddr},
};

use heartprobe_os::threads;
use heartprobe_verdicts::check_failure::CheckFailureKind as Kind;
use rustix::io::Errno;
use tokio::net::TcpStream;

use super::{Deadline, Failure, Fault, failure::is_shortage};

/// This host forbids the connection, or has no port, address or address family for it. A missing
/// route is not among these, because the service may be the tunnel that provides the route.
const LOCAL_ERRORS: [Errno; 4] =
    [Errno::ACCESS, Errno::PERM, Errno::ADDRNOTAVAIL, Errno::AFNOSUPPORT];

/// A TCP address.
#[derive(Debug)]
pub struct TcpCheck {
    /// Address or name.
    pub host: String,
    /// Its TCP port.
    pub port: u16,
}

impl TcpCheck {
    /// Connects, and closes the connection.
    pub(super) async fn run(&self, deadline: Deadline) -> Result<(), Failure> {
        let addresses = self.resolve(deadline).await?;
        deadline.for_service(self.connect(&addresses)).await
    }

    /// Returns the addresses. A name that does not resolve says nothing about the service.
    pub(super) async fn resolve(&self, deadline: Deadline) -> Result<Vec<SocketAddr>, Failure> {
        let Self { host, port } = self;
        if let Ok(ip) = host.parse::<IpAddr>() {
            return Ok(vec![(ip, *port).into()]);
        }
        let unknown = |error| {
            Failure::of_error(Kind::NameUnresolved, &format!("cannot resolve {host}"), &error)
        };
        let lookup = async { threads::look_up(host, *port).await.map_err(unknown) };
        deadline.for_checker("the name server", lookup).await
    }

    /// Tries each address. A fault at one of them outweighs local errors at the others, as for
    /// `localhost` on a host without IPv6.
    pub(super) async fn connect(&self, addresses: &[SocketAddr]) -> Result<(), Failure> {
        let mut failure =
            Failure::unclear(Kind::NameUnresolved, format!("{} has no address", self.host));
        for address in addresses {
            let Err(error) = TcpStream::connect(address).await else {
                return Ok(());
            };
            if matches!(failure, Failure::Unclear(_)) {
                failure = self.failure(&error);
            }
        }
        Err(failure)
    }

    fn failure(&self, error: &io::Error) -> Failure {
        match Errno::from_io_error(error) {
            Some(errno) if !is_shortage(error) && !LOCAL_ERRORS.contains(&errno) => {
                let server = self.to_string();
                Fault::Connect { server, errno }.into()
            }
            _ => Failure::of_error(Kind::CannotCheck, &format!("cannot connect to {self}"), error),
        }
    }
}

impl fmt::Display for TcpCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}
