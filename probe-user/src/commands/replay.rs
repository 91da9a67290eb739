//! `heartprobe replay`.

mod compat;
mod error;
mod events;
mod file;
mod history;
mod maintenance;
mod output;
#[cfg(test)]
mod tests;
mod times;

use std::{
    collections::BTreeSet, ops::Range, path::PathBuf, process::ExitCode, sync::Arc, time::Duration,
};

use anyhow::anyhow;
use heartprobe_config as config;
use heartprobe_fleet::Fleet;
use heartprobe_incidents::{
    IncidentSettings, Severity,
    replay::{Outage, Replay},
    text::Locale,
};
use heartprobe_os::{
    program::{refuse, runtime},
    stdout,
};
use heartprobe_time::calendar::TimeZone;

use self::{
    maintenance::Window,
    output::{Format, Notification, Outcome},
};
use super::api::MonitorArgs;

/// The start of an outage that was under way before the replay: its host has never answered.
const ALWAYS: u64 = 0;

/// How long the virtual monitor runs before the first outage.
const LEAD_TIME: Duration = Duration::from_mins(1);

/// Show what would have paged for past outages
///
/// Runs the outages through the tracker of incidents in virtual time, with the hosts and settings of a configuration. They come from a
/// CSV file with the columns target, start and end, or else from the history of a running monitor. Nothing is probed or sent.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe replay --config.file new.yml --since 7d
  heartprobe replay --config.file heartprobe.yml outages.csv")]
pub struct ReplayArgs {
    /// The configuration
    #[arg(
        long = "config.file",
        value_name = "FILE",
        default_value = config::DEFAULT_FILE
    )]
    config_file: PathBuf,

    /// The outages, or the output of `heartprobe events --csv`. Times are dates as in 2026-01-31 03:00:00, or Unix seconds. Without an end the host stays down; without a start it has never answered
    #[arg(value_name = "OUTAGES.csv", conflicts_with_all = ["since", "url"])]
    file: Option<PathBuf>,

    /// Without a file, begin at this time of the monitor's history: 7d for seven days ago, or 2026-01-31
    #[arg(long, value_name = "TIME", value_parser = super::period::start, default_value = "30d")]
    since: String,

    /// Output format
    #[arg(long, value_enum, default_value_t)]
    output: Format,

    #[command(flatten)]
    monitor: MonitorArgs,
}

/// The outages to replay.
#[derive(Debug, Default)]
struct Outages {
    known: Vec<Outage>,
    /// The names of targets that the configuration lacks.
    unknown: BTreeSet<String>,
    maintenance: Vec<Window>,
    /// When the first outage began according to the events, even if it is replayed from `ALWAYS`.
    first_event: Option<u64>,
    /// Whether the hosts that have never answered were added to a running monitor. Otherwise they
    /// were down at its first start.
    are_added_later: bool,
    /// What else the replay lacks.
    warnings: Vec<String>,
}

impl Outages {
    /// Returns the time from the first to the last change.
    fn period(&self) -> Range<u64> {
        let times = self.known.iter().flat_map(|outage| [Some(outage.start), outage.end]);
        let times = times.flatten().filter(|&time| time != ALWAYS);
        let first =
            times.clone().chain(self.first_event).min().unwrap_or(LEAD_TIME.as_millis() as u64);
        first..times.max().unwrap_or(first)
    }
}

impl ReplayArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let mut config = crate::features::load_config(&self.config_file)?;
        let lists = config.read_lists(true)?;
        let settings = IncidentSettings::clone(&config.incidents);
        let fleet = Arc::new(config.fleet(&lists).succeed(&Fleet::default(), &[]));
        let outages = match &self.file {
            Some(path) => {
                file::read(path, &fleet).map_err(|error| anyhow!("{}: {error}", path.display()))
            }
            None => {
                runtime()?.block_on(history::read(&self.monitor.client()?, &self.since, &fleet))
            }
        };
        let mut outages = match outages {
            Ok(outages) => outages,
            Err(error) => return Ok(refuse(&error)),
        };
        if let Some(example) = outages.unknown.first() {
            let missing = format!(
                "{} lacks {} of the targets, such as {example:?}",
                self.config_file.display(),
                outages.unknown.len()
            );
            if outages.known.is_empty() {
                return Ok(refuse(&anyhow!(
                    "{missing}; use the names of `heartprobe check-config --targets`"
                )));
            }
            outages.warnings.push(format!("{missing}; their outages are left out"));
        }
        let configured = maintenance::configured(&config.maintenance, &outages, &fleet);
        outages.maintenance.extend(configured);
        let zone = TimeZone::system();
        let outcome = play(&fleet, settings, &outages, &zone);
        stdout::print(match self.output {
            Format::Text => outcome.text(&outages, &zone),
            Format::Json => format!("{:#}\n", outcome.json(&outages, &fleet)),
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Runs the outages through a virtual monitor.
fn play(
    fleet: &Arc<Fleet>,
    settings: IncidentSettings,
    outages: &Outages,
    zone: &TimeZone,
) -> Outcome {
    let start = outages.period().start.saturating_sub(LEAD_TIME.as_millis() as u64);
    let locale = Locale { zone: zone.clone(), url: String::new() };
    let mut replay = Replay::new(fleet, settings, locale, start);
    for outage in &outages.known {
        replay.add(&Outage { start: outage.start.max(start), ..outage.clone() });
    }
    if outages.are_added_later {
        let new = outages.known.iter().filter(|outage| outage.start == ALWAYS);
        let new: BTreeSet<_> = new.map(|outage| outage.host).collect();
        replay.set_new_hosts(new.into_iter().collect());
    }
    maintenance::apply(outages, fleet, &mut replay);
    let mut notifications = Vec::new();
    while let Some((time, changes)) = replay.next_changes(u64::MAX) {
        let opened = changes.opened.iter();
        let notified = opened.filter(|incident| incident.headline.severity > Severity::Info);
        notifications.extend(notified.map(|incident| Notification::new(time, incident, fleet)));
    }
    Outcome { notifications, longest_wait: replay.longest_wait() }
}
