//! Checks that a connection is accepted.

use std::fmt;

use tokio::net::TcpStream;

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
    pub async fn run(&self) -> Result<(), String> {
        let connected = TcpStream::connect((self.host.as_str(), self.port)).await;
        let failed = |error| format!("cannot connect to {self}: {error}");
        connected.map(drop).map_err(failed)
    }
}

impl fmt::Display for TcpCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') {
            write!(f, "[{host}]:{port}")
        } else {
            write!(f, "{host}:{port}")
        }
    }
}
