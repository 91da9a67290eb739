//! Causes that say why the checks of their services have not passed.

use std::sync::Arc;

use super::Cause;
use crate::check_failure::FailedCheck;

impl Cause {
    /// Adds the failed checks that explain this cause.
    #[must_use]
    pub fn with_checks(self, checks: Vec<FailedCheck>) -> Self {
        if checks.is_empty() {
            return self;
        }
        Self::Checked(Arc::new((self, checks)))
    }

    /// Returns the cause alone, which stays the same while the reasons of checks change.
    #[must_use]
    pub fn without_checks(self) -> Self {
        match self {
            Self::Checked(checked) => checked.0.clone(),
            cause => cause,
        }
    }

    /// Returns the failed checks that explain it.
    pub fn checks(&self) -> &[FailedCheck] {
        match self {
            Self::Checked(checked) => &checked.1,
            _ => &[],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cause::DeadService,
        check_failure::{CheckFailure, CheckFailureKind},
    };

    #[test]
    fn failed_check_replaces_only_the_words_about_its_service() {
        let checks = vec![FailedCheck {
            service: "app".into(),
            failure: CheckFailure::new(CheckFailureKind::HttpStatus, 503, b"", b""),
        }];
        let dead = |names: &[&str]| {
            let services =
                names.iter().map(|&name| DeadService { name: name.into(), has_failed: true });
            Cause::ServicesDead(services.collect())
        };
        for (cause, rest) in [
            (Cause::ServiceSilent("app".into()), None),
            (dead(&["app", "db"]), Some(dead(&["db"]))),
            (Cause::RestartAnnounced, Some(Cause::RestartAnnounced)),
        ] {
            let checked = cause.clone().with_checks(checks.clone());
            let rest = rest.map_or_default(|rest| format!("{rest}; "));
            assert_eq!(checked.to_string(), format!("{rest}app: HTTP 503"));
            assert_eq!(checked.to_bits(), cause.to_bits());
            assert_eq!(checked.facts().kind, cause.facts().kind);
            assert_eq!(checked.facts().checks, checks);
            assert_eq!(checked.without_checks(), cause);
        }
    }
}
