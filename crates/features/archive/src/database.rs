//! A connection to the database. Statements are constants, every value is a parameter of the type `text`, and rows travel as JSON.

use std::{sync::Arc, time::Duration};

use anyhow::Context as _;
use heartprobe_os::{text::read_secret, threads};
use serde::{Serialize, de::DeserializeOwned};
use tokio::{task::JoinHandle, time::timeout};
use tokio_postgres::{
    Client,
    types::{ToSql, Type},
};

use crate::{config::ArchiveSettings, error::ArchiveError, servers::Servers, tls::Tls};

const OLDEST_SERVER: u32 = 15;

/// The time limits of a connection. The server enforces them too, so that it frees the locks of a monitor that is gone.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// For connecting, and for each statement.
    pub answer: Duration,
    /// Between two statements.
    pub idle: Duration,
}

pub(crate) struct Database {
    client: Client,
    limit: Duration,
    connection: JoinHandle<Result<(), tokio_postgres::Error>>,
}

impl Drop for Database {
    fn drop(&mut self) {
        // Otherwise it would wait for a server that hangs.
        self.connection.abort();
    }
}

/// Reads the password and the certificates. That happens for each connection, because they are rotated.
fn read_credentials(settings: &ArchiveSettings) -> anyhow::Result<(Servers, Tls)> {
    let mut servers = settings.servers.clone();
    if let Some(file) = &settings.password_file {
        let password = read_secret(file).with_context(|| file.display().to_string())?;
        servers.options.password(password);
    }
    let tls = settings.has_tls().then(|| settings.tls.config(settings.tls.verifier()?));
    let tls = Tls::new(tls.transpose()?, servers.options.get_ssl_negotiation());
    Ok((servers, tls))
}

impl Database {
    pub async fn connect(
        settings: &Arc<ArchiveSettings>,
        limits: Limits,
    ) -> Result<Self, ArchiveError> {
        let settings = settings.clone();
        let limit = limits.answer;
        let credentials = threads::run(move || read_credentials(&settings)).await?;
        let (servers, tls) = credentials.map_err(ArchiveError::Credentials)?;
        let connected = timeout(limit, Box::pin(servers.connect(tls))).await;
        let (client, connection) = connected.map_err(|_| ArchiveError::Timeout(limit))??;
        let database = Self { client, limit, connection: tokio::spawn(connection) };
        let version = "SELECT (current_setting('server_version_num')::int / 10000)::text";
        if let old @ ..OLDEST_SERVER = database.ask(version, &[]).await? {
            return Err(ArchiveError::OldServer(old));
        }
        // Compiling a plan takes longer than any of these statements gains by it.
        let configure = "SELECT set_config('statement_timeout', $1, false), set_config('idle_session_timeout', $2, false),
            set_config('idle_in_transaction_session_timeout', $2, false), set_config('jit', 'off', false)";
        let [answer, idle] = [limit, limits.idle].map(|time| time.as_millis().to_string());
        database.run(configure, &[&answer, &idle]).await?;
        Ok(database)
    }

    pub fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Runs one statement, and returns its first value, which is text; `null` if there is none.
    pub async fn run(
        &self,
        statement: &'static str,
        parameters: &[&str],
    ) -> Result<String, ArchiveError> {
        let parameters: Vec<_> =
            parameters.iter().map(|value| (value as &(dyn ToSql + Sync), Type::TEXT)).collect();
        let rows = timeout(self.limit, self.client.query_typed(statement, &parameters)).await;
        let rows = rows.map_err(|_| ArchiveError::Timeout(self.limit))??;
        let value: Option<String> = rows.first().map(|row| row.try_get(0)).transpose()?.flatten();
        Ok(value.unwrap_or_else(|| "null".to_owned()))
    }

    /// The same for a value in JSON.
    pub async fn ask<T: DeserializeOwned>(
        &self,
        statement: &'static str,
        parameters: &[&str],
    ) -> Result<T, ArchiveError> {
        Ok(serde_json::from_str(&self.run(statement, parameters).await?)?)
    }

    /// Runs several statements without parameters.
    pub async fn run_script(&self, script: &'static str) -> Result<(), ArchiveError> {
        let done = timeout(self.limit, self.client.batch_execute(script)).await;
        Ok(done.map_err(|_| ArchiveError::Timeout(self.limit))??)
    }
}

/// Returns a parameter in JSON. PostgreSQL refuses text with a zero byte, so one label or cause could otherwise block the archive.
pub(crate) fn json(value: &impl Serialize) -> Result<String, ArchiveError> {
    let text = serde_json::to_string(value)?;
    // What follows an escaped backslash is no escape.
    let parts: Vec<_> = text.split(r"\\").map(|part| part.replace(r"\u0000", "\u{fffd}")).collect();
    Ok(parts.join(r"\\"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_byte_is_replaced_and_other_text_stays() {
        let text: String = serde_json::from_str(&json(&"a\0 \\\0 \\u0000 '").unwrap()).unwrap();
        assert_eq!(text, "a\u{fffd} \\\u{fffd} \\u0000 '");
    }
}
