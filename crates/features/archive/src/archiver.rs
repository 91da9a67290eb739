//! Keeps one connection to the database. Every monitor reads through it. The leader also writes,
//! and a follower does so in place of a leader that cannot.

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
    claim,
    config::ArchiveSettings,
    database::{Database, Limits},
    error::ArchiveError,
    heartbeat,
    ownership::{OwnCluster, WriterWatch},
    schema,
    upload::{LocalHistory, Upload},
};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// After so many intervals without a heartbeat, this cluster has had a break, and the server may close its connection.
const BREAK: u32 = 3;

/// How often a monitor that is starting looks whether it is ready.
const START_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, PartialEq, Eq)]
enum Role {
    Leader,
    /// With the name of the leader.
    Follower(Arc<str>),
    /// A cluster without a leader alerts nobody, so it must fall silent in the archive.
    Leaderless,
}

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
        loop {
            if let Err(error) = self.use_connection().await {
                self.board.note(Task::Connection, Some(&error));
                sleep(self.settings.interval()).await;
            }
            self.board.note(Task::Upload, None);
            self.board.note(Task::Rows, None);
        }
    }

    fn role(&self) -> Role {
        let leadership = self.leadership.borrow();
        match &leadership.leader {
            _ if leadership.term(clock::boot_time()).is_some() => Role::Leader,
            Some(leader) if leadership.is_elsewhere() => Role::Follower(leader.clone()),
            _ => Role::Leaderless,
        }
    }

    fn own_cluster(&self) -> OwnCluster<'_> {
        OwnCluster { name: &self.settings.cluster, identity: self.history.live.identity.id() }
    }

    async fn connect(&self) -> Result<Database, ArchiveError> {
        let interval = self.settings.interval();
        let limits = Limits { answer: ANSWER_TIMEOUT, idle: interval * (BREAK + 1) };
        Database::connect(&self.settings, limits).await
    }

    /// Returns when the connection fails, or this monitor stops writing.
    async fn use_connection(&self) -> Result<(), ArchiveError> {
        let database = self.connect().await?;
        let (role, cluster) = self.wait_for_turn(&database).await?;
        // This creates the row with the cursor.
        let (identity, _) = self.beat(&database, &cluster).await?;
        self.board.note(Task::Connection, None);
        if let Role::Follower(leader) = &role {
            tracing::warn!(%leader, "the leader does not write to the archive, so this monitor does");
        }
        // They share the connection, so that a long upload does not make this cluster look silent.
        tokio::select! {
            result = self.keep_beating(&database, &role, &cluster, identity) => result,
            never = self.keep_uploading(&database, &cluster) => match never {},
        }
    }

    /// Reads until this monitor may write. Returns in which role, and under which name.
    async fn wait_for_turn(&self, database: &Database) -> Result<(Role, String), ArchiveError> {
        let mut role = self.role();
        let mut watch = WriterWatch::default();
        loop {
            if std::mem::replace(&mut role, self.role()) != role {
                watch = WriterWatch::default();
            }
            let own = self.own_cluster();
            let rows = heartbeat::look(database, &own, &self.board).await?;
            watch.poll(&rows);
            let wanted = match role {
                Role::Leader => watch.claim_of_leader(&own, &rows),
                Role::Follower(_) => watch.claim_of_follower(&own, &rows),
                Role::Leaderless => None,
            };
            let leads = role == Role::Leader;
            if wanted.is_some() {
                schema::migrate(database, schema::FOR_HEARTBEATS).await?;
            }
            claim::release(database).await?;
            if let Some(wanted) = wanted
                && claim::take(database, &wanted, leads).await?
            {
                return Ok((role, wanted.name));
            }
            let error = leads.then(|| ArchiveError::NameInUse(own.name.to_owned()));
            self.board.note(Task::Connection, error.as_ref());
            sleep(self.settings.interval()).await;
        }
    }

    /// Returns the identity that was written, and the time since the last heartbeat.
    async fn beat(
        &self,
        database: &Database,
        cluster: &str,
    ) -> Result<(String, Duration), ArchiveError> {
        let live = &self.history.live;
        let identity = self.history.live.identity.id();
        let pause = heartbeat::beat(database, cluster, &identity, &self.settings, live).await?;
        Ok((identity, pause))
    }

    /// Returns when it is time to decide again who writes, or under which name.
    async fn keep_beating(
        &self,
        database: &Database,
        role: &Role,
        cluster: &str,
        mut identity: String,
    ) -> Result<(), ArchiveError> {
        let interval = self.settings.interval();
        let leads = *role == Role::Leader;
        let mut steady = Duration::ZERO;
        loop {
            sleep(interval).await;
            if self.role() != *role
                || !heartbeat::has_row(database, cluster, &identity).await?
                || !leads && claim::is_wanted_by_leader(database, cluster).await?
            {
                return Ok(());
            }
            let pause;
            (identity, pause) = self.beat(database, cluster).await?;
            steady = if pause < interval * BREAK { steady + pause } else { Duration::ZERO };
            heartbeat::mark_silent(database, steady).await?;
            let own = self.own_cluster();
            let rows = heartbeat::look(database, &own, &self.board).await?;
            if leads && cluster != own.name && own.namesake(&rows).is_none() {
                return Ok(());
            }
        }
    }

    /// Takes the steps of the schema that heartbeats do not need.
    async fn complete_schema(&self, database: &Database) -> Result<(), ArchiveError> {
        if schema::version(database).await? >= schema::LATEST {
            return Ok(());
        }
        // On the shared connection, a failed transaction would take the heartbeats with it.
        let separate = self.connect().await?;
        schema::migrate(&separate, schema::LATEST).await
    }

    async fn keep_uploading(&self, database: &Database, cluster: &str) -> Infallible {
        let mut upload = Upload::new(database, cluster, &self.settings, &self.history);
        loop {
            let began = Instant::now();
            let result = match self.complete_schema(database).await {
                Ok(()) => upload.run().await,
                Err(error) => Err(error),
            };
            self.board.note(Task::Upload, result.as_ref().err());
            self.board.note(Task::Rows, upload.refusal().as_ref());
            // A large history is not read without a pause.
            sleep(self.settings.interval().max(began.elapsed().min(ANSWER_TIMEOUT))).await;
        }
    }
}
