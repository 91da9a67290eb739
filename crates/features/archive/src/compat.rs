//! What the archive does for release 0.3.0, whose monitors may share the database.
//!
//! That release leaves two columns null: `identity` of a cluster, and `recorded_ms` of the sums.
//!
//! Only under that release could two clusters share a name. The stored outages of a cluster can
//! therefore be those of hosts that it has never watched, and an upload must not delete them.

use crate::error::{CHANNEL_BINDING, UrlError};

impl UrlError {
    /// Returns whether the monitor starts all the same, as 0.3.0 does with such a URL.
    pub(crate) fn stops_only_the_archive(&self) -> bool {
        matches!(self, Self::Count(_) | Self::NeedsTls(CHANNEL_BINDING))
    }
}
