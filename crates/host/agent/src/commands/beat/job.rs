//! Reports a run of a job.

use std::{iter::repeat_n, process::ExitCode, time::Duration};

use futures_util::future::join_all;
use heartprobe_os::{clock, processes, program::stop_signal, random};
use heartprobe_verdicts::beat_sequence::BeatAnswer;
use probe_common::{
    beat::BeatFate,
    siphash::{Key, identity},
    wire::Message,
};
use tokio::{
    process::Command,
    time::{Instant, sleep, timeout},
};

use super::{BeatArgs, REPORT_ATTEMPTS};
use crate::{
    beats::{
        endpoint::MonitorEndpoint,
        job::{Outcome, RunReport, UNSAVED, job_identity},
        socket::BeatSocket,
    },
    commands::wrapper::Wrapped,
};

/// The first attempt is split into this many quick ones, because a monitor acknowledges only a copy that arrives after it has saved
/// the report.
const QUICK_ATTEMPTS: u32 = 8;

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
        tracing::error!(%job, %host, "cannot report job {job} on {host} to a monitor: {error}");
    }
    Ok(code
        .unwrap_or(u8::from(results.iter().any(Result::is_err)))
        .into())
}

/// Sends a report until a monitor answers.
async fn deliver(
    monitor: &mut MonitorEndpoint,
    mut message: Message,
    key: Key,
    patience: Duration,
) -> Result<(), String> {
    let (address, socket) = (
        monitor.first_lookup().await?,
        BeatSocket::open([key; 2]).await,
    );
    let name = &monitor.name;
    let mut error = format!("no ack from {name}: it is down, or has another key");
    let waits = repeat_n(patience / QUICK_ATTEMPTS, QUICK_ATTEMPTS as usize)
        .chain(repeat_n(patience, REPORT_ATTEMPTS as usize - 1));
    let began = message.time;
    for wait in waits {
        if let Err(cause) = socket.send(&message, address) {
            error = format!("cannot send to {name}: {cause}");
        }
        let answer = async {
            loop {
                let (answer, from) = socket.receive().await;
                if monitor.is_at(from)
                    && (answer.epoch, answer.seq) == (message.epoch, message.seq)
                    && let Some(meaning) = BeatAnswer::of(&answer)
                {
                    return (meaning, answer);
                }
            }
        };
        match timeout(wait, answer).await {
            Ok((BeatAnswer::Acked(_), ack)) if ack.flags & UNSAVED != 0 => {
                return Err(format!(
                    "{name} has the report, but cannot save it and would forget it in a restart; check its disk"
                ));
            }
            Ok((BeatAnswer::Acked(_), _)) => return Ok(()),
            Ok((BeatAnswer::Refused(BeatFate::Stranger), _)) => {
                return Err(format!(
                    "{name} does not know it; check jobs in its configuration, and if the host has another name there, use --host"
                ));
            }
            Ok((BeatAnswer::Refused(_), refusal)) => {
                error = format!("{name} has received much later runs; check this host's clock");
                // After this host's clock was set back, the report looks like a replay unless it uses the time from the monitor's
                // refusal.
                if message.time == began && refusal.time > began {
                    message.time = refusal.time;
                } else {
                    sleep(wait).await;
                }
            }
            Err(_) => {}
        }
    }
    Err(error)
}
