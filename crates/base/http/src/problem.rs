//! Errors, as problem details (RFC 9457).

use axum::{
    body::to_bytes,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::Serialize;

/// The longest reason that axum gives, bytes.
const MAX_REASON: usize = 10_000;

/// Why a question has no answer: the status, and what to do.
pub struct Problem(pub StatusCode, pub String);

/// Why there is no other answer (RFC 9457).
#[derive(Serialize)]
pub struct ProblemReport {
    /// The meaning of the status.
    title: Option<&'static str>,
    /// The status of the answer.
    status: u16,
    /// What is wrong, and what to do.
    detail: String,
}

impl Problem {
    /// Returns the problem that the client has to correct its question.
    pub fn bad_request(detail: impl Into<String>) -> Self {
        Self(StatusCode::BAD_REQUEST, detail.into())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let Self(status, detail) = self;
        let report =
            ProblemReport { title: status.canonical_reason(), status: status.as_u16(), detail };
        let report = serde_json::to_string(&report).unwrap_or_default();
        let content_type = [(header::CONTENT_TYPE, "application/problem+json")];
        (status, content_type, report + "\n").into_response()
    }
}

/// Makes a problem of an error that axum found itself, such as an unknown parameter.
pub async fn as_problem(response: Response) -> Response {
    let status = response.status();
    let is_text = |kind: &header::HeaderValue| kind.as_bytes().starts_with(b"text/plain");
    let kind = response.headers().get(header::CONTENT_TYPE);
    if !status.is_client_error() || !kind.is_none_or(is_text) {
        return response;
    }
    let allowed = response.headers().get(header::ALLOW).cloned();
    let reason = to_bytes(response.into_body(), MAX_REASON).await;
    let reason = reason.unwrap_or_default();
    let reason = String::from_utf8_lossy(&reason);
    let detail = match reason.strip_prefix("Failed to deserialize query string: ") {
        Some(reason) => reason,
        None if reason.is_empty() => "this path does not take such a request",
        None => &reason,
    };
    let mut problem = Problem(status, detail.to_owned()).into_response();
    let headers = problem.headers_mut();
    headers.extend(allowed.map(|methods| (header::ALLOW, methods)));
    problem
}
