//! What a prober tells the publisher.

use std::sync::Arc;

use heartprobe_fleet::Fleet;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, heard_beat::HeardBeat, verdict::State};
use probe_common::{
    index::{ServiceIndex, TargetIndex},
    wire::Message,
};

/// Reports of the prober, in order.
#[derive(Clone, Debug)]
pub enum Report {
    /// From now on, the numbers of targets, services and groups are those of this fleet. Targets in both fleets keep their
    /// number; a removed one can still be reported for a moment.
    Fleet(Arc<Fleet>),
    /// This monitor's opinion of a target or of a service has changed.
    Opinion {
        /// The target.
        target: TargetIndex,
        /// The service, if the opinion is about one.
        service: Option<ServiceIndex>,
        /// The new state.
        state: State,
        /// The reason.
        cause: Cause,
        /// When it changed.
        at: Moment,
    },
    /// A target that stays critical is known to be alive from now on. Other monitors have to know that.
    Alive {
        /// The target.
        target: TargetIndex,
        /// How it is known.
        cause: Cause,
        /// Since when.
        at: Moment,
    },
    /// An agent has sent a [note](heartprobe_verdicts::agent_note) about a service.
    Note {
        /// The service.
        service: ServiceIndex,
        /// The note.
        message: Message,
        /// When it arrived.
        at: Moment,
    },
    /// Another monitor of the cluster has to know this beat.
    Beat {
        /// The number of the other monitor.
        to: usize,
        /// The beat.
        beat: HeardBeat,
    },
}
