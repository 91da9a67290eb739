//! Causes of verdicts that name more than a [verdict](super::verdicts) has room for.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use heartprobe_verdicts::cause::Cause;
use probe_common::index::TargetIndex;

/// Such causes by target. Written by the publisher, read by everyone.
#[derive(Debug, Default)]
pub struct Causes(Mutex<HashMap<TargetIndex, Cause>>);

impl Causes {
    /// Stores the cause of a new verdict, if it is one of these.
    pub fn set(&self, target: TargetIndex, cause: &Cause) {
        match cause {
            Cause::ReachedFrom(_)
            | Cause::Rejected(..)
            | Cause::Behind(_)
            | Cause::MassFailure(_)
            | Cause::Traced(_) => self.lock().insert(target, cause.clone()),
            _ => self.lock().remove(&target),
        };
    }

    /// Returns the cause as it was set, where the verdict alone has `cause`.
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
        let (causes, target) = (Causes::default(), TargetIndex(3));
        let full = Cause::ReachedFrom([Arc::from("db-1")].into());
        let short = || Cause::ReachedFrom(Arc::default());
        causes.set(target, &full);
        assert_eq!(causes.complete(target, short()), full);
        assert_eq!(causes.complete(target, Cause::Answers), Cause::Answers);
        causes.set(target, &Cause::Missed(3));
        assert_eq!(causes.complete(target, short()), short());
    }
}
