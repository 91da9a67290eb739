//! From an outage to the pager, the restarter and the load balancer.

mod alerts;
mod balancers;
mod causes;
mod expiry;
mod health;
pub mod incidents;
mod maintenance;
mod notifications;
mod pagers;
mod service_guide;
pub mod silence;
mod silenced_incidents;
mod silent_groups;
mod watchdog;
mod webhooks;
