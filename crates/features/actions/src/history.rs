//! Fills the [log of actions](crate::board::log), saves it, and shares it with the
//! other monitors. It is a feature of its own, because agents restart services without any rule.

pub mod recorder;
mod storage;
#[cfg(test)]
mod tests;
mod topic;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use clap::ArgMatches;
use heartprobe_cluster::topic::Topic;
use heartprobe_feature::{Feature, FeatureConfig, LocalBoxFuture, MonitorHandle};
use heartprobe_live::{agent_restarts::AgentRestarts, snapshot::Live};
use heartprobe_os::supervisor::{self, Duty};
use heartprobe_storage::reading::Reading;
use heartprobe_web::Routes;
use tokio::task::JoinSet;

use self::{
    storage::{HistoryStorage, SavedSteps},
    topic::SharedActions,
};
use crate::board::ActionBoard;

/// The feature.
#[derive(Default)]
pub struct ActionHistory {
    board: Arc<ActionBoard>,
    folder: Option<PathBuf>,
    saved: Reading<SavedSteps>,
    storage: Option<HistoryStorage>,
    tasks: JoinSet<()>,
}

impl Feature for ActionHistory {
    fn open<'a>(
        &'a mut self,
        _flags: &'a ArgMatches,
        folder: &'a Path,
    ) -> LocalBoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            self.saved = storage::read(folder).await;
            self.folder = Some(folder.to_owned());
            Ok(())
        })
    }

    fn attach(&mut self, live: &Live, _config: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        self.board = ActionBoard::attach(live);
        if let Some(folder) = self.folder.take() {
            let storage = HistoryStorage::new(self.board.clone(), folder);
            self.saved.poll(|saved| storage.restore(saved));
            self.storage = Some(storage);
        }
        Some(Arc::new(SharedActions(self.board.clone())))
    }

    fn start(&mut self, monitor: &MonitorHandle, _: &FeatureConfig) -> anyhow::Result<Routes> {
        let restarts = monitor.live.extensions.board();
        let record = record_restarts(restarts, self.board.clone());
        let storage = self.storage.clone();
        let late = std::mem::take(&mut self.saved);
        let keep = async move {
            if let Some(storage) = storage {
                late.finish(|saved| storage.restore(saved)).await;
                storage.keep().await;
            }
        };
        let both = async move { _ = tokio::join!(record, keep) };
        self.tasks.spawn(supervisor::task("action-history", Duty::Auxiliary, both));
        Ok(Routes::default())
    }

    fn stop(&mut self) -> LocalBoxFuture<'_, ()> {
        self.tasks.abort_all();
        Box::pin(async move {
            if let Some(storage) = self.storage.take() {
                storage.save_last().await;
            }
        })
    }
}

/// Moves the reports of agents into the log, until it is dropped.
async fn record_restarts(restarts: Arc<AgentRestarts>, board: Arc<ActionBoard>) {
    loop {
        for restart in restarts.take() {
            board.log.add(recorder::of_agent(restart));
        }
        restarts.until_added().await;
    }
}
