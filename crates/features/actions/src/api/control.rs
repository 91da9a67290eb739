//! Holds all actions by a request, and lets them go on.

use std::sync::Arc;

use axum::{Router, extract::State, middleware::map_response, routing::put};
use heartprobe_http::problem::as_problem;
use heartprobe_live::maintenance::Maintenance;
use heartprobe_storage::{Saver, disk::DISK_TIMEOUT};

/// Returns the path that `PUT` holds all actions with, and `DELETE` ends that. A browser lets no page of another site use these.
pub fn router(maintenance: Arc<Maintenance>, saver: Arc<Saver>) -> Router {
    let control = HoldControl { maintenance, saver };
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
    maintenance: Arc<Maintenance>,
    saver: Arc<Saver>,
}

impl HoldControl {
    /// Holds all actions or lets them go on at once, whatever the disk does. Returns what the operator is told.
    async fn set(self, is_held: bool) -> String {
        self.maintenance.decide(is_held);
        let said = if is_held { "all actions are held, except pagers" } else { "actions go on" };
        match self.saver.confirm(DISK_TIMEOUT).await {
            None => format!("{said}\n"),
            Some(error) => format!("{said}, but a restart forgets it: {error}\n"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::orders::storage::keep_hold;

    #[tokio::test]
    async fn actions_are_suspended_even_if_that_cannot_be_saved() {
        let folder = tempfile::tempdir().unwrap();
        let maintenance = Arc::<Maintenance>::default();
        let saver = keep_hold(folder.path(), maintenance.clone()).into();
        let control = HoldControl { maintenance, saver };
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
