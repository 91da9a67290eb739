//! `heartprobe targets`.

use std::{fmt, process::ExitCode, time::Duration};

use heartprobe_os::{
    program::{refuse, runtime},
    stdout,
};
use heartprobe_values::table::{Alignment, write_table};
use heartprobe_web::api::{
    csv::csv,
    paging::PagingReport,
    targets::{TargetPage, TargetSummary},
};
use jiff::{Timestamp, ZonedDateTime};

use super::api::{ApiArgs, ApiClient, query};

/// The most targets that one answer has.
const PAGE: u16 = 1_000;

/// List targets with their state, its age and its cause
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe targets --state dead,zombie
  heartprobe targets --group web --output json db-")]
pub struct TargetsArgs {
    /// Only targets whose name contains this
    text: Option<String>,

    /// Only targets of this group
    #[arg(long)]
    group: Option<String>,

    /// Only targets with these labels: rack=r7,dc!=ams, also with =~ and !~ for regular expressions
    #[arg(long, value_name = "NAME=VALUE")]
    label: Option<String>,

    /// Only targets in these states, comma-separated; lossy counts as one
    #[arg(long, value_name = "STATES")]
    state: Option<String>,

    /// Show at most this many
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=i64::from(PAGE)))]
    limit: u16,

    /// Print all of them as comma-separated values (RFC 4180)
    #[arg(long, conflicts_with_all = ["output", "limit"])]
    csv: bool,

    #[command(flatten)]
    api: ApiArgs,
}

impl TargetsArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let limit = if self.csv { PAGE } else { self.limit };
        let path = |after| {
            let filters = query([
                ("limit", Some(limit.to_string())),
                ("text", self.text.clone()),
                ("group", self.group.clone()),
                ("label", self.label.clone()),
                ("state", self.state.clone()),
                ("after", after),
            ]);
            format!("targets?{filters}")
        };
        if self.csv {
            return runtime()?.block_on(print_all(&self.api.client()?, path));
        }
        self.api.get(&path(None), |page| (list(page), true))
    }
}

/// Prints all pages as comma-separated values.
async fn print_all(
    api: &ApiClient,
    path: impl Fn(Option<String>) -> String,
) -> anyhow::Result<ExitCode> {
    let head = [
        "group",
        "target",
        "address",
        "state",
        "since",
        "age_seconds",
        "cause",
        "flapping",
        "maintenance",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    let mut after = None;
    loop {
        let page: TargetPage = match api.get(&path(after)).await {
            Ok(page) => page,
            Err(error) => return Ok(refuse(&error)),
        };
        rows.extend(page.targets.iter().map(cells));
        stdout::print(csv(&rows))?;
        rows.clear();
        after = page.next;
        if after.is_none() {
            return Ok(ExitCode::SUCCESS);
        }
    }
}

fn cells(target: &TargetSummary) -> [String; 9] {
    [
        target.id.group.to_string(),
        target.id.target.to_string(),
        target.address.clone().unwrap_or_default(),
        target.verdict.state.clone(),
        target.verdict.since.clone(),
        target.verdict.age_seconds.to_string(),
        target.verdict.cause.clone(),
        target.flapping.to_string(),
        target.maintenance.clone().unwrap_or_default(),
    ]
}

fn list(page: &TargetPage) -> String {
    if page.targets.is_empty() {
        return "no such targets\n".to_owned();
    }
    let mut rows = vec![["group", "target", "state", "for", "why"].map(str::to_owned)];
    rows.extend(page.targets.iter().map(|target| {
        let verdict = &target.verdict;
        let age = Duration::from_secs(verdict.age_seconds as u64);
        [
            target.id.group.to_string(),
            target.id.target.to_string(),
            verdict.state.clone(),
            humantime::format_duration(age).to_string(),
            match &target.paging {
                Some(paging) => format!("{}. {}", why(target), paging_sentence(paging)),
                None => why(target),
            },
        ]
    }));
    let mut text = fmt::from_fn(|f| write_table(f, &rows, Alignment::Left)).to_string();
    if page.next.is_some() {
        text.push_str("and more; --limit shows up to 1000\n");
    }
    text
}

/// Says whether a host has paged. The time is local, and has its date unless that is today's.
pub fn paging_sentence(paging: &PagingReport) -> String {
    let now = ZonedDateTime::now();
    paging.sentence(|time| {
        let time = time.parse::<Timestamp>().unwrap_or_default();
        let time = time.to_zoned_datetime(now.time_zone().clone());
        let format = if time.date() == now.date() {
            "%R"
        } else {
            "%F %R"
        };
        time.strftime(format).to_string()
    })
}

/// Returns why a target is in its state, and what else matters at once: first what explains the rest, because the end may be cut.
pub fn why(target: &TargetSummary) -> String {
    let maintenance = target.maintenance.as_ref();
    let maintenance = maintenance.map(|why| format!("in maintenance: {why}"));
    let flapping = target.flapping.then(|| "flapping".to_owned());
    let cause = Some(target.verdict.cause.clone());
    let loss = target
        .loss
        .filter(|_| target.lossy)
        .map(|loss| format!("loses {:.0} % of pings", 100.0 * loss));
    let mtu = target
        .mtu_limit
        .map(|size| format!("packets above {size} bytes are lost"));
    let parts = [maintenance, loss, mtu, flapping, cause]
        .into_iter()
        .flatten();
    parts.collect::<Vec<_>>().join("; ")
}
