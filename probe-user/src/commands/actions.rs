//! `heartprobe actions`.

use std::{
    net::ToSocketAddrs as _,
    path::{Path, PathBuf},
    process::ExitCode,
    slice,
    time::SystemTime,
};

use anyhow::Context as _;
use heartprobe_actions::{
    Action, ActionEvent, ActionPhase, ActionRule, AdminState, DeliveryContext, Trigger, hold,
    sample_incident,
};
use heartprobe_config as config;
use heartprobe_fleet::{Fleet, ServiceId, Target};
use heartprobe_live::events::Subject;
use heartprobe_os::{
    program::{refuse, runtime},
    stdout,
};
use heartprobe_storage::DEFAULT_FOLDER;
use heartprobe_values::printable;
use heartprobe_verdicts::{cause::CauseFacts, verdict::State};

use super::api::DEFAULT_URL;

/// Test an action, or hold and resume all actions
///
/// Actions are what the monitor does when a verdict changes, see docs/reference/actions.md.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe actions test drain --target web-3 --dry-run
  heartprobe actions test drain --target web-3 --end
  heartprobe actions hold")]
pub struct ActionsArgs {
    #[command(subcommand)]
    command: ActionsCommand,
}

#[derive(Debug, clap::Subcommand)]
enum ActionsCommand {
    /// Carry out an action once, as if a target had died
    Test(TestArgs),
    /// Hold all actions except pagers, on this monitor and its cluster, also after a restart
    Hold(HoldArgs),
    /// Resume all actions
    Resume(HoldArgs),
}

#[derive(Debug, clap::Args)]
struct TestArgs {
    /// The name of the action
    rule: String,

    /// The target that it is tried with, as its label shows it, or GROUP/TARGET. Not needed with `trigger: incidents`
    #[arg(long, value_name = "TARGET")]
    target: Option<String>,

    /// Try what happens when the target is up again
    #[arg(long)]
    end: bool,

    /// Only print what would be done
    #[arg(long)]
    dry_run: bool,

    /// The configuration
    #[arg(
        long = "config.file",
        value_name = "FILE",
        default_value = config::DEFAULT_FILE
    )]
    config: PathBuf,
}

#[derive(Debug, clap::Args)]
struct HoldArgs {
    /// The folder where the monitor keeps its state
    #[arg(long = "storage.path", value_name = "FOLDER", default_value = DEFAULT_FOLDER)]
    storage: PathBuf,
}

impl ActionsArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        match self.command {
            ActionsCommand::Test(args) => args.run(),
            ActionsCommand::Hold(args) => set_hold(&args.storage, true),
            ActionsCommand::Resume(args) => set_hold(&args.storage, false),
        }
    }
}

fn set_hold(folder: &Path, is_held: bool) -> anyhow::Result<ExitCode> {
    let is_held = hold(folder, is_held).with_context(|| {
        let folder = folder.display();
        format!(
            "changing the state in {folder}; if the monitor keeps it elsewhere, name its folder with --storage.path; \
             if nothing can be written there, ask the monitor: curl -X {} http://127.0.0.1:9862/api/v1/actions/hold",
            if is_held { "PUT" } else { "DELETE" }
        )
    })?;
    stdout::print(if is_held {
        "all actions are held within a second, except pagers; continue with: heartprobe actions resume\n"
    } else {
        "actions go on within a second\n"
    })?;
    Ok(ExitCode::SUCCESS)
}

impl TestArgs {
    fn run(self) -> anyhow::Result<ExitCode> {
        let mut config = crate::features::load_config(&self.config)?;
        let lists = config.read_lists(true)?;
        let rules = config.features.get::<heartprobe_actions::ActionSettings>().rules.clone();
        let Some(rule) = rules.iter().find(|rule| *rule.name == *self.rule) else {
            let names: Vec<_> = rules.iter().map(|rule| &*rule.name).collect();
            let error =
                anyhow::anyhow!("no action {:?}; there are: {}", self.rule, names.join(", "));
            return Ok(refuse(&error));
        };
        if rule.trigger != Trigger::Verdicts {
            let phase = if self.end { ActionPhase::End } else { ActionPhase::Start };
            let url = format!("{DEFAULT_URL}/incidents");
            return self.carry_out(rule, &sample_incident(&rule.name, phase, url));
        }
        let Some(name) = &self.target else {
            return Ok(refuse(&anyhow::anyhow!(
                "action {} acts on targets; name one with --target",
                rule.name
            )));
        };
        let fleet = config.fleet(&lists);
        let named = fleet.named(name).into_iter();
        let named = named.filter_map(|index| fleet.target(index));
        let covered: Vec<_> = named.filter(|target| rule.scope.contains(&fleet, target)).collect();
        let target = match *covered {
            [target] => target,
            [] => {
                let error = anyhow::anyhow!(
                    "action {} covers no target {:?}; heartprobe check-config shows what it covers",
                    rule.name,
                    name
                );
                return Ok(refuse(&error));
            }
            [first, ..] => {
                let error = anyhow::anyhow!(
                    "several groups have a target {}; name one of them: {}/{0}",
                    name,
                    fleet.group_of(first).name
                );
                return Ok(refuse(&error));
            }
        };
        self.carry_out(rule, &self.event(rule, &fleet, target))
    }

    fn carry_out(&self, rule: &ActionRule, event: &ActionEvent) -> anyhow::Result<ExitCode> {
        if let Action::Command(command) = &rule.action
            && command.argv(event).is_empty()
        {
            let phase = event.action.name();
            stdout::print(format!("nothing to do: command.{phase} is not set\n"))?;
            return Ok(ExitCode::SUCCESS);
        }
        let what = rule.action.describe(event)?;
        if self.dry_run {
            stdout::print(format!("{what}\n"))?;
            return Ok(ExitCode::SUCCESS);
        }
        if !rule.action.takes_orders() {
            let error = anyhow::anyhow!(
                "action {}: nothing was done: {} can only be shown, with --dry-run, because the running monitor does it for all targets together",
                rule.name,
                rule.action.name()
            );
            return Ok(refuse(&error));
        }
        // A test sets the state that it prints, so that `--end` undoes the test before it.
        let context =
            DeliveryContext { inherited: Some(AdminState::Ready), ..DeliveryContext::default() };
        let mut responses = Vec::new();
        if let Action::Webhook(webhook) = &rule.action {
            responses = runtime()?.block_on(webhook.send(slice::from_ref(event)))?;
        } else {
            runtime()?.block_on(rule.action.carry_out(event, &context))?;
        }
        stdout::print(format!("done: {what}\n"))?;
        // Several chats report a wrong token or channel with the status 200.
        for response in responses {
            stdout::line(format_args!("{}", printable(&response.to_string())))?;
        }
        Ok(ExitCode::SUCCESS)
    }

    fn event(&self, rule: &ActionRule, fleet: &Fleet, target: &Target) -> ActionEvent {
        let wrong = rule.states.first().copied().unwrap_or(State::Dead.into());
        let (action, from, to) = if self.end {
            (ActionPhase::End, wrong, State::Up.into())
        } else {
            (ActionPhase::Start, State::Up.into(), wrong)
        };
        let id = fleet.id_of(target);
        let subject = match rule.scope.services.first().filter(|_| rule.is_about_services()) {
            None => Subject::Target(id),
            Some(service) => {
                Subject::Service(ServiceId { target: id, service: (&**service).into() })
            }
        };
        let mut event = ActionEvent::new(&rule.name, action, &subject, SystemTime::now());
        event.from = Some(from);
        event.to = to;
        event.set_cause(CauseFacts::of_text("a test"));
        event = event.about(fleet, target);
        // The monitor knows it already.
        let resolve = |name: &str| (name, 0).to_socket_addrs().ok()?.next();
        let resolved = target.host_name().and_then(resolve);
        event.address = event.address.or(resolved.map(|at| at.ip()));
        event
    }
}
