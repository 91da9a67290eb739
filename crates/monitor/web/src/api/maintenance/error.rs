//! Why a request for maintenance is refused.

use std::{error::Error, io};

use heartprobe_http::problem::Problem;
use heartprobe_live::maintenance::HostsError;

/// The maximum total length of the reason and the cron expression, in bytes.
pub(super) const MAX_TEXT: usize = 1_000;

#[derive(Debug, thiserror::Error)]
pub(super) enum RequestError {
    #[error("expected either `hosts` or `incident`")]
    HostsOrIncident,
    #[error("expected either `for` or `until_up`")]
    ForOrUntilUp,
    #[error("`until_up` and `incident` begin at once; leave out `start` and `cron`")]
    ScheduledList,
    #[error("the {0} too long: expected at most {MAX_TEXT} bytes")]
    TooLong(&'static str),
    #[error("this window is too large to send to other monitors; split its selector into two")]
    TooLarge,
    #[error("the {0} must be one line without invisible characters")]
    InvisibleCharacters(&'static str),
    #[error(
        "invalid duration {0:?}: expected 1s to 30days; for hosts that are dead for longer, use --until-up"
    )]
    DurationOutOfRange(String),
    #[error("start is too far ahead: expected at most five years")]
    TooFarAhead,
    /// A duration, a time, a time zone or a cron expression is malformed.
    #[error(transparent)]
    Syntax(Box<dyn Error + Send + Sync>),
    #[error(transparent)]
    Hosts(#[from] HostsError),
    /// The selector could not be evaluated.
    #[error("hosts: {0}")]
    Search(String),
    #[error("no target has the labels {0}; for either of two values write NAME=~A|B")]
    NoTarget(String),
    #[error("{0} selects nothing; check its labels and their values")]
    NothingSelected(String),
    #[error("--until-up is only for hosts and incidents; use --for or --incident")]
    UntilUpWithoutHosts,
    #[error(
        "no host of {0} is down; --until-up is for hosts that are down already; before work on a host, use --for"
    )]
    NoneDown(String),
    #[error("there is no open incident {0:?}; for their ids, run: heartprobe incidents")]
    UnknownIncident(String),
    #[error("incident {0} has no hosts for a timed window; to silence it, use --until-up")]
    IncidentWithoutHosts(String),
    #[error("incident {0} has recovered, so there is nothing to silence")]
    Recovered(String),
    #[error("incident {0} is already {1}")]
    AlreadySilenced(String, String),
    #[error(
        "the silence of incident {0} was ended; silence the incident that follows it: heartprobe incidents"
    )]
    SilenceEnded(String),
    #[error("no random number: {0}")]
    Random(io::Error),
}

impl RequestError {
    pub(super) fn syntax(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Syntax(error.into())
    }
}

impl From<RequestError> for Problem {
    fn from(error: RequestError) -> Self {
        Self::bad_request(error.to_string())
    }
}
