//! DNS records that name hosts.

use std::{net::IpAddr, time::Instant};

use hickory_resolver::{
    net::NetError,
    proto::rr::{Name, RData, Record},
};
use tokio::time::timeout;

use super::{
    LookupResult, RecordType, ResolvedName, System, Unresolved,
    servers::NameServers,
    system::{LOOKUP_TIMEOUT, usable},
};

/// A host that a record names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostRecord {
    /// Its address, or its name in lower case with the final dot.
    pub host: String,
    /// The port that an SRV record has.
    pub port: Option<u16>,
}

impl System {
    /// Returns the hosts that the records of a name have, in order. Takes 8 s at most.
    ///
    /// # Errors
    /// If DNS does not answer, or the name does not exist or is an alias that leads to nothing.
    pub async fn records(
        &self,
        name: &str,
        kind: RecordType,
    ) -> Result<Vec<HostRecord>, Unresolved> {
        let dns = self.dns.as_ref().map_err(|error| self.no_answer(error))?;
        let question = Name::from_ascii(name).map_err(|error| self.no_answer(&error))?;
        let find = async {
            let hosts = hosts(dns, question.clone(), kind).await?;
            let is_dangling = hosts.is_empty() && is_alias(dns, question).await?;
            Ok(if is_dangling { None } else { Some(hosts) })
        };
        let found = timeout(LOOKUP_TIMEOUT, find).await;
        match found.map_err(|_| self.silent())? {
            Ok(hosts) => hosts.ok_or(Unresolved::DanglingAlias),
            Err(error) if NetError::is_nx_domain(&error) => Err(Unresolved::NoSuchName),
            Err(error) => Err(self.no_answer(&error)),
        }
    }

    /// Returns the addresses of a host, with those of its A records before the others.
    pub(super) async fn addresses(&self, name: &str) -> LookupResult {
        let dns = self.dns.as_ref().map_err(|error| self.no_answer(error))?;
        // `from_ascii` skips IDNA's rules for host names, which forbid underscores.
        let name = Name::from_ascii(name).map_err(|error| self.no_answer(&error))?;
        let mut doubt = None;
        let mut missing = Unresolved::NoSuchName;
        for name in self.full_names(&name) {
            let mut all = Vec::new();
            let mut valid_until = None;
            let mut ipv6_failure = None;
            let v4 = addresses(dns, name.clone(), RecordType::A);
            let v6 = addresses(dns, name, RecordType::AAAA);
            let (v4, v6) = tokio::join!(v4, v6);
            for found in [v4, v6] {
                match found {
                    Ok((found, until)) => {
                        all.extend(found);
                        valid_until = valid_until.min(Some(until)).or(Some(until));
                    }
                    Err(error) if error.is_nx_domain() => {}
                    Err(error) if error.is_no_records_found() => missing = Unresolved::NoAddress,
                    Err(error) if all.is_empty() => doubt = Some(self.no_answer(&error)),
                    // Some servers never answer AAAA queries, so the A records stay certain.
                    Err(error) => ipv6_failure = Some(self.no_answer(&error)),
                }
            }
            if !all.is_empty() {
                let ttl = valid_until.map(|until| until.saturating_duration_since(Instant::now()));
                let found = usable(all, ttl.unwrap_or_default(), doubt)?;
                return Ok(ResolvedName { ipv6_failure, ..found });
            }
        }
        Err(doubt.unwrap_or(missing))
    }

    /// Returns the fully qualified names to try, in the order of resolv.conf(5).
    fn full_names(&self, name: &Name) -> Vec<Name> {
        if name.is_fqdn() {
            return vec![name.clone()];
        }
        let (domains, dots) = &self.search;
        let domains = domains.iter();
        let mut names: Vec<_> =
            domains.filter_map(|domain| name.clone().append_domain(domain).ok()).collect();
        let is_long = usize::from(name.num_labels()) > *dots;
        let mut itself = name.clone();
        itself.set_fqdn(true);
        names.insert(if is_long { 0 } else { names.len() }, itself);
        names
    }
}

/// Returns the addresses of a name, and until when they are valid; none if it has no records of this kind.
async fn addresses(
    dns: &NameServers,
    name: Name,
    kind: RecordType,
) -> Result<(Vec<IpAddr>, Instant), NetError> {
    let found = dns.lookup(name, kind).await?;
    let address = |record: &Record| match &record.data {
        RData::A(address) => Some(IpAddr::V4(address.0)),
        RData::AAAA(address) => Some(IpAddr::V6(address.0)),
        // An alias, whose records follow.
        _ => None,
    };
    let addresses = found.answers().iter().filter_map(address);
    Ok((addresses.collect(), found.valid_until()))
}

/// Returns the hosts in the records of a name, each once; none if it has no such records.
async fn hosts(
    dns: &NameServers,
    name: Name,
    kind: RecordType,
) -> Result<Vec<HostRecord>, NetError> {
    let found = match dns.lookup(name, kind).await {
        Ok(found) => found,
        Err(error) if error.is_no_records_found() && !error.is_nx_domain() => {
            return Ok(Vec::new());
        }
        Err(error) => return Err(error),
    };
    let host = |data: &RData| {
        let (host, port) = match data {
            RData::A(address) => (address.to_string(), None),
            RData::AAAA(address) => (address.to_string(), None),
            RData::MX(mail) => (mail.exchange.to_ascii(), None),
            RData::NS(server) => (server.0.to_ascii(), None),
            RData::SRV(service) => (service.target.to_ascii(), Some(service.port)),
            // An alias, whose records follow.
            _ => return None,
        };
        // The target `.` means that the service is not available (RFC 2782, RFC 7505).
        (host != ".").then(|| HostRecord { host: host.to_ascii_lowercase(), port })
    };
    let records = found.answers().iter();
    let mut hosts: Vec<_> = records.filter_map(|record| host(&record.data)).collect();
    // Servers change the order with each answer.
    hosts.sort();
    hosts.dedup();
    Ok(hosts)
}

async fn is_alias(dns: &NameServers, name: Name) -> Result<bool, NetError> {
    match dns.lookup(name, RecordType::CNAME).await {
        Ok(_) => Ok(true),
        Err(error) if error.is_no_records_found() => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use hickory_resolver::{
        config::NameServerConfig,
        proto::{
            op::{Message, OpCode, ResponseCode},
            rr::{
                Record,
                rdata::{CNAME, SRV},
            },
        },
    };
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, UdpSocket},
    };

    use super::{super::system::resolver_of, *};

    const V4: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
    const V6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1);

    /// Returns the answer of the test's server.
    fn answer(name: &str, kind: RecordType) -> (ResponseCode, Vec<RData>) {
        let name_of = |text| Name::from_ascii(text).unwrap();
        let alias = |to| vec![RData::CNAME(CNAME(name_of(to)))];
        let service = |host| RData::SRV(SRV::new(0, 0, 4862, name_of(host)));
        match name {
            "to-gone.example.org." => (ResponseCode::NXDomain, alias("gone.example.org.")),
            "to-empty.example.org." => (ResponseCode::NoError, alias("empty.example.org.")),
            "gone.example.org." => (ResponseCode::NXDomain, Vec::new()),
            "web.example.org." if kind == RecordType::SRV => {
                let hosts = ["h1.example.org.", "H1.example.org.", "h0.example.org."];
                (ResponseCode::NoError, hosts.map(service).to_vec())
            }
            "off.example.org." if kind == RecordType::SRV => {
                (ResponseCode::NoError, vec![service(".")])
            }
            "dual.example.org." | "old.example.org." if kind == RecordType::AAAA => {
                if name.starts_with("old") {
                    return (ResponseCode::ServFail, Vec::new());
                }
                (ResponseCode::NoError, vec![RData::AAAA(V6.into())])
            }
            "dual.example.org." | "dual.lan." => (ResponseCode::ServFail, Vec::new()),
            "old.example.org." => (ResponseCode::NoError, vec![RData::A(V4.into())]),
            _ => (ResponseCode::NoError, Vec::new()),
        }
    }

    /// Returns the whole message for a question.
    fn answered(question: &[u8]) -> Message {
        let question = Message::from_vec(question).unwrap();
        let query = question.queries[0].clone();
        let name = query.name().clone();
        let (code, records) = answer(&name.to_ascii(), query.query_type());
        let mut message = Message::error_msg(question.id, OpCode::Query, code);
        message.add_query(query);
        let records = records.into_iter();
        message.add_answers(records.map(|data| Record::from_rdata(name.clone(), 1, data)));
        message
    }

    async fn serve(socket: UdpSocket) {
        let mut buffer = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
            let bytes = answered(&buffer[..length]).to_vec().unwrap();
            socket.send_to(&bytes, from).await.unwrap();
        }
    }

    /// Returns a system that asks the test's server.
    async fn system() -> System {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let mut server = NameServerConfig::udp(Ipv4Addr::LOCALHOST.into());
        server.connections[0].port = socket.local_addr().unwrap().port();
        tokio::spawn(serve(socket));
        let mut system = System::read();
        system.dns = Ok(resolver_of(vec![server], &resolv_conf::Config::default()).unwrap());
        system
    }

    #[tokio::test]
    async fn long_answers_of_several_servers_come_by_tcp() {
        let mut servers = Vec::new();
        for ip in [Ipv4Addr::LOCALHOST, Ipv4Addr::new(127, 0, 0, 2)] {
            let listener = TcpListener::bind((ip, 0)).await.unwrap();
            let port = listener.local_addr().unwrap().port();
            let socket = UdpSocket::bind((ip, port)).await.unwrap();
            let mut server = NameServerConfig::udp_and_tcp(ip.into());
            for connection in &mut server.connections {
                connection.port = port;
            }
            servers.push(server);
            tokio::spawn(async move {
                let mut buffer = [0; 512];
                while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
                    let mut message = answered(&buffer[..length]);
                    message.metadata.truncation = true;
                    message.answers.clear();
                    let bytes = message.to_vec().unwrap();
                    socket.send_to(&bytes, from).await.unwrap();
                }
            });
            tokio::spawn(async move {
                while let Ok((mut client, _)) = listener.accept().await {
                    while let Ok(length) = client.read_u16().await {
                        let mut question = vec![0; length.into()];
                        client.read_exact(&mut question).await.unwrap();
                        let bytes = answered(&question).to_vec().unwrap();
                        client.write_u16(bytes.len() as u16).await.unwrap();
                        client.write_all(&bytes).await.unwrap();
                    }
                }
            });
        }
        let mut system = System::read();
        let resolver = resolver_of(servers, &resolv_conf::Config::default());
        system.dns = Ok(resolver.unwrap());
        let hosts = system.records("web.example.org.", RecordType::SRV).await;
        assert_eq!(hosts.unwrap().len(), 2);
    }

    #[tokio::test]
    async fn silent_server_does_not_hide_the_next() {
        let bind = || UdpSocket::bind((Ipv4Addr::LOCALHOST, 0));
        let silent = bind().await.unwrap();
        let other = bind().await.unwrap();
        let servers = [&silent, &other].map(|socket| {
            let mut server = NameServerConfig::udp(Ipv4Addr::LOCALHOST.into());
            server.connections[0].port = socket.local_addr().unwrap().port();
            server
        });
        tokio::spawn(serve(other));
        let mut system = System::read();
        let resolver = resolver_of(servers.to_vec(), &resolv_conf::Config::default());
        system.dns = Ok(resolver.unwrap());
        let found = system.addresses("old.example.org.").await.unwrap();
        assert_eq!((found.addresses, found.doubt), (vec![V4.into()], None));
    }

    #[tokio::test]
    async fn second_server_is_asked_only_if_the_first_fails_or_rotate_is_set() {
        const WILDCARD: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 1);
        let bind = || UdpSocket::bind((Ipv4Addr::LOCALHOST, 0));
        let inner = bind().await.unwrap();
        let public = bind().await.unwrap();
        let servers = [&inner, &public].map(|socket| {
            let mut server = NameServerConfig::udp(Ipv4Addr::LOCALHOST.into());
            server.connections[0].port = socket.local_addr().unwrap().port();
            server
        });
        tokio::spawn(serve(inner));
        tokio::spawn(async move {
            let mut buffer = [0; 512];
            while let Ok((length, from)) = public.recv_from(&mut buffer).await {
                let mut message = answered(&buffer[..length]);
                let name = message.queries[0].name().clone();
                message.metadata.response_code = ResponseCode::NoError;
                message.answers = vec![Record::from_rdata(name, 1, RData::A(WILDCARD.into()))];
                public.send_to(&message.to_vec().unwrap(), from).await.unwrap();
            }
        });
        let ask = async |dns: &NameServers, host: &str| {
            let name = Name::from_ascii(format!("{host}.example.org.")).unwrap();
            let found = addresses(dns, name, RecordType::A).await;
            found.ok().map(|(addresses, _)| addresses[0])
        };
        let mut conf = resolv_conf::Config::default();
        for _ in 0..20 {
            let dns = resolver_of(servers.to_vec(), &conf).unwrap();
            assert_eq!(ask(&dns, "dual").await, Some(WILDCARD.into()), "SERVFAIL");
            assert_eq!(ask(&dns, "old").await, Some(V4.into()));
            assert_eq!(ask(&dns, "gone").await, None);
            assert_eq!(ask(&dns, "empty").await, None);
        }
        conf.rotate = true;
        let dns = resolver_of(servers.to_vec(), &conf).unwrap();
        assert_ne!(ask(&dns, "old").await, ask(&dns, "old").await);
    }

    #[tokio::test]
    async fn unanswered_question_leaves_a_doubt() {
        let mut system = system().await;
        let domains = ["lan.", "example.org."].map(|domain| Name::from_ascii(domain).unwrap());
        system.search = (domains.to_vec(), 1);
        for (name, address, is_certain) in [
            ("old.example.org.", IpAddr::from(V4), true),
            ("old", IpAddr::from(V4), true),
            ("dual.example.org.", IpAddr::from(V6), false),
            ("dual", IpAddr::from(V6), false),
        ] {
            let found = system.addresses(name).await.unwrap();
            assert_eq!(found.addresses, [address], "{name}");
            assert_eq!(found.doubt.is_none(), is_certain, "{name}");
            assert_eq!(found.ipv6_failure.is_some(), address.is_ipv4(), "{name}");
        }
        let gone = system.addresses("gone.example.org.").await;
        assert_eq!(gone, Err(Unresolved::NoSuchName));
        let empty = system.addresses("empty.example.org.").await;
        assert_eq!(empty, Err(Unresolved::NoAddress));
    }

    #[tokio::test]
    async fn records_become_hosts_or_an_error() {
        let system = system().await;
        let none: Result<&[&str], _> = Ok(&[]);
        for (name, kind, expected) in [
            ("gone", RecordType::A, Err(Unresolved::NoSuchName)),
            ("to-gone", RecordType::A, Err(Unresolved::NoSuchName)),
            ("to-empty", RecordType::A, Err(Unresolved::DanglingAlias)),
            ("empty", RecordType::A, none.clone()),
            ("off", RecordType::SRV, none),
            ("web", RecordType::SRV, Ok(&["h0.example.org.", "h1.example.org."])),
        ] {
            let found = system.records(&format!("{name}.example.org."), kind).await;
            let hosts = found.as_ref().map(|hosts| {
                let hosts = hosts.iter().map(|record| &*record.host);
                hosts.collect::<Vec<_>>()
            });
            assert_eq!(hosts, expected.as_ref().map(|hosts| hosts.to_vec()), "{name}");
        }
    }
}
