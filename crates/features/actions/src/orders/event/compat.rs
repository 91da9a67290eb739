//! Reads the orders that releases up to 0.9.0 have saved or passed on, which have no facts.

use heartprobe_verdicts::{
    cause::{CauseFacts, CauseKind},
    compat::complete,
};

/// Returns the facts of an order, as far as its `cause` begins with the words of the history.
/// Release 0.10.0 has added the explanation in parentheses.
pub fn read_cause(cause: &str) -> CauseFacts {
    let ends = cause.match_indices(" (").map(|(end, _)| end);
    let mut read =
        ends.chain([cause.len()]).map(|end| complete(CauseFacts::default(), &cause[..end]));
    let known = read.find(|facts| facts.kind != CauseKind::Other && facts.details.text.is_none());
    known.unwrap_or_else(|| CauseFacts::of_text(cause))
}

#[cfg(test)]
mod tests {
    use heartprobe_verdicts::cause::Cause;

    use super::*;

    #[test]
    fn order_without_facts_gets_them_from_its_cause() {
        for cause in [Cause::Missed(3), Cause::NoNeighbour(3), Cause::Answers] {
            let facts = cause.facts();
            assert_eq!(read_cause(&cause.words()), facts);
            assert_eq!(read_cause(&format!("{} ({facts})", cause.words())), facts);
        }
        let reason = "a new disk (the second)";
        assert_eq!(read_cause(reason), CauseFacts::of_text(reason));
    }
}
