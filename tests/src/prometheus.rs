//! A real Prometheus that scrapes the daemon.

use std::{
    fs,
    net::SocketAddr,
    path::Path,
    process::Command,
    time::{Duration, UNIX_EPOCH},
};

use serde_json::Value;
use tempfile::TempDir;

use crate::{
    daemon::Daemon,
    http,
    net::Namespace,
    process::{Process, poll},
    repository,
};

/// Until Prometheus stands and has scraped what a query asks for.
const SCRAPED: Duration = Duration::from_secs(30);

/// A Prometheus beside the daemon, ended when this is dropped.
#[derive(Debug)]
pub struct Prometheus<'net> {
    namespace: &'net Namespace,
    process: Process,
    _folder: TempDir,
}

impl<'net> Prometheus<'net> {
    /// Starts it. It scrapes the daemon, and evaluates rules, twice a second; `config` is added to its configuration.
    pub fn start(namespace: &'net Namespace, config: &str) -> Self {
        Self::start_with_jobs(namespace, "", config)
    }

    /// Returns the same with further jobs, as items of a list.
    pub fn start_with_jobs(namespace: &'net Namespace, jobs: &str, config: &str) -> Self {
        Self::start_with_only(namespace, &(plain_job() + jobs), config)
    }

    /// Starts it with these jobs in place of the daemon's usual one.
    pub fn start_with_only(namespace: &'net Namespace, jobs: &str, config: &str) -> Self {
        let scraping = format!(
            "global: {{scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms}}\n\
             scrape_configs:\n{jobs}"
        );
        Self::start_with_config(namespace, &(scraping + config))
    }

    /// Starts it with this configuration.
    pub fn start_with_config(namespace: &'net Namespace, config: &str) -> Self {
        Self::start_by(Command::new("prometheus"), namespace, config)
    }

    /// Starts it by this command.
    pub fn start_by(mut command: Command, namespace: &'net Namespace, config: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder for its data");
        let file = folder.path().join("prometheus.yml");
        fs::write(&file, config).expect("the folder is ours");
        let option = |name: &str, value: &Path| format!("--{name}={}", value.display());
        command
            .arg(option("config.file", &file))
            .arg(option("storage.tsdb.path", &folder.path().join("data")))
            // An alert that fired before Alertmanager was known is sent again after this time, in place of a minute.
            .arg("--rules.alert.resend-delay=2s")
            .arg(format!("--web.listen-address={}", Self::web()));
        let process = Process::start(namespace, &mut command);
        Self { namespace, process, _folder: folder }
    }

    fn web() -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], 9090))
    }

    /// Returns the targets that it scrapes, as its API gives them.
    pub fn targets(&self) -> Vec<Value> {
        let page = http::get(self.namespace, Self::web(), "/api/v1/targets?state=active");
        let answer = page.ok().and_then(|page| serde_json::from_str::<Value>(&page.body).ok());
        let targets = answer.map(|mut answer| answer["data"]["activeTargets"].take());
        match targets {
            Some(Value::Array(targets)) => targets,
            _ => Vec::new(),
        }
    }

    /// Returns the results of a query as its API gives them; the error if it refuses the query, or does not stand yet.
    pub fn ask(&self, query: &str) -> Result<Vec<Value>, String> {
        self.get("query", query, "")
    }

    /// Returns what a query gave at this time, s since the Unix epoch.
    pub fn ask_at(&self, time: f64, query: &str) -> Result<Vec<Value>, String> {
        self.get("query", query, &format!("&time={time:.3}"))
    }

    /// Returns what a query gave in each second of the time before now.
    pub fn ask_since(&self, before: Duration, query: &str) -> Result<Vec<Value>, String> {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let start = now - before.as_secs();
        let range = format!("&start={start}&end={now}&step=1");
        self.get("query_range", query, &range)
    }

    fn get(&self, kind: &str, query: &str, options: &str) -> Result<Vec<Value>, String> {
        let encoded: Vec<_> = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let path = format!("/api/v1/{kind}?query={}{options}", encoded.concat());
        let page =
            http::get(self.namespace, Self::web(), &path).map_err(|error| error.to_string())?;
        let mut answer: Value = serde_json::from_str(&page.body).map_err(|_| page.body)?;
        match answer["data"]["result"].take() {
            Value::Array(results) => Ok(results),
            _ => Err(answer["error"].to_string()),
        }
    }

    /// Returns the values that a query gives; none while Prometheus does not stand yet.
    pub fn query(&self, query: &str) -> Vec<String> {
        values_of(&self.ask(query).unwrap_or_default())
    }

    /// Waits until a query gives these values.
    pub fn until(&self, query: &str, values: &[&str]) {
        let is_as_expected = || self.ask(query).is_ok_and(|results| values_of(&results) == values);
        if poll(SCRAPED, || is_as_expected().then_some(())).is_none() {
            let seen = self.ask(query).map_or_else(Value::from, Value::from);
            panic!("{query}: {seen} in place of {values:?}\n{}", self.log());
        }
    }

    /// Returns what it has logged.
    pub fn log(&self) -> String {
        self.process.stderr()
    }
}

fn values_of(results: &[Value]) -> Vec<String> {
    results.iter().filter_map(|result| Some(result["value"][1].as_str()?.to_owned())).collect()
}

/// Returns the job that scrapes all series of the daemon, as an item of a list.
pub fn plain_job() -> String {
    let web = Daemon::web();
    format!("- {{job_name: heartprobe, static_configs: [{{targets: ['{web}']}}]}}\n")
}

/// Returns the two jobs that the manual recommends for large fleets, without their intervals.
pub fn jobs_for_large_fleets() -> String {
    let page =
        fs::read_to_string(repository("docs/reference/metrics.md")).expect("the page exists");
    let block = page.split_once("```yaml\nscrape_configs:\n");
    let block = block.and_then(|(_, rest)| rest.split_once("```"));
    let lines = block.expect("the page has the jobs").0.split_inclusive('\n');
    lines.filter(|line| !line.contains("scrape_interval")).collect()
}

/// Starts Alertmanager on 127.0.0.1:9093, with this configuration and its data in `folder`.
pub fn alertmanager(namespace: &Namespace, config: &Path, folder: &Path) -> Process {
    alertmanager_at(9093, namespace, config, folder)
}

/// Starts it on another port.
pub fn alertmanager_at(port: u16, namespace: &Namespace, config: &Path, folder: &Path) -> Process {
    let mut command = Command::new("prometheus-alertmanager");
    command
        .arg(format!("--config.file={}", config.display()))
        .arg(format!("--storage.path={}", folder.join("data").display()))
        .arg(format!("--web.listen-address=127.0.0.1:{port}"))
        .arg("--cluster.listen-address=");
    Process::start(namespace, &mut command)
}
