//! Pings and other probes, and the verdicts that follow from them.

mod certificates;
mod clocks;
mod confirm;
mod connections;
mod egress;
mod hostile;
mod icmp;
mod keys;
mod loss;
mod middleboxes;
pub mod nginx;
mod parents;
mod paths;
mod probers;
pub mod queries;
mod stamp;
mod trace;
mod verdicts;
mod witnesses;
