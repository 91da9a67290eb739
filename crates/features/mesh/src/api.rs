//! The matrix of the mesh.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Query, State as Shared},
    http::StatusCode,
    response::Response,
    routing::get,
};
use heartprobe_web::{
    WebState,
    api::{Problem, answer, searching},
};
use serde::Deserialize;

use crate::board::MeshBoard;

/// Which zones are asked for.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct MeshQuery {
    /// The zone whose parts are the rows, such as `site=fra`; without it, the whole mesh.
    from: Option<String>,
    /// The same for the columns.
    to: Option<String>,
}

pub(super) fn router(board: Arc<MeshBoard>) -> Router<Arc<WebState>> {
    searching(Router::new().route("/api/v1/mesh", get(get_mesh)).with_state(board))
}

/// Returns loss and delay between zones, and the pairs of hosts that fail.
async fn get_mesh(
    Shared(board): Shared<Arc<MeshBoard>>,
    Query(query): Query<MeshQuery>,
) -> Result<Response, Problem> {
    let [from, to] = [query.from, query.to].map(Option::unwrap_or_default);
    let matrix = board.lock().as_ref().map(|mesh| mesh.matrix(&from, &to));
    let missing = |detail: String| Problem(StatusCode::NOT_FOUND, detail);
    let matrix = matrix.ok_or_else(|| {
        missing("this monitor has no mesh; add to its configuration: mesh: on".to_owned())
    })?;
    Ok(answer(&matrix.map_err(|error| missing(error.to_string()))?))
}
