//! How features add to the live state, which does not know them by name.

use std::{
    any::Any,
    fmt::Debug,
    io,
    ops::Range,
    sync::{Arc, Mutex, PoisonError},
};

use arc_swap::ArcSwap;
use heartprobe_fleet::{Fleet, TargetId, TargetSet, matchers::LabelMatchers};
use heartprobe_incident_types::{Finding, FleetView, Headline, Incident, MeshFindings};
use heartprobe_rows::key_id::KeyId;
use probe_common::index::TargetIndex;
use serde_json::{Map, Value};

use crate::{
    action_reports::{
        ActionEffect, HostAction, IncidentAction, LogPosition, MaintenanceRule, TriedActions,
    },
    delivery::{Delivery, Notification},
    exposition::{parts::ScrapePart, text::Text},
    incidents::IncidentBoard,
};

/// The hooks through which the monitor calls a feature. Probers never call them.
pub trait Extension: Debug + Send + Sync {
    /// Writes its series into a scrape.
    fn write_series(&self, _text: &mut Text<'_>) -> io::Result<()> {
        Ok(())
    }

    /// Returns the part of a scrape that has its series. No page may depend on the details.
    fn scrape_part(&self) -> ScrapePart {
        ScrapePart::Alerts
    }

    /// Notes before each step of the incident tracker whether the monitor can judge at `time`, ms since the Unix epoch.
    fn set_able_to_judge(&self, _time: u64, _is_able: bool) {}

    /// Returns the faults that need an incident at `time`, ms since the Unix epoch.
    fn findings(&self, _view: &dyn FleetView, _time: u64) -> Vec<Finding> {
        Vec::new()
    }

    /// Returns the output of the failed program behind one of its incidents, for the rules that ask for it. It can hold secrets, so
    /// it is not a part of the incident.
    fn output(&self, _incident: &Headline) -> Option<String> {
        None
    }

    /// Returns what has become of the messages that the feature sends about an open incident.
    fn deliveries(&self, _incident: &Incident) -> Vec<Delivery> {
        Vec::new()
    }

    /// Returns the messages about an open or ended incident that the feature has recorded.
    fn notifications(&self, _incident: &Incident) -> Vec<Notification> {
        Vec::new()
    }

    /// Sums up what the feature has tried for the hosts of an incident.
    fn tried(&self, _incident: &Incident, _all: &IncidentBoard) -> Option<TriedActions> {
        None
    }

    /// Returns what follows an incident's summary in Prometheus. Each new text is a new series.
    fn alert_note(&self, _incident: &Incident, _all: &IncidentBoard) -> Option<String> {
        None
    }

    /// Returns its rows of an incident's timeline, oldest first.
    fn timeline(
        &self,
        _incident: &Incident,
        _all: &IncidentBoard,
        _fleet: &Fleet,
    ) -> Vec<IncidentAction> {
        Vec::new()
    }

    /// Returns what the feature does to a host now. `down_since` returns since when a service of
    /// the host has not been up, ms since the Unix epoch.
    fn effects_on(
        &self,
        _target: &TargetId,
        _down_since: &dyn Fn(&str) -> Option<u64>,
    ) -> Vec<ActionEffect> {
        Vec::new()
    }

    /// Returns the wanted hosts that the feature has drained, in the order of their numbers.
    fn drained(
        &self,
        _fleet: &Arc<Fleet>,
        _is_wanted: &dyn Fn(TargetIndex) -> bool,
    ) -> Vec<TargetIndex> {
        Vec::new()
    }

    /// Returns up to `most` of its steps on wanted hosts for the list of events, newest first.
    fn steps(
        &self,
        _range: Range<LogPosition>,
        _is_wanted: &dyn Fn(&TargetId) -> bool,
        _most: usize,
    ) -> Vec<HostAction> {
        Vec::new()
    }

    /// Returns its rules that act on some of these targets when they enter maintenance.
    fn maintenance_rules(&self, _targets: &TargetSet, _fleet: &Fleet) -> Vec<MaintenanceRule> {
        Vec::new()
    }

    /// Names its own subjects that a maintenance window with this selector covers; `None` if the selector is not about them.
    fn select(&self, _selector: &LabelMatchers, _fleet: &Fleet) -> Option<Vec<String>> {
        None
    }

    /// Names its own subjects whose last report was signed with this key.
    fn users_of_key(&self, _key: KeyId) -> Vec<String> {
        Vec::new()
    }

    /// Returns what it knows of the paths between hosts, if it measures them.
    fn paths(&self) -> Option<Arc<MeshFindings>> {
        None
    }

    /// Adds its fields to `/api/v1/summary`, which may have been asked for a part of the fleet.
    fn add_to_summary(&self, _fields: &mut Map<String, Value>, _is_whole_fleet: bool) {}

    /// Adds its fields to `/api/v1/monitor`. A field with the name of a view and the value `false` hides the tab of that view.
    fn add_to_monitor(&self, _fields: &mut Map<String, Value>) {}
}

/// The extensions of a monitor, and the state that crates above this one share between their threads.
#[derive(Debug, Default)]
pub struct Extensions {
    all: ArcSwap<Vec<Arc<dyn Extension>>>,
    boards: Mutex<Vec<Arc<dyn Any + Send + Sync>>>,
}

impl Extensions {
    /// Adds an extension. One with findings or paths must be there before the first ping, or its restored incidents end.
    pub fn add(&self, extension: Arc<dyn Extension>) {
        let added = [extension];
        self.all.rcu(|all| [&all[..], &added].concat());
    }

    /// Returns the extensions in the order in which they were added.
    pub fn all(&self) -> Arc<Vec<Arc<dyn Extension>>> {
        self.all.load_full()
    }

    /// Returns the monitor's only value of this type, which the first call creates. It takes a lock, so keep the result in loops.
    pub fn board<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let mut boards = self.boards.lock().unwrap_or_else(PoisonError::into_inner);
        let known = boards.iter().find_map(|board| board.clone().downcast().ok());
        known.unwrap_or_else(|| {
            let board = Arc::<T>::default();
            boards.push(board.clone());
            board
        })
    }
}
