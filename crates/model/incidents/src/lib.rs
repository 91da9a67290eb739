//! Groups the verdicts on hosts into incidents, one for each cause. `docs/incidents.md` has the rules.
//!
//! [`search`] finds the scope that explains a set of hosts, among the failure [`Domains`] of a fleet. The [`Tracker`] opens and ends
//! incidents. [`loss`] finds scopes that lose pings, and [`replay`] runs the tracker in virtual time. The crate does no I/O and has no clock.

#![forbid(unsafe_code)]

mod domains;
mod incident;
mod kind;
pub mod loss;
mod measurement;
mod paging;
mod path;
pub mod register;
mod release;
pub mod replay;
mod rule;
mod scope;
pub mod search;
mod settings;
mod shared;
pub mod text;
mod tracker;
mod view;

pub use self::{
    domains::Domains,
    incident::{Evidence, Headline, Incident, LabelValues, Milestone, Pattern, Reference},
    kind::{IncidentKind, Severity},
    measurement::Measurement,
    paging::{Paging, PagingIndex, PagingState},
    path::{BrokenPath, MeshFindings, MeshScope, ZoneLabels},
    release::Release,
    rule::Rule,
    scope::IncidentScope,
    settings::{IncidentSettings, SeverityRule},
    shared::{SharedMembers, SharedOutages},
    tracker::{Changes, Role, SavedIncidents, Step, Tracker},
    view::{Finding, FleetView, HostCondition, ServiceFault, ServiceState, Symptom},
};

#[cfg(test)]
mod tests;
