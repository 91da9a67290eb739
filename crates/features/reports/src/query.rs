//! Which report is asked for.

use std::{ops::Range, time::Duration};

use heartprobe_fleet::{Fleet, Target, matchers::LabelMatchers, relabel::is_label_name};
use heartprobe_time::{calendar, calendar::TimeZone};
use heartprobe_web::api::{
    csv::AnswerFormat,
    parameters::{PageSize, TimeParameter},
};
use serde::Deserialize;

/// How long the time is that a report is about, unless the question says it.
const USUAL_LENGTH: Duration = Duration::from_hours(30 * 24);

/// What is asked for.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReportQuery {
    /// From this time on, usually 30 days ago.
    since: Option<TimeParameter>,
    /// Until this time, usually now and never later.
    until: Option<TimeParameter>,
    /// The time to take for now, so that an earlier report can be repeated.
    as_of: Option<TimeParameter>,
    /// This month in place of `since` and `until`, such as 2026-11.
    month: Option<String>,
    /// The zone of the month, usually UTC.
    time_zone: Option<String>,
    /// Only this group.
    pub group: Option<String>,
    /// Only targets while they had these labels.
    pub label: Option<LabelMatchers>,
    /// The availability of this service, on the targets that had it.
    pub service: Option<String>,
    /// Also sum by this label.
    pub by: Option<String>,
    /// The availability that is aimed at, in percent.
    pub objective: Option<f64>,
    /// At most this many targets; as CSV usually all.
    limit: Option<PageSize>,
    /// Also the graphs of the worst zones.
    #[serde(default)]
    pub graphs: bool,
    /// As JSON or CSV.
    #[serde(default)]
    pub format: AnswerFormat,
}

/// The time of a report, ms since the Unix epoch.
#[derive(Clone, Debug)]
pub(super) struct Period {
    /// Without the future: nothing is known of it.
    pub time: Range<u64>,
    /// How much of it is still to come.
    pub remaining: u64,
    pub zone: TimeZone,
}

impl ReportQuery {
    /// Returns how many targets are listed at most.
    pub fn row_limit(&self) -> usize {
        match (self.limit, self.format) {
            (None, AnswerFormat::Csv) => usize::MAX,
            (limit, _) => limit.unwrap_or_default().0,
        }
    }

    /// Returns a function that says whether the report depends on a label.
    pub fn label_filter(&self) -> impl Fn(&str) -> bool + use<> {
        let by = self.by.clone();
        let selector = self.label.clone();
        move |name| {
            by.as_deref() == Some(name)
                || selector.as_ref().is_some_and(|matchers| matchers.uses_label(name))
        }
    }

    /// Returns the name of the host, if it asks for one.
    pub fn host(&self) -> Option<&str> {
        self.label.as_ref()?.required_value("target")
    }

    /// Returns whether it selects a target with today's labels.
    pub fn selects(&self, fleet: &Fleet, target: &Target) -> bool {
        let group = self.group.as_deref();
        let label = self.label.as_ref();
        group.is_none_or(|group| *fleet.group_of(target).name == *group)
            && label.is_none_or(|label| label.matches_target(fleet, target))
    }

    /// Returns the time of the steps of delay and loss that count for a period, in seconds.
    pub fn seconds(&self, time: &Range<u64>) -> Range<u64> {
        // The minute that was running then had not been recorded.
        let recorded = self.as_of.map_or(u64::MAX, |time| time.0 / 60_000 * 60);
        time.start / 1_000..time.end.div_ceil(1_000).min(recorded)
    }

    /// Checks the question at `now`, and returns its period.
    pub fn period(&self, now: u64) -> Result<Period, String> {
        if self.objective.is_some_and(|percent| !(percent > 1.0 && percent < 100.0)) {
            return Err(
                "objective: expected a percentage above 1 and below 100, such as 99.9".to_owned()
            );
        }
        if self.by.as_deref().is_some_and(|name| !is_label_name(name)) {
            return Err("by: expected the name of one label, such as site".to_owned());
        }
        let now = self.as_of.map_or(now, |time| time.0.min(now));
        let zone = calendar::time_zone(Some(self.time_zone.as_deref().unwrap_or("UTC")))?;
        let asked = match (&self.month, self.since, self.until) {
            (Some(month), None, None) => calendar::month(month, &zone)?,
            (Some(_), ..) => {
                return Err("month: expected neither since nor until beside it".to_owned());
            }
            (None, since, until) => {
                since.map_or(now.saturating_sub(USUAL_LENGTH.as_millis() as u64), |since| since.0)
                    ..until.map_or(now, |until| until.0)
            }
        };
        let time = asked.start..asked.end.min(now);
        match (time.is_empty(), &self.month) {
            (true, Some(month)) => Err(format!("month: {month} has not begun")),
            (true, None) => Err("since: expected a time before until and before now".to_owned()),
            (false, _) => Ok(Period { time, remaining: asked.end.saturating_sub(now), zone }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_includes_the_running_second() {
        assert_eq!(ReportQuery::default().period(60_900).unwrap().time.end, 60_900);
    }

    #[test]
    fn report_ends_now_at_the_latest() {
        let period = |query: ReportQuery| {
            query.period(60_000).ok().map(|period| (period.time, period.remaining))
        };
        let between = |since, until| {
            period(ReportQuery {
                since: Some(TimeParameter(since)),
                until: Some(TimeParameter(until)),
                ..ReportQuery::default()
            })
        };
        assert_eq!(between(1, 2), Some((1..2, 0)));
        assert_eq!(between(1, 70_000), Some((1..60_000, 10_000)));
        assert_eq!(between(60_000, 70_000), None);
        let repeated = ReportQuery {
            until: Some(TimeParameter(70_000)),
            as_of: Some(TimeParameter(50_000)),
            ..ReportQuery::default()
        };
        assert_eq!(period(repeated), Some((0..50_000, 20_000)));
        let month = |month: &str| {
            period(ReportQuery { month: Some(month.into()), ..ReportQuery::default() })
        };
        assert_eq!(
            [month("1970-01"), month("1970-02")],
            [Some((0..60_000, 31 * 86_400_000 - 60_000)), None]
        );
    }
}
