//! The guarantees, and the choice of scopes, in virtual time.

mod checks;
#[path = "../../incident-types/src/churn.rs"]
pub mod churn;
mod contract;
mod cover;
mod fleet;
mod groups;
mod jobs;
mod loss;
mod messy;
mod paging;
mod release;
mod routine;
mod rules;
mod scenarios;
mod scopes;
mod services;
mod spreading;
mod stages;
mod steady_loss;
mod summary_label;
mod world;
