//! Why an action could not be prepared or carried out.

use std::{io, process::ExitStatus, time::Duration};

use heartprobe_values::duration::show;

/// Why an action failed. [`DeliveryError`](crate::DeliveryError) adds whether a retry can help.
#[derive(Debug, thiserror::Error)]
pub enum ActionError {
    /// A template uses an unknown value, misuses a value, or takes too many steps.
    #[error("cannot fill in the template: {0}")]
    Template(minijinja::Error),
    /// The file cannot be written.
    #[error("cannot write it: {0}")]
    Write(io::Error),
    /// No thread could be started.
    #[error(transparent)]
    Thread(io::Error),
    /// The program cannot be started.
    #[error("cannot run {0}: {1}")]
    Spawn(String, io::Error),
    /// The exit status of the program cannot be read.
    #[error("cannot wait for {0}: {1}")]
    Wait(String, io::Error),
    /// The program exceeded its timeout.
    #[error("{program} was killed after {after}", program = .0, after = show(*.1))]
    Killed(String, Duration),
    /// The program reported a failure.
    #[error("{0} failed: {1}")]
    Failed(String, ExitStatus),
    /// The template for a server of HAProxy produced an invalid name.
    #[error("invalid server {0:?}: expected BACKEND/SERVER")]
    InvalidServer(String),
    /// HAProxy does not answer at this socket.
    #[error("cannot reach HAProxy at {0}: {1}")]
    HaproxyUnreachable(Box<str>, io::Error),
    /// HAProxy answered this command with an error.
    #[error("HAProxy refused {0:?}: {1}")]
    HaproxyRefused(String, String),
    /// A built-in format got an order about a target.
    #[error("format needs trigger: incidents")]
    NotAnIncident,
    /// A webhook without a format got several orders for one message.
    #[error("only a format can join messages")]
    BatchWithoutFormat,
    /// PagerDuty got several orders for one message.
    #[error("PagerDuty takes one event at a time")]
    PagerDutyBatch,
    /// The order cannot be written as JSON.
    #[error(transparent)]
    Json(serde_json::Error),
    /// The URL or a header is invalid.
    #[error(transparent)]
    Request(hyper::http::Error),
}
