//! `--check`: runs each check once, and asks the monitors whether they know this host and its services.

mod user;

use std::{
    collections::HashSet,
    fmt,
    net::SocketAddr,
    time::{Duration, Instant},
};

use heartprobe_os::{clock, random};
use heartprobe_values::duration::show as show_duration;
use heartprobe_verdicts::beat_sequence::BeatAnswer;
use probe_common::{siphash::identity, wire::Message};
use tokio::{task::JoinSet, time::timeout};

use crate::{
    beats::{
        endpoint::{EndpointName, MonitorEndpoint},
        socket::BeatSocket,
        spelling::HostSpelling,
    },
    checks::{Check, restart_problem},
    config::{AgentConfig, OWN, ServiceConfig},
};

/// How often to ask a monitor, and how long to wait for each answer.
const ATTEMPTS: u32 = 3;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The results.
#[derive(Debug)]
pub struct Trial {
    rows: Vec<ResultRow>,
}

#[derive(Debug)]
struct ResultRow {
    name: String,
    what: String,
    found: Result<String, Problem>,
}

/// Why a check or a monitor is not fine.
#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error("FAILED: {0}")]
    Failed(String),
    /// This must not keep a host from being set up. For example, a silent monitor may be down.
    #[error("WARNING: {0}")]
    Warning(String),
}

/// Runs each check once, and asks each monitor for each service, all at the same time.
pub async fn run(config: AgentConfig) -> anyhow::Result<Trial> {
    let epoch = random::epoch()?;
    let mut tasks = JoinSet::new();
    let names = config.services.iter().map(|service| &*service.name);
    let names: Vec<String> = [OWN].into_iter().chain(names).map(Into::into).collect();
    for (index, monitor) in config.monitors.into_iter().enumerate() {
        let query = ServiceQuery {
            host: config.host.clone(),
            services: names.clone(),
            epoch,
            timeout: ANSWER_TIMEOUT,
        };
        tasks.spawn(async move {
            let row = ResultRow {
                name: monitor.text.to_string(),
                what: "monitor".into(),
                found: query.ask(monitor, BeatSocket::open(config.keys).await).await,
            };
            (index, vec![row])
        });
    }
    let before = tasks.len();
    let has_checks = !config.services.is_empty();
    for (index, service) in config.services.into_iter().enumerate() {
        tasks.spawn(async move {
            let row = ResultRow {
                found: try_check(&service).await,
                what: service.check.to_string(),
                name: service.name.clone(),
            };
            let mut rows = vec![row];
            rows.extend(restart_warning(&service).await);
            (before + index, rows)
        });
    }
    let mut rows = tasks.join_all().await;
    rows.sort_by_key(|(index, _)| *index);
    let mut rows: Vec<_> = rows.into_iter().flat_map(|(_, rows)| rows).collect();
    if has_checks && let Some(user) = user::other_user(config.socket.as_deref()).await {
        rows.push(ResultRow {
            name: OWN.into(),
            what: "user".into(),
            found: Err(Problem::Warning(format!(
                "the agent runs as {user}, so its checks may find something else; repeat this \
                 command with sudo -u {user}"
            ))),
        });
    }
    Ok(Trial { rows })
}

/// Runs a service's check once.
async fn try_check(service: &ServiceConfig) -> Result<String, Problem> {
    let begun = Instant::now();
    let found = service.check.examine(service.timeout).await;
    let took = Duration::from_millis(begun.elapsed().as_millis() as u64);
    if let Err(failure) = &found.outcome {
        return Err(Problem::Failed(format!("{failure}{}", found.quoted_line())));
    }
    if let Check::Systemd(check) = &service.check
        && check.has_no_process().await
    {
        return Err(Problem::Warning(format!(
            "{} is active without a process, so it stays active after a crash; check the unit \
             that runs the service",
            check.unit
        )));
    }
    Ok(format!("works, {}", show_duration(took)))
}

/// Returns a warning if `on_failure` may be unable to restart the service's unit.
async fn restart_warning(service: &ServiceConfig) -> Option<ResultRow> {
    let unit = service.on_failure.as_ref()?.unit.as_ref()?;
    Some(ResultRow {
        name: service.name.clone(),
        what: format!("restart {unit}"),
        found: Err(Problem::Warning(restart_problem(unit).await?)),
    })
}

/// Asks a monitor whether it knows these services of this host. The query is a beat with the number 0, which changes nothing on the
/// monitor.
struct ServiceQuery {
    host: String,
    services: Vec<String>,
    epoch: u32,
    timeout: Duration,
}

impl ServiceQuery {
    async fn ask(&self, monitor: EndpointName, socket: BeatSocket) -> Result<String, Problem> {
        let address =
            MonitorEndpoint::follow(monitor).first_lookup().await.map_err(Problem::Failed)?;
        let mut open: HashSet<&str> = self.services.iter().map(|name| &**name).collect();
        let mut unknown = Vec::new();
        let mut spelling = HostSpelling::new(&self.host);
        for _ in 0..ATTEMPTS {
            for service in &open {
                let beat = spelling.apply(&self.question(service));
                let sent = socket.send(&beat, address);
                sent.map_err(|error| {
                    Problem::Warning(format!("cannot send to {address}: {error}"))
                })?;
            }
            let answers = async {
                while !open.is_empty() {
                    let (service, answer) = self.answer(&socket, address).await;
                    if spelling.record(&answer) {
                        // An error is a lost attempt.
                        let _ = socket.send(&spelling.apply(&self.question(service)), address);
                    } else if open.remove(service)
                        && matches!(BeatAnswer::of(&answer), Some(BeatAnswer::Refused(_)))
                    {
                        unknown.push(service);
                    }
                }
            };
            if timeout(self.timeout, answers).await.is_ok() {
                break;
            }
        }
        let host = &self.host;
        if !unknown.is_empty() {
            unknown.sort_unstable();
            let unknown = unknown.join(", ");
            Err(Problem::Failed(format!(
                "{address} does not know {unknown} of host {host}: add it there, or correct host:"
            )))
        } else if open.is_empty() {
            Ok(format!("{address} knows host {host} and its services"))
        } else if open.len() == self.services.len() {
            Err(Problem::Warning(format!(
                "no answer from {address}: it is down, has another key, or a firewall drops UDP"
            )))
        } else {
            let mut open: Vec<&str> = open.into_iter().collect();
            open.sort_unstable();
            let open = open.join(", ");
            Err(Problem::Warning(format!("no answer from {address} about {open} of host {host}")))
        }
    }

    fn question(&self, service: &str) -> Message {
        let host = identity(&self.host);
        let service = identity(service);
        Message::beat(host, service, 0, self.epoch, clock::monotonic().0).with_details()
    }

    /// Returns the next answer from this monitor, and its service.
    async fn answer(&self, socket: &BeatSocket, address: SocketAddr) -> (&str, Message) {
        loop {
            let (message, from) = socket.receive().await;
            let is_ours = (message.epoch, message.seq, from) == (self.epoch, 0, address);
            let mut services = self.services.iter();
            if let Some(service) = services.find(|name| identity(name) == message.sent)
                && BeatAnswer::of(&message).is_some()
                && is_ours
            {
                return (service, message);
            }
        }
    }
}

impl Trial {
    /// Returns whether all services work, and all monitors that answer know them.
    pub fn is_good(&self) -> bool {
        !self.rows.iter().any(|row| matches!(row.found, Err(Problem::Failed(_))))
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = |text: fn(&ResultRow) -> &str| {
            let widths = self.rows.iter().map(|row| text(row).chars().count());
            // Formatting panics at a width above 65,535.
            widths.max().unwrap_or_default().min(200)
        };
        let name = width(|row| &row.name);
        let what = width(|row| &row.what);
        for row in &self.rows {
            let found = match &row.found {
                Ok(found) => found.clone(),
                Err(problem) => problem.to_string(),
            };
            writeln!(f, "{:<name$}  {:<what$}  {found}", row.name, row.what)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use probe_common::{
        beat::BeatFate,
        siphash::Key,
        wire::{LEN, Packet},
    };

    use super::*;

    const LONG: Duration = Duration::from_secs(10);

    /// Returns the result for a monitor with these answers.
    async fn found(
        timeout: Duration,
        answer: fn(&Message) -> Option<Message>,
    ) -> Result<String, String> {
        let key = Key::from_bytes([7; 16]);
        let monitor = UdpSocket::bind("127.0.0.1:0").unwrap();
        let name = EndpointName::parse(&monitor.local_addr().unwrap().to_string()).unwrap();
        std::thread::spawn(move || {
            let mut bytes = [0; LEN];
            while let Ok((_, from)) = monitor.recv_from(&mut bytes) {
                let question = Packet::from_bytes(&bytes).unwrap().message().unwrap();
                assert_eq!(question.seq, 0);
                if let Some(answer) = answer(&question) {
                    let bytes = answer.encode(&key).to_bytes();
                    monitor.send_to(&bytes, from).unwrap();
                }
            }
        });
        let query = ServiceQuery {
            host: "web-1".into(),
            services: ["agent", "page"].map(Into::into).into(),
            epoch: 9,
            timeout,
        };
        let found = query.ask(name, BeatSocket::open([key; 2]).await).await;
        found.map_err(|problem| problem.to_string())
    }

    #[tokio::test]
    async fn trial_names_services_that_the_monitor_does_not_know() {
        let known = found(LONG, |question| Some(question.ack())).await.unwrap();
        assert!(known.contains("knows host web-1"), "{known}");
        let unknown = found(LONG, |question| {
            let is_known = question.sent == identity("agent");
            Some(if is_known { question.ack() } else { question.refusal(BeatFate::Stranger) })
        });
        let unknown = unknown.await.unwrap_err();
        assert!(
            unknown.starts_with("FAILED") && unknown.contains("does not know page of host web-1"),
            "{unknown}"
        );
    }

    #[tokio::test]
    async fn silent_monitor_may_have_another_key() {
        let silent = found(Duration::from_millis(5), |_| None).await.unwrap_err();
        assert!(silent.contains("has another key"), "{silent}");
    }
}
