//! Fills the [log of actions](crate::board::log), saves it, and shares it with the
//! other monitors. It is a feature of its own, because agents restart services without any rule.

pub mod recorder;
mod storage;
#[cfg(test)]
mod tests;
mod topic;

use std::{path::Path, sync::Arc};

use clap::ArgMatches;
use heartprobe_cluster::topic::Topic;
use heartprobe_feature::{Feature, FeatureConfig, LocalBoxFuture, MonitorHandle};
use heartprobe_live::{agent_restarts::AgentRestarts, snapshot::Live};
use heartprobe_os::supervisor::{self, Duty};
use heartprobe_storage::{Reading, Saver};
use heartprobe_web::Routes;
use tokio::task::JoinSet;

use self::{storage::HistoryStorage, topic::SharedActions};
use crate::board::ActionBoard;

/// The feature.
#[derive(Default)]
pub struct ActionHistory {
    board: Arc<ActionBoard>,
    reading: Option<Reading<HistoryStorage>>,
    saver: Option<Saver>,
    tasks: JoinSet<()>,
}

impl Feature for ActionHistory {
    fn open<'a>(
        &'a mut self,
        _flags: &'a ArgMatches,
        folder: &'a Path,
    ) -> LocalBoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            self.reading = Some(storage::read(folder).await);
            Ok(())
        })
    }

    fn attach(&mut self, live: &Live, _config: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        self.board = ActionBoard::attach(live);
        let storage = HistoryStorage::new(self.board.clone());
        self.saver = self.reading.take().map(|reading| reading.keep(storage));
        Some(Arc::new(SharedActions(self.board.clone())))
    }

    fn start(&mut self, monitor: &MonitorHandle, _: &FeatureConfig) -> anyhow::Result<Routes> {
        let restarts = monitor.live.extensions.board();
        let record = record_restarts(restarts, self.board.clone());
        self.tasks.spawn(supervisor::task("action-history", Duty::Auxiliary, record));
        Ok(Routes::default())
    }

    fn stop(&mut self) -> LocalBoxFuture<'_, ()> {
        self.tasks.abort_all();
        Box::pin(async move {
            if let Some(saver) = &self.saver {
                saver.close().await;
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
