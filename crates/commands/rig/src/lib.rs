//! The load rig that `heartprobe simulate`, the bench, the soak and the end-to-end tests share: a fleet in network namespaces, a
//! monitor in front of it, and what that monitor counts and costs. Verdicts are audited by [`heartprobe_verdicts::audit`].
//!
//! The three load tests share one rig and one auditor. They differ on purpose in who answers the
//! pings: an XDP program with a fixed plan in `heartprobe simulate`, the real reflector in the
//! bench, and in the soak a thread whose hosts die at random.

#![forbid(unsafe_code)]

pub mod agents;
pub mod fleet;
pub mod http;
pub mod metrics;
pub mod monitor;
pub mod quantiles;
pub mod usage;
