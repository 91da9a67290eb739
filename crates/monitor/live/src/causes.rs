//! Causes that do not fit into the bits of a [verdict](super::verdicts), because they contain names.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use heartprobe_verdicts::cause::Cause;
use probe_common::index::TargetIndex;

/// The detailed causes by target. Only the publisher writes them.
#[derive(Debug, Default)]
pub struct Causes(Mutex<HashMap<TargetIndex, Cause>>);

impl Causes {
    /// Stores the cause of a new verdict if it has details, and otherwise removes the previous one.
    pub fn set(&self, target: TargetIndex, cause: &Cause) {
        if cause.exceeds_bits() {
            self.lock().insert(target, cause.clone());
        } else {
            self.lock().remove(&target);
        }
    }

    /// Adds the stored details to a `cause` that was decoded from a verdict.
    pub fn complete(&self, target: TargetIndex, cause: Cause) -> Cause {
        let complete = self.lock().get(&target).cloned();
        let complete = complete.filter(|complete| complete.to_bits() == cause.to_bits());
        complete.unwrap_or(cause)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<TargetIndex, Cause>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn names_are_kept_until_the_next_verdict() {
        let causes = Causes::default();
        let target = TargetIndex(3);
        let full = Cause::ReachedFrom([Arc::from("db-1")].into());
        let short = || Cause::ReachedFrom(Arc::default());
        causes.set(target, &full);
        assert_eq!(causes.complete(target, short()), full);
        assert_eq!(causes.complete(target, Cause::Answers), Cause::Answers);
        causes.set(target, &Cause::Missed(3));
        assert_eq!(causes.complete(target, short()), short());
    }
}
