//! Chooses the spelling of this host's name for one monitor. Beats carry only a hash of the name,
//! so a monitor cannot normalize it. Each monitor has its own choice, because the monitors of a
//! cluster may accept different spellings during an upgrade.
//!
//! Only a refusal changes the spelling. There is none without acks, or from a monitor that adopts
//! unknown services, so these senders need the exact name in `host` or `--host`.

use heartprobe_values::host_name;
use heartprobe_verdicts::beat_sequence::BeatAnswer;
use probe_common::{beat::BeatFate, siphash::identity, wire::Message};

/// Alternates between the written and the normalized name while a monitor refuses both, because
/// the monitor may learn either. The first name that gets an ack stays.
#[derive(Clone, Copy, Debug)]
pub struct HostSpelling {
    written: u64,
    normal: u64,
    current: u64,
    is_accepted: bool,
}

impl HostSpelling {
    /// Starts with the name as it is written.
    pub fn new(host: &str) -> Self {
        let written = identity(host);
        let normal = identity(&host_name::normalize(host));
        Self { written, normal, current: written, is_accepted: false }
    }

    /// Returns whether it was made for this name.
    pub fn is_of(&self, host: &str) -> bool {
        self.written == identity(host)
    }

    /// Returns a beat or a note as the monitor gets it.
    pub const fn apply(&self, message: &Message) -> Message {
        Message { received: self.current, ..*message }
    }

    /// Returns an answer as if its beat had the written name.
    pub const fn as_written(&self, answer: &Message) -> Message {
        let received = if answer.received == self.normal { self.written } else { answer.received };
        Message { received, ..*answer }
    }

    /// Takes the monitor's answer. Returns whether the normalized name is to be tried next.
    pub fn record(&mut self, answer: &Message) -> bool {
        if self.is_accepted || self.written == self.normal {
            return false;
        }
        let is_written = answer.received == self.written;
        match BeatAnswer::of(answer) {
            Some(BeatAnswer::Acked(_)) => {
                self.current = answer.received;
                self.is_accepted = true;
            }
            Some(BeatAnswer::Refused(BeatFate::Stranger)) if is_written => {
                self.current = self.normal;
                return true;
            }
            // If the normalized name is another machine's, this one must not wait to take it over.
            Some(BeatAnswer::Refused(BeatFate::Stranger | BeatFate::Rival)) => {
                self.current = self.written;
            }
            _ => {}
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn beat(spelling: &HostSpelling) -> Message {
        spelling.apply(&Message::beat(0, identity("app"), 1, 9, 0))
    }

    #[test]
    fn spellings_alternate_until_one_is_accepted() {
        let mut spelling = HostSpelling::new("Sql-1.");
        for (name, fate) in [
            ("Sql-1.", BeatFate::Stranger),
            ("sql-1", BeatFate::Stranger),
            ("Sql-1.", BeatFate::Rival),
            ("Sql-1.", BeatFate::Stranger),
            ("sql-1", BeatFate::Rival),
            ("Sql-1.", BeatFate::Stranger),
        ] {
            assert_eq!(beat(&spelling).received, identity(name));
            spelling.record(&beat(&spelling).refusal(fate));
        }
        spelling.record(&beat(&spelling).ack());
        spelling.record(&beat(&spelling).refusal(BeatFate::Stranger));
        assert_eq!(beat(&spelling).received, identity("sql-1"));
    }

    #[test]
    fn one_unknown_service_does_not_change_the_name() {
        for is_ack_first in [true, false] {
            let mut spelling = HostSpelling::new("Sql-1");
            let mut answers = [beat(&spelling).refusal(BeatFate::Stranger), beat(&spelling).ack()];
            if is_ack_first {
                answers.reverse();
            }
            for answer in &answers {
                spelling.record(answer);
            }
            assert_eq!(beat(&spelling).received, identity("Sql-1"));
        }
    }
}
