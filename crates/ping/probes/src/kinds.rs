//! Chooses the protocol for a query.

use std::net::SocketAddr;

use heartprobe_fleet::Query;

use crate::{
    dialogue::DialogueProbe,
    dns::{DnsOverTcp, Question},
    http::HttpProbe,
    protocol::Protocol,
};

/// Begins a probe of the server at `to`, which may have a DNS `name`.
pub fn begin(query: &Query, name: Option<&str>, to: SocketAddr) -> Box<dyn Protocol> {
    match query {
        Query::Http(query) => Box::new(HttpProbe::new(query.clone(), name, to)),
        Query::Dialogue(dialogue) => Box::new(DialogueProbe::new(dialogue.clone(), name, to.ip())),
        Query::Dns(query) => Box::new(DnsOverTcp::new(Question::new(query))),
    }
}
