//! Decides whether a rule may act, and on which hosts or incidents.

pub mod coverage;
pub mod notices;
pub mod observation;
pub mod permission;
pub mod reasons;
pub mod selection;
