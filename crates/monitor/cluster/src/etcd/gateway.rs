//! Asks etcd, version 3.4 or later, by its JSON gateway. There, numbers of 64 bits are strings, keys and values are in base64,
//! and what is zero or false is left out.

use std::time::Duration;

use anyhow::Context as _;
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use heartprobe_http::{HttpClient, without_path};
use hyper::{
    Request, StatusCode, Uri,
    body::Bytes,
    header::{AUTHORIZATION, HeaderValue},
};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{EtcdAnswer, EtcdQuestion, LEASE, LeaseId};

/// A server that takes longer than this is left for the next one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The most that is read of an answer, bytes.
const MAX_ANSWER: usize = 65_536;

/// How etcd is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdOptions {
    /// The URLs of its servers.
    pub servers: Vec<Uri>,
    /// What the names of heartprobe's keys begin with.
    pub prefix: Box<str>,
    /// User and password, where etcd asks for them.
    pub login: Option<(Box<str>, Password)>,
    /// What sends the requests.
    pub client: HttpClient,
}

/// The password of a user of etcd.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub Box<str>);

impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Password")
    }
}

/// The way to etcd for one monitor.
pub struct Gateway {
    client: HttpClient,
    servers: Vec<Uri>,
    login: Option<(Box<str>, Password)>,
    /// The server that answered last.
    at: usize,
    /// What etcd gave for user and password.
    token: Option<HeaderValue>,
    /// The leader's key, and its value when this monitor leads.
    key: String,
    value: String,
}

impl Gateway {
    /// Returns a way to etcd for the monitor with this name.
    pub fn new(options: EtcdOptions, name: &str) -> Self {
        let prefix = options.prefix.trim_end_matches('/');
        Self {
            client: options.client,
            servers: options.servers,
            login: options.login,
            at: 0,
            token: None,
            key: BASE64.encode(format!("{prefix}/leader")),
            value: BASE64.encode(name),
        }
    }

    /// Asks one server after the other until one answers.
    ///
    /// # Errors
    /// With what the last one said, when none answers.
    pub async fn ask(&mut self, question: EtcdQuestion) -> anyhow::Result<EtcdAnswer> {
        let mut outcome = Err(anyhow::anyhow!("no server"));
        for _ in 0..self.servers.len() {
            let asked = timeout(ANSWER_TIMEOUT, self.ask_server(question)).await;
            outcome = asked.unwrap_or_else(|_| {
                let server = without_path(&self.servers[self.at]);
                Err(anyhow::anyhow!("no answer from {server}"))
            });
            if outcome.is_ok() {
                break;
            }
            self.at = (self.at + 1) % self.servers.len();
            self.token = None;
        }
        outcome
    }

    /// Ends a lease, and with it the key that is bound to it.
    ///
    /// # Errors
    /// When no server answers.
    pub async fn revoke(&mut self, LeaseId(lease): LeaseId) -> anyhow::Result<()> {
        let lease = json!({"ID": lease.to_string()});
        timeout(ANSWER_TIMEOUT, self.call("lease/revoke", &lease)).await??;
        Ok(())
    }

    async fn ask_server(&mut self, question: EtcdQuestion) -> anyhow::Result<EtcdAnswer> {
        if let (Some((user, Password(password))), None) = (&self.login, &self.token) {
            let login = json!({"name": user, "password": password});
            let answer = self.call("auth/authenticate", &login).await?;
            let token = answer["token"].as_str().context("etcd gave no token")?;
            self.token = Some(HeaderValue::from_str(token)?);
        }
        let key = &self.key;
        match question {
            EtcdQuestion::Leader => {
                let answer = self.call("kv/range", &json!({"key": key})).await?;
                let name = answer["kvs"][0]["value"].as_str();
                let name = name.map(|name| BASE64.decode(name)).transpose()?;
                let name = name.map(|name| String::from_utf8_lossy(&name).into());
                Ok(EtcdAnswer::Leader(name))
            }
            EtcdQuestion::Grant => {
                let wish = json!({"TTL": LEASE.as_secs().to_string()});
                let answer = self.call("lease/grant", &wish).await?;
                let lease = number(&answer["ID"]).context("etcd gave no lease")?;
                let length = number(&answer["TTL"]).unwrap_or(0);
                Ok(EtcdAnswer::Granted(LeaseId(lease), seconds(length)))
            }
            EtcdQuestion::Create(LeaseId(lease)) => {
                let id = lease.to_string();
                // If it was created by a request whose answer was lost, it is there with this lease.
                let transaction = json!({
                    "compare": [{"key": key, "target": "CREATE", "create_revision": "0"}],
                    "success": [{"request_put": {"key": key, "value": self.value, "lease": id}}],
                    "failure": [{"request_range": {"key": key}}],
                });
                let answer = self.call("kv/txn", &transaction).await?;
                let present = &answer["responses"][0]["response_range"]["kvs"][0];
                let revision = if answer["succeeded"] == true {
                    Some(&answer["header"]["revision"])
                } else {
                    let is_own = number(&present["lease"]) == Some(lease);
                    is_own.then_some(&present["create_revision"])
                };
                let revision = revision.map(|revision| number(revision).context("no revision"));
                Ok(EtcdAnswer::Created(revision.transpose()?.map(|number| number as u64)))
            }
            EtcdQuestion::Renew(LeaseId(lease)) => {
                let id = json!({"ID": lease.to_string()});
                let answer = self.call("lease/keepalive", &id).await?;
                // A lease outlives the deletion of its key, and another monitor may have created the key since.
                let present = self.call("kv/range", &json!({"key": key})).await?;
                let is_own = number(&present["kvs"][0]["lease"]) == Some(lease);
                let length = number(&answer["result"]["TTL"]);
                let length = length.filter(|&length| is_own && length > 0);
                Ok(EtcdAnswer::Renewed(length.map(seconds)))
            }
        }
    }

    async fn call(&self, method: &str, question: &Value) -> anyhow::Result<Value> {
        let server = without_path(&self.servers[self.at]);
        let base = self.servers[self.at].to_string();
        let url = format!("{}/v3/{method}", base.trim_end_matches('/'));
        let mut request = Request::post(url).body(Bytes::from(question.to_string()))?;
        if let Some(token) = &self.token {
            request.headers_mut().insert(AUTHORIZATION, token.clone());
        }
        let answer = self.client.send(request, MAX_ANSWER).await?;
        let status = answer.status();
        let body = answer.into_body();
        anyhow::ensure!(
            status != StatusCode::NOT_FOUND || body.starts_with(b"{"),
            "{server} has no JSON gateway: use etcd 3.4 or later, with enable-grpc-gateway: true"
        );
        if !status.is_success() {
            // A proxy often repeats the path.
            let prefix = self.servers[self.at].path().trim_end_matches('/');
            let said = String::from_utf8_lossy(&body).replace(&format!("{prefix}/v3/"), "/v3/");
            anyhow::bail!("{server} answered {status}: {}", said.trim_end());
        }
        serde_json::from_slice(&body).with_context(|| format!("{server} is not etcd 3.4 or later"))
    }
}

fn number(value: &Value) -> Option<i64> {
    value.as_str()?.parse().ok()
}

fn seconds(length: i64) -> Duration {
    Duration::from_secs(length.max(0) as u64)
}
