//! The description of the API (OpenAPI 3.1). Paths, parameters and answers are described where they are defined. Here is what all
//! paths share.

use std::sync::Arc;

use axum::{Router, middleware::from_fn, routing::get};
use heartprobe_http::problem::ProblemReport;
use utoipa::{
    OpenApi,
    openapi::{Ref, RefOr},
};
use utoipa_axum::router::OpenApiRouter;

use super::json;
use crate::representation::represent;

#[derive(OpenApi)]
#[openapi(
    info(
        title = "heartprobe",
        description = "What a monitor knows of its targets. Ages and durations are in seconds."
    ),
    components(responses(ProblemReport))
)]
struct ApiDescription;

/// Returns a router for paths that are described.
pub fn router() -> OpenApiRouter {
    OpenApiRouter::with_openapi(ApiDescription::openapi())
}

/// Adds the path with the description of the others.
pub fn publish(router: OpenApiRouter) -> Router {
    let (router, mut description) = router.split_for_parts();
    for path in description.paths.paths.values_mut() {
        let operations = [
            &mut path.get,
            &mut path.put,
            &mut path.post,
            &mut path.delete,
        ];
        for operation in operations.into_iter().flatten() {
            let answers = &mut operation.responses.responses;
            for answer in answers.values_mut() {
                if let RefOr::T(answer) = answer {
                    answer.description = "What was asked for".into();
                }
            }
            let problem = Ref::from_response_name("ProblemReport");
            answers.insert("default".to_owned(), problem.into());
        }
    }
    // As text it takes a tenth of the memory.
    let text = description.to_pretty_json().map_err(Arc::new);
    let written = get(async move || json(text));
    let written = written.layer(from_fn(represent));
    router.route("/api/v1/openapi.json", written)
}
