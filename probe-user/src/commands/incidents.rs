//! `heartprobe incidents`.

mod clusters;
mod detail;
pub(super) mod summary;

use std::{fmt, process::ExitCode};

use heartprobe_incidents::{IncidentKind, text::hosts};
use heartprobe_live::incidents::report::{IncidentReport, SilenceReport};
use heartprobe_os::program::refuse;
use heartprobe_values::table::{Alignment, write_table};
use heartprobe_web::api::incidents::IncidentPage;
use jiff::{Timestamp, ZonedDateTime};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{
    api::{ApiArgs, query},
    period,
};

/// Show the open incidents, or those of a period: one line for each cause.
///
/// With an id, shows that incident.
///
/// Times are local.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe incidents
  heartprobe incidents 3f9c2a71b0de
  heartprobe incidents --since 12h
  heartprobe incidents --since 2026-01-01 --until 2026-02-01 --kind down")]
pub struct IncidentsArgs {
    /// Show this incident with its first step, timeline and hosts. The first characters of its id are enough
    #[arg(conflicts_with_all = ["since", "until", "group", "kind", "limit", "all_clusters"], value_parser = clap::builder::NonEmptyStringValueParser::new())]
    id: Option<String>,
    /// Also show those that ended after this time: 12h for twelve hours ago, 03:12, 2026-01-31 or '2026-01-31 03:00' in local time, or as
    /// in RFC 3339
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Only those that began before this time, in the same format
    #[arg(long, value_name = "TIME", requires = "since")]
    until: Option<String>,
    /// Only those with a member in this group
    #[arg(long)]
    group: Option<String>,
    /// Only those of this kind
    #[arg(long, value_parser = IncidentKind::ALL.map(IncidentKind::name))]
    kind: Option<String>,
    /// Show at most this many: the open ones, then the last to end
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    /// Show those of every cluster of the archive, see docs/reference/archive.md
    #[arg(long)]
    all_clusters: bool,
    #[command(flatten)]
    api: ApiArgs,
}

impl IncidentsArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        if let Some(id) = &self.id {
            let path = format!("incidents/{}", utf8_percent_encode(id, NON_ALPHANUMERIC));
            return self
                .api
                .get(&path, |incident| (detail::text(incident, &ZonedDateTime::now()), true));
        }
        let show: fn(&IncidentPage) -> (String, bool) = match self.since {
            Some(_) => {
                |page| (text(page, &ZonedDateTime::now(), "no incident in this period\n"), true)
            }
            None => |page| {
                (
                    text(
                        page,
                        &ZonedDateTime::now(),
                        "no open incident; --since 12h shows past ones\n",
                    ),
                    true,
                )
            },
        };
        let [since, until] =
            match period::read_nonempty(self.since.as_deref(), self.until.as_deref(), None) {
                Ok(period) => period,
                Err(error) => return Ok(refuse(&error)),
            };
        let filters = [
            ("since", since),
            ("until", until),
            ("group", self.group),
            ("kind", self.kind),
            ("limit", Some(self.limit.to_string())),
        ];
        if self.all_clusters {
            let path = format!("archive/incidents?{}", query(filters));
            return self.api.get(&path, |page| (clusters::text(page), true));
        }
        self.api.get(&format!("incidents?{}", query(filters)), show)
    }
}

/// Returns the incidents as a table, by their start and with the silenced ones last; `none` if
/// there are none.
fn text(page: &IncidentPage, now: &ZonedDateTime, none: &str) -> String {
    let missing = page.missing.as_ref();
    let missing = missing.map_or_else(String::new, |missing| format!("{missing}\n"));
    if page.incidents.is_empty() {
        return missing + none;
    }
    let mut incidents: Vec<_> = page.incidents.iter().collect();
    incidents.sort_by_key(|incident| (open_silence(incident).is_some(), &incident.since));
    let rows = incidents.into_iter().map(|incident| row(incident, now));
    let rows: Vec<_> = [head(now)].into_iter().chain(rows).collect();
    missing + &table(&rows, page.next.is_some())
}

fn open_silence(incident: &IncidentReport) -> Option<&SilenceReport> {
    if incident.until.is_none() { incident.silenced.as_ref() } else { None }
}

/// Returns the columns of a [`row`].
fn head(now: &ZonedDateTime) -> [String; 9] {
    let when = format!("when ({})", zone_name(now));
    [
        when.as_str(),
        "severity",
        "kind",
        "scope",
        "affected",
        "id",
        "rule",
        "notified",
        "initial cause",
    ]
    .map(str::to_owned)
}

/// Prefers `Europe/Berlin` to `CET`, which is wrong for half of the year.
fn zone_name(now: &ZonedDateTime) -> String {
    let name = now.time_zone().iana_name();
    name.map_or_else(|| now.strftime("%Z").to_string(), str::to_owned)
}

fn row(incident: &IncidentReport, now: &ZonedDateTime) -> [String; 9] {
    let cause =
        incident.first_check.as_ref().map_or_else(|| incident.explanation(), ToString::to_string);
    let silence = incident.silenced.as_ref().map(ToString::to_string);
    let remarks: Vec<_> =
        [cause].into_iter().chain(silence).filter(|text| !text.is_empty()).collect();
    [
        period(incident, now),
        incident.severity.name().to_owned(),
        if incident.is_of_restarts() { "restarted" } else { incident.kind.name() }.to_owned(),
        incident.subject.clone(),
        match (incident.kind, &incident.until) {
            (IncidentKind::Job, _) if !incident.scope.starts_with("job=*/") => "1 job".to_owned(),
            (IncidentKind::Cluster, _) => "1 cluster".to_owned(),
            _ if incident.is_without_hosts() => "-".to_owned(),
            (_, Some(_)) => hosts(incident.peak),
            (_, None) => hosts(incident.affected),
        },
        incident.id.clone(),
        incident.rule.clone(),
        notified(incident, now).unwrap_or_else(|| "-".to_owned()),
        remarks.join("; "),
    ]
}

/// Says whom it has notified. A time has its date if that is not the day on which it began.
fn notified(incident: &IncidentReport, now: &ZonedDateTime) -> Option<String> {
    let since = local(&incident.since, now);
    Some(incident.notified.as_ref()?.sentence(|time| show(&local(time, now), &since)))
}

/// Writes a time, with its date unless that is `known`.
fn show(time: &ZonedDateTime, known: &ZonedDateTime) -> String {
    time.strftime(if time.date() == known.date() { "%H:%M" } else { "%F %H:%M" }).to_string()
}

fn table<const N: usize>(rows: &[[String; N]], has_more: bool) -> String {
    let more = if has_more { "there are more; --limit shows up to 1000\n" } else { "" };
    format!("{}{more}", fmt::from_fn(|f| write_table(f, rows, Alignment::Left)))
}

/// Returns a time of the API in the zone of `now`.
fn local(time: &str, now: &ZonedDateTime) -> ZonedDateTime {
    let time = time.parse::<Timestamp>().unwrap_or_default();
    time.to_zoned_datetime(now.time_zone().clone())
}

/// Returns `22:05 to 22:13` or `since 22:05`. A time has its date if that is not the one before it, or today's.
fn period(incident: &IncidentReport, now: &ZonedDateTime) -> String {
    let since = local(&incident.since, now);
    let [start, end] =
        incident.are_only_noticed().map(|is_noticed| if is_noticed { " (noticed)" } else { "" });
    let Some(until) = &incident.until else {
        let lead = if start.is_empty() { "since" } else { "noticed at" };
        let silenced = if incident.silenced.is_some() { ", silenced" } else { "" };
        return format!("{lead} {}{silenced}", show(&since, now));
    };
    let open = match incident.ended {
        _ if incident.is_now_usual() => ", now usual",
        Some(_) if incident.has_withdrawn() => ", not recovered",
        Some(_) if incident.continued => ", moved to another incident",
        Some(_) => "",
        None if incident.has_withdrawn() => ", in maintenance or removed, closes soon",
        None if incident.continued => ", moved to another incident",
        None => ", recovered, stays open in case it fails again",
    };
    format!("{}{start} to {}{end}{open}", show(&since, now), show(&local(until, now), &since))
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::incident;
    use jiff::tz::{TimeZone, offset};

    use super::*;

    #[test]
    fn period_is_local_and_has_a_date_only_where_it_changes() {
        let at = |now: &str, until: Option<&str>| {
            let report = IncidentReport {
                since: "2026-01-30T21:05:00Z".into(),
                until: until.map(Into::into),
                ended: until.filter(|_| now.starts_with("2026-01-31")).map(Into::into),
                ..(&incident("a")).into()
            };
            period(
                &report,
                &now.parse::<Timestamp>().unwrap().to_zoned_datetime(TimeZone::fixed(offset(1))),
            )
        };
        assert_eq!(at("2026-01-30T22:00:00Z", None), "since 22:05");
        assert_eq!(
            at("2026-01-30T22:00:00Z", Some("2026-01-30T21:13:00Z")),
            "22:05 to 22:13, recovered, stays open in case it fails again"
        );
        assert_eq!(
            at("2026-01-31T06:00:00Z", Some("2026-01-30T23:13:00Z")),
            "2026-01-30 22:05 to 2026-01-31 00:13"
        );
    }
}
