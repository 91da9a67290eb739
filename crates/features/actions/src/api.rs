//! What actions add to the HTTP API.

pub mod consul;
pub mod control;
pub mod health;
pub mod health_status;
pub mod notes;
pub mod receipts;
mod shared_answers;
pub mod window_rules;
