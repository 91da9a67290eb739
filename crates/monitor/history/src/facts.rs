//! How the [facts](CauseFacts) of an event are stored.
//!
//! Three parts follow the record: the figures and names, the failed checks, and the details. Later
//! parts can follow in the same way. A name or address that the stored words have too is stored as
//! its byte range there, so the facts take about eight bytes.

use std::{io, net::IpAddr, ops::Range};

use heartprobe_verdicts::{
    cause::{CauseFacts, CauseKind, PathFacts, PathOutcome},
    check_failure::{CheckFailure, CheckFailureKind, FailedCheck},
    connection::Failure,
    rejection::RejectionReason,
};
use serde::{Deserialize, Serialize};

use crate::compat;

#[derive(Serialize, Deserialize)]
struct StoredFacts {
    kind: CauseKind,
    number: Option<u64>,
    total: Option<u8>,
    names: Vec<StoredText>,
    wrong_key: bool,
}

#[derive(Serialize, Deserialize)]
struct StoredCheck {
    service: StoredText,
    kind: u8,
    number: u32,
    program: StoredText,
    output: StoredText,
}

/// A field that most causes lack. Its position is stored, so add a variant at the end.
#[derive(Serialize, Deserialize)]
enum StoredDetail {
    Failed(StoredText),
    IcmpError(RejectionReason),
    Sender(StoredText),
    Failure(u16),
    RedirectedTo(StoredText),
    Description(StoredText),
    Path(StoredPath),
    Text(StoredText),
    Answer(StoredText),
}

#[derive(Serialize, Deserialize)]
struct StoredPath {
    outcome: PathOutcome,
    router: StoredText,
    hop: Option<usize>,
    hops: Option<usize>,
    next: Option<StoredText>,
    icmp_error: Option<RejectionReason>,
}

/// The facts keep a text whatever the words say. A range only saves space.
#[derive(Serialize, Deserialize)]
enum StoredText {
    Range(Range<usize>),
    Whole(Box<str>),
}

impl StoredText {
    fn new(text: &str, words: &str) -> Self {
        match words.find(text) {
            Some(at) => Self::Range(at..at + text.len()),
            None => Self::Whole(text.into()),
        }
    }

    fn text(self, words: &str) -> Option<Box<str>> {
        match self {
            Self::Range(range) => words.get(range).map(Box::from),
            Self::Whole(text) => Some(text),
        }
    }

    fn address(self, words: &str) -> Option<IpAddr> {
        self.text(words)?.parse().ok()
    }
}

/// Appends to `bytes` the facts of a cause with these stored `words`.
pub(crate) fn write(facts: &CauseFacts, words: &str, mut bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    if facts.kind == CauseKind::Other {
        return Ok(bytes);
    }
    let store = |text: &str| StoredText::new(text, words);
    let stored = StoredFacts {
        kind: facts.kind,
        number: facts.number,
        total: facts.total,
        names: facts.names.iter().map(|name| store(name)).collect(),
        wrong_key: facts.wrong_key,
    };
    let checks = facts.checks.iter().map(|check| StoredCheck {
        service: store(&check.service),
        kind: check.failure.kind as u8,
        number: check.failure.number,
        program: store(&check.failure.program),
        output: store(&check.failure.output),
    });
    let checks: Vec<_> = checks.collect();
    let parts = (stored, checks, details(facts, words));
    postcard::to_extend(&parts, &mut bytes).map_err(io::Error::other)?;
    Ok(bytes)
}

fn details(facts: &CauseFacts, words: &str) -> Vec<StoredDetail> {
    use StoredDetail as Detail;
    let store = |text: &str| StoredText::new(text, words);
    let address = |address: IpAddr| store(&address.to_string());
    let path = facts.details.path.as_ref().map(|path| StoredPath {
        outcome: path.outcome,
        router: address(path.router),
        hop: path.hop,
        hops: path.hops,
        next: path.next.map(address),
        icmp_error: path.icmp_error,
    });
    let single = [
        facts.details.icmp_error.map(Detail::IcmpError),
        facts.details.sender.map(address).map(Detail::Sender),
        facts.details.failure.map(Failure::to_number).map(Detail::Failure),
        facts.details.redirected_to.as_deref().map(store).map(Detail::RedirectedTo),
        facts.details.description.as_deref().map(store).map(Detail::Description),
        path.map(Detail::Path),
        facts.details.text.as_deref().map(store).map(Detail::Text),
        facts.details.answer.as_deref().map(store).map(Detail::Answer),
    ];
    let failed = facts.details.failed.iter().map(|name| Detail::Failed(store(name)));
    failed.chain(single.into_iter().flatten()).collect()
}

/// Returns the facts that [`write`] has stored. Only those that are missing are read from the words.
pub(crate) fn read(bytes: &[u8], words: &str) -> CauseFacts {
    let mut facts = CauseFacts::default();
    match read_parts(bytes, words, &mut facts) {
        Some(()) if facts.kind != CauseKind::Other => facts,
        _ => compat::complete(facts, words),
    }
}

/// Adds the stored parts to `facts`; `None` if one is missing or unknown.
fn read_parts(bytes: &[u8], words: &str, facts: &mut CauseFacts) -> Option<()> {
    let (stored, bytes): (StoredFacts, _) = postcard::take_from_bytes(bytes).ok()?;
    let names = stored.names.into_iter();
    *facts = CauseFacts {
        kind: stored.kind,
        number: stored.number,
        total: stored.total,
        names: names.filter_map(|name| name.text(words)).collect(),
        wrong_key: stored.wrong_key,
        ..CauseFacts::default()
    };

    let (checks, bytes): (Vec<StoredCheck>, _) = postcard::take_from_bytes(bytes).ok()?;
    let text = |stored: StoredText| stored.text(words).unwrap_or_default();
    let checks = checks.into_iter().map(|check| FailedCheck {
        service: text(check.service),
        failure: CheckFailure {
            kind: CheckFailureKind::from_number(check.kind),
            number: check.number,
            program: text(check.program),
            output: text(check.output),
        },
    });
    facts.checks = checks.collect();

    for detail in postcard::from_bytes::<Vec<StoredDetail>>(bytes).ok()? {
        match detail {
            StoredDetail::Failed(name) => facts.details.failed.push(name.text(words)?),
            StoredDetail::IcmpError(error) => facts.details.icmp_error = Some(error),
            StoredDetail::Sender(sender) => facts.details.sender = Some(sender.address(words)?),
            StoredDetail::Failure(number) => {
                facts.details.failure = Some(Failure::from_number(number)?);
            }
            StoredDetail::RedirectedTo(server) => {
                facts.details.redirected_to = Some(server.text(words)?);
            }
            StoredDetail::Description(text) => facts.details.description = Some(text.text(words)?),
            StoredDetail::Path(path) => {
                facts.details.path = Some(Box::new(PathFacts {
                    outcome: path.outcome,
                    router: path.router.address(words)?,
                    hop: path.hop,
                    hops: path.hops,
                    next: path.next.and_then(|next| next.address(words)),
                    icmp_error: path.icmp_error,
                }));
            }
            StoredDetail::Text(text) => facts.details.text = Some(text.text(words)?),
            StoredDetail::Answer(text) => facts.details.answer = Some(text.text(words)?),
        }
    }
    Some(())
}
