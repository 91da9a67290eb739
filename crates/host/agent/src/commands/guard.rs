//! `heartprobe guard`.
//!
//! With `--kill`, a job survives a restart of the agent, a check that cannot look, and the takeover
//! of a lost monitor's hosts, if these are over before the last ack expires. A takeover needs a
//! session timeout of at least 11 s. On a resumed VM or snapshot, the job runs for about a second
//! before `guard` notices.

use std::{
    ffi::OsString, os::unix::process::CommandExt as _, path::PathBuf, process::ExitCode,
    time::Duration,
};

use heartprobe_os::{clock, log, program::runtime};
use heartprobe_time::BootTime;
use heartprobe_values::duration::parse as parse_duration;
use tokio::{
    process::Command,
    time::{sleep, timeout},
};

use super::wrapper::{Wrapped, not_started};
use crate::liveness::{GUARD_INTERVAL, Liveness, SOCKET, ask};

/// `EX_TEMPFAIL` of sysexits.h(3): not now, perhaps later.
const NOT_NOW: u8 = 75;

/// How often to ask while a job runs, at least and at most.
const ASK_AGAIN: [Duration; 2] = [Duration::from_millis(10), GUARD_INTERVAL];

/// How long the agent gets for an answer when its last one is about to expire.
const LAST_CHANCE: Duration = Duration::from_millis(50);

/// Run a job only while a local service is healthy
///
/// Asks the agent of this host: the service lives if its check passes, and most monitors have acknowledged its heartbeats within
/// the session timeout. If not, or if there is no agent, nothing is run: the exit code is 75, and standard error has the reason.
/// It is also 75 if `--kill` ended the job. Otherwise the exit code is that of the job.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe guard --service postgres -- /usr/local/bin/nightly-report
  heartprobe guard --service postgres --kill -- /usr/local/bin/nightly-report
  heartprobe guard && echo all services of this host live")]
pub struct GuardArgs {
    /// A service that the agent checks, or that sends its own heartbeats [default: all that the
    /// agent checks]
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    service: String,

    /// End the job when the service no longer lives: SIGTERM to its process group, then SIGKILL
    #[arg(long, requires = "command")]
    kill: bool,

    /// Time between SIGTERM and SIGKILL
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration, requires = "kill")]
    grace: Duration,

    /// The agent's socket
    #[arg(long, value_name = "PATH", default_value = SOCKET)]
    socket: PathBuf,

    /// The job, with its arguments; without one, only the exit code says whether the service lives
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl GuardArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let runtime = runtime()?;
        let asked = clock::boot_time();
        let lives_for = match runtime.block_on(ask(&self.socket, &self.service)) {
            Liveness::Lives(time) => time,
            Liveness::UpAtMonitors if self.kill => return Ok(not_run(&self.cannot_kill())),
            Liveness::UpAtMonitors => Duration::ZERO,
            Liveness::Fails(why) | Liveness::Unconfirmed(why) => return Ok(not_run(&why)),
        };
        let Some((program, arguments)) = self.command.split_first() else {
            return Ok(ExitCode::SUCCESS);
        };
        if self.kill {
            let mut job = Command::new(program);
            return runtime.block_on(self.watch(job.args(arguments), asked + lives_for));
        }
        drop(runtime);
        let mut job = std::process::Command::new(program);
        let error = job.args(arguments).exec();
        Ok(not_started(&job, &error).into())
    }

    /// The monitors would learn of such a service's failure first, and could fail over.
    fn cannot_kill(&self) -> String {
        format!(
            "{} sends its own heartbeats, so --kill cannot stop the job before a failover; remove \
             --kill, or let the agent check this service instead",
            self.service
        )
    }

    /// Runs the job until it exits or the service dies. The service is known to be alive `until` then.
    async fn watch(&self, job: &mut Command, until: BootTime) -> anyhow::Result<ExitCode> {
        let mut job = match Wrapped::spawn_group(job)? {
            Ok(job) => job,
            Err(code) => return Ok(code.into()),
        };
        let why = tokio::select! {
            code = job.end() => return Ok(code?.into()),
            why = self.until_dead(until) => why,
        };
        log::fatal(&format!("heartprobe: ending the job: {why}"));
        job.stop(self.grace).await;
        Ok(ExitCode::from(NOT_NOW))
    }

    /// Waits until the service dies, and returns the reason. While the agent restarts, its last answer stays valid for the time that
    /// it promised.
    async fn until_dead(&self, mut until: BootTime) -> String {
        loop {
            sleep(ask_after(until.since(clock::boot_time()))).await;
            let asked = clock::boot_time();
            // An agent that hangs must not keep the job running beyond its last promise.
            let patience = until.since(asked).max(LAST_CHANCE);
            let answer = timeout(patience, ask(&self.socket, &self.service)).await;
            match answer {
                Ok(Liveness::Lives(time)) => until = asked + time,
                Ok(Liveness::UpAtMonitors) => return self.cannot_kill(),
                Ok(Liveness::Unconfirmed(_)) if clock::boot_time() < until => {}
                Ok(Liveness::Fails(why) | Liveness::Unconfirmed(why)) => return why,
                Err(_) => return "the agent does not answer, and the session is ending".into(),
            }
        }
    }
}

fn not_run(why: &str) -> ExitCode {
    log::fatal(&format!("heartprobe: not run: {why}"));
    ExitCode::from(NOT_NOW)
}

/// Returns when to ask again, given that the last answer is valid for `left`. One unanswered query must not end the job.
fn ask_after(left: Duration) -> Duration {
    (left / 2).clamp(ASK_AGAIN[0], ASK_AGAIN[1])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_is_asked_several_times_while_an_answer_counts() {
        for lives_for in [100, 900, 5000] {
            let mut left = Duration::from_millis(lives_for);
            for _ in 0..3 {
                left = left.saturating_sub(ask_after(left));
            }
            assert!(!left.is_zero(), "{lives_for} ms");
        }
    }
}
