//! Runs a program when a rule begins to act on a target, and another one when it ends.

mod last_line;

use std::{process::Stdio, sync::Arc, time::Duration};

use heartprobe_os::{
    command::{RunningCommand, log_output},
    simulation,
};

use heartprobe_verdicts::cause::CauseKind;
use tokio::{io::AsyncWriteExt as _, process::Command, time::timeout};

use self::last_line::LastLine;
use crate::{
    ActionError, ActionEvent, ActionPhase, DeliveryContext, DeliveryError, ReportedState,
    kinds::kind::{ActionKind, OrderPolicy, Task},
    orders::shared_orders::AdminState,
};

/// How long output is read after the program has exited. Another process may keep the pipe open.
const OUTPUT_TIMEOUT: Duration = Duration::from_millis(500);

/// Runs all programs of a [simulated](simulation) machine.
#[derive(Clone)]
pub struct SimulatedCommands(pub Arc<ReadInput>);

type ReadInput = dyn Fn(&[u8]) + Send + Sync;

/// Programs with their arguments. No shell reads them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActionCommand {
    /// Run when the rule begins to act; empty: nothing is.
    pub start: Vec<String>,
    /// Run when it ends; empty: nothing is.
    pub end: Vec<String>,
    /// After this time, the program and its child processes are killed.
    pub timeout: Duration,
    /// Whether the history keeps the last line that the program prints.
    pub shows_output: bool,
}

impl ActionKind for ActionCommand {
    fn policy(&self) -> OrderPolicy {
        OrderPolicy {
            name: "command",
            queue_depth: 1,
            delivers_all: false,
            follows_states: false,
            steers: false,
            repeat: None,
        }
    }

    fn describe(&self, event: &ActionEvent) -> Result<String, ActionError> {
        Ok(format!("runs: {}", self.argv(event).join(" ")))
    }

    fn deliver<'a>(
        &'a self,
        event: &'a ActionEvent,
        context: &'a DeliveryContext,
    ) -> Task<'a, Result<AdminState, DeliveryError>> {
        Box::pin(async move {
            let has_output = self.shows_output && !self.argv(event).is_empty();
            let last_line = has_output.then(LastLine::default);
            let result = self.carry_out(event, last_line.as_ref()).await;
            if let Some(line) = last_line {
                context.last_line.get_or_init(|| line.text());
            }
            result.map(|()| AdminState::Ready).map_err(DeliveryError::transient)
        })
    }
}

impl ActionCommand {
    /// Returns the program and its arguments for an order.
    pub fn argv(&self, event: &ActionEvent) -> &[String] {
        match event.action {
            ActionPhase::Start => &self.start,
            ActionPhase::End => &self.end,
        }
    }

    /// Carries out an order.
    ///
    /// # Errors
    /// If the program cannot be run, fails, or takes too long.
    async fn carry_out(
        &self,
        event: &ActionEvent,
        last_line: Option<&LastLine>,
    ) -> Result<(), ActionError> {
        // Texts and numbers alone always have a JSON form.
        let json = serde_json::to_vec(event).unwrap_or_default();
        let name = format!("{} {}", event.rule, event.target);
        run(self.argv(event), environment(event), &json, &name, self.timeout, last_line).await
    }
}

/// Runs a program, which gets `input` on its standard input, and logs its output with this name. Without a program nothing is
/// done.
///
/// # Errors
/// If it cannot be run, fails, or takes too long.
pub(crate) async fn run(
    argv: &[String],
    environment: Vec<(&str, String)>,
    input: &[u8],
    name: &str,
    longest: Duration,
    last_line: Option<&LastLine>,
) -> Result<(), ActionError> {
    let Some((program, arguments)) = argv.split_first() else {
        return Ok(());
    };
    if let Some(SimulatedCommands(run)) = simulation::device() {
        run(input);
        return Ok(());
    }
    let mut command = Command::new(program);
    command
        .args(arguments)
        .envs(environment)
        // With it, the command would talk to systemd in the monitor's name.
        .env_remove("NOTIFY_SOCKET")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let cannot_run = |error| ActionError::Spawn(program.clone(), error);
    let name = format!("action {name}");
    let joined = last_line.map(|line| line.follow(&mut command, name.clone()));
    let joined = joined.transpose().map_err(cannot_run)?;
    let mut running = RunningCommand::start(&mut command).map_err(cannot_run)?;
    // It holds the write end of the joined pipe.
    drop(command);
    let stdin = running.child.stdin.take();
    let stdout = running.child.stdout.take();
    let stderr = running.child.stderr.take();
    let readers = [
        joined.map(tokio::spawn),
        stdout.map(|pipe| tokio::spawn(log_output(name.clone(), pipe))),
        stderr.map(|pipe| tokio::spawn(log_output(name, pipe))),
    ];
    let ended = timeout(longest, async {
        if let Some(mut stdin) = stdin {
            // A program need not read it.
            let _ = stdin.write_all(input).await;
        }
        running.wait_for_all().await
    });
    let ended = ended.await;
    // What still runs is killed here.
    drop(running);
    for reader in readers.into_iter().flatten() {
        let aborted = reader.abort_handle();
        if timeout(OUTPUT_TIMEOUT, reader).await.is_err() {
            aborted.abort();
        }
    }
    match ended {
        Err(_) => Err(ActionError::Killed(program.clone(), longest)),
        Ok(Err(error)) => Err(ActionError::Wait(program.clone(), error)),
        Ok(Ok(status)) if !status.success() => Err(ActionError::Failed(program.clone(), status)),
        Ok(Ok(_)) => Ok(()),
    }
}

/// Returns the environment variables that tell a program of an order.
fn environment(event: &ActionEvent) -> Vec<(&'static str, String)> {
    let mut variables = vec![
        ("HEARTPROBE_ID", event.id.clone()),
        ("HEARTPROBE_RULE", event.rule.clone()),
        ("HEARTPROBE_ACTION", event.action.name().to_owned()),
        ("HEARTPROBE_GROUP", event.group.clone()),
        ("HEARTPROBE_TARGET", event.target.clone()),
        ("HEARTPROBE_SERVICE", event.service.clone().unwrap_or_default()),
        ("HEARTPROBE_ADDRESS", event.address.map_or_default(|ip| ip.to_string())),
        ("HEARTPROBE_FROM", event.from.map_or("", ReportedState::name).to_owned()),
        ("HEARTPROBE_TO", event.to.name().to_owned()),
        ("HEARTPROBE_CAUSE", event.cause.clone()),
        ("HEARTPROBE_CAUSE_KIND", event.cause_kind().map_or("", CauseKind::name).to_owned()),
        ("HEARTPROBE_EXPLANATION", event.explanation()),
        ("HEARTPROBE_TOKEN", event.token.map_or_default(|token| token.to_string())),
    ];
    if let Some(notice) = &event.incident {
        let incident = &notice.report;
        variables.extend([
            ("HEARTPROBE_INCIDENT", incident.id.clone()),
            ("HEARTPROBE_KIND", incident.kind.name().to_owned()),
            ("HEARTPROBE_SCOPE", incident.scope.clone()),
            ("HEARTPROBE_SEVERITY", incident.severity.name().to_owned()),
            ("HEARTPROBE_AFFECTED", incident.affected.to_string()),
            ("HEARTPROBE_SUMMARY", incident.summary.clone()),
            ("HEARTPROBE_URL", incident.url.clone()),
            ("HEARTPROBE_UPDATE", notice.update.to_string()),
            ("HEARTPROBE_OUTPUT", notice.output.clone().unwrap_or_default()),
        ]);
    }
    variables
}

#[cfg(test)]
mod tests {
    use std::{fs, time::SystemTime};

    use heartprobe_fleet::TargetId;
    use heartprobe_live::events::Subject;

    use super::*;

    fn order() -> ActionEvent {
        let subject = Subject::Target(TargetId { group: "web".into(), target: "web-3".into() });
        ActionEvent::new("restart", ActionPhase::Start, &subject, SystemTime::UNIX_EPOCH)
    }

    fn shell(script: &str, timeout: Duration) -> ActionCommand {
        ActionCommand {
            start: ["sh", "-c", script].map(str::to_owned).into(),
            end: Vec::new(),
            timeout,
            shows_output: false,
        }
    }

    #[tokio::test]
    async fn program_gets_environment_and_input() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("told");
        let script =
            format!("echo $HEARTPROBE_ACTION $HEARTPROBE_TARGET >{0}; cat >>{0}", file.display());
        let mut event = order();
        shell(&script, Duration::from_secs(20)).carry_out(&event, None).await.unwrap();
        let told = fs::read_to_string(file).unwrap();
        let (line, json) = told.split_once('\n').unwrap();
        assert_eq!(line, "start web-3");
        assert_eq!(serde_json::from_str::<ActionEvent>(json).unwrap(), event);
        event.action = ActionPhase::End;
        let fails = shell("exit 3", Duration::from_secs(20));
        fails.carry_out(&event, None).await.expect("nothing is run at the end");
        event.action = ActionPhase::Start;
        let error = fails.carry_out(&event, None).await.unwrap_err();
        assert_eq!(error.to_string(), "sh failed: exit status: 3");
    }

    #[tokio::test]
    async fn last_line_of_either_stream_is_kept_only_on_request() {
        for (script, shows_output, expected) in [
            ("echo secret", false, None),
            ("true", true, Some("")),
            ("echo warning >&2; echo declined", true, Some("declined")),
            ("seq 5000; echo denied >&2; exit 255", true, Some("denied")),
        ] {
            let command = ActionCommand { shows_output, ..shell(script, Duration::from_secs(20)) };
            let context = DeliveryContext::default();
            let result = command.deliver(&order(), &context).await;
            assert_eq!(result.is_err(), script.contains("exit"));
            assert_eq!(context.last_line.get().map(String::as_str), expected);
        }
    }

    #[tokio::test]
    async fn child_processes_end_with_the_program() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pid");
        let is_gone = |pid: &str| {
            let stat = fs::read_to_string(format!("/proc/{}/stat", pid.trim()));
            stat.map_or(true, |stat| stat.contains(") Z "))
        };
        for (end, timeout) in [("true", 20_000), ("sleep 100", 300)] {
            let script = format!("sleep 100 & echo $! >{}; {end}", file.display());
            let result =
                shell(&script, Duration::from_millis(timeout)).carry_out(&order(), None).await;
            assert_eq!(result.is_ok(), end == "true", "{result:?}");
            let pid = fs::read_to_string(&file).unwrap();
            while !is_gone(&pid) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    }
}
