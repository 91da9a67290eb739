//! Reports a run of a job.

use std::{iter::repeat_n, net::SocketAddr, process::ExitCode, time::Duration};

use futures_util::future::join_all;
use heartprobe_os::{clock, processes, program::stop_signal, random};
use heartprobe_values::host_name;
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

use super::{
    BeatArgs, REPORT_ATTEMPTS,
    capture::{Capture, Captured},
};
use crate::{
    beats::{
        endpoint::MonitorEndpoint,
        job::{OUTPUT, Outcome, OutputPart, RunReport, UNSAVED, job_identity},
        socket::BeatSocket,
    },
    commands::wrapper::Wrapped,
    status,
};

/// The first attempt is split into this many quick ones, because a monitor acknowledges only a copy that arrives after it has saved
/// the report.
const QUICK_ATTEMPTS: u32 = 8;

/// How often a part of the output is sent, at twice the rate of reports.
const PART_ATTEMPTS: u32 = 6;

/// Runs the command, if there is one, and reports it. The command never waits for a monitor.
pub(super) async fn report(
    args: &BeatArgs,
    job: &str,
    host: &str,
    key: Key,
) -> anyhow::Result<ExitCode> {
    let names = [identity(host), job_identity(job)];
    let normal_host = identity(&host_name::normalize(host));
    let start = RunReport {
        run: random::epoch()?,
        sent: clock::unix_millis(),
        boot: status::boot(),
        ..RunReport::default()
    };
    let mut monitors: Vec<_> = args.to.iter().cloned().map(MonitorEndpoint::follow).collect();
    let mut send =
        async |report: RunReport, output: &[u8]| {
            let message = report.encode(names);
            join_all(monitors.iter_mut().map(|monitor| {
                deliver(monitor, message, normal_host, output, key, args.ack_timeout)
            }))
            .await
        };
    let mut code = None;
    let mut end = RunReport {
        outcome: Some(if args.failed { Outcome::Failed } else { Outcome::SUCCESS }),
        ..start
    };
    let mut capture = None;
    if let Some((program, arguments)) = args.command.split_first() {
        processes::adopt()?;
        let mut command = Command::new(program);
        if args.output {
            capture = Capture::start(&mut command)
                .inspect_err(|error| tracing::error!("running the job without --output: {error}"))
                .ok();
        }
        let began = Instant::now();
        let started = Wrapped::spawn(command.args(arguments))?;
        drop(command);
        let status = match started {
            Err(status) => status,
            Ok(mut command) => tokio::select! {
                status = command.end() => status?,
                // The report of the end makes up for a lost start.
                status = async { send(start, &[]).await; std::future::pending().await } => status,
            },
        };
        code = Some(status);
        end.outcome = Some(Outcome::Exit(status));
        end.duration = began.elapsed().as_millis().try_into().ok();
    }
    let mut stop = stop_signal()?;
    let Captured { tail, error } = match capture {
        None => Captured::default(),
        Some(capture) => tokio::select! {
            captured = capture.finish() => captured,
            _ = stop.recv() => Captured { error: Some(std::io::ErrorKind::Interrupted.into()), ..Captured::default() },
        },
    };
    if let Some(error) = error {
        tracing::error!(%job, "job {job} has failed, because its stdout cannot be written: {error}");
        code = code.max(Some(1));
        end.outcome = code.map(Outcome::Exit);
    }
    let mut tail = tail.into_bytes();
    if end.outcome == Some(Outcome::SUCCESS) {
        tail.clear();
    }
    end.has_output = !tail.is_empty();
    let results = tokio::select! {
        results = send(end, &tail) => results,
        _ = stop.recv() => vec![Err("interrupted".to_owned())],
    };
    for error in results.iter().filter_map(|result| result.as_ref().err()) {
        tracing::error!(%job, %host, "cannot report job {job} on {host} to a monitor: {error}");
    }
    Ok(code.unwrap_or(u8::from(results.iter().any(Result::is_err))).into())
}

/// Sends a report until a monitor answers, and then the run's output. A monitor that does not know
/// the host's name gets its normalized spelling, because it cannot derive that from a hash.
async fn deliver(
    monitor: &mut MonitorEndpoint,
    mut message: Message,
    normal_host: u64,
    output: &[u8],
    key: Key,
    patience: Duration,
) -> Result<(), String> {
    let address = monitor.first_lookup().await?;
    let socket = BeatSocket::open([key; 2]).await;
    let link = Link { monitor, address, socket };
    let name = &link.monitor.name;
    let mut error = format!("no ack from {name}: it is down, or has another key");
    let waits = repeat_n(patience / QUICK_ATTEMPTS, QUICK_ATTEMPTS as usize)
        .chain(repeat_n(patience, REPORT_ATTEMPTS as usize - 1));
    let began = message.time;
    for wait in waits {
        if let Err(cause) = link.socket.send(&message, address) {
            error = format!("cannot send to {name}: {cause}");
        }
        match timeout(wait, link.answer_to(&message)).await {
            Ok((BeatAnswer::Acked(_), ack)) if ack.flags & UNSAVED != 0 => {
                return Err(format!(
                    "{name} has the report, but cannot save it and would forget it in a restart; check its disk"
                ));
            }
            Ok((BeatAnswer::Acked(_), ack)) if ack.flags & OUTPUT != 0 => {
                tracing::warn!(monitor = %name, "{name} has the report, but is too old to keep the output; upgrade it");
                return Ok(());
            }
            Ok((BeatAnswer::Acked(_), _)) => {
                for part in
                    OutputPart::split([message.received, message.sent], message.epoch, output)
                {
                    if !link.send_part(&part, patience / 2).await {
                        tracing::warn!(monitor = %name, "{name} has the report, but did not take the output");
                        break;
                    }
                }
                return Ok(());
            }
            Ok((BeatAnswer::Refused(BeatFate::Stranger), _)) if message.received != normal_host => {
                message.received = normal_host;
            }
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

/// The way to one monitor.
struct Link<'a> {
    monitor: &'a MonitorEndpoint,
    address: SocketAddr,
    socket: BeatSocket,
}

impl Link<'_> {
    /// Waits for the ack or the refusal of a message.
    async fn answer_to(&self, message: &Message) -> (BeatAnswer, Message) {
        loop {
            let (answer, from) = self.socket.receive().await;
            if self.monitor.is_at(from)
                && (answer.epoch, answer.seq) == (message.epoch, message.seq)
                && answer.received == message.received
                && let Some(meaning) = BeatAnswer::of(&answer)
            {
                return (meaning, answer);
            }
        }
    }

    /// Returns whether the monitor has taken a part. Only one is in flight, so a job that fails everywhere does not flood the monitor.
    async fn send_part(&self, part: &OutputPart, wait: Duration) -> bool {
        let message = part.encode();
        for _ in 0..PART_ATTEMPTS {
            // An error is a lost attempt.
            let _ = self.socket.send(&message, self.address);
            if let Ok((answer, _)) = timeout(wait, self.answer_to(&message)).await {
                return matches!(answer, BeatAnswer::Acked(_));
            }
        }
        false
    }
}
