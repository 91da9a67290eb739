//! The key `dns`: the question that `probe: dns` asks, and the answer that it expects.

use std::sync::Arc;

use heartprobe_fleet::{DnsQuery, LinePattern};
use heartprobe_yaml::{Field, keys};
use hickory_proto::{
    op::{Message, MessageType, OpCode, Query},
    rr::{Name, RecordType},
};

keys!(DnsKeys: query_name, query_type, valid_rcodes, transport_protocol, recursion_desired,
    answer_matches);

/// The names of the response codes, by their number.
const RCODES: [&str; 11] = [
    "NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED", "YXDOMAIN", "YXRRSET",
    "NXRRSET", "NOTAUTH", "NOTZONE",
];

/// Reads the value of `dns`.
pub fn read(field: &Field<'_>) -> Option<DnsQuery> {
    let keys = DnsKeys::read(field)?;
    let name = keys.query_name.required("write the name to ask for, such as example.org");
    let name = name.and_then(|field| field.parse(name_of));
    let kind = keys.query_type.parse(query_type).unwrap_or(RecordType::A);
    let is_recursive = keys.recursion_desired.switch().unwrap_or(true);
    let is_tcp = keys.transport_protocol.word(&[("udp", false), ("tcp", true)]).unwrap_or(false);
    let rcodes = keys
        .valid_rcodes
        .given()
        .map(|field| field.required_list("NOERROR, NXDOMAIN").list(|item| item.parse(rcode)));
    let answer_matches = keys.answer_matches.parse(LinePattern::new);
    let usual = keys.query_name.accept(query(name?, kind, is_recursive))?;
    let valid_rcodes = rcodes.map_or(usual.valid_rcodes, Arc::from);
    Some(DnsQuery { message: usual.message, is_tcp, valid_rcodes, answer_matches })
}

/// Returns the query for a name, with the defaults for all else.
pub fn for_name(name: &str) -> Result<DnsQuery, String> {
    query(name_of(name)?, RecordType::A, true)
}

fn query(name: Name, kind: RecordType, is_recursive: bool) -> Result<DnsQuery, String> {
    let mut message = Message::new(0, MessageType::Query, OpCode::Query);
    message.metadata.recursion_desired = is_recursive;
    message.add_query(Query::query(name, kind));
    let message = message.to_vec().map_err(|error| format!("invalid DNS name: {error}"))?;
    Ok(DnsQuery {
        message: message.into(),
        is_tcp: false,
        valid_rcodes: [0].into(),
        answer_matches: None,
    })
}

fn name_of(text: &str) -> Result<Name, String> {
    let name = text.parse::<Name>().ok().filter(|_| !text.is_empty() && !text.contains("://"));
    let mut name = name.ok_or("invalid DNS name: expected one such as www.example.org")?;
    name.set_fqdn(true);
    Ok(name)
}

/// Reads the name of a type, or `TYPE65` (RFC 3597).
fn query_type(text: &str) -> Result<RecordType, String> {
    let upper = text.to_ascii_uppercase();
    let number = upper.strip_prefix("TYPE").and_then(|number| number.parse::<u16>().ok());
    match number.map(RecordType::from).or(upper.parse().ok()) {
        Some(RecordType::AXFR | RecordType::IXFR) => {
            Err("a probe makes no zone transfer; ask for SOA".to_owned())
        }
        Some(kind) => Ok(kind),
        None => Err(format!(
            "invalid type {text:?}: expected one such as A, AAAA, MX, SOA or TXT, or TYPE and its \
             number"
        )),
    }
}

fn rcode(text: &str) -> Result<u16, String> {
    let number = RCODES.iter().position(|name| name.eq_ignore_ascii_case(text));
    number.map(|number| number as u16).ok_or_else(|| {
        format!("invalid response code {text:?}: expected NOERROR, NXDOMAIN, SERVFAIL or REFUSED")
    })
}

pub(super) fn rcode_name(rcode: u16) -> String {
    let name = RCODES.get(usize::from(rcode));
    name.map_or_else(|| format!("response code {rcode}"), |&name| name.to_owned())
}
