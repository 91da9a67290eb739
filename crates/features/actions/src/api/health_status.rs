//! What the health pages and the Consul API share: the status of a verdict.

use axum::{
    http::{StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse as _, Response},
};
use heartprobe_live::overview::SubjectReading;
use heartprobe_verdicts::verdict::State;
use serde_json::Value;

/// Returns whether a target should get traffic. A target of unknown state passes. A flapping target does not, until it has
/// settled.
pub(crate) fn status(reading: &SubjectReading<'_>) -> (StatusCode, &'static str) {
    match reading.verdict.state() {
        State::Up | State::Pending | State::Unknown if !reading.is_flapping => {
            (StatusCode::OK, "passing")
        }
        State::Up | State::Pending | State::Unknown | State::Overloaded => {
            (StatusCode::TOO_MANY_REQUESTS, "warning")
        }
        State::Critical | State::Dead | State::Zombie => {
            (StatusCode::SERVICE_UNAVAILABLE, "critical")
        }
    }
}

pub(crate) fn as_json(body: &Value) -> Response {
    ([(CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}
