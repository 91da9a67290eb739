//! The header `Authorization` (RFC 9110).

use std::{fmt, path::PathBuf};

use anyhow::Context as _;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use heartprobe_os::{text, threads};
use hyper::header::HeaderValue;

/// How a client proves who it is.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// Such as `Bearer`.
    pub scheme: String,
    /// The user of basic authentication, whose password the secret is.
    pub user: Option<String>,
    /// As it was when the configuration was read.
    pub secret: String,
    /// Where the secret is. It is read for each request, because tokens are rotated; if that fails, `secret` is used.
    pub file: Option<PathBuf>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

impl Credentials {
    /// Returns the value of the header with this secret.
    ///
    /// # Errors
    /// If a header cannot hold it.
    pub fn encode(&self, secret: &str) -> anyhow::Result<HeaderValue> {
        let secret = match &self.user {
            Some(user) => BASE64_STANDARD.encode(format!("{user}:{secret}")),
            None => secret.to_owned(),
        };
        let value = HeaderValue::from_str(&format!("{} {secret}", self.scheme)).ok();
        let mut value = value.context("the credentials contain control characters")?;
        value.set_sensitive(true);
        Ok(value)
    }

    /// Returns the value of the header with the current secret.
    pub(super) async fn header(&self) -> anyhow::Result<HeaderValue> {
        let mut current = None;
        // A pipe can be read only once.
        if let Some(file) = self.file.clone() {
            let read = move || file.is_file().then(|| text::read_secret(&file).ok()).flatten();
            current = threads::run(read).await.ok().flatten();
        }
        self.encode(current.as_deref().unwrap_or(&self.secret))
    }
}
