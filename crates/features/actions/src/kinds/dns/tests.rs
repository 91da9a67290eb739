use std::collections::BTreeSet;

use heartprobe_fleet::{Name as TargetName, Target};
use hickory_resolver::proto::op::Query;
use proptest::prelude::*;
use tokio::time::timeout;

use super::*;
use crate::Action;

fn zone() -> DnsZone {
    DnsZone {
        listen: "127.0.0.1:9853".parse().unwrap(),
        zone: Name::from_ascii("hosts.example.org.").unwrap(),
        ttl: Duration::from_secs(5),
    }
}

fn address(number: u32) -> SocketAddr {
    SocketAddr::new((0xc000_0200 + number).to_be_bytes().into(), 4862)
}

/// Hosts of a group `Web`.
fn fleet(hosts: u32) -> Fleet {
    let target = |number: u32| Target {
        name: TargetName::Given(format!("web-{number}").into()),
        address: Some(address(number).into()),
        ..Target::default()
    };
    let targets = (0..hosts).map(|number| Some(target(number)));
    Fleet::of_group("Web", targets.collect())
}

/// The addresses while a rule acts on the first `out` of so many hosts.
fn addresses(hosts: u32, out: usize) -> GroupAddresses {
    let fleet = fleet(hosts);
    let rule = ActionRule::sample("names", crate::Trigger::Verdicts, Action::Dns(zone()));
    let active = fleet.iter().take(out);
    let rule_targets = RuleTargets {
        active: active.map(|(_, target)| Subject::Target(fleet.id_of(target))).collect(),
        ..RuleTargets::default()
    };
    in_service(&rule, &fleet, &rule_targets)
}

fn ask(
    name: &str,
    kind: RecordType,
    addresses: &GroupAddresses,
    edns: Option<u16>,
    by_tcp: bool,
) -> Message {
    let mut question = Message::query();
    question.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    if let Some(payload) = edns {
        question.set_edns(Edns::new().set_max_payload(payload).clone());
    }
    let answer = zone().answer(&question.to_vec().unwrap(), Some(addresses), by_tcp).unwrap();
    assert!(by_tcp || answer.len() <= usize::from(edns.unwrap_or(512).min(MAX_UDP)));
    Message::from_vec(&answer).unwrap()
}

#[test]
fn group_is_answered_with_hosts_in_service_and_never_empty() {
    for (out, expected) in [(0, 4), (1, 3), (4, 4)] {
        let addresses = addresses(4, out);
        let answer = ask("web.HOSTS.example.org.", RecordType::A, &addresses, None, false);
        assert!(answer.metadata.authoritative);
        assert_eq!(answer.answers.len(), expected, "{out} out");
        assert!(answer.answers.iter().all(|record| record.ttl == 5));
    }
}

#[test]
fn other_questions_are_answered() {
    let addresses = addresses(4, 0);
    for (name, kind, code, records) in [
        ("web.hosts.example.org.", RecordType::AAAA, ResponseCode::NoError, [0, 1]),
        ("hosts.example.org.", RecordType::SOA, ResponseCode::NoError, [1, 0]),
        ("hosts.example.org.", RecordType::A, ResponseCode::NoError, [0, 1]),
        ("db.hosts.example.org.", RecordType::A, ResponseCode::NXDomain, [0, 1]),
        ("*.hosts.example.org.", RecordType::A, ResponseCode::NXDomain, [0, 1]),
        ("example.org.", RecordType::A, ResponseCode::Refused, [0, 0]),
    ] {
        let answer = ask(name, kind, &addresses, Some(4096), false);
        let found = [answer.answers.len(), answer.authorities.len()];
        assert_eq!((answer.metadata.response_code, found), (code, records), "{name} {kind}");
    }
}

#[test]
fn monitor_without_targets_refers_resolvers_to_another() {
    let mut question = Message::query();
    let name = Name::from_ascii("web.hosts.example.org.").unwrap();
    question.add_query(Query::query(name, RecordType::A));
    let answer = zone().answer(&question.to_vec().unwrap(), None, false);
    let answer = Message::from_vec(&answer.unwrap()).unwrap();
    assert_eq!(answer.metadata.response_code, ResponseCode::ServFail);
}

#[test]
fn oversized_answer_is_truncated_and_marked() {
    let addresses = addresses(200, 0);
    let ask = |edns, by_tcp| {
        let answer = ask("web.hosts.example.org.", RecordType::A, &addresses, edns, by_tcp);
        (answer.answers.len(), answer.metadata.truncation)
    };
    let (few, is_cut) = ask(None, false);
    assert!(few > 10 && is_cut);
    let (more, is_cut) = ask(Some(4096), false);
    assert!(more > few && is_cut);
    assert_eq!(ask(None, true), (200, false), "by TCP");
}

#[test]
fn answers_rotate_through_a_very_large_group() {
    let all = (0..5_000_u128).map(|number| IpAddr::from(number.to_be_bytes()));
    let all: Vec<_> = all.collect();
    let group = "a".repeat(63);
    for group in ["web", &group] {
        let addresses = [(group.to_owned(), Some(all.clone()))].into();
        let name = format!("{group}.hosts.example.org.");
        let mut told = BTreeSet::new();
        for _ in 0..100 {
            let answer = ask(&name, RecordType::AAAA, &addresses, Some(4096), true);
            assert!(!answer.metadata.truncation, "nobody can ask for more");
            assert!(answer.answers.len() > 500);
            told.extend(answer.answers.iter().map(|record| record.data.to_string()));
        }
        assert_eq!(told.len(), all.len());
        let answer = ask(&name, RecordType::AAAA, &addresses, None, false);
        assert!(answer.metadata.truncation);
    }
}

#[tokio::test]
async fn idle_dns_clients_do_not_block_others() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    let known = Arc::new(LatestGroupAddresses::from_pointee(addresses(4, 0)));
    tokio::spawn(async move { zone().answer_streams(&listener, &known).await });
    let mut silent = Vec::new();
    for _ in 0..CONNECTIONS {
        silent.push(TcpStream::connect(at).await.unwrap());
    }
    let mut question = Message::query();
    let name = Name::from_ascii("web.hosts.example.org.").unwrap();
    question.add_query(Query::query(name, RecordType::A));
    let question = question.to_vec().unwrap();
    let mut stream = TcpStream::connect(at).await.unwrap();
    stream.write_u16(question.len() as u16).await.unwrap();
    stream.write_all(&question).await.unwrap();
    let answered = timeout(CONNECTION_TIMEOUT / 2, stream.read_u16()).await;
    assert!(answered.unwrap().unwrap() > 0);
}

proptest! {
    #[test]
    fn any_datagram_is_accepted_without_panic(bytes: Vec<u8>) {
        let _ = zone().answer(&bytes, Some(&GroupAddresses::new()), false);
    }
}
