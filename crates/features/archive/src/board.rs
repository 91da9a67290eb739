//! What the archive's thread tells the monitor: how far the archive is behind, why, and which clusters are silent.

use std::{
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use heartprobe_incident_types::{Finding, FleetView, IncidentFacts, IncidentKind, WrittenTime};
use heartprobe_live::{exposition::text::Text, extension::Extension, incidents::IncidentBoard};
use heartprobe_os::clock;
use heartprobe_time::calendar::TimeZone;
use heartprobe_values::duration::rounded;
use serde_json::{Map, Value, json};

use crate::error::ArchiveError;

/// From this delay on, `status` reports the archive even without an error.
const OVERDUE: Duration = Duration::from_mins(5);

/// A cluster, and the time of its last heartbeat in ms since the Unix epoch.
pub(crate) type SilentCluster = (String, u64);

/// The parts of the work, which fail independently.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Task {
    Connection,
    Upload,
    /// Its errors, and those of the next task, do not delay the archive.
    Name,
    Rows,
}

#[derive(Debug)]
pub(crate) struct ArchiveBoard {
    incidents: Arc<IncidentBoard>,
    /// `None`: there is no archive.
    status: Mutex<Option<Status>>,
}

#[derive(Debug)]
struct Status {
    cluster: String,
    /// Until when the database has the history of this cluster, ms since the Unix epoch. Until that is known, the monitor's start.
    archived: u64,
    /// By [`Task`].
    errors: [Option<String>; 4],
    /// As last read, so that an unreachable database neither opens nor ends an incident. `None`: not read yet.
    silent: Option<Vec<SilentCluster>>,
}

impl Status {
    fn delay(&self) -> Duration {
        Duration::from_millis(clock::unix_millis().saturating_sub(self.archived))
    }

    fn error(&self) -> Option<&str> {
        self.errors.iter().find_map(Option::as_deref)
    }

    fn problem(&self) -> Option<String> {
        let overdue = (self.delay() >= OVERDUE).then_some("see the log of the leader");
        let delaying = self.errors[..Task::Name as usize].iter().find_map(Option::as_deref);
        let Some(why) = delaying.or(overdue) else {
            return self.error().map(str::to_owned);
        };
        let delay = rounded(self.delay().as_millis() as u64);
        Some(format!("the archive is {delay} behind: {why}"))
    }
}

impl ArchiveBoard {
    pub const fn new(incidents: Arc<IncidentBoard>) -> Self {
        Self { incidents, status: Mutex::new(None) }
    }

    fn status(&self) -> MutexGuard<'_, Option<Status>> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts over as this cluster; `None`: without an archive.
    pub fn reset(&self, cluster: Option<&str>) {
        *self.status() = cluster.map(|cluster| Status {
            cluster: cluster.to_owned(),
            archived: clock::unix_millis(),
            errors: Default::default(),
            silent: None,
        });
    }

    /// Notes what the database says.
    pub fn update(&self, archived: Option<u64>, silent: Vec<SilentCluster>) {
        if let Some(status) = &mut *self.status() {
            status.archived = archived.unwrap_or(status.archived);
            status.silent = Some(silent);
        }
    }

    /// Notes how a task went, and logs a change.
    pub fn note(&self, task: Task, error: Option<&ArchiveError>) {
        let Some(status) = &mut *self.status() else {
            return;
        };
        let error = error.map(ToString::to_string);
        let is_news = error != status.errors[task as usize] && error.as_deref() != status.error();
        status.errors[task as usize].clone_from(&error);
        match error {
            _ if !is_news => {}
            Some(error) if matches!(task, Task::Name | Task::Rows) => {
                tracing::warn!(cluster = %status.cluster, "{error}");
            }
            Some(error) => {
                tracing::warn!(cluster = %status.cluster, "the archive is delayed: {error}");
            }
            None if status.error().is_none() => {
                tracing::info!(cluster = %status.cluster, "the archive works again");
            }
            None => {}
        }
    }

    /// Returns the clusters of the open incidents, which must outlast a restart while the database is away.
    fn silent_before(&self) -> Vec<SilentCluster> {
        let current = self.incidents.current();
        let open = current.open.iter().filter(|incident| {
            incident.headline.kind == IncidentKind::Cluster && incident.recovered.is_none()
        });
        open.filter_map(|incident| {
            Some((incident.headline.scope.finding()?.to_owned(), incident.headline.since))
        })
        .collect()
    }
}

fn finding((cluster, since): SilentCluster) -> Finding {
    let time = WrittenTime::new(since, &TimeZone::UTC, true);
    Finding {
        kind: IncidentKind::Cluster,
        summary: format!("cluster {cluster} has not written to the archive since {}", time.text),
        id: cluster.clone(),
        name: cluster,
        hosts: 1,
        fault: "is silent",
        since,
        severity: IncidentKind::Cluster.default_severity(),
        labels: [].into(),
        targets: Vec::new(),
        reasons: None,
        is_explained: false,
        facts: IncidentFacts::with_time(time),
    }
}

impl Extension for ArchiveBoard {
    fn write_series(&self, text: &mut Text<'_>) -> io::Result<()> {
        let figures =
            self.status().as_ref().map(|status| (status.error().is_none(), status.delay()));
        for (name, help, value) in [
            (
                "heartprobe_archive_up",
                "0 if the last attempt to use the archive has failed.",
                figures.map(|(is_up, _)| is_up.into()),
            ),
            (
                "heartprobe_archive_delay_seconds",
                "How far the archive is behind the history of this cluster.",
                figures.map(|(_, delay)| delay.as_secs()),
            ),
        ] {
            text.family(name, "gauge", help);
            if let Some(value) = value {
                // `Text::sample` needs a label.
                text.push(format!("{name} {value}").as_bytes());
                text.end()?;
            }
        }
        Ok(())
    }

    fn findings(&self, _view: &dyn FleetView, _time: u64) -> Vec<Finding> {
        let Some(silent) = self.status().as_ref().map(|status| status.silent.clone()) else {
            return Vec::new();
        };
        let silent = silent.unwrap_or_else(|| self.silent_before());
        silent.into_iter().map(finding).collect()
    }

    fn add_to_summary(&self, fields: &mut Map<String, Value>, _is_whole_fleet: bool) {
        if let Some(status) = &*self.status() {
            let archive = json!({"cluster": status.cluster, "problem": status.problem()});
            fields.insert("archive".into(), archive);
        }
    }

    fn add_to_monitor(&self, fields: &mut Map<String, Value>) {
        fields.insert("clusters".into(), self.status().is_some().into());
    }
}
