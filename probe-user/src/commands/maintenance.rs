//! `heartprobe maintenance`.

use std::{fmt, process::ExitCode};

use clap::{Args, Subcommand};
use heartprobe_web::api::maintenance::{MaintenanceReport, MaintenanceRequest};
use hyper::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{
    api::ApiArgs,
    table::{Alignment, write_table},
};

/// Silence alerts for hosts under maintenance
///
/// Hosts in maintenance are pinged and shown as always. Actions wait for its end, except for those that tell load balancers which
/// hosts are dead.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  heartprobe maintenance add web-3 --for 2h --reason 'a new disk'
  heartprobe maintenance add rack=r7,dc=ams --for 30m --reason 'a new switch'
  heartprobe maintenance end web-3")]
pub struct MaintenanceArgs {
    #[command(subcommand)]
    command: MaintenanceCommand,
}

#[derive(Debug, Subcommand)]
enum MaintenanceCommand {
    /// Begin maintenance, which ends by itself
    Add {
        /// A target (in all groups that have one of this name), GROUP/TARGET, a group, or labels as NAME=VALUE,NAME=VALUE
        hosts: String,
        /// How long it lasts, up to 30 days
        #[arg(long = "for", value_name = "DURATION")]
        duration: String,
        /// What is done, for those who see it
        #[arg(long, value_name = "TEXT")]
        reason: String,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Show the hosts in maintenance
    List(ApiArgs),
    /// End maintenance now
    End {
        /// The hosts as for `add`, or the id that `list` shows
        hosts: String,
        #[command(flatten)]
        api: ApiArgs,
    },
}

impl MaintenanceArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        match self.command {
            MaintenanceCommand::Add {
                hosts,
                duration,
                reason,
                api,
            } => {
                let request = MaintenanceRequest {
                    hosts,
                    r#for: duration,
                    reason,
                };
                let body = serde_json::to_vec(&request)?;
                let show = |added: &MaintenanceReport| {
                    let table = table(std::slice::from_ref(added));
                    with_warning(format!("{table}these are: {}\n", names(added)), Some(added))
                };
                api.send(Method::POST, "maintenance", body.into(), show)
            }
            MaintenanceCommand::List(api) => {
                api.get("maintenance", |all: &Vec<_>| (table(all), true))
            }
            MaintenanceCommand::End { hosts, api } => {
                let hosts = utf8_percent_encode(&hosts, NON_ALPHANUMERIC);
                let path = format!("maintenance/{hosts}");
                let show = |ended: &Vec<_>| {
                    with_warning(format!("ended:\n{}", table(ended)), ended.first())
                };
                api.send(Method::DELETE, &path, Vec::new().into(), show)
            }
        }
    }
}

/// Adds the warning that a change was not saved to `text`. Also returns whether there is none.
fn with_warning(text: String, changed: Option<&MaintenanceReport>) -> (String, bool) {
    match changed.and_then(|report| report.warning.as_ref()) {
        Some(warning) => (format!("{text}warning: {warning}\n"), false),
        None => (text, true),
    }
}

/// Returns which targets are meant.
fn names(window: &MaintenanceReport) -> String {
    let first = window.first.iter();
    let names: Vec<_> = first
        .map(|id| format!("{}/{}", id.group, id.target))
        .collect();
    match window.targets.saturating_sub(names.len()) {
        0 => names.join(", "),
        others => format!("{} and {others} more", names.join(", ")),
    }
}

fn table(windows: &[MaintenanceReport]) -> String {
    if windows.is_empty() {
        return "no host is in maintenance\n".to_owned();
    }
    let mut rows = vec![["id", "hosts", "targets", "until", "reason"].map(str::to_owned)];
    rows.extend(windows.iter().map(|window| {
        let MaintenanceReport {
            id,
            hosts,
            until,
            reason,
            ..
        } = window;
        let targets = window.targets.to_string();
        [
            id.clone(),
            hosts.clone(),
            targets,
            until.clone(),
            reason.clone(),
        ]
    }));
    fmt::from_fn(|f| write_table(f, &rows, Alignment::Left)).to_string()
}
