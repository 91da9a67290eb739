//! Incidents, their scopes and their wording, for the crates that read them.
//!
//! [`search`] finds the scope that explains a set of hosts, among the failure [`Domains`] of a
//! fleet. The crate does no I/O and has no clock.
//!
//! The tracker is in `heartprobe-incidents`, so that a change of it rebuilds few crates. Items that
//! are hidden from this documentation serve only the tracker, and may change in any release.

#![forbid(unsafe_code)]

mod check_text;
#[cfg(test)]
mod churn;
pub mod compat;
#[doc(hidden)]
pub mod domains;
#[doc(hidden)]
pub mod explanation;
mod facts;
mod incident;
mod kind;
mod label_values;
mod measurement;
#[doc(hidden)]
pub mod paging;
mod path;
mod repeats;
mod rule;
mod scope;
pub mod search;
mod settings;
#[doc(hidden)]
pub mod shared;
mod silence;
#[doc(hidden)]
pub mod summary_label;
pub mod text;
mod timing;
mod view;

pub use self::{
    domains::Domains,
    facts::{CrashLoop, FlapOutages, IncidentFacts, Lack, Owner, WrittenTime},
    incident::{Evidence, Headline, Incident, Milestone, Pattern, Reference},
    kind::{IncidentKind, Severity},
    label_values::LabelValues,
    measurement::Measurement,
    paging::{Paging, PagingIndex, PagingState},
    path::{BrokenPath, MeshFindings, MeshScope, ZoneLabels},
    rule::Rule,
    scope::IncidentScope,
    settings::{IncidentSettings, SeverityRule},
    shared::{SharedMembers, SharedOutages},
    silence::{FaultKey, Silence},
    timing::{Edge, Timing},
    view::{Finding, FleetView, HostCondition, ServiceFault, ServiceState, Symptom},
};
