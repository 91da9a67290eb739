//! `heartprobe beat`.

mod capture;
mod job;
mod sender;
mod textfile;

use std::{
    ffi::{OsStr, OsString},
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

use anyhow::Context;
use heartprobe_os::{
    log, processes,
    program::{refuse, runtime, stop_signal},
    random,
};
use heartprobe_values::duration::parse as parse_duration;
use heartprobe_verdicts::beat_sequence::BeatSequence;
use heartprobe_yaml::keys;
use probe_common::siphash::Key;
use tokio::process::Command;

use self::{
    sender::{BeatReport, LOOKUP_GRACE, Sender},
    textfile::Textfile,
};
use crate::{
    beats::{endpoint::EndpointName, socket::BeatSocket},
    commands::wrapper::Wrapped,
};

/// The default time between two beats.
const INTERVAL: Duration = Duration::from_secs(5);

/// How many beats are sent without an ack before a monitor counts as not answering.
const ATTEMPTS: u32 = 3;

/// The number of attempts for a beat that reports a result or a restart. If it is lost, nobody may notice for a day.
const REPORT_ATTEMPTS: u32 = 10;

/// Tell monitors that a service is alive, or how a job ran
///
/// Sends one beat, or beats at an interval, or beats for as long as a command runs. For a monitor, a service is dead when no
/// beat has arrived for its session timeout, or at once when a beat reports that it has failed. With --job it reports the
/// start, the exit status and the duration of a command.
///
/// Exits with 0 if a beat was sent to every monitor (with --ack: if each acknowledged the last one), with 1 if not, with 2 if an
/// argument is wrong. Around a command it exits with the command's code, 128 plus the signal's number if a signal killed it, 127
/// if it was not found, 126 if it cannot be run.
#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
#[command(after_help = "Examples:
  heartprobe beat --to mon-1 --job backup --key /etc/heartprobe/key -- backup.sh
  heartprobe beat --to mon-1 --service queue --ack
  heartprobe beat --to mon-1 --service queue --bye 5m && systemctl restart queue
  heartprobe beat --to mon-1 --to mon-2:4863 --service queue --session-timeout 15s --interval 5s
  heartprobe beat --to mon-1 --service worker --session-timeout 30s -- /usr/bin/worker --verbose")]
pub struct BeatArgs {
    /// Address or name of a monitor, with :PORT if it is not 4863; can be repeated
    #[arg(long, required = true, value_name = "MONITOR", value_parser = EndpointName::parse)]
    to: Vec<EndpointName>,

    /// Name of the service in the monitor's configuration
    #[arg(long, value_name = "NAME", required_unless_present = "job", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    service: Option<String>,

    /// A job in the monitor's configuration: NAME or HOST/NAME. Without a command, a run has ended: well, or as --failed says
    #[arg(
        long,
        value_name = "NAME",
        value_parser = clap::builder::NonEmptyStringValueParser::new(),
        conflicts_with_all = ["service", "bye", "session_timeout", "interval", "textfile"]
    )]
    job: Option<String>,

    /// If the job's command fails, send the last kilobyte of its stdout and stderr. It is not encrypted, and everyone who can
    /// read the monitor's page can read it
    #[arg(long, requires_all = ["job", "command"], conflicts_with = "service")]
    output: bool,

    /// Name of this host in the monitor's configuration [default: its host name]
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    host: Option<String>,

    /// File with the fleet's key [default: the all-zero key]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,

    /// Ask for acks; without an interval, up to 3 beats are sent until one is acked
    #[arg(long)]
    ack: bool,

    /// Report that the service has failed: monitors consider it dead at once. Up to 10 beats are sent until one is acked
    #[arg(long, conflicts_with_all = ["interval", "command"])]
    failed: bool,

    /// Announce a restart of the service that takes at most this long, 1s to 1d: until then, it is critical at
    /// most. The service agent also announces it for the pings of its host. Up to 10 beats are sent until one is acked
    #[arg(long, value_name = "DURATION", value_parser = restart, conflicts_with_all = ["failed", "interval", "command"])]
    bye: Option<Duration>,

    /// When the command has ended, report whether it failed, as --failed does. Other beats are sent only with --interval
    #[arg(long, requires = "command")]
    exit_status: bool,

    /// How long to wait for an ack
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = positive)]
    ack_timeout: Duration,

    /// Time without beats after which the service is dead, 100ms to 7d [default: set by the monitor]
    #[arg(long, value_name = "DURATION", value_parser = session)]
    session_timeout: Option<Duration>,

    /// Keep sending beats at this interval, at least 10ms, or more often if a monitor expects it [default around a command: a
    /// third of --session-timeout, else 5s]
    #[arg(long, value_name = "DURATION", value_parser = interval)]
    interval: Option<Duration>,

    /// End after this many beats
    #[arg(long, value_name = "N", requires = "interval", conflicts_with = "command", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,

    /// Write counters to this file for the textfile collector of Prometheus' node exporter, which reads only *.prom.
    /// Services and runs can share one
    #[arg(long, value_name = "FILE")]
    textfile: Option<PathBuf>,

    /// Command to run, with its arguments; beats are sent while it runs
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,

    /// Options for the log.
    #[command(flatten)]
    pub log: log::LogOptions,
}

fn positive(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        Duration::ZERO => Err("must be longer than 0".into()),
        time => Ok(time),
    }
}

fn interval(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        short if short < Duration::from_millis(10) => Err("must be at least 10ms".into()),
        interval => Ok(interval),
    }
}

fn restart(text: &str) -> Result<Duration, String> {
    let time = parse_duration(text)?;
    if (Duration::from_secs(1)..=Duration::from_hours(24)).contains(&time) {
        Ok(time)
    } else {
        Err("must be 1s to 1d".into())
    }
}

fn session(text: &str) -> Result<Duration, String> {
    let session = parse_duration(text)?;
    if (Duration::from_millis(100)..=Duration::from_hours(7 * 24)).contains(&session) {
        Ok(session)
    } else {
        Err("must be 100ms to 7d".into())
    }
}

impl BeatArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let key = match self.key.as_deref().map(keys::read).transpose() {
            Ok(key) => key.unwrap_or_default(),
            // A backup matters more than its report, and the monitors will miss the run.
            Err(error) if self.job.is_some() && !self.command.is_empty() => {
                tracing::error!("running the job without the key: {error}");
                Key::default()
            }
            Err(error) => return Ok(refuse(&error.into())),
        };
        let runtime = runtime()?;
        let code = runtime.block_on(self.beat(key));
        // A lookup that hangs is not waited for.
        runtime.shutdown_background();
        code
    }

    async fn beat(self, key: Key) -> anyhow::Result<ExitCode> {
        let host = self.host();
        if let Some(job) = &self.job {
            let (host, job) = job.split_once('/').unwrap_or((&host, job));
            return job::report(&self, job, host, key).await;
        }
        let service = self.service.as_deref().unwrap_or_default();
        let session = self.session_timeout.unwrap_or_default();
        let sequence = BeatSequence::new(&host, service, session, self.ack, random::epoch()?);
        let names = self.to.iter().map(|name| &*name.text);
        let textfile = self.textfile.as_ref().map(|path| Textfile::new(path, service, names));
        let socket = BeatSocket::open([key; 2]).await;
        let mut sender = Sender::new(sequence, &host, socket, self.to.clone(), textfile);

        processes::adopt()?;
        if let Some((program, arguments)) = self.command.split_first() {
            return self.beat_around(program, arguments, &mut sender).await;
        }
        let done = if let Some(interval) = self.interval {
            let mut stop = stop_signal()?;
            sender.beat_until(interval, self.count, stop.recv()).await;
            if self.ack {
                sender.listen(self.ack_timeout, Sender::last_is_acked).await;
            }
            sender.last_is_sent() && (!self.ack || sender.last_is_acked())
        } else {
            let restarts = self.bye.map(BeatReport::Restarts);
            let failed = self.failed.then_some(BeatReport::Failed);
            if let Some(report) = restarts.or(failed) {
                sender.report(report);
            }
            self.beat_once(&mut sender).await
        };
        if !done {
            sender.log_failures(self.ack || self.reports(), &host);
        }
        Ok(ExitCode::from(u8::from(!done)))
    }

    /// Runs a command, with beats while it runs or a report when it has ended. Returns the exit code.
    async fn beat_around(
        &self,
        program: &OsStr,
        arguments: &[OsString],
        sender: &mut Sender,
    ) -> anyhow::Result<ExitCode> {
        let code = match Wrapped::spawn(Command::new(program).args(arguments))? {
            Err(code) => code,
            Ok(mut command) => match self.pace() {
                None => command.end().await?,
                Some(pace) => {
                    let code = sender.beat_until(pace, None, command.end()).await;
                    if !self.exit_status && sender.has_sent_nothing() {
                        tracing::warn!(
                            "the command ended before the first beat: for short jobs use --job or --exit-status"
                        );
                    }
                    code.context("the beats ended before the command")??
                }
            },
        };
        if self.exit_status {
            let has_worked = code == 0;
            sender.report(if has_worked { BeatReport::Works } else { BeatReport::Failed });
            let mut stop = stop_signal()?;
            let reported = tokio::select! {
                reported = self.beat_once(sender) => reported,
                _ = stop.recv() => false,
            };
            if !reported {
                sender.log_failures(true, &self.host());
            }
        }
        Ok(code.into())
    }

    /// Sends one beat to each monitor. Returns whether that worked.
    async fn beat_once(&self, sender: &mut Sender) -> bool {
        let all_looked_up = sender.first_lookups(LOOKUP_GRACE).await;
        let done = self.reach(sender).await;
        if done || all_looked_up {
            return done;
        }
        sender.first_lookups(Duration::MAX).await;
        self.reach(sender).await
    }

    /// Sends one beat to each monitor that has not had one, or repeats it until each has acknowledged. Returns whether all were
    /// reached.
    async fn reach(&self, sender: &mut Sender) -> bool {
        let attempts = match (self.reports(), self.ack) {
            (true, _) => REPORT_ATTEMPTS,
            (false, true) => ATTEMPTS,
            (false, false) => {
                sender.beat(|to| !to.was_sent_one());
                return sender.last_is_sent();
            }
        };
        for _ in 0..attempts {
            sender.beat(|to| !to.has_acked());
            if sender.listen(self.ack_timeout, Sender::all_have_acked).await {
                return true;
            }
        }
        false
    }

    /// Returns the host's name in its beats.
    fn host(&self) -> String {
        let host = self.host.clone();
        host.unwrap_or_else(crate::status::host_name)
    }

    /// Returns whether a beat reports something that must arrive.
    fn reports(&self) -> bool {
        self.failed || self.exit_status || self.bye.is_some()
    }

    /// Returns the time between two beats while a command runs; `None`: only its end is reported.
    fn pace(&self) -> Option<Duration> {
        if self.exit_status {
            return self.interval;
        }
        let third = self.session_timeout.map(|session| session / 3);
        Some(self.interval.or(third).unwrap_or(INTERVAL))
    }
}
