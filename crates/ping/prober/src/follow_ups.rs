//! The checks between a target's first missed ping and its verdict.

mod confirm;
mod deaths;
mod parents;
mod retries;
mod subnets;
mod witnesses;

use heartprobe_rows::{in_flight::PingInFlight, rejections::Rejections};
use heartprobe_time::Moment;
use heartprobe_verdicts::confirm::SuspicionReason;

use self::{
    confirm::Confirmations, deaths::PendingDeaths, retries::Retries, subnets::LossySubnets,
    witnesses::Witnesses,
};
pub(crate) use self::{
    deaths::Silent,
    parents::{ParentSilence, Parents},
    subnets::Extra,
};
use crate::context::Context;

/// The state of each check.
#[derive(Default)]
pub(crate) struct FollowUps {
    pub(crate) confirmations: Confirmations,
    pub(crate) retries: Retries,
    pub(crate) subnets: LossySubnets,
    pub(crate) witnesses: Witnesses,
    pub(crate) rejections: Rejections,
    pub(crate) deaths: PendingDeaths,
}

impl FollowUps {
    pub(crate) fn parents<'a>(&'a self, context: &'a Context) -> Parents<'a> {
        Parents { context, witnesses: &self.witnesses }
    }

    /// Suspects the targets whose pings have had no reply for `late_after`.
    pub(crate) fn suspect_silent(&mut self, context: &Context, read_until: Moment) {
        while let Some(flights) = self.confirmations.take_watched(context, read_until) {
            for flight in flights {
                self.suspect(context, SuspicionReason::Silent, flight, read_until);
            }
        }
    }

    /// Begins all checks at once for the target of an unanswered ping, if it uses confirmation.
    pub(crate) fn suspect(
        &mut self,
        context: &Context,
        reason: SuspicionReason,
        flight: PingInFlight,
        now: Moment,
    ) {
        if self.confirmations.suspect(context, reason, flight) {
            if context.class(context.row(flight.target)).witnesses > 0 {
                self.witnesses.ask_about(flight.target);
            }
            self.retries.begin(context, flight, now);
        }
    }
}
