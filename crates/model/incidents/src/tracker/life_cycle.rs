//! Stage 5: what opens, continues and ends?
//!
//! The [`ledger`] keeps the open incidents, and [`members`] moves hosts into them. [`review`] asks
//! for the [`status`] of each member, [`release`] ends the cover of those that have worked again,
//! and [`recovery`] drops those that have been well for long enough. The ledger ends the incidents
//! without members last, so a host that stays down has its next incident before its previous one
//! ends.
//!
//! [`findings`] and [`paths`] are not about hosts, and pass only through this stage.

pub mod checks;
pub mod dating;
pub mod figures;
pub mod findings;
pub mod group_alerts;
pub mod ledger;
pub mod members;
mod monitors;
pub mod paths;
mod recovery;
mod release;
pub mod remainder;
pub mod review;
pub mod sharing;
mod status;
