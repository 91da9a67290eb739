//! Holds all actions by a request, and lets them go on.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use axum::{Router, extract::State, middleware::map_response, routing::put};
use heartprobe_http::problem::as_problem;
use heartprobe_live::maintenance::Maintenance;
use heartprobe_os::threads;
use heartprobe_storage::disk::DISK_TIMEOUT;
use tokio::{sync::Mutex, time::timeout};

use crate::orders::storage::save_hold;

/// Returns the path that `PUT` holds all actions with, and `DELETE` ends that. A browser lets no page of another site use these.
pub fn router(folder: PathBuf, maintenance: Arc<Maintenance>) -> Router {
    let control = HoldControl { folder: folder.into(), maintenance, writing: Arc::default() };
    Router::new()
        .route("/api/v1/actions/hold", put(hold_actions).delete(resume_actions))
        .layer(map_response(as_problem))
        .with_state(control)
}

/// Holds all actions.
async fn hold_actions(State(control): State<HoldControl>) -> String {
    control.set(true).await
}

/// Lets actions go on.
async fn resume_actions(State(control): State<HoldControl>) -> String {
    control.set(false).await
}

#[derive(Clone)]
struct HoldControl {
    folder: Arc<Path>,
    maintenance: Arc<Maintenance>,
    /// Serialises the writes, so that a hanging disk blocks only one thread.
    writing: Arc<Mutex<()>>,
}

impl HoldControl {
    /// Holds all actions or lets them go on at once, whatever the disk does. Returns what the operator is told.
    async fn set(self, is_held: bool) -> String {
        let hold = self.maintenance.decide(is_held);
        let written = async {
            let turn = self.writing.lock_owned().await;
            let write = move || {
                let _turn = turn;
                save_hold(&self.folder, hold)
            };
            threads::run(write).await.flatten()
        };
        let written = timeout(DISK_TIMEOUT, written).await;
        let said = if is_held { "all actions are held, except pagers" } else { "actions go on" };
        match written.map_err(io::Error::from).flatten() {
            Ok(()) => format!("{said}\n"),
            Err(error) => format!(
                "{said}, but a restart forgets it: cannot write to --storage.path: {error}\n"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn actions_are_suspended_even_if_that_cannot_be_saved() {
        let folder = tempfile::tempdir().unwrap();
        let control = HoldControl {
            folder: folder.path().into(),
            maintenance: Arc::default(),
            writing: Arc::default(),
        };
        let set = |is_held| control.clone().set(is_held);
        assert_eq!(set(true).await, "all actions are held, except pagers\n");
        assert_eq!(set(false).await, "actions go on\n");

        fs::remove_dir_all(folder.path().join("actions")).unwrap();
        fs::write(folder.path().join("actions"), "no folder").unwrap();
        let answer = set(true).await;
        assert!(answer.starts_with("all actions are held, except pagers, but"), "{answer}");
        assert!(control.maintenance.hold().is_held);
    }
}
