//! `probe: tls`, and the steps of `query_response` with the meaning that they have in
//! blackbox_exporter.

mod excerpt;
pub mod settings;

use std::net::IpAddr;

use heartprobe_fleet::{Dialogue, Expectation};
use heartprobe_verdicts::connection::{FailedProbe, Failure};

use self::excerpt::excerpt;
use crate::{
    protocol::{Answer, Farewell, Next, Outcome, Protocol},
    tls::TlsPeer,
};

/// The most that a server may send in one dialogue, and so the longest line, bytes.
const MAX_BYTES: usize = 64 << 10;

/// One dialogue.
pub struct DialogueProbe {
    dialogue: Dialogue,
    /// Set until the TLS handshake begins.
    peer: Option<TlsPeer>,
    is_in_handshake: bool,
    /// How many steps are complete, apart from their handshake.
    done: usize,
    /// What the current step has received.
    input: Vec<u8>,
    /// How much of that it has skipped, as lines that do not match.
    skipped: usize,
    /// How much of that is known to hold no further line.
    scanned: usize,
    total: usize,
}

impl DialogueProbe {
    /// Prepares the dialogue with the server at `ip`, which may have a DNS `name`.
    pub fn new(dialogue: Dialogue, name: Option<&str>, ip: IpAddr) -> Self {
        let name = dialogue.host.as_deref().or(name);
        Self {
            peer: dialogue.tls.as_ref().map(|tls| TlsPeer::new(tls, name, ip, false)),
            dialogue,
            is_in_handshake: false,
            done: 0,
            input: Vec::new(),
            skipped: 0,
            scanned: 0,
            total: 0,
        }
    }

    /// Goes through the steps as far as the input allows.
    fn run(&mut self, has_ended: bool, out: &mut Vec<u8>) -> Next {
        let steps = self.dialogue.steps.clone();
        while let Some(step) = steps.get(self.done) {
            let line = match &step.expect {
                None => step.send.to_vec(),
                Some(Expectation::Line(pattern)) => loop {
                    let Some(line) = self.next_line(has_ended) else {
                        return Next::Read;
                    };
                    if let Some(expanded) = pattern.expand(line, &step.send) {
                        break expanded;
                    }
                },
                Some(Expectation::Bytes(expected)) if self.input.starts_with(expected) => {
                    self.skipped = expected.len();
                    step.send.to_vec()
                }
                Some(Expectation::Bytes(expected)) if expected.starts_with(&self.input) => {
                    return Next::Read;
                }
                Some(Expectation::Bytes(_)) => return self.give_up(),
            };
            self.input.drain(..std::mem::take(&mut self.skipped));
            self.scanned = 0;
            self.done += 1;
            if !line.is_empty() {
                out.extend(line);
                out.push(b'\n');
            }
            if step.starts_tls
                && let Some(peer) = self.peer.take()
            {
                return self.start_tls(peer);
            }
        }
        Next::Done(Ok(Answer::Good(None)), Farewell::Close)
    }

    /// Returns the next line without its end. The last one of a connection needs no newline.
    fn next_line(&mut self, has_ended: bool) -> Option<&[u8]> {
        let newline = self.input[self.scanned..].iter().position(|&byte| byte == b'\n');
        self.scanned = newline.map_or(self.input.len(), |at| self.scanned + at + 1);
        if newline.is_none() && (!has_ended || self.skipped == self.scanned) {
            return None;
        }
        let start = std::mem::replace(&mut self.skipped, self.scanned);
        let line = &self.input[start..self.scanned];
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        Some(line.strip_suffix(b"\r").unwrap_or(line))
    }

    fn start_tls(&mut self, peer: TlsPeer) -> Next {
        // Anyone on the path could have added these bytes.
        self.input.clear();
        self.is_in_handshake = true;
        Next::StartTls(peer)
    }

    fn give_up(&self) -> Next {
        Next::Done(Err(self.explain(Failure::StepMismatch)), Farewell::Reset)
    }
}

impl Protocol for DialogueProbe {
    fn advance(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Next {
        self.is_in_handshake = false;
        if let Some(peer) = self.peer.take_if(|_| self.dialogue.begins_with_tls()) {
            return self.start_tls(peer);
        }
        let allowed = &bytes[..bytes.len().min(MAX_BYTES - self.total)];
        self.total += allowed.len();
        self.input.extend_from_slice(allowed);
        match self.run(false, out) {
            Next::Read if self.total == MAX_BYTES => self.give_up(),
            next => next,
        }
    }

    fn end(&mut self) -> Outcome {
        if !self.is_in_handshake
            && let Next::Done(outcome, _) = self.run(true, &mut Vec::new())
        {
            return outcome;
        }
        Err(self.explain(Failure::Closed))
    }

    fn explain(&self, failure: Failure) -> FailedProbe {
        let steps = &self.dialogue.steps;
        if self.is_in_handshake && self.done == 0 || steps.is_empty() {
            return failure.into();
        }
        if self.is_in_handshake {
            let words = format!("step {} of query_response starts TLS", self.done);
            return FailedProbe::with_answer(failure, &words);
        }
        let step = format!("step {} of query_response", steps.len().min(self.done + 1));
        let sent: Vec<_> = steps[..self.done].iter().map(|step| &*step.send).collect();
        let Some(got) = excerpt(&self.input, &sent) else {
            return FailedProbe::with_answer(failure, &format!("{step} got nothing"));
        };
        let failure = match failure {
            Failure::Closed | Failure::Timeout => Failure::StepMismatch,
            other => other,
        };
        FailedProbe::with_answer(failure, &format!("{step} got {got}"))
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_yaml::{Field, problem::Problems};

    use super::*;
    use crate::{protocol::play, tls};

    fn probe(steps: &str) -> DialogueProbe {
        let problems = Problems::new("a.yml".as_ref());
        let node = heartprobe_yaml::parse(steps.as_bytes(), &problems).unwrap();
        let steps = settings::read(&Field::top(&node, "".as_ref(), &problems)).unwrap();
        assert_eq!(problems.len(), 0);
        let tls = steps.iter().any(|step| step.starts_tls).then(|| tls::system().unwrap());
        DialogueProbe::new(Dialogue { steps, tls, host: None }, None, [192, 0, 2, 1].into())
    }

    /// Returns what was sent, or the failure. Neither may depend on the size of the parts.
    fn judge(steps: &str, answer: &[u8]) -> Result<Vec<u8>, String> {
        let results = [1, 7, 100_000].map(|size| match play(&mut probe(steps), answer, size) {
            (Ok(_), sent) => Ok(sent),
            (Err(failed), _) => Err(failed.to_string()),
        });
        assert!(results.iter().all(|result| *result == results[0]), "{results:?}");
        results[0].clone()
    }

    #[test]
    fn steps_have_the_meaning_of_blackbox_exporter() {
        let cases: [(&str, &[u8], &[u8]); 6] = [
            (
                r#"[{expect: '^220 .*P$'}, {send: "QUIT\r"}]"#,
                b"220-a\r\n220 ESMTP\r\n",
                b"QUIT\r\n",
            ),
            ("[{expect: 'PING :(.+)', send: 'PONG ${1} $$'}]", b"PING :a\n", b"PONG a $\n"),
            ("[{send: '${1}'}, {expect: AMQP}]", b"AMQP\0\0\x09\x01", b"${1}\n"),
            ("[{send: !!binary ANI=}, {expect_bytes: S}, {expect: ^a}]", b"Sa\n", b"\0\xd2\n"),
            ("[{expect: a}, {expect_bytes: !binary /w==}]", b"a\r\n\xff", b""),
            ("[{expect: '^Gr..e$'}]", b"Gr\xfc\xdfe\n", b""),
        ];
        for (steps, answer, sent) in cases {
            assert_eq!(judge(steps, answer), Ok(sent.to_vec()), "{steps}");
        }
    }

    #[test]
    fn failure_names_the_step_and_what_it_got() {
        let steps = "[{expect: ^220}, {send: AUTH sesame}, {expect: ^235}]";
        for (answer, end) in [
            ("", "closed without an answer; step 1 of query_response got nothing"),
            ("554 no service\r\n", "expected one; step 1 of query_response got '554 no service'"),
            ("220 a\n", "closed without an answer; step 3 of query_response got nothing"),
            ("220 a\n535-a\n535 bad: sesame\n\n", "step 3 of query_response got '535 bad: ***'"),
        ] {
            let failure = judge(steps, answer.as_bytes()).unwrap_err();
            assert!(failure.ends_with(end), "{failure}");
        }
        let failure = judge("[{expect_bytes: S}]", b"N").unwrap_err();
        assert!(failure.ends_with("step 1 of query_response got 'N'"), "{failure}");
    }

    #[test]
    fn match_counts_only_within_the_limit() {
        for filler in ["a", "\n"] {
            let answer = |length| filler.repeat(length) + "OK\n";
            assert!(judge("[{expect: OK}]", answer(MAX_BYTES - 3).as_bytes()).is_ok());
            assert!(judge("[{expect: OK}]", answer(MAX_BYTES - 2).as_bytes()).is_err());
        }
    }

    #[test]
    fn text_from_before_the_handshake_does_not_count_after_it() {
        let mut probe = probe("[{expect: ^220, starttls: true}, {expect: ^250}]");
        let next = probe.advance(b"220 go\n250 injected\n", &mut Vec::new());
        assert!(matches!(next, Next::StartTls(_)));
        let expired = probe.explain(Failure::CertificateExpired).to_string();
        assert!(expired.ends_with("yet; step 1 of query_response starts TLS"), "{expired}");
        assert!(matches!(probe.advance(&[], &mut Vec::new()), Next::Read));
    }
}
