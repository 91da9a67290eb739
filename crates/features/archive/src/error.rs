//! Why the archive cannot be read or written.

use std::{error::Error as _, io, iter, time::Duration};

use heartprobe_values::duration::show;
use tokio_postgres::error::SqlState;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ArchiveError {
    #[error("{}", describe(.0))]
    Database(#[from] tokio_postgres::Error),
    #[error("the database did not answer within {}; check its load and the network", show(*.0))]
    Timeout(Duration),
    #[error("the database runs PostgreSQL {0}; upgrade it to 15 or later")]
    OldServer(u32),
    #[error(
        "another monitor writes as cluster {0}; if this lasts longer than a minute, give each cluster its own archive.cluster"
    )]
    NameInUse(String),
    #[error(
        "another cluster has the name {0}, so this one is archived as {1}; give each cluster its own archive.cluster"
    )]
    NameTaken(String, String),
    #[error("the archive lacks {0}")]
    Refused(String),
    #[error("the database is being restored; the archive continues when that has finished")]
    Restoring,
    #[error("cannot resolve {0}: {1}; check archive.url")]
    Lookup(String, io::Error),
    #[error("the clocks of this monitor and the database differ by {}; set them by NTP", show(*.0))]
    Clock(Duration),
    #[error("cannot read the password or a certificate: {0:#}")]
    Credentials(anyhow::Error),
    #[error("cannot read the local history: {0}")]
    History(#[from] io::Error),
    #[error("unexpected content in the database: {0}")]
    Content(#[from] serde_json::Error),
}

impl ArchiveError {
    /// Returns whether the database refuses a value, so that other rows may still be written.
    pub fn is_about_content(&self) -> bool {
        // Invalid data, a violated constraint, and an exceeded limit.
        let is_content =
            |state: &SqlState| matches!(state.code().get(..2), Some("22" | "23" | "54"));
        matches!(self, Self::Database(error) if error.code().is_some_and(is_content))
    }

    pub fn is_division_by_zero(&self) -> bool {
        matches!(self, Self::Database(error) if error.code() == Some(&SqlState::DIVISION_BY_ZERO))
    }

    /// Returns whether the database lacks the tables, which the first leader creates.
    pub fn is_without_schema(&self) -> bool {
        matches!(self, Self::Database(error) if lacks_schema(error))
    }
}

fn lacks_schema(error: &tokio_postgres::Error) -> bool {
    matches!(error.code(), Some(&SqlState::UNDEFINED_TABLE | &SqlState::INVALID_SCHEMA_NAME))
}

/// Returns the cause of an error, and what to do.
fn describe(error: &tokio_postgres::Error) -> String {
    if lacks_schema(error) {
        return "no cluster has written to the database yet; see the log of the leader".to_owned();
    }
    if let Some(refusal) = error.as_db_error() {
        let advice = match *refusal.code() {
            SqlState::INVALID_PASSWORD => "; check archive.password_file",
            SqlState::READ_ONLY_SQL_TRANSACTION => {
                "; archive.url must lead to a primary that accepts writes"
            }
            SqlState::DISK_FULL => "; free disk space there, or lower archive.retention",
            SqlState::INSUFFICIENT_PRIVILEGE => "; the user of archive.url must own the database",
            SqlState::LOCK_NOT_AVAILABLE => "; a backup or a long transaction holds a lock",
            SqlState::TOO_MANY_CONNECTIONS => "; raise max_connections",
            _ => "",
        };
        return format!("the database refuses: {}{advice}", refusal.message());
    }
    let causes = iter::successors(error.source(), |cause| (*cause).source());
    let text = causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"));
    // The library does not export the kinds of its errors.
    let advice = if text.contains("channel binding") {
        "channel_binding=require needs a password by SCRAM, and a certificate signed by RSA or ECDSA"
    } else if text.contains("TLS") && !text.contains("certificate") && !text.contains("support") {
        "check archive.tls_config; sslnegotiation=direct needs PostgreSQL 17"
    } else if text.contains("TLS") {
        "check archive.tls_config, or add ?sslmode=disable to archive.url"
    } else if text.contains("password missing") {
        "set archive.password_file"
    } else {
        "check that the database of archive.url runs"
    };
    format!("{text}; {advice}")
}

pub(crate) const EXPECTED_URL: &str = "expected postgres://USER@HOST:PORT/DATABASE";

/// What is wrong with a URL. No message repeats the URL, since it may contain a password.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub(crate) enum UrlError {
    #[error("invalid URL{0}: {EXPECTED_URL}")]
    Syntax(String),
    #[error("this sslmode is not supported: expected verify-full, require or disable")]
    SslMode,
    #[error("the URL contains a password; put it into a file, and name that in password_file")]
    Password,
    #[error("the URL lacks the user or the host: {EXPECTED_URL}")]
    Incomplete,
    #[error("sslmode=disable contradicts {0}; remove one of them")]
    NeedsTls(&'static str),
    #[error("the URL has another number of {0} than of hosts; give one for each host")]
    Count(&'static str),
}
