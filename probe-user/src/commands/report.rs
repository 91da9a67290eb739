//! `heartprobe report`.

use std::{fmt, process::ExitCode, time::Duration};

use heartprobe_core::parse::moment::with_local_offset;
use heartprobe_web::api::report::{AvailabilityReport, FleetReport};

use super::{
    api::{ApiArgs, query},
    table::{self, Alignment, write_table},
};

/// Report the availability of groups and targets
///
/// An outage is the time in which a target was dead or a zombie. It begins when the target became critical before that, and ends
/// when it is up or overloaded. Time that the monitor did not observe, or could not judge, does not count.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe report --since 30d
  heartprobe report --since 2026-01-01 --until 2026-02-01 --group web --csv")]
pub struct ReportArgs {
    /// Begin at this time: 2h for two hours ago, 2026-01-31 or '2026-01-31 03:00' in local time, or as in RFC 3339
    #[arg(long, value_name = "TIME", value_parser = with_local_offset, default_value = "30d")]
    since: String,

    /// End at this time, in the same format [default: now]
    #[arg(long, value_name = "TIME", value_parser = with_local_offset)]
    until: Option<String>,

    /// Only targets of this group
    #[arg(long)]
    group: Option<String>,

    /// Show at most this many targets: those that were down for longest
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,

    /// Print comma-separated values (RFC 4180): a line for each group, without a target, then for each target
    #[arg(long, conflicts_with = "output")]
    csv: bool,

    #[command(flatten)]
    api: ApiArgs,
}

impl ReportArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let filters = [
            ("since", Some(self.since)),
            ("until", self.until),
            ("group", self.group),
            ("limit", Some(self.limit.to_string())),
        ];
        let show = if self.csv { csv } else { text };
        self.api.get(&format!("report?{}", query(filters)), show)
    }
}

fn rows(report: &FleetReport) -> impl Iterator<Item = (&str, &str, &AvailabilityReport)> {
    let groups = report
        .groups
        .iter()
        .map(|group| (&*group.group, "", &group.availability));
    let targets = report.targets.iter();
    groups
        .chain(targets.map(|target| (&*target.id.group, &*target.id.target, &target.availability)))
}

fn text(report: &FleetReport) -> (String, bool) {
    let lasted =
        |seconds: f64| humantime::format_duration(Duration::from_secs(seconds as u64)).to_string();
    let head = [
        "group",
        "target",
        "available",
        "outages",
        "down",
        "mean outage",
        "longest",
        "unknown",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(self::rows(report).map(|(group, target, of)| {
        [
            group.to_owned(),
            if target.is_empty() {
                "all".to_owned()
            } else {
                target.to_owned()
            },
            of.availability.map_or("-".to_owned(), percent),
            of.outages.to_string(),
            lasted(of.down_seconds),
            of.mean_outage_seconds.map_or("-".to_owned(), lasted),
            lasted(of.longest_outage_seconds),
            lasted(of.unknown_seconds),
        ]
    }));
    let rows = fmt::from_fn(|f| write_table(f, &rows, Alignment::Left));
    let missing = report.missing.as_ref();
    let missing = missing.map_or_else(String::new, |missing| format!("{missing}\n"));
    let text = format!("{} to {}\n{missing}{rows}", report.since, report.until);
    (text, true)
}

/// Returns a share as a percentage that is 100 only if nothing is missing.
fn percent(share: f64) -> String {
    format!("{:.3} %", (share * 100_000.0).floor() / 1_000.0)
}

fn csv(report: &FleetReport) -> (String, bool) {
    let head = [
        "group",
        "target",
        "availability",
        "outages",
        "down_seconds",
        "mean_outage_seconds",
        "longest_outage_seconds",
        "up_seconds",
        "unknown_seconds",
    ];
    let optional = |value: Option<f64>| value.map(|value| value.to_string()).unwrap_or_default();
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(self::rows(report).map(|(group, target, of)| {
        [
            group.to_owned(),
            target.to_owned(),
            optional(of.availability),
            of.outages.to_string(),
            of.down_seconds.to_string(),
            optional(of.mean_outage_seconds),
            of.longest_outage_seconds.to_string(),
            of.up_seconds.to_string(),
            of.unknown_seconds.to_string(),
        ]
    }));
    (table::csv(&rows), true)
}
