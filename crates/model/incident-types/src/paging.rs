//! Whether a host that is down has paged, and otherwise when it will.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use foldhash::HashMap;
use heartprobe_fleet::{Class, Fleet};
use heartprobe_values::duration::rounded;
use probe_common::index::TargetIndex;

use crate::{Incident, Severity};

/// Whether somebody has been notified of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PagingState {
    /// A critical incident counts it.
    Paged,
    /// A less urgent incident counts it.
    Ticket,
    /// It is unannounced.
    Waiting,
    /// It is in maintenance, or may be booting.
    Excused,
}

impl PagingState {
    /// Returns its name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Paged => "paged",
            Self::Ticket => "ticket",
            Self::Waiting => "waiting",
            Self::Excused => "excused",
        }
    }
}

/// The paging state of one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paging {
    /// Whether somebody has been notified.
    pub state: PagingState,
    /// Why, as a clause.
    pub reason: String,
    /// The deadline of a waiting host, ms since the Unix epoch.
    pub due: Option<u64>,
    /// The incident that counts the host.
    pub incident: Option<Arc<Incident>>,
    /// The severity of that incident, or of the one that a waiting host will get.
    pub severity: Severity,
}

/// What a host waits for.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub enum Wait {
    Gathering,
    Deadline,
    Backoff,
    Shared,
    Allowance,
    Relapse,
    Spreading,
}

impl Wait {
    /// Returns the clause that follows `Will page by 22:07:`.
    fn reason(self, group: &str, class: &Class) -> String {
        let show = |time: Duration| rounded(time.as_millis() as u64);
        match self {
            Self::Gathering => {
                "the monitor waits briefly to see whether more hosts fail, to send one alert for all".to_owned()
            }
            Self::Deadline => format!(
                "the alert is sent after {} of downtime (incident_after), or sooner if half of the host's rack, site or group fails",
                show(class.incident_after)
            ),
            Self::Shared => format!(
                "several hosts failed together, so the alert is sent after only {} of downtime (shared_incident_after)",
                show(class.shared_incident_after.min(class.incident_after))
            ),
            Self::Allowance => {
                "until then, the host has time to finish a restart or to become reachable again".to_owned()
            }
            Self::Relapse => {
                "it failed again soon after an outage that has paged, so it pages only if it stays down (resolve_after)".to_owned()
            }
            Self::Spreading => {
                "three racks nearby have paged, so further ones wait for each other (incident_backoff)".to_owned()
            }
            Self::Backoff => format!(
                "group {group} has alerted three times recently, so its next alert waits longer (incident_backoff)"
            ),
        }
    }
}

#[derive(Clone, Debug)]
#[doc(hidden)]
pub enum Entry {
    Waiting(Wait, u64, Severity),
    Maintenance,
    Booting,
    Elastic,
    /// It has no verdict yet, and no page has counted it.
    Silent,
}

/// The paging states of all hosts that are out of service, at one moment.
#[derive(Debug, Default)]
pub struct PagingIndex {
    #[doc(hidden)]
    pub fleet: Arc<Fleet>,
    /// Each incident of an outage with its hosts, in ascending order. These take precedence.
    #[doc(hidden)]
    pub counted: Vec<(Arc<Incident>, Vec<TargetIndex>)>,
    #[doc(hidden)]
    pub entries: HashMap<TargetIndex, Entry>,
    #[doc(hidden)]
    pub moves: BTreeMap<u64, u64>,
}

impl PagingIndex {
    /// Returns an index that knows only the present keys of hosts, by their former ones.
    pub fn of_moves(moves: BTreeMap<u64, u64>) -> Self {
        Self { moves, ..Self::default() }
    }

    /// Returns the present key of a host that was renamed or moved while it was down.
    pub fn moved_to(&self, former_key: u64) -> Option<u64> {
        self.moves.get(&former_key).copied()
    }

    /// Returns the state of the host with this [key](Fleet::key_of).
    pub fn get(&self, key: u64) -> Option<Paging> {
        let host = self.fleet.find_key(key)?;
        let paging = |state, reason: &str, severity| Paging {
            state,
            reason: reason.to_owned(),
            due: None,
            incident: None,
            severity,
        };
        let excused = |reason: &str| paging(PagingState::Excused, reason, Severity::Info);
        if let Some(incident) = self.incident_of(host) {
            let headline = &incident.headline;
            let state = match headline.severity {
                Severity::Critical => PagingState::Paged,
                _ => PagingState::Ticket,
            };
            return Some(Paging {
                incident: Some(incident.clone()),
                ..paging(state, headline.rule.explanation(), headline.severity)
            });
        }
        let target = self.fleet.target(host)?;
        let group = &*self.fleet.group_of(target).name;
        Some(match self.entries.get(&host)? {
            &Entry::Waiting(wait, due, severity) => {
                let reason = &wait.reason(group, self.fleet.class_of(target));
                Paging { due: Some(due), ..paging(PagingState::Waiting, reason, severity) }
            }
            Entry::Maintenance => {
                excused("a maintenance window covers this host or its dead parent")
            }
            Entry::Elastic => {
                excused(&format!("group {group} pages only if fewer than min_up of its hosts work"))
            }
            Entry::Silent => return None,
            Entry::Booting => excused("the host is new, and has five minutes to boot"),
        })
    }

    /// Returns the newest incident that counts a host.
    fn incident_of(&self, host: TargetIndex) -> Option<&Arc<Incident>> {
        let mut counted = self.counted.iter();
        Some(&counted.rfind(|(_, hosts)| hosts.binary_search(&host).is_ok())?.0)
    }

    /// Returns the keys of the unannounced hosts.
    pub fn waiting(&self) -> impl Iterator<Item = u64> {
        let waiting = self.entries.iter();
        let waiting = waiting.filter(|&(&host, entry)| {
            matches!(entry, Entry::Waiting(..) | Entry::Silent) && self.incident_of(host).is_none()
        });
        waiting.filter_map(|(&host, _)| Some(self.fleet.key_of(self.fleet.target(host)?)))
    }
}
