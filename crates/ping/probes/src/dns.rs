//! `probe: dns`: asks the target one question, and judges the answer.

pub mod settings;

use heartprobe_fleet::DnsQuery;
use heartprobe_verdicts::{
    check_failure::MAX_OUTPUT,
    connection::{FailedProbe, Failure},
    output::line_for_cause,
};
use hickory_proto::{
    op::{Header, Message, MessageType},
    rr::{Name, RData, Record},
    serialize::binary::BinDecodable as _,
};

use self::settings::rcode_name;
use crate::protocol::{Answer, Farewell, Next, Outcome, Protocol};

/// The length of a message's header, bytes.
const HEADER: usize = 12;

/// A query with an id of its own.
#[derive(Clone)]
pub struct Question {
    query: DnsQuery,
    id: [u8; 2],
}

/// What a datagram means for a probe.
#[derive(Debug)]
pub enum Reply {
    /// It belongs to another query.
    Stray,
    /// The answer needs TCP.
    Truncated,
    /// It is the answer.
    Judged(Outcome),
}

impl Question {
    /// Chooses a random id.
    pub fn new(query: &DnsQuery) -> Self {
        Self { query: query.clone(), id: rand::random() }
    }

    /// Returns the message to send.
    pub fn message(&self) -> Vec<u8> {
        [&self.id, &self.query.message[self.id.len()..]].concat()
    }

    /// Judges a datagram from the server.
    pub fn read_datagram(&self, bytes: &[u8]) -> Reply {
        if !bytes.starts_with(&self.id) {
            return Reply::Stray;
        }
        // A truncated message may end within a record.
        if Header::from_bytes(bytes).is_ok_and(|header| header.metadata.truncation) {
            return Reply::Truncated;
        }
        Reply::Judged(self.judge(bytes))
    }

    fn judge(&self, bytes: &[u8]) -> Outcome {
        let message = Message::from_vec(bytes).map_err(|_| Failure::NotDns)?;
        // An error may lack the question.
        let question = &self.query.message[HEADER..];
        let repeated = bytes[HEADER..].get(..question.len());
        let is_for_question = message.queries.is_empty()
            || repeated.is_some_and(|repeated| repeated.eq_ignore_ascii_case(question));
        let is_response = message.metadata.message_type == MessageType::Response;
        if !bytes.starts_with(&self.id) || !is_response || !is_for_question {
            return Err(Failure::NotDns.into());
        }
        let rcode = u16::from(message.metadata.response_code);
        if !self.query.valid_rcodes.contains(&rcode) {
            let words = format!("got {}", rcode_name(rcode));
            return Err(FailedProbe::with_answer(Failure::ResponseCode, &words));
        }
        if let Some(pattern) = &self.query.answer_matches
            && !message.answers.iter().any(|record| pattern.is_match(line(record).as_bytes()))
        {
            let words = format!("got {}", summary(&message.answers));
            return Err(FailedProbe::with_answer(Failure::RecordMismatch, &words));
        }
        Ok(Answer::Good(None))
    }
}

/// Writes a record as blackbox_exporter does: name, TTL, class, type and data, with tabs between.
fn line(record: &Record) -> String {
    let Record { name, ttl, dns_class, .. } = record;
    format!("{}\t{ttl}\t{dns_class}\t{}\t{}", name.to_ascii(), record.record_type(), data(record))
}

fn data(record: &Record) -> String {
    let RData::TXT(text) = &record.data else {
        // hickory writes international names in Unicode.
        let in_ascii = |word: &str| match Name::from_utf8(word) {
            Ok(name) if !word.is_ascii() => name.to_ascii(),
            _ => word.to_owned(),
        };
        return record.data.to_string().split(' ').map(in_ascii).collect::<Vec<_>>().join(" ");
    };
    let parts = text.txt_data.iter().map(|part| quoted(part));
    parts.collect::<Vec<_>>().join(" ")
}

/// Writes a string as zone files do (RFC 1035 §5.1).
fn quoted(bytes: &[u8]) -> String {
    let escape = |&byte: &u8| match byte {
        b'"' | b'\\' => format!("\\{}", char::from(byte)),
        b' '..=b'~' => char::from(byte).to_string(),
        _ => format!("\\{byte:03}"),
    };
    format!("\"{}\"", bytes.iter().map(escape).collect::<String>())
}

/// Describes the records of an answer, without the name that was asked for.
fn summary(records: &[Record]) -> String {
    if records.is_empty() {
        return "no record".to_owned();
    }
    let describe = |record: &Record| format!("{} {}", record.record_type(), data(record));
    let mut described: Vec<_> = records.iter().map(describe).collect();
    // Servers rotate their records, which is no new cause.
    described.sort_unstable();
    line_for_cause(described.join(", ").as_bytes(), MAX_OUTPUT)
}

/// A question by TCP, where each message follows its length (RFC 1035 §4.2.2).
pub struct DnsOverTcp {
    question: Question,
    is_sent: bool,
    input: Vec<u8>,
}

impl DnsOverTcp {
    /// Prepares the question.
    pub const fn new(question: Question) -> Self {
        Self { question, is_sent: false, input: Vec::new() }
    }
}

impl Protocol for DnsOverTcp {
    fn advance(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Next {
        if !std::mem::replace(&mut self.is_sent, true) {
            let message = self.question.message();
            out.extend((message.len() as u16).to_be_bytes());
            out.extend(message);
        }
        self.input.extend_from_slice(bytes);
        let Some((&length, rest)) = self.input.split_first_chunk() else {
            return Next::Read;
        };
        match rest.get(..u16::from_be_bytes(length).into()) {
            Some(message) => Next::Done(self.question.judge(message), Farewell::Reset),
            None => Next::Read,
        }
    }

    fn end(&mut self) -> Outcome {
        Err(self.explain(Failure::Closed))
    }

    fn explain(&self, failure: Failure) -> FailedProbe {
        if self.input.is_empty() { failure.into() } else { Failure::NotDns.into() }
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::LinePattern;
    use hickory_proto::{
        op::ResponseCode,
        rr::rdata::{A, MX, TXT},
    };

    use super::*;
    use crate::protocol::play;

    fn question(pattern: Option<&str>) -> Question {
        let answer_matches = pattern.map(|pattern| LinePattern::new(pattern).unwrap());
        Question::new(&DnsQuery { answer_matches, ..settings::for_name("shop.test").unwrap() })
    }

    fn answer(question: &Question, rcode: ResponseCode, data: &[RData]) -> Vec<u8> {
        let mut message = Message::from_vec(&question.message()).unwrap().into_response();
        message.metadata.response_code = rcode;
        let name = message.queries[0].name.clone();
        message.add_answers(
            data.iter().map(|data| Record::from_rdata(name.clone(), 60, data.clone())),
        );
        message.to_vec().unwrap()
    }

    /// Returns the failure, which must be the same by UDP and by TCP.
    fn failure(question: &Question, message: &[u8]) -> Option<String> {
        let Reply::Judged(by_udp) = question.read_datagram(message) else { panic!() };
        let stream = [&(message.len() as u16).to_be_bytes(), message].concat();
        let (by_tcp, sent) = play(&mut DnsOverTcp::new(question.clone()), &stream, 1);
        assert_eq!(sent[2..], question.message());
        assert_eq!(by_udp.as_ref().err(), by_tcp.as_ref().err());
        by_udp.err().map(|failed| failed.to_string())
    }

    #[test]
    fn response_code_and_records_are_judged() {
        let records = [
            RData::TXT(TXT::try_new(["a", "b"].map(str::as_bytes).into_iter()).unwrap()),
            RData::A(A::new(192, 0, 2, 7)),
        ];
        for (pattern, rcode, records, expected) in [
            (None, ResponseCode::NoError, &[][..], None),
            (None, ResponseCode::ServFail, &[], Some("among valid_rcodes; got SERVFAIL")),
            (Some("^shop.test.\t60\tIN\tA\t192.0.2.7$"), ResponseCode::NoError, &records, None),
            (Some("\t\"a\" \"b\"$"), ResponseCode::NoError, &records, None),
            (Some("2.8$"), ResponseCode::NoError, &records, Some("got A 192.0.2.7, TXT 'a' 'b'")),
            (Some(""), ResponseCode::NoError, &[], Some("answer_matches; got no record")),
        ] {
            let question = question(pattern);
            let failure = failure(&question, &answer(&question, rcode, records));
            assert_eq!(failure.is_some(), expected.is_some(), "{pattern:?}: {failure:?}");
            let failure = failure.unwrap_or_default();
            assert!(failure.ends_with(expected.unwrap_or_default()), "{failure}");
        }
    }

    #[test]
    fn only_the_response_to_the_question_counts() {
        let question = question(None);
        let good = answer(&question, ResponseCode::NoError, &[RData::A(A::new(192, 0, 2, 7))]);
        let changed = |at: usize, bits: u8| {
            let mut message = good.clone();
            message[at] ^= bits;
            message
        };
        assert!(matches!(question.read_datagram(&changed(1, 1)), Reply::Stray));
        assert!(matches!(question.read_datagram(&changed(2, 2)[..20]), Reply::Truncated));
        assert_eq!(failure(&question, &changed(HEADER + 1, 0x20)), None, "another case");
        for wrong in [&question.message(), &changed(HEADER + 1, 1), &good[..good.len() - 1]] {
            assert_eq!(failure(&question, wrong).unwrap(), "the answer is not DNS");
        }
    }

    #[test]
    fn data_is_written_as_by_dig() {
        let exchange = Name::from_ascii("mail.xn--bcher-kva.test.").unwrap();
        let text = TXT::try_new(["\"ä\\".as_bytes()].into_iter()).unwrap();
        for (given, expected) in [
            (RData::MX(MX::new(10, exchange)), "10 mail.xn--bcher-kva.test."),
            (RData::TXT(text), r#""\"\195\164\\""#),
        ] {
            assert_eq!(data(&Record::from_rdata(Name::root(), 0, given)), expected);
        }
    }

    #[test]
    fn ids_differ() {
        let ids: std::collections::HashSet<_> = (0..20).map(|_| question(None).id).collect();
        assert!(ids.len() > 10);
    }
}
