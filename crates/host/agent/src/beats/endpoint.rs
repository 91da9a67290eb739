//! A monitor as the destination of beats, and the address of its name.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use heartprobe_os::threads;
use heartprobe_values::{address, address::AddressKind};
use probe_common::wire::BEAT_PORT;
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

/// How often a name is looked up.
const LOOKUP_INTERVAL: Duration = Duration::from_mins(5);

/// How often a name is looked up while it does not resolve. Also how long one of its addresses is tried before the next.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The shortest time between two lookups.
const LOOKUP_PAUSE: Duration = Duration::from_secs(1);

/// The longest time for a lookup.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The name or address of a monitor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointName {
    /// As written.
    pub text: Arc<str>,
    host: EndpointHost,
    port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum EndpointHost {
    Ip(IpAddr),
    Name(Box<str>),
}

/// A monitor whose name is looked up regularly for as long as `self` lives.
#[derive(Debug)]
pub struct MonitorEndpoint {
    /// As written.
    pub name: Arc<str>,
    /// `None` until the first lookup has ended.
    found: watch::Receiver<Option<Result<SocketAddr, String>>>,
    /// Each value asks for a lookup, and says whether the address has failed.
    requests: watch::Sender<bool>,
    task: Option<JoinHandle<()>>,
}

impl EndpointName {
    /// Parses an address or a name, with a port if it is not 4863.
    pub fn parse(text: &str) -> Result<Self, String> {
        let written = address::parse(text)?;
        let host = match written.kind {
            AddressKind::Ip(ip, _) => EndpointHost::Ip(ip),
            AddressKind::Name(name) => EndpointHost::Name(name.into()),
            AddressKind::Network(_) => {
                return Err(format!("{text} is a network; list the monitors one by one"));
            }
        };
        Ok(Self { text: text.into(), host, port: written.port.unwrap_or(BEAT_PORT) })
    }

    /// Returns whether both are the same address or name, and port.
    pub fn is_same(&self, other: &Self) -> bool {
        (&self.host, self.port) == (&other.host, other.port)
    }

    /// Looks up the address. If there are several, the `last` one is kept unless it has `failed`.
    async fn look_up(&self, last: Option<SocketAddr>, failed: bool) -> Result<SocketAddr, String> {
        let name = match &self.host {
            EndpointHost::Ip(ip) => return Ok((*ip, self.port).into()),
            EndpointHost::Name(name) => name,
        };
        let looking = threads::look_up(name, self.port);
        let found = timeout(LOOKUP_TIMEOUT, looking).await;
        let found = found.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        let mut found = found.map_err(|error| format!("cannot resolve {name}: {error}"))?;
        found.retain(|address| address::usable(address.ip()).is_ok());
        let wanted = found.iter().find(|address| (Some(**address) == last) != failed);
        wanted.or(found.first()).copied().ok_or_else(|| format!("{name} has no usable address"))
    }
}

impl MonitorEndpoint {
    /// Starts to look up the name.
    pub fn follow(name: EndpointName) -> Self {
        let (addresses, found) = watch::channel(match name.host {
            EndpointHost::Ip(ip) => Some(Ok((ip, name.port).into())),
            EndpointHost::Name(_) => None,
        });
        let (requests, requested) = watch::channel(false);
        let text = name.text.clone();
        let task = matches!(name.host, EndpointHost::Name(_))
            .then(|| tokio::spawn(follow_name(name, addresses, requested)));
        Self { name: text, found, requests, task }
    }

    /// Returns the address, if it is known.
    pub fn address(&self) -> Option<SocketAddr> {
        self.found.borrow().as_ref()?.as_ref().ok().copied()
    }

    /// Waits for the first lookup, and returns the address, or why there is none.
    pub async fn first_lookup(&mut self) -> Result<SocketAddr, String> {
        match self.found.wait_for(Option::is_some).await.as_deref() {
            Ok(Some(found)) => found.clone(),
            _ => Err(format!("{} was not resolved", self.name)),
        }
    }

    /// Requests a lookup because an ack is missing. That may be packet loss, so the address is kept if the name still has it.
    pub fn may_have_moved(&self) {
        self.requests.send_replace(false);
    }

    /// Requests a lookup and a switch to another address of the name, because the current one keeps failing.
    pub fn fails(&self) {
        self.requests.send_replace(true);
    }

    /// Returns whether a message from this address is from this monitor.
    pub fn is_at(&self, from: SocketAddr) -> bool {
        let known = self.address();
        known.is_some_and(|at| (at.ip(), at.port()) == (from.ip(), from.port()))
    }
}

impl Drop for MonitorEndpoint {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

/// Looks up a name periodically. The last address is kept if a lookup fails, so a failed name server does not stop the beats.
async fn follow_name(
    name: EndpointName,
    addresses: watch::Sender<Option<Result<SocketAddr, String>>>,
    mut requests: watch::Receiver<bool>,
) {
    let mut known = None;
    let mut failed = false;
    let mut unknown = false;
    let mut next_switch = Instant::now();
    loop {
        let found = name.look_up(known, failed && Instant::now() >= next_switch).await;
        match &found {
            Ok(address) => {
                if known.is_some_and(|known| known != *address) {
                    tracing::info!(monitor = %name.text, %address, "{}: sending beats to {address} from now on", name.text);
                    next_switch = Instant::now() + RETRY_INTERVAL;
                }
                known = Some(*address);
                unknown = false;
            }
            Err(error) if !unknown => {
                tracing::warn!("{error}");
                unknown = true;
            }
            Err(_) => {}
        }
        if found.is_ok() || known.is_none() {
            addresses.send_replace(Some(found));
        }
        let pause = if unknown { RETRY_INTERVAL } else { LOOKUP_INTERVAL };
        sleep(LOOKUP_PAUSE).await;
        let request = timeout(pause, requests.changed()).await;
        failed = request.is_ok() && *requests.borrow_and_update();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> EndpointName {
        EndpointName::parse(text).unwrap()
    }

    #[test]
    fn default_port_is_that_of_beats() {
        assert_eq!(name("192.0.2.1").port, 4863);
        assert_eq!(name("[2001:db8::1]:5000").port, 5000);
        assert_eq!(
            name("mon-1.example.org:5000").host,
            EndpointHost::Name("mon-1.example.org".into())
        );
        assert!(EndpointName::parse("192.0.2.0/24").unwrap_err().contains("network"));
        assert!(EndpointName::parse("mon:port").is_err());
    }

    #[tokio::test]
    async fn names_have_an_address_after_the_first_lookup() {
        let mut ip = MonitorEndpoint::follow(name("127.0.0.1:9"));
        assert_eq!(ip.address(), Some("127.0.0.1:9".parse().unwrap()));
        assert_eq!(ip.first_lookup().await, Ok("127.0.0.1:9".parse().unwrap()));
        assert!(ip.is_at("127.0.0.1:9".parse().unwrap()));
        assert!(!ip.is_at("127.0.0.1:8".parse().unwrap()));

        let mut local = MonitorEndpoint::follow(name("localhost:9"));
        assert_eq!(local.address(), None);
        let found = local.first_lookup().await.unwrap();
        assert!(found.ip().is_loopback() && found.port() == 9);
        assert_eq!(local.address(), Some(found));
    }

    #[tokio::test]
    async fn last_address_is_kept_until_it_fails() {
        let name = name("localhost:9");
        let first = name.look_up(None, false).await.unwrap();
        assert_eq!(name.look_up(Some(first), false).await, Ok(first));
        // If there is no other, the failed one is tried again.
        let other = name.look_up(Some(first), true).await.unwrap();
        assert!(other.ip().is_loopback());
    }
}
