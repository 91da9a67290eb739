//! `heartprobe maintenance`.

use std::{env, fmt, process::ExitCode};

use clap::{ArgGroup, Args, Subcommand};
use heartprobe_live::maintenance::with_author;
use heartprobe_os::program::refuse;
use heartprobe_time::calendar::local_zone;
use heartprobe_values::table::{Alignment, write_table};
use heartprobe_web::api::maintenance::{MaintenanceReport, MaintenanceRequest};
use hyper::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{api::ApiArgs, period};

/// Silence alerts for hosts under maintenance
///
/// Hosts in maintenance are pinged and shown as always. Actions wait for its end, except for those that tell load balancers which
/// hosts are dead.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  heartprobe maintenance add web-3 --for 2h --reason 'a new disk'
  heartprobe maintenance add rack=r7,dc=ams --for 30m --reason 'a new switch'
  heartprobe maintenance add 10.1.0.0/16 --start 22:00 --for 4h --reason 'power work'
  heartprobe maintenance add 'rack=~r7|r8' --cron '0 2 * * sun' --for 2h --reason patches
  heartprobe maintenance add job_name=backup --for 12h --reason 'a new tape drive'
  heartprobe maintenance add web-3 --until-up --reason 'waits for a mainboard'
  heartprobe maintenance add --incident 3f9c2a71b0de --until-up
  heartprobe maintenance end web-3")]
pub struct MaintenanceArgs {
    #[command(subcommand)]
    command: MaintenanceCommand,
}

#[derive(Debug, Subcommand)]
enum MaintenanceCommand {
    /// Begin or plan maintenance, which ends by itself
    #[command(group = ArgGroup::new("length").args(["duration", "until_up"]).required(true))]
    Add {
        /// A target (in all groups that have one of this name), GROUP/TARGET, a group, a network, or a selector as for `targets --label`.
        /// A selector with job_name selects jobs
        #[arg(required_unless_present = "incident")]
        hosts: Option<String>,
        /// In place of HOSTS: silence this open incident with --until-up, or cover its hosts with
        /// --for
        #[arg(long, value_name = "ID", conflicts_with_all = ["hosts", "start", "cron"])]
        incident: Option<String>,
        /// How long it lasts, up to 30 days
        #[arg(long = "for", value_name = "DURATION")]
        duration: Option<String>,
        /// In place of --for: mark the hosts that are down now as known dead, each until it is up
        /// again; or silence an incident
        #[arg(long, conflicts_with_all = ["duration", "start", "cron"])]
        until_up: bool,
        /// What is done, for those who see it [default with --until-up: known dead]
        #[arg(long, value_name = "TEXT", required_unless_present = "until_up")]
        reason: Option<String>,
        /// When it begins: 2h for in two hours, 22:00, '2026-01-31 22:00', or as in RFC 3339 [default: now]
        #[arg(long, value_name = "TIME")]
        start: Option<String>,
        /// Repeat it whenever this cron expression matches, such as '0 2 * * sun'
        #[arg(long, value_name = "EXPRESSION")]
        cron: Option<String>,
        /// The zone of --start and --cron, such as Europe/Berlin [default: the local one]
        #[arg(long, value_name = "ZONE")]
        time_zone: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Show current and planned maintenance
    List(ApiArgs),
    /// End maintenance now; a recurring one begins again at its next time
    End(EndArgs),
    /// Remove planned or recurring maintenance for good
    Cancel(EndArgs),
}

#[derive(Debug, Args)]
struct EndArgs {
    /// The hosts as for `add`, the id that `list` shows, or that of a silenced incident
    hosts: String,
    #[command(flatten)]
    api: ApiArgs,
}

impl EndArgs {
    fn run(self, query: &str) -> anyhow::Result<ExitCode> {
        let path =
            format!("maintenance/{}{query}", utf8_percent_encode(&self.hosts, NON_ALPHANUMERIC));
        let show = |ended: &Vec<_>| with_warning(ended_text(ended), ended);
        self.api.send(Method::DELETE, &path, Vec::new().into(), show)
    }
}

impl MaintenanceArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        match self.command {
            MaintenanceCommand::Add {
                hosts,
                incident,
                duration,
                until_up,
                reason,
                start,
                cron,
                time_zone,
                api,
            } => {
                let start = match start
                    .map(|start| period::planned_start(&start, time_zone.as_deref()))
                    .transpose()
                {
                    Ok(start) => start,
                    Err(error) => return Ok(refuse(&anyhow::anyhow!("--start: {error}"))),
                };
                let time_zone = time_zone.or_else(|| cron.as_ref().and_then(|_| local_zone()));
                let request = MaintenanceRequest {
                    hosts: hosts.unwrap_or_default(),
                    incident,
                    r#for: duration.unwrap_or_default(),
                    until_up,
                    reason: reason.unwrap_or_else(|| "known dead".to_owned()),
                    start,
                    cron,
                    time_zone,
                };
                let body = serde_json::to_vec(&request)?;
                let show = |added: &MaintenanceReport| {
                    let all = std::slice::from_ref(added);
                    let these = match names(added) {
                        names if names.is_empty() => String::new(),
                        names => format!("these are: {names}\n"),
                    };
                    with_warning(format!("{}{these}", table(all)), all)
                };
                api.send(Method::POST, &add_path(), body.into(), show)
            }
            MaintenanceCommand::List(api) => {
                api.get("maintenance?planned=true", |all: &Vec<_>| (table(all), true))
            }
            MaintenanceCommand::End(args) => args.run(""),
            MaintenanceCommand::Cancel(args) => args.run("?planned=true"),
        }
    }
}

/// Returns the path that adds a window. Under sudo it names the caller, because "root" does not
/// tell colleagues whom to ask.
fn add_path() -> String {
    match env::var("SUDO_USER") {
        Ok(user) => {
            format!("maintenance?sudo_user={}", utf8_percent_encode(&user, NON_ALPHANUMERIC))
        }
        Err(_) => "maintenance".to_owned(),
    }
}

/// Adds the notices to `text`, and the warning that a change was not saved. Also returns whether it was saved.
fn with_warning(mut text: String, changed: &[MaintenanceReport]) -> (String, bool) {
    for notice in changed.iter().flat_map(|report| &report.notices) {
        text.extend(["warning: ", notice, "\n"]);
    }
    match changed.first().and_then(|report| report.warning.as_ref()) {
        Some(warning) => (format!("{text}warning: {warning}\n"), false),
        None => (text, true),
    }
}

/// Returns which targets are meant.
fn names(window: &MaintenanceReport) -> String {
    if let Some(covers) = &window.covers {
        return covers.clone();
    }
    let first = window.first.iter();
    let names: Vec<_> = first.map(|id| format!("{}/{}", id.group, id.target)).collect();
    match window.targets.saturating_sub(names.len()) {
        0 => names.join(", "),
        others => format!("{} and {others} more", names.join(", ")),
    }
}

/// Returns a line for each window that was ended. Its planned end no longer matters.
fn ended_text(windows: &[MaintenanceReport]) -> String {
    let lines = windows.iter().map(|window| {
        let hosts = &window.hosts;
        let id = &window.id;
        let reason = with_author(&window.reason, window.author.as_deref());
        let verb = if window.planned { "removed" } else { "ended" };
        let noun = if window.silence { "silence" } else { "maintenance" };
        format!("{verb}: {noun} of {hosts}, id {id}: {reason}\n")
    });
    lines.collect()
}

fn table(windows: &[MaintenanceReport]) -> String {
    if windows.is_empty() {
        return "no host is in maintenance\n".to_owned();
    }
    let mut rows =
        vec![["id", "hosts", "targets", "until", "reason", "begins", "repeats"].map(str::to_owned)];
    rows.extend(windows.iter().map(|window| {
        let repeats = window.cron.as_ref().zip(window.time_zone.as_ref());
        [
            window.id.clone(),
            window.hosts.clone(),
            window.covers.clone().unwrap_or_else(|| window.targets.to_string()),
            match window {
                MaintenanceReport { silence: true, .. } => "recovered".to_owned(),
                MaintenanceReport { until_up: true, .. } => "up".to_owned(),
                _ => window.until.clone(),
            },
            with_author(&window.reason, window.author.as_deref()),
            if window.planned { window.since.clone() } else { "has begun".to_owned() },
            repeats.map_or_else(|| "-".to_owned(), |(cron, zone)| format!("{cron} ({zone})")),
        ]
    }));
    fmt::from_fn(|f| write_table(f, &rows, Alignment::Left)).to_string()
}
