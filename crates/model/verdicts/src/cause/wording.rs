//! Writes the sentence and the stored words of a cause from its facts.

use std::{fmt, sync::Arc};

use super::{
    facts::CauseFacts,
    fields::{self, DeadService, Field as _},
    kind::CauseKind,
    table::with_rows,
};
use crate::{
    connection::{FailedProbe, Failure},
    trace::PathEnd,
};

macro_rules! define_wording {
    ($(
        $(#[$doc:meta])*
        $kind:ident $(($($value:ident: $type:ty as $field:ident),+))? {
            code: $code:literal, name: $name:literal, sentence: $sentence:expr, words: $words:expr,
        }
    )+) => {
        fn sentence_of_row(facts: &CauseFacts) -> String {
            match facts.kind {
                $(CauseKind::$kind => {
                    $($(let $value = fields::$field::read(facts);)+)?
                    $sentence.into()
                })+
                CauseKind::Other => String::new(),
            }
        }

        fn words_of_row(facts: &CauseFacts) -> String {
            match facts.kind {
                $(CauseKind::$kind => {
                    $($(let $value = fields::$field::read(facts);)+)?
                    $words.into()
                })+
                CauseKind::Other => String::new(),
            }
        }
    };
}
with_rows!(define_wording);

impl CauseFacts {
    /// What a wrong key adds to the sentence.
    pub const WRONG_KEY: &str = "heartbeats arrive, but are not signed with the monitor's key";

    /// What a wrong key adds to the stored words.
    pub const WRONG_KEY_WORDS: &str = "heartbeats arrive with an invalid signature";

    /// Returns the cause as the history and the label `cause` have it. Silences and scripts match
    /// these words, so they never change, and leave out the failed checks.
    pub fn words(&self) -> String {
        if let Some(text) = &self.details.text {
            return text.to_string();
        }
        let mut words = words_of_row(self);
        if self.wrong_key {
            append(&mut words, Self::WRONG_KEY_WORDS);
        }
        if let Some(path) = self.details.path.as_deref() {
            append(&mut words, &path_words(&path.into()));
        }
        words
    }

    /// Returns the row's sentence without the services that a failed check explains, because missing
    /// heartbeats sound like a fault of the network.
    fn unexplained(&self) -> String {
        use CauseKind::{FailureReported, HostSilent, ServiceSilent, ServicesDead, SessionEnded};
        match self.kind {
            _ if self.checks.is_empty() => sentence_of_row(self),
            ServiceSilent | HostSilent | FailureReported | SessionEnded => String::new(),
            ServicesDead => {
                let mut others = self.clone();
                others.names.retain(|name| self.checks.iter().all(|check| check.service != *name));
                sentence_of_row(&others)
            }
            _ => sentence_of_row(self),
        }
    }
}

/// The sentence for people.
impl fmt::Display for CauseFacts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut sentence = self.details.text.as_deref().unwrap_or_default().to_owned();
        if self.details.text.is_none() {
            sentence = self.unexplained();
            if self.wrong_key {
                append(&mut sentence, Self::WRONG_KEY);
            }
            if let Some(path) = self.details.path.as_deref() {
                append(&mut sentence, &PathEnd::from(path).to_string());
            }
        }
        append(&mut sentence, &self.failed_checks());
        f.write_str(&sentence)
    }
}

fn append(text: &mut String, clause: &str) {
    if !text.is_empty() && !clause.is_empty() {
        text.push_str("; ");
    }
    text.push_str(clause);
}

fn path_words(end: &PathEnd) -> String {
    match *end {
        PathEnd::Start(first) => format!("no router on the path answers; before, {first} did"),
        PathEnd::After { router, hop, before } => {
            let before =
                before.map(|(hops, next)| format!(" of {hops}; before, it went on to {next}"));
            let before = before.unwrap_or_default();
            format!("the path ends after {router}, hop {hop}{before}")
        }
        PathEnd::Rejected(router, error) => {
            format!("the path ends at {router}, which says {}", error.words())
        }
        PathEnd::Loop { router, hop, through } => format!(
            "the path has a loop: from {router}, hop {hop}, through {through} back to {router}"
        ),
        PathEnd::Host(router) => {
            format!("the path works up to {router}, the last router before it")
        }
    }
}

fn percent(hundredths: u32) -> String {
    format!("{:.1} %", f64::from(hundredths) / 100.0)
}

fn probes(missed: u32) -> String {
    match missed {
        1 => "1 probe".to_owned(),
        _ => format!("{missed} probes in a row"),
    }
}

fn failed_probe(probe: &FailedProbe) -> String {
    match probe.failure {
        Failure::Elsewhere => {
            "probe failed; other monitors of the cluster probe this host, and only they show the reason".to_owned()
        }
        _ => format!("probe failed: {probe}"),
    }
}

fn witnesses(hosts: &[Arc<str>]) -> String {
    list(hosts).unwrap_or_else(|| "other hosts".to_owned())
}

/// Lists the silent services, and then those that reported a failure. `of_silent` gets the names of
/// the former, and the form of "send" that fits them.
fn dead_services(services: &[DeadService], of_silent: fn(&str, &str) -> String) -> String {
    let [silent, failed] = [false, true].map(|has_failed| {
        let alike = services.iter().filter(|service| service.has_failed == has_failed);
        alike.map(|service| service.name.clone()).collect::<Vec<_>>()
    });
    let verb = if silent.len() == 1 { "sends" } else { "send" };
    let mut text = list(&silent).map_or_else(String::new, |names| of_silent(&names, verb));
    if let Some(names) = list(&failed) {
        append(&mut text, &format!("{names} reported failure"));
    }
    text
}

/// Returns `a, b and c`; `None` without names.
fn list(names: &[Arc<str>]) -> Option<String> {
    Some(match names.split_last()? {
        (only, []) => only.to_string(),
        (last, others) => format!("{} and {last}", others.join(", ")),
    })
}
