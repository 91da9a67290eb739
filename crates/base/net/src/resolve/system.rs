//! The system's resolver: what `/etc/resolv.conf` and `/etc/hosts` say, and a lookup by them.
//!
//! Name servers are asked in the order of `/etc/resolv.conf`, unless it has `options rotate`. The
//! next server is asked only after an error or a timeout.

use std::{
    fmt::Display,
    fs,
    net::{IpAddr, SocketAddr},
    os::unix::fs::MetadataExt,
    time::{Duration, Instant},
};

use heartprobe_os::threads;
use heartprobe_values::address;
use hickory_resolver::{
    Resolver, TokioResolver,
    config::{NameServerConfig, ResolveHosts, ResolverConfig},
    net::{NetError, runtime::TokioRuntimeProvider},
    proto::{op::ResponseCode, rr::Name},
};
use tokio::time::timeout;

use super::{
    LookupResult, ResolvedName, Unresolved,
    hosts::HostsFile,
    servers::{NameServers, TIMEOUT},
};

const RESOLV_CONF: &str = "/etc/resolv.conf";
const HOSTS: &str = "/etc/hosts";

/// The timeout of a whole lookup. A short name takes a query in each search domain.
pub(super) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(8);

/// How long an answer is valid that comes without a TTL.
const NO_TTL: Duration = Duration::from_mins(1);

/// The system's files as they were read last.
pub struct System {
    hosts: HostsFile,
    pub(super) dns: Result<NameServers, String>,
    /// The search domains, and `ndots`.
    pub(super) search: (Vec<Name>, usize),
    /// The name servers, for error messages.
    servers: String,
    versions: [Option<Version>; 2],
}

/// Inode, size and time of change of a file.
type Version = (u64, u64, i64, i64);

impl System {
    /// Reads the system's files. A missing or broken one is not an error, but is ignored.
    pub fn read() -> Self {
        let versions = versions();
        let text = |path| fs::read(path).unwrap_or_default();
        let (conf, _) = resolv_conf::Config::parse_with_errors(&text(RESOLV_CONF));
        Self {
            hosts: HostsFile::parse(&String::from_utf8_lossy(&text(HOSTS))),
            dns: resolver(&conf).map_err(|error| error.to_string()),
            search: (search(&conf), conf.ndots as usize),
            servers: servers(&conf),
            versions,
        }
    }

    /// Returns whether the files are still the ones that were read.
    pub fn is_current(&self) -> bool {
        self.versions == versions()
    }

    /// Returns the answer from `/etc/hosts`, if the name is there.
    pub fn in_hosts(&self, name: &str) -> Option<LookupResult> {
        let addresses = self.hosts.get(name)?;
        Some(usable(addresses.to_vec(), Duration::MAX, None))
    }

    /// Looks a name up. Takes 8 s at most.
    pub async fn look_up(&self, name: &str) -> LookupResult {
        if let Some(super::SimulatedDns(answer)) = heartprobe_os::simulation::device() {
            return answer(name);
        }
        let answer = timeout(LOOKUP_TIMEOUT, self.resolve(name)).await;
        answer.unwrap_or_else(|_| Err(self.silent()))
    }

    /// Returns the failure of a lookup that was not answered in time.
    pub fn silent(&self) -> Unresolved {
        self.no_answer(&NetError::Timeout)
    }

    async fn resolve(&self, name: &str) -> LookupResult {
        if let Some(answer) = self.in_hosts(name) {
            return answer;
        }
        let asked_at = Instant::now();
        let failure = match self.addresses(name).await {
            Ok(found) => return Ok(found),
            Err(failure) => failure,
        };
        // Other name services may know the name: the machine's own name, mDNS, LDAP.
        let doubt = match &failure {
            Unresolved::NoSuchName | Unresolved::NoAddress => None,
            Unresolved::NoAnswer(_) if is_mdns_name(name) => Some(failure.clone()),
            // The C library asks DNS too, so an outage of DNS would take a thread for each name.
            Unresolved::NoAnswer(why) if is_refusal(why) && asked_at.elapsed() < TIMEOUT => {
                Some(failure.clone())
            }
            _ => return Err(failure),
        };
        let found = threads::look_up(name, 0).await.map_err(|_| failure)?;
        // The C library does not report that one of its two queries has failed.
        let doubt = doubt.or_else(|| {
            let why = "the system's resolver returned no IPv4 address";
            (!found.iter().any(SocketAddr::is_ipv4)).then(|| Unresolved::NoAnswer(why.into()))
        });
        usable(found.iter().map(SocketAddr::ip).collect(), NO_TTL, doubt)
    }

    /// Returns the failure of a lookup that DNS could not answer.
    pub(super) fn no_answer(&self, why: &dyn Display) -> Unresolved {
        Unresolved::NoAnswer(format!("no answer from {}: {why}", self.servers))
    }
}

/// Returns whether the text of [`Unresolved::NoAnswer`] reports the answer REFUSED.
fn is_refusal(why: &str) -> bool {
    why.ends_with(ResponseCode::Refused.to_str())
}

/// Returns whether a name is in `.local`, for which systemd-resolved refuses DNS queries.
fn is_mdns_name(name: &str) -> bool {
    let parts = name.trim_end_matches('.').rsplit_once('.');
    parts.is_some_and(|(_, domain)| domain.eq_ignore_ascii_case("local"))
}

/// Drops the addresses that the configuration would reject as targets.
pub(super) fn usable(
    mut addresses: Vec<IpAddr>,
    ttl: Duration,
    doubt: Option<Unresolved>,
) -> LookupResult {
    let mut refused = None;
    addresses.retain(|&address| match address::usable(address) {
        Ok(_) => true,
        Err(reason) => {
            refused.get_or_insert(reason);
            false
        }
    });
    match refused {
        _ if !addresses.is_empty() => {
            Ok(ResolvedName { addresses, ttl, doubt, ipv6_failure: None })
        }
        Some(reason) => Err(Unresolved::Unusable(reason.into())),
        None => Err(Unresolved::NoAddress),
    }
}

fn resolver(conf: &resolv_conf::Config) -> Result<NameServers, NetError> {
    let server = if conf.use_vc { NameServerConfig::tcp } else { NameServerConfig::udp_and_tcp };
    let servers = conf.get_nameservers_or_local().iter().map(|ip| server(ip.into())).collect();
    resolver_of(servers, conf)
}

/// Returns a resolver that asks these servers.
pub(super) fn resolver_of(
    servers: Vec<NameServerConfig>,
    conf: &resolv_conf::Config,
) -> Result<NameServers, NetError> {
    let resolvers = servers.into_iter().map(|server| client_of(server, conf));
    Ok(NameServers::new(resolvers.collect::<Result<_, _>>()?, conf.rotate))
}

fn client_of(
    server: NameServerConfig,
    conf: &resolv_conf::Config,
) -> Result<TokioResolver, NetError> {
    let config = ResolverConfig::from_parts(None, search(conf), vec![server]);
    let mut builder = Resolver::builder_with_config(config, TokioRuntimeProvider::default());
    let options = builder.options_mut();
    options.ndots = conf.ndots as usize;
    options.edns0 = conf.edns0;
    options.timeout = TIMEOUT;
    // `NameServers` repeats queries.
    options.attempts = 0;
    options.use_hosts_file = ResolveHosts::Never;
    // Otherwise hickory briefly binds random ports, and could take the port of a reflector that is about to start.
    options.os_port_selection = true;
    // The caller caches the answers, and decides when to ask again.
    options.cache_size = 0;
    builder.build()
}

/// Returns the domains that a short name may be in; invalid ones are left out.
fn search(conf: &resolv_conf::Config) -> Vec<Name> {
    let mut domains: Vec<String> = conf.get_last_search_or_domain().cloned().collect();
    if domains.is_empty() {
        domains.extend(conf.get_system_domain());
    }
    domains.iter().filter_map(|domain| Name::from_ascii(domain).ok()).collect()
}

fn servers(conf: &resolv_conf::Config) -> String {
    if conf.nameservers.is_empty() {
        return format!("this host ({RESOLV_CONF} names no server)");
    }
    let servers: Vec<String> = conf.nameservers.iter().map(ToString::to_string).collect();
    servers.join(", ")
}

fn versions() -> [Option<Version>; 2] {
    [RESOLV_CONF, HOSTS].map(|path| {
        let file = fs::metadata(path).ok()?;
        Some((file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(text: &str) -> resolv_conf::Config {
        resolv_conf::Config::parse_with_errors(text.as_bytes()).0
    }

    #[test]
    fn broken_resolv_conf_is_used_as_far_as_possible() {
        let conf =
            conf("nameserver 192.0.2.53\nnameserver nonsense\nsearch bad..domain lan_1\nfoo\n");
        assert_eq!(servers(&conf), "192.0.2.53");
        assert_eq!(search(&conf), [Name::from_ascii("lan_1").unwrap()]);
        assert!(resolver(&conf).is_ok());
    }

    #[tokio::test]
    async fn local_server_is_used_without_resolv_conf() {
        let conf = conf("");
        assert!(servers(&conf).contains("names no server"));
        assert!(resolver(&conf).is_ok());
    }

    #[test]
    fn server_failure_is_no_refusal() {
        let errors = [ResponseCode::Refused, ResponseCode::ServFail]
            .map(|code| NetError::from(hickory_resolver::net::DnsError::ResponseCode(code)));
        assert_eq!(errors.map(|error| is_refusal(&error.to_string())), [true, false]);
    }

    #[test]
    fn unusable_addresses_are_no_answer() {
        let parse = |text: &str| text.parse::<IpAddr>().unwrap();
        let good = parse("192.0.2.1");
        let bad = parse("0.0.0.0");
        let ttl = Duration::from_secs(9);
        let found = usable(vec![bad, good], ttl, None).unwrap();
        assert_eq!(found.addresses, [good]);
        let refused = usable(vec![bad, parse("224.0.0.1")], ttl, None).unwrap_err();
        assert_eq!(refused.to_string(), "0.0.0.0 is not the address of a host");
        assert_eq!(usable(Vec::new(), ttl, None), Err(Unresolved::NoAddress));
    }

    #[tokio::test]
    async fn localhost_needs_no_server() {
        for name in ["localhost", "LOCALHOST."] {
            let found = System::read().look_up(name).await.unwrap();
            assert!(found.addresses.iter().all(IpAddr::is_loopback), "{found:?}");
        }
    }
}
