//! Reports a run of a job.

use std::{process::ExitCode, time::Duration};

use futures_util::future::join_all;
use heartprobe_agent::beats::{endpoint::MonitorEndpoint, socket::BeatSocket};
use heartprobe_core::beat_sequence::BeatAnswer;
use heartprobe_jobs::{Outcome, RunReport, job_identity};
use heartprobe_sys::{clock, processes, program::stop_signal, random};
use probe_common::{
    beat::BeatFate,
    siphash::{Key, identity},
    wire::Message,
};
use tokio::{
    process::Command,
    time::{Instant, timeout},
};

use super::{BeatArgs, REPORT_ATTEMPTS};
use crate::commands::wrapper::Wrapped;

/// Runs the command, if there is one, and reports it. The command never waits for a monitor.
pub(super) async fn report(
    args: &BeatArgs,
    job: &str,
    host: &str,
    key: Key,
) -> anyhow::Result<ExitCode> {
    let names = [identity(host), job_identity(job)];
    let start = RunReport {
        run: random::epoch()?,
        sent: clock::unix_millis(),
        outcome: None,
        duration: None,
    };
    let mut monitors: Vec<_> = args
        .to
        .iter()
        .cloned()
        .map(MonitorEndpoint::follow)
        .collect();
    let mut send = async |report: RunReport| {
        let message = report.encode(names);
        join_all(
            monitors
                .iter_mut()
                .map(|monitor| deliver(monitor, message, key, args.ack_timeout)),
        )
        .await
    };
    let (mut code, mut end) = (
        None,
        RunReport {
            outcome: Some(if args.failed {
                Outcome::Failed
            } else {
                Outcome::SUCCESS
            }),
            ..start
        },
    );
    if let Some((program, arguments)) = args.command.split_first() {
        processes::adopt()?;
        let began = Instant::now();
        let status = match Wrapped::spawn(Command::new(program).args(arguments))? {
            Err(status) => status,
            Ok(mut command) => tokio::select! {
                status = command.end() => status?,
                // The report of the end makes up for a lost start.
                status = async { send(start).await; std::future::pending().await } => status,
            },
        };
        (code, end.outcome) = (Some(status), Some(Outcome::Exit(status)));
        end.duration = began.elapsed().as_millis().try_into().ok();
    }
    let mut stop = stop_signal()?;
    let results = tokio::select! {
        results = send(end) => results,
        _ = stop.recv() => vec![Err("interrupted".to_owned())],
    };
    for error in results.iter().filter_map(|result| result.as_ref().err()) {
        tracing::error!("cannot report job {job} on {host} to a monitor: {error}");
    }
    Ok(code
        .unwrap_or(u8::from(results.iter().any(Result::is_err)))
        .into())
}

/// Sends a report until a monitor answers.
async fn deliver(
    monitor: &mut MonitorEndpoint,
    message: Message,
    key: Key,
    patience: Duration,
) -> Result<(), String> {
    let (address, socket) = (
        monitor.first_lookup().await?,
        BeatSocket::open([key; 2]).await,
    );
    let name = &monitor.name;
    let mut error = format!("no ack from {name}: it is down, or has another key");
    for _ in 0..REPORT_ATTEMPTS {
        if let Err(cause) = socket.send(&message, address) {
            error = format!("cannot send to {name}: {cause}");
        }
        let answer = async {
            loop {
                let (answer, from) = socket.receive().await;
                if monitor.is_at(from)
                    && (answer.epoch, answer.seq) == (message.epoch, message.seq)
                    && let Some(answer) = BeatAnswer::of(&answer)
                {
                    return answer;
                }
            }
        };
        match timeout(patience, answer).await {
            Ok(BeatAnswer::Acked(_)) => return Ok(()),
            Ok(BeatAnswer::Refused(BeatFate::Stranger)) => {
                return Err(format!(
                    "{name} does not know it; check jobs in its configuration, and if the host has another name there, use --host"
                ));
            }
            Ok(BeatAnswer::Refused(_)) => {
                return Err(format!(
                    "{name} has received much later runs; check this host's clock"
                ));
            }
            Err(_) => {}
        }
    }
    Err(error)
}
