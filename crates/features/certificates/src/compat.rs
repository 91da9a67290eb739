//! Certificates as release 0.3.0 saves and sends them.
//!
//! That release finds no target for the [key](crate::inventory::chain_key) of the redirects' chain,
//! and ignores that chain.

use heartprobe_verdicts::connection::Certificate;

/// Returns whether version 0.3.0 has saved or sent a certificate. A complete copy is preferred.
pub const fn lacks_lifetime(certificate: &Certificate) -> bool {
    certificate.lifetime.is_none()
}
