//! Keeps one connection to the database: a follower only reads through it, and a leader also writes.

use std::{
    convert::Infallible,
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_live::leadership::Leadership;
use heartprobe_os::clock;
use tokio::{sync::watch, time::sleep};

use crate::{
    board::{ArchiveBoard, Task},
    config::ArchiveSettings,
    database::{Database, Limits},
    error::ArchiveError,
    heartbeat, schema,
    upload::{LocalHistory, Progress, Upload},
};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// After so many intervals without a heartbeat, this cluster has had a break, and the server may close its connection.
const BREAK: u32 = 3;

/// How often a monitor that is starting looks whether it is ready.
const START_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct Archiver {
    pub settings: Arc<ArchiveSettings>,
    pub history: LocalHistory,
    pub leadership: watch::Receiver<Leadership>,
    pub board: Arc<ArchiveBoard>,
}

impl Archiver {
    pub async fn run(self) -> Infallible {
        // The fleet may be empty until then.
        while !self.history.live.observed.probers.is_ready() {
            sleep(START_INTERVAL).await;
        }
        let mut progress = None;
        loop {
            if let Err(error) = self.use_connection(&mut progress).await {
                self.board.note(Task::Connection, Some(&error));
                sleep(self.settings.interval()).await;
            }
            self.board.note(Task::Upload, None);
        }
    }

    fn leads(&self) -> bool {
        self.leadership.borrow().term(clock::boot_time()).is_some()
    }

    /// Returns when the connection fails, or this monitor stops leading.
    async fn use_connection(&self, progress: &mut Option<Progress>) -> Result<(), ArchiveError> {
        let interval = self.settings.interval();
        let limits = Limits {
            answer: ANSWER_TIMEOUT,
            idle: interval * (BREAK + 1),
        };
        let database = Database::connect(&self.settings, limits).await?;
        while !self.leads() {
            self.look(&database).await?;
            sleep(interval).await;
        }
        schema::migrate(&database).await?;
        heartbeat::claim(&database, &self.settings.cluster).await?;
        // This creates the row with the cursor.
        self.beat(&database, Duration::ZERO).await?;
        // They share the connection, so that a long upload does not make this cluster look silent.
        tokio::select! {
            result = self.beat_while_leading(&database) => result,
            never = self.keep_uploading(&database, progress) => match never {},
        }
    }

    async fn look(&self, database: &Database) -> Result<(), ArchiveError> {
        heartbeat::look(database, &self.settings.cluster, &self.board).await?;
        self.board.note(Task::Connection, None);
        Ok(())
    }

    async fn beat(&self, database: &Database, steady: Duration) -> Result<(), ArchiveError> {
        heartbeat::beat(database, &self.settings, &self.history.live, steady).await?;
        self.look(database).await
    }

    async fn beat_while_leading(&self, database: &Database) -> Result<(), ArchiveError> {
        let interval = self.settings.interval();
        let (mut steady, mut last) = (Duration::ZERO, Instant::now());
        loop {
            sleep(interval).await;
            if !self.leads() {
                return Ok(());
            }
            self.beat(database, steady).await?;
            let took = std::mem::replace(&mut last, Instant::now()).elapsed();
            steady = if took < interval * BREAK {
                steady + took
            } else {
                Duration::ZERO
            };
        }
    }

    async fn keep_uploading(
        &self,
        database: &Database,
        progress: &mut Option<Progress>,
    ) -> Infallible {
        let mut upload = Upload::new(database, &self.settings, &self.history);
        loop {
            let began = Instant::now();
            let result = upload.run(progress).await;
            self.board.note(Task::Upload, result.as_ref().err());
            // A large history is not read without a pause.
            sleep(
                self.settings
                    .interval()
                    .max(began.elapsed().min(ANSWER_TIMEOUT)),
            )
            .await;
        }
    }
}
