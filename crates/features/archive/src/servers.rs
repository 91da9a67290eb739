//! The servers that `archive.url` names, and the failover between them.
//!
//! The client library tries several hosts too, but its timeout ends with the TCP handshake, so a
//! server that accepts connections and hangs would block all others.

use std::{net::IpAddr, time::Duration};

use heartprobe_os::clock;
use tokio::{net::lookup_host, time::timeout};
use tokio_postgres::{
    Client, Connection, Socket,
    config::{ChannelBinding, Config, Host, LoadBalanceHosts, SslMode},
};

use crate::{
    error::{ArchiveError, UrlError},
    tls::{Encrypted, Tls},
};

const DEFAULT_PORT: u16 = 5432;

/// How long a server has until the next one gets its turn, unless the URL has `connect_timeout`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Servers {
    /// What all servers have in common. It has no host, address or port.
    pub options: Config,
    list: Vec<Server>,
}

#[derive(Clone, Debug, PartialEq)]
struct Server {
    host: Host,
    /// From `hostaddr`.
    address: Option<IpAddr>,
    port: u16,
}

fn parse(url: &str) -> Result<Config, UrlError> {
    url.parse().map_err(|error| {
        let cause = std::error::Error::source(&error);
        UrlError::Syntax(cause.map_or_else(String::new, |cause| format!(" ({cause})")))
    })
}

/// Parses a URL without its hosts, and with only the wanted parameters.
fn parse_part(url: &str, is_wanted: impl Fn(&str) -> bool) -> Result<Config, UrlError> {
    let (_, rest) = url.split_once("://").unwrap_or_default();
    let (user, rest) = rest.split_at(rest.find('@').map_or(0, |at| at + 1));
    let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (_, database) = location.split_once('/').unwrap_or_default();
    let mut pairs: Vec<_> = query.split('&').collect();
    pairs.retain(|pair| pair.split_once('=').is_some_and(|(key, _)| is_wanted(key)));
    parse(&format!("postgres://{user}/{database}?{}", pairs.join("&")))
}

fn list_servers(url: &str) -> Result<Vec<Server>, UrlError> {
    let whole = parse(url)?;
    let query = parse_part(url, |key| key == "port")?;
    let hosts = whole.get_hosts();
    let addresses = whole.get_hostaddrs();
    if hosts.is_empty() || whole.get_user().is_none() {
        return Err(UrlError::Incomplete);
    }
    // The library appends `?port=` to the ports of the hosts, which it replaces in libpq.
    let ports = match whole.get_ports() {
        ports if ports.len() > hosts.len() => query.get_ports(),
        ports => ports,
    };
    if ports.len() > 1 && ports.len() != hosts.len() {
        return Err(UrlError::Count("ports"));
    }
    if !addresses.is_empty() && addresses.len() != hosts.len() {
        return Err(UrlError::Count("addresses in hostaddr"));
    }
    let server = |(place, host): (usize, &Host)| Server {
        host: host.clone(),
        address: addresses.get(place).copied(),
        port: *ports.get(place).or(ports.first()).unwrap_or(&DEFAULT_PORT),
    };
    Ok(hosts.iter().enumerate().map(server).collect())
}

impl Server {
    fn is_local(&self) -> bool {
        let is_loopback = |name: &str| name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        self.address.is_none()
            && match &self.host {
                Host::Tcp(name) => name == "localhost" || is_loopback(name),
                Host::Unix(_) => true,
            }
    }

    /// Returns the `options` for each address of this server.
    async fn resolve(&self, mut options: Config) -> Result<Vec<Config>, ArchiveError> {
        options.port(self.port);
        match &self.host {
            Host::Tcp(name) => options.host(name),
            Host::Unix(path) => options.host_path(path),
        };
        let at = |address| options.clone().hostaddr(address).clone();
        match (&self.host, self.address) {
            (_, Some(address)) => Ok(vec![at(address)]),
            (Host::Unix(_), None) => Ok(vec![options]),
            (Host::Tcp(name), None) => match lookup_host((name.as_str(), self.port)).await {
                Ok(found) => Ok(found.map(|socket| at(socket.ip())).collect()),
                Err(error) => Err(ArchiveError::Lookup(name.clone(), error)),
            },
        }
    }
}

impl Servers {
    pub fn parse(url: &str, has_tls_config: bool) -> Result<Self, UrlError> {
        if !url.starts_with("postgres://") && !url.starts_with("postgresql://") {
            return Err(UrlError::Syntax(String::new()));
        }
        let has_mode = |mode| url.contains(&format!("sslmode={mode}"));
        if ["prefer", "allow", "verify-ca"].into_iter().any(has_mode) {
            return Err(UrlError::SslMode);
        }
        // The certificate is verified in both modes, and the library knows only one of the names.
        let url = url.replace("sslmode=verify-full", "sslmode=require");
        let mut options = parse_part(&url, |key| !matches!(key, "host" | "hostaddr" | "port"))?;
        if parse(&url)?.get_password().is_some() {
            return Err(UrlError::Password);
        }
        let list = list_servers(&url)?;
        // Channel binding fails behind a proxy that ends TLS, so the URL has to ask for it.
        if !url.contains("channel_binding=") {
            options.channel_binding(ChannelBinding::Disable);
        }
        let needs_tls = match options.get_channel_binding() {
            ChannelBinding::Require => Some("channel_binding=require"),
            _ => has_tls_config.then_some("tls_config"),
        };
        let mode = match (options.get_ssl_mode(), needs_tls) {
            (SslMode::Disable, Some(setting)) => return Err(UrlError::NeedsTls(setting)),
            (SslMode::Prefer, None) if list.iter().all(Server::is_local) => SslMode::Disable,
            // The library's default would fall back to plain text.
            (SslMode::Prefer, _) => SslMode::Require,
            (mode, _) => mode,
        };
        options.ssl_mode(mode);
        if options.get_application_name().is_none() {
            options.application_name("heartprobe");
        }
        if options.get_connect_timeout().is_none() {
            options.connect_timeout(CONNECT_TIMEOUT);
        }
        Ok(Self { options, list })
    }

    /// Connects to the first server that works. The caller limits the time of the last one.
    pub async fn connect(
        self,
        tls: Tls,
    ) -> Result<(Client, Connection<Socket, Encrypted>), ArchiveError> {
        let turn = *self.options.get_connect_timeout().unwrap_or(&CONNECT_TIMEOUT);
        let limit = |is_last| if is_last { Duration::MAX } else { turn };
        let mut list = self.list;
        let count = list.len();
        if self.options.get_load_balance_hosts() == LoadBalanceHosts::Random {
            list.rotate_left(clock::unix_millis() as usize % count);
        }
        // A refusal says more than a timeout, so a timeout does not replace it.
        let mut failure = ArchiveError::Timeout(turn);
        for (number, server) in (1..).zip(&list) {
            let resolved = timeout(limit(number == count), server.resolve(self.options.clone()));
            let Ok(resolved) = resolved.await else {
                continue;
            };
            let addresses = resolved.map_err(|error| failure = error).unwrap_or_default();
            for (place, address) in (1..).zip(&addresses) {
                let is_last = number == count && place == addresses.len();
                match timeout(limit(is_last), address.connect(tls.clone())).await {
                    Ok(Ok(connected)) => return Ok(connected),
                    Ok(Err(error)) => failure = error.into(),
                    Err(_) => {}
                }
            }
        }
        Err(failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contradiction_is_refused() {
        for (url, said) in [
            ("db?port=1,2", "number of ports"),
            ("a,b?hostaddr=::1", "number of addresses"),
            ("db?sslmode=disable&channel_binding=require", "contradicts channel_binding"),
        ] {
            let error = Servers::parse(&format!("postgres://hp@{url}"), false).unwrap_err();
            let error = error.to_string();
            assert!(error.contains(said), "{error}");
        }
    }

    #[test]
    fn each_host_gets_its_port() {
        for (url, expected) in [
            ("hp@a/db", &[5432][..]),
            ("hp@a/db?port=6000", &[6000]),
            ("hp@a:1,b/db", &[1, 5432]),
            ("hp@a,[::1]/db?port=6000", &[6000, 6000]),
            ("hp@a,b/db?port=1,2&connect_timeout=5", &[1, 2]),
            ("hp@a:1/db?host=b&port=2", &[1, 2]),
            ("?host=/run/postgresql&user=hp&dbname=db", &[5432]),
        ] {
            let Servers { options, list } =
                Servers::parse(&format!("postgres://{url}"), false).unwrap();
            let ports: Vec<_> = list.iter().map(|server| server.port).collect();
            assert_eq!(ports, expected, "{url}");
            assert_eq!((options.get_user(), options.get_dbname()), (Some("hp"), Some("db")));
            assert!(options.get_hosts().is_empty() && options.get_ports().is_empty());
        }
    }
}
