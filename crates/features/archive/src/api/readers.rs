//! The connections through which the API reads.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use axum::http::StatusCode;
use futures_util::future::BoxFuture;
use heartprobe_http::problem::Problem;
use tokio::{runtime::Handle, sync::Semaphore, time::timeout};

use crate::{
    config::ArchiveSettings,
    database::{Database, Limits},
    error::ArchiveError,
};

/// Clients usually wait for 10 s. The server closes a connection that nobody uses.
const LIMITS: Limits = Limits { answer: Duration::from_secs(8), idle: Duration::from_mins(1) };

/// How many questions are asked of the database at once.
const PLACES: usize = 3;

pub(crate) struct Readers {
    pub settings: Arc<ArchiveSettings>,
    /// The archive's thread, since a large answer must not hold up the monitor's event loop.
    runtime: Handle,
    places: Semaphore,
    /// The last connection and when it was used, because the page asks every few seconds.
    spare: Mutex<Option<(Database, Instant)>>,
}

impl Readers {
    pub fn new(settings: Arc<ArchiveSettings>, runtime: Handle) -> Self {
        Self { settings, runtime, places: Semaphore::new(PLACES), spare: Mutex::default() }
    }

    /// Runs a question on the archive's thread.
    pub async fn ask<T: Send + 'static>(
        self: Arc<Self>,
        question: impl FnOnce(&Database) -> BoxFuture<'_, Result<T, ArchiveError>> + Send + 'static,
    ) -> Result<T, Problem> {
        let runtime = self.runtime.clone();
        let answer = runtime.spawn(async move {
            let answer = async {
                let _place = self.places.acquire().await;
                let database = self.connection().await?;
                let answer = question(&database).await?;
                self.replace_spare(Some((database, Instant::now())));
                Ok(answer)
            };
            timeout(LIMITS.answer, answer)
                .await
                .unwrap_or(Err(ArchiveError::Timeout(LIMITS.answer)))
        });
        let why = match answer.await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "its settings have just changed; ask again".to_owned(),
        };
        Err(Problem(StatusCode::SERVICE_UNAVAILABLE, format!("cannot read the archive: {why}")))
    }

    async fn connection(&self) -> Result<Database, ArchiveError> {
        match self.replace_spare(None) {
            Some((database, used)) if !database.is_closed() && used.elapsed() < LIMITS.idle / 2 => {
                Ok(database)
            }
            _ => Database::connect(&self.settings, LIMITS).await,
        }
    }

    fn replace_spare(&self, new: Option<(Database, Instant)>) -> Option<(Database, Instant)> {
        std::mem::replace(&mut self.spare.lock().unwrap_or_else(PoisonError::into_inner), new)
    }
}
