//! The load rig that `heartprobe simulate`, the bench, the soak and the end-to-end tests share: a fleet in network namespaces, a
//! monitor in front of it, and what that monitor counts and costs. Verdicts are audited by [`heartprobe_verdicts::audit`].

#![forbid(unsafe_code)]

pub mod fleet;
pub mod http;
pub mod metrics;
pub mod monitor;
pub mod quantiles;
pub mod usage;
