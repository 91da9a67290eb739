//! The key `cause` of an event on a verdict. Scripts match the words of 0.8.0 or those of 0.9.0, so
//! it has both. The orders that these releases have saved or replicated have no facts.

use heartprobe_verdicts::{
    cause::{CauseFacts, CauseKind},
    compat::complete,
};

/// Returns the words of 0.8.0, and the sentence in parentheses if it differs.
pub fn both_wordings(facts: &CauseFacts) -> String {
    let words = words_of_0_8_0(facts);
    let sentence = facts.to_string();
    if words == sentence { words } else { format!("{words} ({sentence})") }
}

/// Of several dead services, 0.8.0 named only the first to die.
fn words_of_0_8_0(facts: &CauseFacts) -> String {
    if facts.kind != CauseKind::ServicesDead {
        return facts.words();
    }
    let mut first = facts.clone();
    first.names.truncate(1);
    first.wrong_key &= !first.names.iter().any(|name| facts.details.failed.contains(name));
    first.words()
}

/// Returns the facts of an order that has come without them, as far as its `cause` has the words of
/// 0.8.0. An older monitor that passes an order on keeps [`both_wordings`].
pub fn read_cause(cause: &str) -> CauseFacts {
    let ends = cause.match_indices(" (").map(|(end, _)| end);
    let mut read =
        ends.chain([cause.len()]).map(|end| complete(CauseFacts::default(), &cause[..end]));
    let known = read.find(|facts| facts.kind != CauseKind::Other && facts.details.text.is_none());
    known.unwrap_or_else(|| CauseFacts::of_text(cause))
}

#[cfg(test)]
mod tests {
    use heartprobe_verdicts::{
        cause::{Cause, DeadService},
        check_failure::{CheckFailure, CheckFailureKind, FailedCheck},
        connection::Failure,
    };

    use super::*;

    #[test]
    fn cause_begins_with_the_words_of_0_8_0_and_has_those_of_0_9_0() {
        let checks = vec![FailedCheck {
            service: "app".into(),
            failure: CheckFailure::new(CheckFailureKind::HttpStatus, 503, b"", b""),
        }];
        let both = ["app", "db"].map(|name| DeadService { name: name.into(), has_failed: true });
        for (cause, expected) in [
            (Cause::Missed(3), "3 missed in a row (no reply to 3 probes in a row)"),
            (Cause::FailureReported("app".into()), "app reported failure"),
            (
                Cause::FailureReported("app".into()).with_checks(checks),
                "app reported failure (app: HTTP 503)",
            ),
            (
                Cause::Failed(Failure::Status(503).into()),
                "the host lives; HTTP status 503 (probe failed: HTTP status 503)",
            ),
            (
                Cause::ServicesDead(both.into()),
                "app reported failure (app and db reported failure)",
            ),
        ] {
            assert_eq!(both_wordings(&cause.facts()), expected);
        }
    }

    #[test]
    fn order_without_facts_gets_them_from_its_cause() {
        for cause in [Cause::Missed(3), Cause::NoNeighbour(3), Cause::Answers] {
            let facts = cause.facts();
            assert_eq!(read_cause(&cause.words()), facts);
            assert_eq!(read_cause(&both_wordings(&facts)), facts);
        }
        let reason = "a new disk (the second)";
        assert_eq!(read_cause(reason), CauseFacts::of_text(reason));
    }

    #[test]
    fn cause_that_is_only_a_text_is_written_once() {
        assert_eq!(both_wordings(&CauseFacts::of_text("a test")), "a test");
    }
}
