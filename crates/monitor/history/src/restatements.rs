//! The events with which each file of the history restates the outages that are going on.
//!
//! A dead site has hundreds of thousands. They are sorted in a compact form, and each gets its
//! names and words only when it is written.

use heartprobe_fleet::{Fleet, ServiceId};
use heartprobe_live::{
    events::Subject,
    overview::{Overview, SubjectReading},
};
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::{ServiceIndex, TargetIndex};

use super::{PastEvent, clock::ClockSetting, record::is_unwell};

/// An event that waits to be written.
pub(super) struct Restatement {
    /// See [`PastEvent::id`].
    pub id: u64,
    /// See [`PastEvent::time`].
    pub time: u64,
    content: Content,
}

enum Content {
    Verdict(TargetIndex, Option<ServiceIndex>, State, Cause),
    Event(Box<PastEvent>),
}

impl From<PastEvent> for Restatement {
    fn from(event: PastEvent) -> Self {
        Self { id: event.id, time: event.time, content: Content::Event(event.into()) }
    }
}

impl Restatement {
    /// Returns one for each target and service that is neither up nor pending.
    pub fn of_verdicts(overview: &Overview<'_>, clock: ClockSetting) -> Vec<Self> {
        let restate = |reading: SubjectReading<'_>, service| {
            let state = reading.verdict.state();
            is_unwell(state).then(|| Self {
                id: 0,
                time: clock.wall(reading.verdict.since()),
                content: Content::Verdict(reading.index, service, state, reading.cause),
            })
        };
        let targets = overview.not_up().into_iter();
        let targets = targets.filter_map(|index| restate(overview.target(index)?, None));
        let services = overview
            .services_other_than_up()
            .filter(|&(number, _)| is_unwell(overview.service_verdict(number).state()))
            .filter_map(|(number, _)| restate(overview.service(number)?, Some(number)));
        targets.chain(services).collect()
    }

    /// Returns the event. `fleet` is that of the overview.
    pub fn event(&self, fleet: &Fleet) -> Option<PastEvent> {
        let id = self.id;
        let time = self.time;
        match &self.content {
            Content::Event(event) => Some(PastEvent { id, ..PastEvent::clone(event) }),
            Content::Verdict(target, service, state, cause) => {
                let target = fleet.id_of(fleet.target(*target)?);
                let subject = match *service {
                    None => Subject::Target(target),
                    Some(number) => Subject::Service(ServiceId {
                        target,
                        service: fleet.service(number)?.name.clone(),
                    }),
                };
                let change = [Some(State::Pending), Some(*state)];
                Some(PastEvent::new(id, time, &subject, change, cause))
            }
        }
    }
}
