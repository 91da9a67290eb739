//! Answers DNS queries for a group with the addresses of its targets in service.

use std::{
    collections::HashMap,
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use arc_swap::ArcSwapOption;
use heartprobe_fleet::Fleet;
use heartprobe_live::{events::Subject, snapshot::Live};
use heartprobe_net::clients::Clients;
use heartprobe_os::threads;
use hickory_resolver::proto::{
    op::{Edns, Message, MessageType, OpCode, ResponseCode},
    rr::{DNSClass, Name, RData, Record, RecordType, rdata::SOA},
    serialize::binary::{BinEncodable as _, BinEncoder},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, UdpSocket},
    time::sleep,
};

use crate::{
    ActionError, ActionEvent, ActionPhase, ActionRule, RuleCoverage,
    kinds::{
        kind::{ActionKind, OrderPolicy, ServerContext, Task},
        listen::listen,
        rule_targets::{LatestRuleTargets, RuleTargets},
    },
};

/// How often the addresses are checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The largest answer by UDP, bytes: larger ones may be lost on their way, so resolvers ask again by TCP.
const MAX_UDP: u16 = 1232;

/// The bytes for the records of an answer by TCP, which can have 64 KiB, and what each takes beside the labels of its name.
const RECORDS: usize = 63 << 10;
const RECORD: usize = 27;

/// A prime number, which spreads the first record of the answers over a large group.
const STRIDE: usize = 1_000_003;

/// TCP connections at a time, and how long each may take.
const CONNECTIONS: usize = 256;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// Where questions are answered, and for which names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsZone {
    /// The address, of UDP and TCP.
    pub listen: SocketAddr,
    /// Groups are names below this one.
    pub zone: Name,
    /// How long resolvers may keep an answer.
    pub ttl: Duration,
}

/// The addresses in service, by the name of the group in lower case; `None` while a list of the group is unread.
type GroupAddresses = HashMap<String, Option<Vec<IpAddr>>>;

/// The addresses that the servers read; `None` until the monitor knows the targets.
type LatestGroupAddresses = ArcSwapOption<GroupAddresses>;

impl ActionKind for DnsZone {
    fn policy(&self) -> OrderPolicy {
        OrderPolicy::server("dns")
    }

    fn describe(&self, event: &ActionEvent) -> Result<String, ActionError> {
        let with = if event.action == ActionPhase::Start { "without" } else { "with" };
        Ok(format!("{}.{} is answered {with} it", event.group, self.zone))
    }

    fn server(&self, context: ServerContext) -> Option<Task<'static, ()>> {
        Some(Box::pin(self.clone().serve(context)))
    }
}

impl DnsZone {
    /// Answers questions until it is dropped.
    async fn serve(self, context: ServerContext) {
        let ServerContext { rule, live, restored, targets: rule_targets, failure, .. } = context;
        let addresses = Arc::<LatestGroupAddresses>::default();
        let name = &rule.name;
        let datagrams = async {
            let socket = listen(name, self.listen, &failure, UdpSocket::bind).await;
            self.answer_datagrams(&socket, &addresses).await;
        };
        let streams = async {
            let listener = listen(name, self.listen, &failure, TcpListener::bind).await;
            self.answer_streams(&listener, &addresses).await;
        };
        tokio::join!(datagrams, streams, follow(&rule, &live, restored, &rule_targets, &addresses));
    }

    async fn answer_datagrams(&self, socket: &UdpSocket, addresses: &LatestGroupAddresses) {
        let mut question = [0; 1024];
        loop {
            let Ok((length, from)) = socket.recv_from(&mut question).await else {
                sleep(CHECK_INTERVAL).await;
                continue;
            };
            if let Some(answer) =
                self.answer(&question[..length], addresses.load().as_deref(), false)
            {
                // A resolver that gets no answer asks again.
                let _ = socket.send_to(&answer, from).await;
            }
        }
    }

    async fn answer_streams(&self, listener: &TcpListener, addresses: &Arc<LatestGroupAddresses>) {
        // The limit is shared fairly between client addresses.
        let mut clients = Clients::new(CONNECTIONS, CONNECTION_TIMEOUT);
        loop {
            let Ok((stream, from)) = listener.accept().await else {
                sleep(CHECK_INTERVAL).await;
                continue;
            };
            let dns = self.clone();
            let addresses = addresses.clone();
            clients.serve(from.ip(), dns.answer_stream(stream, addresses));
        }
    }

    /// Answers questions, each with its length in front, until the other side closes the connection.
    async fn answer_stream(
        self,
        mut stream: TcpStream,
        addresses: Arc<LatestGroupAddresses>,
    ) -> io::Result<()> {
        loop {
            let mut question = vec![0; stream.read_u16().await?.into()];
            stream.read_exact(&mut question).await?;
            let Some(answer) = self.answer(&question, addresses.load().as_deref(), true) else {
                return Ok(());
            };
            let length = (answer.len() as u16).to_be_bytes();
            stream.write_all(&[&length, &*answer].concat()).await?;
        }
    }

    /// Returns the answer to a question. If it is too large for a datagram, it is cut and marked so. `None` if it is no question.
    fn answer(
        &self,
        question: &[u8],
        addresses: Option<&GroupAddresses>,
        by_tcp: bool,
    ) -> Option<Vec<u8>> {
        let question = Message::from_vec(question).ok()?;
        if question.metadata.message_type != MessageType::Query {
            return None;
        }
        let mut answer = Message::response(question.metadata.id, question.metadata.op_code);
        answer.metadata.recursion_desired = question.metadata.recursion_desired;
        answer.metadata.response_code = self.resolve(&question, addresses, &mut answer);
        let mut most = 512;
        if let Some(edns) = &question.edns {
            answer.set_edns(Edns::new().set_max_payload(MAX_UDP).clone());
            most = edns.max_payload().clamp(most, MAX_UDP);
        }
        answer.queries = question.queries;
        let mut bytes = Vec::new();
        let mut encoder = BinEncoder::new(&mut bytes);
        encoder.set_max_size(if by_tcp { u16::MAX } else { most });
        answer.emit(&mut encoder).ok()?;
        Some(bytes)
    }

    /// Adds the records that answer a question, and returns whether there is such a name.
    fn resolve(
        &self,
        question: &Message,
        addresses: Option<&GroupAddresses>,
        answer: &mut Message,
    ) -> ResponseCode {
        let [query] = &question.queries[..] else {
            return ResponseCode::FormErr;
        };
        if question.metadata.op_code != OpCode::Query {
            return ResponseCode::NotImp;
        }
        let name = query.name();
        if query.query_class() != DNSClass::IN || !self.zone.zone_of(name) {
            return ResponseCode::Refused;
        }
        let Some(addresses) = addresses else {
            // Resolvers then ask another monitor.
            return ResponseCode::ServFail;
        };
        let ttl = self.ttl.as_secs() as u32;
        let below = name.iter().count() - self.zone.iter().count();
        let labels = name.iter().take(below);
        let labels: Vec<_> = labels.map(String::from_utf8_lossy).collect();
        let group = addresses.get(&labels.join(".").to_lowercase());
        let group = match group {
            Some(None) => return ResponseCode::ServFail,
            group => group.and_then(Option::as_ref),
        };
        answer.metadata.authoritative = true;
        let is_asked = |address: &&IpAddr| match query.query_type() {
            RecordType::A => address.is_ipv4(),
            RecordType::AAAA => address.is_ipv6(),
            kind => kind == RecordType::ANY,
        };
        let found: Vec<_> = group.into_iter().flatten().filter(is_asked).collect();
        if !found.is_empty() {
            // Many clients use only the first record, so rotate the list. For a large group, each answer also has a different
            // subset.
            let first = usize::from(question.metadata.id) * STRIDE % found.len();
            let (last, first) = found.split_at(first);
            let some = first.iter().chain(last).take(RECORDS / (name.len() + RECORD));
            let record =
                |&&address: &&IpAddr| Record::from_rdata(name.clone(), ttl, address.into());
            answer.add_answers(some.map(record));
            return ResponseCode::NoError;
        }
        // The SOA record sets how long resolvers cache a negative answer.
        let zone = || self.zone.clone();
        let authority = RData::SOA(SOA::new(zone(), zone(), 1, 3600, 600, 86_400, ttl));
        let authority = Record::from_rdata(zone(), ttl, authority);
        if below == 0 && query.query_type() == RecordType::SOA {
            answer.add_answer(authority);
        } else {
            answer.add_authority(authority);
        }
        if below == 0 || group.is_some() { ResponseCode::NoError } else { ResponseCode::NXDomain }
    }
}

/// Keeps the addresses up to date.
async fn follow(
    rule: &Arc<ActionRule>,
    live: &Live,
    restored: Arc<RuleTargets>,
    rule_targets: &LatestRuleTargets,
    addresses: &LatestGroupAddresses,
) {
    let mut seen: Option<(Arc<Fleet>, Arc<RuleTargets>)> = None;
    loop {
        let fleet = live.whole_fleet();
        if fleet.groups.is_empty() {
            sleep(CHECK_INTERVAL).await;
            continue;
        }
        // While the rule may not act, everything stays as it is.
        let before = seen.as_ref().map(|(_, rule_targets)| rule_targets.clone());
        let latest = rule_targets.load_full();
        let decided = latest.as_ref().and_then(|targets| targets.fleet.clone());
        let now = (decided.unwrap_or(fleet), latest.or(before).unwrap_or_else(|| restored.clone()));
        let is_same = |(fleet, rule_targets): &(Arc<Fleet>, Arc<RuleTargets>)| {
            Arc::ptr_eq(fleet, &now.0) && Arc::ptr_eq(rule_targets, &now.1)
        };
        if !seen.as_ref().is_some_and(is_same) {
            let owned_rule = rule.clone();
            let (fleet, rule_targets) = now.clone();
            if let Ok(found) =
                threads::run(move || in_service(&owned_rule, &fleet, &rule_targets)).await
            {
                addresses.store(Some(Arc::new(found)));
                seen = Some(now);
            }
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Returns the addresses in service, or all of a group if none would be left.
fn in_service(rule: &ActionRule, fleet: &Fleet, rule_targets: &RuleTargets) -> GroupAddresses {
    let mut groups: HashMap<_, [Vec<IpAddr>; 2]> = HashMap::new();
    for index in RuleCoverage::of(rule, fleet).targets {
        let Some(target) = fleet.target(index) else {
            continue;
        };
        let id = fleet.id_of(target);
        let [serving, out] = groups.entry(id.group.to_lowercase()).or_default();
        let addresses = if rule_targets.excludes(&Subject::Target(id)) { out } else { serving };
        addresses.extend(target.address.map(|at| at.ip()));
    }
    let addresses =
        |[serving, out]: [Vec<IpAddr>; 2]| if serving.is_empty() { out } else { serving };
    let groups = groups.into_iter();
    let unread = fleet.unread.iter();
    let unread =
        unread.filter(|list| rule.scope.groups.is_empty() || rule.scope.has_group(&list.group));
    groups
        .map(|(group, both)| (group, Some(addresses(both))))
        .chain(unread.map(|list| (list.group.to_lowercase(), None)))
        .collect()
}

#[cfg(test)]
mod tests;
