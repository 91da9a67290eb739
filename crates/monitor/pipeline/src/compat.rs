//! Reads what older releases have saved.

/// In the file of counters of releases up to 0.10.0, the silence of a service with this name holds
/// the target's scheduled pings, with the missed ones in the high half.
pub const SCHEDULED_PINGS: &str = "\0";
