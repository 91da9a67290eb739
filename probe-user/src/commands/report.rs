//! `heartprobe report`.

use std::{fmt, process::ExitCode, time::Duration};

use heartprobe_live::incidents::report::IncidentReport;
use heartprobe_os::program::refuse;
use heartprobe_reports::{AvailabilityReport, FleetReport, NetworkReport};
use heartprobe_time::{calendar, calendar::TimeZone};
use heartprobe_values::{
    duration::rounded,
    table::{Alignment, write_table},
};

use super::{
    api::{ApiArgs, query},
    incidents::summary,
    period,
};

/// Report the availability of groups, zones and targets
///
/// An outage is the time in which a target was dead, a zombie or cut off. It begins when the target became critical before that, and
/// ends when it is up or overloaded. Timed maintenance, announced restarts, the boot of a discovered target, and time that the
/// monitor did not observe or could not judge, do not count. The report ends with the delay and loss of each site, and with their
/// incidents.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe report --since 30d
  heartprobe report --since 7d --service api
  heartprobe report --month 2026-11 --time-zone Europe/Berlin --by site --objective 99.9
  heartprobe report --since 2026-01-01 --until 2026-02-01 --label 'rack=~r7|r8' --csv")]
pub struct ReportArgs {
    /// Begin at this time: 2h for two hours ago, 03:12, 2026-01-31 or '2026-01-31 03:00', or as in RFC 3339 [default: 30d]
    #[arg(long, value_name = "TIME")]
    since: Option<String>,

    /// End at this time, in the same format [default: now]
    #[arg(long, value_name = "TIME")]
    until: Option<String>,

    /// Report this month, such as 2026-11
    #[arg(long, value_name = "YYYY-MM", conflicts_with_all = ["since", "until"])]
    month: Option<String>,

    /// The zone of the month and of dates, such as Europe/Berlin; also of the output [default: the local one]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,

    /// Only targets of this group
    #[arg(long)]
    group: Option<String>,

    /// Only targets while they had these labels, as for `targets`; can be repeated
    #[arg(long, value_name = "SELECTOR")]
    label: Vec<String>,

    /// Report this service on the targets that had it, in place of the targets themselves
    #[arg(long, value_name = "NAME")]
    service: Option<String>,

    /// Also sum by this label, such as site
    #[arg(long, value_name = "LABEL")]
    by: Option<String>,

    /// The availability that is aimed at, such as 99.9; shows how much of the downtime that it allows is left
    #[arg(long, value_name = "PERCENT", value_parser = parse_objective)]
    objective: Option<String>,

    /// Show at most this many targets: those that were down for longest [default: 100; with --csv all]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: Option<u16>,

    /// Print comma-separated values (RFC 4180): a line for each zone and group, without a target, then for each target
    #[arg(long, conflicts_with = "output")]
    csv: bool,

    /// Report every cluster of the archive, in whole days of UTC and without single targets, see docs/reference/archive.md
    #[arg(long, conflicts_with_all = ["time_zone", "label", "limit", "service"])]
    all_clusters: bool,

    #[command(flatten)]
    api: ApiArgs,
}

impl ReportArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let (path, zone) = if self.all_clusters {
            ("archive/report", Some("UTC"))
        } else {
            ("report", self.time_zone.as_deref())
        };
        let [since, until] =
            match period::read_nonempty(self.since.as_deref(), self.until.as_deref(), zone) {
                Ok(period) => period,
                Err(error) => return Ok(refuse(&error)),
            };
        let filters = [
            ("since", since.or_else(|| self.month.is_none().then(|| "30d".to_owned()))),
            ("until", until),
            (
                "time_zone",
                self.time_zone
                    .or_else(|| self.month.as_ref().and_then(|_| calendar::local_zone()))
                    .filter(|_| !self.all_clusters),
            ),
            ("month", self.month),
            ("group", self.group),
            ("label", Some(self.label.join(",")).filter(|label| !label.is_empty())),
            ("service", self.service),
            ("by", self.by),
            ("objective", self.objective),
            ("limit", self.limit.map(|limit| limit.to_string())),
        ];
        let path = format!("{path}?{}", query(filters));
        if self.csv {
            self.api.print_csv(&path)
        } else {
            self.api.get(&path, |report| (fmt::from_fn(|f| write(f, report)).to_string(), true))
        }
    }
}

fn parse_objective(text: &str) -> Result<String, String> {
    let number = text.trim_end_matches(['%', ' ']);
    number
        .parse::<f64>()
        .map(|_| number.to_owned())
        .map_err(|_| "expected a percentage such as 99.9".to_owned())
}

fn lasted(seconds: f64) -> String {
    // `humantime` has months of 30.44 days.
    if seconds >= 2.0 * 86_400.0 {
        return rounded((seconds * 1e3) as u64);
    }
    humantime::format_duration(Duration::from_secs(seconds as u64)).to_string()
}

/// Formats a time that is summed over hosts.
fn summed(seconds: f64) -> String {
    if seconds >= 3_600.0 {
        format!("{:.2} host-hours", seconds / 3_600.0)
    } else {
        lasted(seconds)
    }
}

/// Returns a fraction as a percentage that is 100 only if nothing is missing.
fn percent(fraction: Option<f64>) -> String {
    fraction.map_or_else(
        || "-".to_owned(),
        |fraction| format!("{:.3} %", (fraction * 100_000.0).floor() / 1_000.0),
    )
}

/// Returns the availability. It leaves out unknown time, so 1 % or more of that stands beside it.
fn availability(of: &AvailabilityReport) -> String {
    let unknown =
        100.0 * of.unknown_seconds / (of.up_seconds + of.down_seconds + of.unknown_seconds);
    let figure = percent(of.availability);
    if unknown >= 1.0 { format!("{figure} ({unknown:.0} % unknown)") } else { figure }
}

/// Returns the row of a target, or without one the row of a whole zone or group.
fn row(name: &str, target: Option<&str>, of: &AvailabilityReport) -> [String; 12] {
    let total = if target.is_some() { lasted } else { summed };
    let budget = of.budget_left.zip(of.budget_left_seconds).map(|(left, seconds)| {
        if left < 0.0 {
            format!("exceeded by {}", total(-seconds))
        } else {
            format!("{:.0} % ({})", (left * 100.0).floor(), total(seconds))
        }
    });
    [
        name.to_owned(),
        target.unwrap_or("all").to_owned(),
        availability(of),
        match of.incidents {
            None => of.outages.to_string(),
            Some(1) => format!("{} (1 incident)", of.outages),
            Some(count) => format!("{} ({count} incidents)", of.outages),
        },
        total(of.down_seconds),
        of.mean_outage_seconds.map_or("-".to_owned(), lasted),
        lasted(of.longest_outage_seconds),
        total(of.unknown_seconds),
        total(of.maintenance_seconds),
        percent(of.observed),
        budget.unwrap_or_default(),
        target.and(of.explanation.clone()).unwrap_or_default(),
    ]
}

fn write(f: &mut fmt::Formatter<'_>, report: &FleetReport) -> fmt::Result {
    let zone =
        calendar::time_zone(Some(&report.time_zone)).ok().filter(|zone| *zone != TimeZone::UTC);
    let [since, until] = [&report.since, &report.until].map(|text| {
        let time = text.parse::<jiff::Timestamp>().ok().zip(zone.as_ref());
        time.map_or_else(
            || text.clone(),
            |(time, zone)| calendar::format(time.as_millisecond() as u64, zone, "%F %T %Z"),
        )
    });
    let service = report.service.as_ref().map(|name| format!("service {name}, "));
    writeln!(f, "{}{since} to {until}", service.unwrap_or_default())?;
    report.missing.iter().try_for_each(|missing| writeln!(f, "{missing}"))?;
    let budget =
        report.objective.map_or_default(|objective| format!("budget left of {objective} %"));
    let head = |first, has_targets| {
        [
            first,
            "target",
            "available",
            "outages",
            "down",
            "mean outage",
            "longest",
            "unknown",
            "maintenance",
            "observed",
            &budget,
            if has_targets { "cause of the longest" } else { "" },
        ]
        .map(str::to_owned)
    };
    if !report.zones.is_empty() {
        let zones = report.zones.iter().map(|one| {
            let name = if one.zone.is_empty() { "(none)" } else { &one.zone };
            row(name, None, &one.availability)
        });
        write_table(
            f,
            &std::iter::once(head("zone", false)).chain(zones).collect::<Vec<_>>(),
            Alignment::Left,
        )?;
        writeln!(f)?;
    }
    let mut rows = vec![head("group", !report.targets.is_empty())];
    if report.groups.len() > 1 {
        rows.push(row("all", None, &report.total));
    }
    rows.extend(report.groups.iter().map(|one| row(&one.group, None, &one.availability)));
    // The archive has no rows for targets.
    let is_partial = (1..report.target_count).contains(&report.targets.len());
    let targets = report.targets.iter();
    let targets: Vec<_> =
        targets.filter(|one| !is_partial || one.availability.down_seconds > 0.0).collect();
    rows.extend(
        targets.iter().map(|one| row(&one.id.group, Some(&one.id.target), &one.availability)),
    );
    write_table(f, &rows, Alignment::Left)?;
    if is_partial && !targets.is_empty() {
        writeln!(
            f,
            "these are {} of {} targets; --csv prints all",
            targets.len(),
            report.target_count
        )?;
    }
    let zone = zone.unwrap_or(TimeZone::UTC);
    let outages = report.incidents.iter();
    let outages = outages.map(|one| incident_row(summed(one.host_seconds), &one.incident, &zone));
    write_section(f, ["down, summed", "began", "incident"], outages)?;
    report.network.iter().try_for_each(|network| write_network(f, network, &zone))
}

fn write_network(
    f: &mut fmt::Formatter<'_>,
    network: &NetworkReport,
    zone: &TimeZone,
) -> fmt::Result {
    let count = |count: Option<u64>| count.map_or_default(|count| count.to_string());
    // Single hosts have no counts, and old parts of the history may lack them.
    let has_counts = network.scopes.iter().any(|scope| scope.pings_sent.is_some());
    let [sent, lost] = if has_counts { ["pings sent", "lost"] } else { [""; 2] };
    let scopes = network.scopes.iter().map(|one| {
        [
            one.scope.clone() + if one.requests { " (HTTP or TLS)" } else { "" },
            delay(one.rtt_median_seconds),
            delay(one.rtt_p95_seconds),
            one.loss.map_or_else(|| "-".to_owned(), |loss| format!("{:.3} %", 100.0 * loss)),
            lasted(one.observed_seconds as f64),
            count(one.pings_sent),
            count(one.pings_lost),
        ]
    });
    write_section(
        f,
        ["network", "median ms", "p95 ms", "loss", "measured for", sent, lost],
        scopes,
    )?;
    let endpoints = network.scopes.iter().filter_map(|scope| scope.endpoints.as_ref());
    for ends in endpoints.filter(|ends| ends.addresses > 0) {
        let sources = if ends.sources.is_empty() {
            "this monitor".to_owned()
        } else {
            ends.sources.join(", ")
        };
        writeln!(f, "pings go from {sources} to {}", ends.destinations.join(", "))?;
    }
    let incidents = network.incidents.iter();
    let incidents = incidents.map(|one| incident_row(one.kind.name().to_owned(), one, zone));
    write_section(f, ["kind", "began", "incident"], incidents)?;
    if let Some(monitor) = &network.monitor {
        writeln!(f, "delay and loss were measured from {monitor}")?;
    }
    network.missing.iter().try_for_each(|missing| writeln!(f, "{missing}"))
}

/// Formats a delay in ms, with the three digits that the history knows.
fn delay(seconds: Option<f64>) -> String {
    match seconds.map(|seconds| seconds * 1e3) {
        None => "-".to_owned(),
        // The history stores longer round trips as this time.
        Some(4_290.0..) => ">=4290".to_owned(),
        Some(millis @ 100.0..) => format!("{millis:.0}"),
        Some(millis @ 10.0..) => format!("{millis:.1}"),
        Some(millis @ 1.0..) => format!("{millis:.2}"),
        Some(millis) => format!("{millis:.3}"),
    }
}

fn incident_row(first: String, incident: &IncidentReport, zone: &TimeZone) -> [String; 3] {
    let began = incident.since.parse::<jiff::Timestamp>().unwrap_or_default();
    [
        first,
        calendar::format(began.as_millisecond() as u64, zone, "%F %H:%M %Z"),
        summary::in_zone(incident, zone),
    ]
}

/// Writes a table after an empty line, unless it has no rows.
fn write_section<const N: usize>(
    f: &mut fmt::Formatter<'_>,
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> fmt::Result {
    let rows: Vec<_> = std::iter::once(head.map(str::to_owned)).chain(rows).collect();
    if rows.len() == 1 {
        return Ok(());
    }
    writeln!(f)?;
    write_table(f, &rows, Alignment::Left)
}
