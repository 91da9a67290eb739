//! `heartprobe targets`.

use std::{fmt, process::ExitCode, time::Duration};

use heartprobe_live::maintenance::with_author;
use heartprobe_os::{
    program::{refuse, runtime},
    stdout,
};
use heartprobe_values::table::{Alignment, write_table};
use heartprobe_web::api::{
    paging::PagingReport,
    targets::{TargetPage, TargetSummary},
};
use hyper::{Method, body::Bytes};

use super::{
    api::{ApiArgs, query, read},
    words,
};

/// The most targets that one answer has.
const PAGE: u16 = 1_000;

/// The headings of [`times`].
pub const TIMES_HEAD: &str = "  rtt ms  jitter  loss";

/// A longer reason shifts only the times in its own row.
const MAX_WHY: usize = 48;

/// List targets with their state, round-trip time, jitter and loss
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe targets --state dead,zombie,unknown
  heartprobe targets --sort rtt --limit 10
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

    /// List the worst first: by the last round-trip time, by jitter or by loss
    #[arg(long, value_name = "BY", value_parser = ["rtt", "jitter", "loss"], conflicts_with = "csv")]
    sort: Option<String>,

    /// Show at most this many [default: 100; with --state 1000]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=i64::from(PAGE)))]
    limit: Option<u16>,

    /// Print all of them as comma-separated values (RFC 4180)
    #[arg(long, conflicts_with_all = ["output", "limit"])]
    csv: bool,

    #[command(flatten)]
    api: ApiArgs,
}

impl TargetsArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        // The list of what is down must not end within a rack.
        let limit = self.limit.unwrap_or(if self.state.is_some() { PAGE } else { 100 });
        let filters = query([
            ("limit", (!self.csv).then(|| limit.to_string())),
            ("text", self.text),
            ("group", self.group),
            ("label", self.label),
            ("state", self.state),
            ("order", self.sort),
        ]);
        let path = format!("targets?{filters}");
        if self.csv {
            return self.api.print_csv(&path);
        }
        let api = self.api.client()?;
        let runtime = runtime()?;
        let body = runtime.block_on(api.ask(Method::GET, &path, Bytes::new()));
        match body.and_then(|body| Ok((read::<TargetPage>(&body)?, body))) {
            Ok((_, body)) if self.api.is_json() => stdout::print(String::from_utf8_lossy(&body))?,
            Ok((page, _)) => stdout::print(list(&page))?,
            Err(error) => return Ok(refuse(&error)),
        }
        Ok(ExitCode::SUCCESS)
    }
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
            why_with_paging(target),
        ]
    }));
    append_times(&mut rows, &page.targets);
    let mut text = fmt::from_fn(|f| write_table(f, &rows, Alignment::Left)).to_string();
    if page.next.is_some() {
        text.push_str("and more; --limit shows up to 1000, --csv all\n");
    }
    text
}

/// Appends the times to the last column. The long reasons of silent hosts do not push them aside.
fn append_times(rows: &mut [[String; 5]], targets: &[TargetSummary]) {
    let times = [Some(TIMES_HEAD.to_owned())].into_iter().chain(targets.iter().map(times));
    let timed = rows.iter_mut().zip(times).filter_map(|([.., why], times)| Some((why, times?)));
    let timed: Vec<_> = timed.collect();
    if timed.len() > 1 {
        let width = timed.iter().map(|(why, _)| why.chars().count()).max();
        let width = width.unwrap_or(0).min(MAX_WHY);
        for (why, times) in timed {
            *why = format!("{why:<width$} {times}");
        }
    }
}

/// Returns the columns below [`TIMES_HEAD`]; `None` for a host that does not reply.
pub fn times(target: &TargetSummary) -> Option<String> {
    target.rtt_seconds.or(target.loss)?;
    let rtt = words::millis(target.rtt_seconds);
    let jitter = words::jitter(target.jitter_seconds, target.rtt_seconds);
    Some(format!(" {rtt:>7} {jitter:>7} {:>5}", words::loss(target.loss)))
}

/// Returns [`why`], and whether the host has paged.
pub fn why_with_paging(target: &TargetSummary) -> String {
    match &target.paging {
        Some(paging) => format!("{}. {}", why(target), paging_sentence(paging)),
        None => why(target),
    }
}

/// Says whether a host has paged.
pub fn paging_sentence(paging: &PagingReport) -> String {
    paging.sentence(words::local_time)
}

/// Returns why a target is in its state, and what else matters at once: first what explains the rest, because the end may be cut.
pub fn why(target: &TargetSummary) -> String {
    let author = target.maintenance_author.as_deref();
    let maintenance = target.maintenance.as_ref().map(|why| with_author(why, author));
    let maintenance = maintenance.map(|why| format!("in maintenance: {why}"));
    let flapping = target.flapping.then(|| "flapping".to_owned());
    let cause = Some(target.verdict.cause.clone());
    let loss = target
        .loss
        .filter(|_| target.lossy)
        .map(|loss| format!("loses {:.0} % of pings", 100.0 * loss));
    let mtu = target.mtu_limit.map(|size| format!("packets above {size} bytes are lost"));
    let parts = [maintenance, loss, mtu, flapping, cause].into_iter().flatten();
    let parts = parts.chain(words::effects(&target.actions));
    parts.collect::<Vec<_>>().join("; ")
}
