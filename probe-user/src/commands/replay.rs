//! `heartprobe replay`.

mod file;
mod history;

use std::{
    collections::{BTreeSet, HashSet},
    path::PathBuf,
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use anyhow::anyhow;
use heartprobe_config as config;
use heartprobe_fleet::Fleet;
use heartprobe_incidents::{
    IncidentSettings, Severity,
    replay::{Outage, Replay},
    text::{self, Locale},
};
use heartprobe_os::{
    program::{refuse, runtime},
    stdout,
};
use heartprobe_time::{calendar, calendar::TimeZone};
use heartprobe_values::{duration::rounded, moment::with_local_offset};

use super::api::MonitorArgs;

/// The start of an outage that was under way before the replay: its host has never answered.
const ALWAYS: u64 = 0;

/// How long the virtual monitor runs before the first outage.
const LEAD_TIME: Duration = Duration::from_mins(1);

const HOUR: u64 = 3_600_000;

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

    /// The outages. Times are dates as in 2026-01-31 03:00:00, or Unix seconds. Without an end the host stays down; without a start it has never answered
    #[arg(value_name = "OUTAGES.csv", conflicts_with_all = ["since", "url"])]
    file: Option<PathBuf>,

    /// Without a file, begin at this time of the monitor's history: 7d for seven days ago, or 2026-01-31
    #[arg(long, value_name = "TIME", value_parser = with_local_offset, default_value = "30d")]
    since: String,

    #[command(flatten)]
    monitor: MonitorArgs,
}

/// The outages to replay.
#[derive(Debug, Default)]
struct Outages {
    known: Vec<Outage>,
    /// The names of targets that the configuration lacks.
    unknown: BTreeSet<String>,
}

impl ReplayArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let mut config = crate::features::load_config(&self.config_file)?;
        let lists = config.read_lists(true)?;
        config.add(&lists);
        let settings = IncidentSettings::clone(&config.incidents);
        let fleet = Arc::new(config.take_fleet(|_| None).succeed(&Fleet::default(), &[]));
        let outages = match &self.file {
            Some(path) => {
                file::read(path, &fleet).map_err(|error| anyhow!("{}: {error}", path.display()))
            }
            None => {
                runtime()?.block_on(history::read(&self.monitor.client()?, &self.since, &fleet))
            }
        };
        let Outages { known, unknown } = match outages {
            Ok(outages) => outages,
            Err(error) => return Ok(refuse(&error)),
        };
        if let Some(example) = unknown.first() {
            let missing = format!(
                "{} lacks {} of the targets, such as {example:?}",
                self.config_file.display(),
                unknown.len()
            );
            if known.is_empty() {
                return Ok(refuse(&anyhow!(
                    "{missing}; use the names of `heartprobe check-config --targets`"
                )));
            }
            stdout::line(format_args!(
                "warning: {missing}; their outages are left out"
            ))?;
        }
        play(&fleet, settings, known)?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Prints the pages and tickets, and a summary.
fn play(
    fleet: &Arc<Fleet>,
    settings: IncidentSettings,
    mut outages: Vec<Outage>,
) -> anyhow::Result<()> {
    let times = || {
        let times = outages
            .iter()
            .flat_map(|outage| [Some(outage.start), outage.end]);
        times.flatten().filter(|&time| time != ALWAYS)
    };
    let (first, last) = (
        times().min().unwrap_or(LEAD_TIME.as_millis() as u64),
        times().max().unwrap_or(LEAD_TIME.as_millis() as u64),
    );
    let (start, zone) = (
        first.saturating_sub(LEAD_TIME.as_millis() as u64),
        TimeZone::system(),
    );
    let locale = Locale {
        zone: zone.clone(),
        url: String::new(),
    };
    let mut replay = Replay::new(fleet, settings, locale, start);
    for outage in &mut outages {
        outage.start = outage.start.max(start);
        replay.add(outage);
    }
    let (mut pages, mut tickets) = (Vec::new(), 0);
    while let Some((time, changes)) = replay.next_changes(u64::MAX) {
        for incident in changes.opened {
            let sort = match incident.headline.severity {
                Severity::Critical => "page",
                Severity::Warning => "ticket",
                Severity::Info => continue,
            };
            pages.extend((sort == "page").then_some(time));
            tickets += usize::from(sort == "ticket");
            let time = calendar::format(time, &zone, "%F %T");
            stdout::line(format_args!("{time}  {sort:6}  {}", incident.summary))?;
        }
    }
    let hosts: HashSet<_> = outages.iter().map(|outage| outage.host).collect();
    stdout::line(format_args!(
        "{} and {} for {} of {} in {}",
        counted(pages.len(), "page"),
        counted(tickets, "ticket"),
        counted(outages.len(), "outage"),
        text::hosts(hosts.len() as u32),
        rounded(last - first),
    ))?;
    let in_hour = |at: usize| pages[at..].partition_point(|&time| time < pages[at] + HOUR);
    if let Some(at) = (0..pages.len()).rev().max_by_key(|&at| in_hour(at)) {
        let (count, time) = (
            counted(in_hour(at), "page"),
            calendar::format(pages[at], &zone, "%F %R"),
        );
        stdout::line(format_args!(
            "the busiest hour began at {time}, and had {count}"
        ))?;
    }
    Ok(())
}

fn counted(count: usize, noun: &str) -> String {
    format!(
        "{} {noun}{}",
        text::number(count as u32),
        if count == 1 { "" } else { "s" }
    )
}
