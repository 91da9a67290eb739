//! Stage 5: what opens, continues and ends?
//!
//! The [`ledger`] keeps the open incidents, and [`members`] gives them their rows. [`review`] takes
//! the [`readings`] of hosts, and [`group_alerts`], [`findings`] and [`paths`] take those of their
//! subjects. [`table`] applies them all in the same way, and [`cover`] tells the earlier stages
//! which faults have a page.
//!
//! The ledger ends the incidents without rows last, so a host that stays down has its next incident
//! before its previous one ends.

pub mod checks;
pub mod cover;
pub mod dating;
pub mod figures;
pub mod findings;
pub mod group_alerts;
pub mod ledger;
pub mod members;
mod monitors;
pub mod paths;
mod readings;
pub mod remainder;
pub mod review;
pub mod sharing;
pub mod silences;
mod table;
pub mod withdrawn;
