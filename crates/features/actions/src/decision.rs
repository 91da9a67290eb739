//! Decides whether a rule may act, and on which hosts or incidents.
//!
//! **Whether a command runs** is decided in [`conditions`]. The other modules supply its facts, or
//! apply to all actions alike:
//!
//! | Module | Question |
//! | --- | --- |
//! | [`permission`] | Is this monitor fit, and is it the one that acts? |
//! | [`coverage`] | Which hosts does the rule select? |
//! | [`announcements`] | Which verdict does the rule see, given its services and any announced restart? |
//! | [`observation`], [`parent_returns`] | How fresh is a verdict, and what has just changed? |
//! | [`silence`] | Is the whole group silent, so that the monitor may be blind? |
//! | [`awaited`] | Which services must be heard before a host has recovered? |
//! | [`drain`], [`standing`] | Which hosts are out of a load balancer? |
//! | [`selection`] | Which hosts get a command or a webhook? |
//! | [`limits`] | What do `at_most` and `per_minute` allow? |
//! | [`handover`] | Which incidents have taken over the hosts of another? |
//! | [`notices`] | Which message about an incident is due? |

pub mod announcements;
pub mod awaited;
mod compat;
pub mod conditions;
pub mod coverage;
pub mod drain;
pub mod handover;
pub mod incident_orders;
pub mod limits;
pub mod notices;
pub mod observation;
pub mod parent_returns;
pub mod permission;
pub mod selection;
pub mod silence;
pub mod standing;

use std::time::Duration;

/// The maximum delay until rules see a verdict.
const MARGIN: Duration = Duration::from_secs(1);

/// The longest time that a rule waits for a beat after a gap. A daily backup is unlikely to have beaten during the gap, and the
/// news of its death must not wait for a day.
const MAX_BEAT: Duration = Duration::from_mins(1);
