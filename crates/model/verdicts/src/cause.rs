//! Why a target or a service is in its state.
//!
//! `table.rs` has one row for each kind of cause, and everything here is generated from those rows.
//! Code decides on a [`Cause`]. Records and the API hold its [`CauseFacts`], from which all text is
//! written.

mod bits;
mod checks;
mod details;
mod facts;
mod fields;
mod kind;
mod path;
mod table;
mod wording;

use std::{fmt, net::IpAddr, sync::Arc};

pub use self::{
    details::{BoxedDetails, CauseDetails},
    facts::CauseFacts,
    fields::DeadService,
    kind::CauseKind,
    path::{PathFacts, PathOutcome},
};
use self::{fields::Field as _, table::with_rows};
use super::{
    check_failure::FailedCheck, connection::FailedProbe, rejection::RejectionReason, trace::PathEnd,
};

macro_rules! define_cause {
    ($(
        $(#[$doc:meta])*
        $kind:ident $(($($value:ident: $type:ty as $field:ident),+))? { $($columns:tt)* }
    )+) => {
        /// The cause of a state, with the figures from the moment when the state began. Services are
        /// identified by name.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Cause {
            $($(#[$doc])* $kind $(($($type),+))?,)+
            /// Another cause, while heartbeats of the host arrive with an invalid signature.
            WrongKey(Arc<Self>),
            /// Another cause, and where the path to the host ends.
            Traced(Arc<(Self, PathEnd)>),
            /// Another cause, and why the checks of its services have not passed.
            Checked(Arc<(Self, Vec<FailedCheck>)>),
        }

        impl Cause {
            /// Returns the kind.
            pub fn kind(&self) -> CauseKind {
                match self {
                    $(Self::$kind { .. } => CauseKind::$kind,)+
                    Self::WrongKey(cause) => cause.kind(),
                    Self::Traced(traced) => traced.0.kind(),
                    Self::Checked(checked) => checked.0.kind(),
                }
            }

            /// Returns the whole cause as fields.
            pub fn facts(&self) -> CauseFacts {
                let mut facts = CauseFacts::from(self.kind());
                self.write_to(&mut facts);
                facts
            }

            fn write_to(&self, facts: &mut CauseFacts) {
                match self {
                    $(Self::$kind $(($($value),+))? => {
                        $($(fields::$field::write($value, facts);)+)?
                    })+
                    Self::WrongKey(cause) => {
                        cause.write_to(facts);
                        facts.wrong_key = true;
                    }
                    Self::Traced(traced) => {
                        traced.0.write_to(facts);
                        facts.details.path = Some(Box::new((&traced.1).into()));
                    }
                    Self::Checked(checked) => {
                        checked.0.write_to(facts);
                        facts.checks.clone_from(&checked.1);
                    }
                }
            }

            /// Returns the cause with these fields, without its checks, path and wrong key.
            pub fn of_facts(facts: &CauseFacts) -> Self {
                match facts.kind {
                    $(CauseKind::$kind => Self::$kind $(($(fields::$field::read(facts)),+))?,)+
                    CauseKind::Other => Self::NoResult,
                }
            }

            /// Returns a cause of each kind, without figures or names, in the order of the table.
            pub fn examples() -> Vec<Self> {
                let empty = CauseFacts::default();
                vec![$(Self::$kind $(($(fields::$field::read(&empty)),+))?),+]
            }
        }
    };
}
with_rows!(define_cause);

impl Cause {
    /// Returns whether the cause includes [`Cause::WrongKey`].
    pub fn has_wrong_key(&self) -> bool {
        match self {
            Self::Traced(traced) => traced.0.has_wrong_key(),
            cause => matches!(cause, Self::WrongKey(_)),
        }
    }

    /// Returns whether the cause shows that a target is alive although it does not answer this monitor.
    pub const fn proves_life(&self) -> bool {
        matches!(self, Self::PingsBlocked(..) | Self::ReachedFrom(_))
    }

    /// Returns the dead service that the cause names first.
    pub fn dead_service(&self) -> Option<&str> {
        match self {
            Self::ServiceSilent(name) | Self::HostSilent(name) | Self::FailureReported(name) => {
                Some(name)
            }
            Self::ServicesDead(services) => Some(&services.first()?.name),
            Self::WrongKey(cause) => cause.dead_service(),
            Self::Traced(traced) => traced.0.dead_service(),
            Self::Checked(checked) => checked.0.dead_service(),
            _ => None,
        }
    }

    /// Returns the cause of a zombie as if only the `wanted` services were dead, if any of them is.
    #[must_use]
    pub fn with_only(self, wanted: &dyn Fn(&str) -> bool) -> Self {
        match &self {
            Self::WrongKey(cause) => Self::WrongKey(Self::clone(cause).with_only(wanted).into()),
            Self::ServicesDead(all) => {
                let dead: Vec<_> = all.iter().filter(|dead| wanted(&dead.name)).collect();
                match dead[..] {
                    [] => self,
                    [only] if only.has_failed => Self::FailureReported(only.name.clone()),
                    [only] => Self::ServiceSilent(only.name.clone()),
                    _ => Self::ServicesDead(dead.into_iter().cloned().collect()),
                }
            }
            _ => self,
        }
    }

    /// Returns where the path to the host ends, if that was found out.
    pub fn path_end(&self) -> Option<&PathEnd> {
        match self {
            Self::Traced(traced) => Some(&traced.1),
            _ => None,
        }
    }

    /// Returns the [stored words](CauseFacts::words).
    pub fn words(&self) -> String {
        self.facts().words()
    }
}

/// The sentence for people.
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.facts().fmt(f)
    }
}

#[cfg(test)]
mod tests;
