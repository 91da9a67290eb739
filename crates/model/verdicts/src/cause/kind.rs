//! The kind of a cause, without its figures and names.

use serde::{Deserialize, Serialize};

use super::table::with_rows;

macro_rules! define_kind {
    ($(
        $(#[$doc:meta])*
        $kind:ident $(($($values:tt)+))? { code: $code:literal, name: $name:literal, $($text:tt)* }
    )+) => {
        /// The kind of a [`Cause`](super::Cause).
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum CauseKind {
            $($(#[$doc])* #[serde(rename = $name)] $kind,)+
            /// Only the text is known, or a later release has added the kind. The history never
            /// stores it.
            #[default]
            #[serde(rename = "other", other)]
            Other,
        }

        impl CauseKind {
            /// Returns the name in the API, and for scripts.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)+
                    Self::Other => "other",
                }
            }
        }
    };
}
with_rows!(define_kind);

impl CauseKind {
    /// Returns whether an `unknown` verdict with this cause is an outage.
    pub const fn is_cut_off(self) -> bool {
        matches!(self, Self::Behind | Self::MassFailure)
    }

    /// Returns whether the host lives, and a service of it does not.
    pub const fn is_of_services(self) -> bool {
        matches!(self, Self::ServiceSilent | Self::ServicesDead | Self::FailureReported)
    }
}
