//! Stage 4: which open incident covers the due hosts, or which scope do they share?
//!
//! 1. [`adoption`], [`peers`] and [`latecomers`] find the hosts of incidents that have already
//!    paged.
//! 2. [`outages`], [`degraded`] and [`tickets`] turn due hosts into decisions, each with a scope
//!    from [`scopes`], and [`whole_groups`] does so for due groups. [`causes`] can make a page come
//!    earlier than its deadline, but never later.
//! 3. [`placement`] divides a decision by owners, applies `max_open`, and has [`draft`] write the
//!    headline, and [`total`] complete it.

pub mod adoption;
mod by_site;
pub mod causes;
pub mod degraded;
mod draft;
pub mod evidence;
mod heartbeats;
pub mod latecomers;
pub mod limit;
mod machines;
pub mod outages;
mod parents;
pub mod peers;
pub mod placement;
pub mod scopes;
pub mod tickets;
mod total;
mod unwatched;
pub mod whole_groups;

use crate::{Headline, Pattern};

/// The incident that some hosts get.
pub enum Placement {
    /// The open incident at this position.
    Join(usize),
    /// The offer at this position, as a ticket of this pattern.
    Adopt(usize, Pattern),
    Open(Box<Headline>),
}
