//! What heartprobe has done about hosts and incidents, and what it does now. The monitor's API and
//! series read both through [`Extension`].

#[cfg(test)]
mod api_tests;
mod attempts;
mod drains;
pub mod effects;
mod episode;
pub mod log;
mod notifications;
pub mod record;
#[cfg(test)]
mod tests;
mod timeline;
mod tried;

use std::{ops::Range, sync::Arc};

use arc_swap::ArcSwap;
use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_incidents::Incident;
use heartprobe_live::{
    action_reports::{ActionEffect, HostAction, IncidentAction, LogPosition, TriedActions},
    delivery::Notification,
    extension::Extension,
    incidents::IncidentBoard,
    snapshot::Live,
};
use probe_common::index::TargetIndex;

use self::{attempts::MAX_EXACT, effects::RuleEffects, log::ActionLog};

/// The actions as readers see them.
#[derive(Debug, Default)]
pub struct ActionBoard {
    /// What has been done.
    pub log: ActionLog,
    /// The hosts that each rule acts on or holds back, in the order of the configuration.
    pub effects: ArcSwap<Vec<Arc<RuleEffects>>>,
}

impl ActionBoard {
    /// Returns the board of a monitor.
    pub fn of(live: &Live) -> Arc<Self> {
        live.extensions.board()
    }

    /// Returns the board of a monitor, and shows it to the monitor's readers. Call it once.
    pub fn attach(live: &Live) -> Arc<Self> {
        let board = Self::of(live);
        live.extensions.add(Arc::new(ActionHooks(board.clone())));
        board
    }
}

#[derive(Debug)]
struct ActionHooks(Arc<ActionBoard>);

impl Extension for ActionHooks {
    fn tried(&self, incident: &Incident, all: &IncidentBoard) -> Option<TriedActions> {
        Some(self.0.tried(incident, &all.current(), MAX_EXACT)?.tried)
    }

    fn notifications(&self, incident: &Incident) -> Vec<Notification> {
        self.0.notifications(incident)
    }

    fn alert_note(&self, incident: &Incident, all: &IncidentBoard) -> Option<String> {
        self.0.alert_note(incident, all)
    }

    fn timeline(
        &self,
        incident: &Incident,
        all: &IncidentBoard,
        fleet: &Fleet,
    ) -> Vec<IncidentAction> {
        self.0.timeline(incident, &all.current(), fleet)
    }

    fn effects_on(
        &self,
        target: &TargetId,
        down_since: &dyn Fn(&str) -> Option<u64>,
    ) -> Vec<ActionEffect> {
        self.0.effects_on(target, down_since)
    }

    fn drained(
        &self,
        fleet: &Arc<Fleet>,
        is_wanted: &dyn Fn(TargetIndex) -> bool,
    ) -> Vec<TargetIndex> {
        self.0.drained(fleet, is_wanted)
    }

    fn steps(
        &self,
        range: Range<LogPosition>,
        is_wanted: &dyn Fn(&TargetId) -> bool,
        most: usize,
    ) -> Vec<HostAction> {
        let records = self.0.log.within(range).into_iter().rev();
        let wanted =
            records.filter(|(_, record)| !record.is_about_incident() && is_wanted(&record.target));
        let steps = wanted.map(|(position, record)| HostAction {
            position,
            id: record.id,
            target: record.target.clone(),
            service: record.service.clone(),
            rule: record.rule.to_string(),
            method: record.method,
            step: record.step,
            text: record.text(),
        });
        steps.take(most).collect()
    }
}
