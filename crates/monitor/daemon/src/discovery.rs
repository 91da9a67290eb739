//! The lists that the fleet's targets come from, and what is reported about them.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_config::{TargetSource, fit::wrongly_empty_groups};
use heartprobe_fleet::{Fleet, UnreadList};
use heartprobe_metrics::{ListProblems, MonitorMetrics};

use crate::{
    name_holders::SavedHolders,
    sources::{Files, Listed},
};

/// How long the first ping waits for lists of targets. The targets of a slower list join when it is read.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The configured lists, and their targets in the current fleet.
pub(super) struct Discovery {
    pub(super) files: Files,
    pub(super) listed: Arc<Listed>,
    pub(super) holders: SavedHolders,
    /// Whether `listed` is outdated, because newer lists were refused.
    pub(super) has_refused_lists: bool,
    sources: Vec<Arc<TargetSource>>,
    metrics: Arc<MonitorMetrics>,
    /// What the log has said about lists whose targets are not in the fleet.
    list_problems: BTreeSet<String>,
}

impl Discovery {
    /// Starts to follow these sources, and waits briefly for their lists. Copies of them are kept in `storage`.
    pub(super) async fn start(
        sources: Vec<Arc<TargetSource>>,
        storage: &Path,
        metrics: Arc<MonitorMetrics>,
    ) -> Self {
        let mut files = Files::start(metrics.clone(), &storage.join("lists"), &sources);
        let first = files.first(Instant::now() + FIRST_READ_TIMEOUT);
        let (holders, ()) = tokio::join!(SavedHolders::start(storage), first);
        let listed = files.listed(&sources, &Fleet::default(), &Listed::default());
        Self {
            files,
            listed: Arc::new(listed),
            holders,
            has_refused_lists: false,
            sources,
            metrics,
            list_problems: BTreeSet::new(),
        }
    }

    /// Follows these sources in place of the current ones.
    pub(super) fn follow(&mut self, sources: Vec<Arc<TargetSource>>) {
        self.files.follow(&sources);
        self.sources = sources;
    }

    /// Returns the newest lists for the successor of `fleet`: those of the current sources, or of a new configuration.
    pub(super) fn newest(
        &self,
        fleet: &Fleet,
        sources: Option<&[Arc<TargetSource>]>,
    ) -> Arc<Listed> {
        let sources = sources.unwrap_or(&self.sources);
        Arc::new(self.files.listed(sources, fleet, &self.listed))
    }

    /// Reports the lists with targets that are not probed. Each problem is logged once.
    pub(super) fn report_lists(&mut self, problems: ListProblems) {
        let said: BTreeSet<String> = problems.values().cloned().collect();
        for problem in said.difference(&self.list_problems) {
            tracing::error!("{problem}");
        }
        if said.is_empty() && !self.list_problems.is_empty() {
            tracing::info!("targets of files are up to date again");
        }
        self.list_problems = said;
        self.metrics.files.set_problems(problems);
    }

    /// Reports the lists that the current fleet lacks, and logs what has changed since the `old` one.
    pub(super) fn report_unread(&self, old: &Fleet, fleet: &Fleet) {
        let unread = &fleet.unread;
        for list in unread.iter() {
            let is_same =
                |old: &UnreadList| (&old.group, &old.source) == (&list.group, &list.source);
            if !old.unread.iter().any(is_same) {
                tracing::warn!(
                    "{list}: its targets are not probed until then, and keep their verdicts and actions"
                );
            }
        }
        if unread.is_empty() && !old.unread.is_empty() {
            tracing::info!(
                targets = fleet.len(),
                "all lists of targets are read: {} targets",
                fleet.len()
            );
        }
        self.metrics.files.set_unread(unread.clone());
        self.report_empty(fleet);
    }

    /// Reports the groups whose sources are read and yield no target. Each is logged once.
    pub(super) fn report_empty(&self, fleet: &Fleet) {
        let mut names = wrongly_empty_groups(fleet);
        let before = self.metrics.files.empty_groups();
        let mut empty = BTreeMap::new();
        let read: BTreeSet<_> = self.listed.lists.iter().map(|(of, _)| of.id()).collect();
        for source in &self.sources {
            let group = source.group();
            let lists = &source.lists;
            if !names.remove(group) {
                continue;
            }
            let is_read = read.contains(&source.id());
            let reason = if is_read || source.is_remote() {
                format!("{lists} lists none, or relabel_configs drop them all")
            } else {
                format!("no file matches {lists}")
            };
            if !before.contains_key(group) {
                tracing::warn!(%group, "group {group} has no targets: {reason}");
            }
            empty.insert(group.to_owned(), reason);
        }
        self.metrics.files.set_empty_groups(empty);
    }
}
