//! Sums the periods of targets into the rows of a report.

use std::{
    borrow::Cow,
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
    io,
    ops::Range,
    path::Path,
    sync::Arc,
};

use heartprobe_core::{
    availability::Availability, calendar, fleet::TargetId, parse::duration::rounded,
};
use heartprobe_incidents::Incident;
use heartprobe_state::{
    history::{FleetHistory, TargetPeriod},
    snapshot::Live,
};
use probe_common::index::TargetIndex;

use super::{
    costs::costliest,
    query::{Period, ReportQuery},
    types::{
        AvailabilityReport, FleetReport, GroupAvailability, TargetAvailability, ZoneAvailability,
    },
};

/// How many gaps are named.
const NAMED_GAPS: usize = 3;

/// The periods of some targets.
#[derive(Debug, Default)]
struct Sum {
    availability: Availability,
    targets: HashSet<usize>,
    /// How many of them are still configured.
    current: u64,
}

impl Sum {
    fn add(&mut self, period: &TargetPeriod<'_>) {
        self.availability += period.availability;
        self.targets.insert(period.number);
        self.current += u64::from(period.current.is_some());
    }
}

/// All rows.
#[derive(Debug, Default)]
struct Sums {
    total: Sum,
    groups: BTreeMap<Arc<str>, Sum>,
    zones: BTreeMap<String, Sum>,
    /// By [`TargetPeriod::number`], each with its number in the fleet if it is still configured.
    targets: HashMap<usize, (TargetId, Availability, Option<TargetIndex>)>,
}

impl Sums {
    fn add(&mut self, period: TargetPeriod<'_>, query: &ReportQuery) {
        if !is_wanted(query, &period) {
            return;
        }
        self.total.add(&period);
        self.groups
            .entry(period.id.group.clone())
            .or_default()
            .add(&period);
        if let Some(by) = &query.by {
            self.zones
                .entry(label(&period, by).unwrap_or_default().to_owned())
                .or_default()
                .add(&period);
        }
        let (_, availability, index) =
            self.targets
                .entry(period.number)
                .or_insert((period.id, Availability::default(), None));
        *availability += period.availability;
        *index = period.current.map(|(index, _)| index);
    }
}

fn label<'a>(period: &'a TargetPeriod<'_>, name: &str) -> Option<&'a str> {
    match name {
        "group" => Some(&period.id.group),
        "target" => Some(&period.id.target),
        name => period.labels.get(name).map(String::as_str),
    }
}

fn is_wanted(query: &ReportQuery, period: &TargetPeriod<'_>) -> bool {
    // The history has no addresses.
    let address = || {
        period
            .current
            .and_then(|(_, target)| Some(target.address?.ip()))
            .or_else(|| period.id.target.parse().ok())
    };
    query
        .group
        .as_deref()
        .is_none_or(|group| *period.id.group == *group)
        && query.label.as_ref().is_none_or(|wanted| {
            wanted.matches(address(), |name| label(period, name).map(Cow::from))
        })
}

/// Returns the report with all of its targets, and the costliest of these `outages`.
pub(super) fn make(
    folder: &Path,
    live: &Live,
    query: &ReportQuery,
    period: &Period,
    outages: &[Arc<Incident>],
    now: u64,
) -> io::Result<FleetReport> {
    let snapshot = live.snapshot();
    let began = now.saturating_sub(live.probers.age().as_millis() as u64);
    let history = FleetHistory::read(folder, &snapshot, period.time.clone(), began, now)?;
    let mut sums = Sums::default();
    history.visit(&snapshot, now, |one| sums.add(one, query));
    let Sums {
        total,
        mut groups,
        zones,
        targets,
    } = sums;
    let row = |of: Availability, current: u64| {
        row(
            of,
            current.saturating_mul(period.remaining),
            query.objective,
            &history,
        )
    };
    let configured = snapshot.fleet.groups.iter().filter(|group| {
        !group.gone
            && query
                .group
                .as_deref()
                .is_none_or(|name| *group.name == *name)
    });
    let mut in_order: Vec<_> = configured
        .map(|group| {
            (
                group.name.clone(),
                groups.remove(&group.name).unwrap_or_default(),
            )
        })
        .collect();
    in_order.retain(|(_, sum)| {
        query.label.is_none() || query.group.is_some() || !sum.targets.is_empty()
    });
    let mut zones: Vec<_> = zones.into_iter().collect();
    zones.sort_by(|(_, one), (_, other)| {
        one.availability
            .share()
            .unwrap_or(1.0)
            .total_cmp(&other.availability.share().unwrap_or(1.0))
    });
    let mut targets: Vec<_> = targets.into_iter().collect();
    targets.sort_unstable_by_key(|&(number, (_, of, index))| {
        (Reverse(of.down), index.is_none(), index, number)
    });
    let targets = targets
        .into_iter()
        .map(|(_, (id, of, index))| TargetAvailability {
            id,
            availability: row(of, index.is_some().into()),
        });
    let targets: Vec<_> = targets.collect();
    let time = |time| calendar::format(time, &calendar::TimeZone::UTC, "%Y-%m-%dT%H:%M:%SZ");
    let missing: Vec<_> = [live.describe_share(), describe_gaps(&history, period)]
        .into_iter()
        .flatten()
        .collect();
    Ok(FleetReport {
        since: time(period.time.start),
        until: time(period.time.end),
        missing: (!missing.is_empty()).then(|| missing.join("; ")),
        time_zone: calendar::zone_name(&period.zone),
        objective: query.objective,
        target_count: total.targets.len(),
        total: row(total.availability, total.current),
        groups: (in_order.into_iter().chain(groups))
            .map(|(group, sum)| GroupAvailability {
                group: group.to_string(),
                targets: sum.targets.len(),
                availability: row(sum.availability, sum.current),
            })
            .collect(),
        zones: (zones.into_iter())
            .map(|(zone, sum)| ZoneAvailability {
                zone,
                targets: sum.targets.len(),
                availability: row(sum.availability, sum.current),
            })
            .collect(),
        incidents: costliest(outages, &targets, &history, now),
        targets,
    })
}

/// The budget also covers the time that is `ahead` in the period, ms.
fn row(
    of: Availability,
    ahead: u64,
    objective: Option<f64>,
    history: &FleetHistory,
) -> AvailabilityReport {
    let seconds = |ms: u64| ms as f64 / 1_000.0;
    let budget = objective.map(|percent| {
        (100.0 - percent) / 100.0 * seconds((of.up + of.down).saturating_add(ahead))
    });
    let budget = budget.filter(|&budget| budget > 0.0);
    AvailabilityReport {
        availability: of.share(),
        outages: of.outages,
        up_seconds: seconds(of.up),
        down_seconds: seconds(of.down),
        unknown_seconds: seconds(of.unknown),
        mean_outage_seconds: of.mean_outage().map(seconds),
        longest_outage_seconds: seconds(of.longest),
        cause: of.cause.map(|cause| history.cause(cause).to_owned()),
        maintenance_seconds: seconds(of.maintenance),
        unobserved_seconds: seconds(of.unobserved),
        observed: of.observed(),
        budget_left: budget.map(|budget| 1.0 - seconds(of.down) / budget),
        budget_left_seconds: budget.map(|budget| ((budget - seconds(of.down)) * 1e3).round() / 1e3),
    }
}

/// Says for how much of a period the monitor has a record, unless it has one for all.
fn describe_gaps(history: &FleetHistory, Period { time, zone, .. }: &Period) -> Option<String> {
    let mut gaps: Vec<_> = history.observed().gaps_within(time.clone()).collect();
    gaps.sort_by_key(|gap| Reverse(gap.end - gap.start));
    let more = match gaps.len().checked_sub(1)?.saturating_sub(NAMED_GAPS - 1) {
        0 => String::new(),
        count => format!(", and in {count} shorter gaps"),
    };
    gaps.truncate(NAMED_GAPS);
    gaps.sort_by_key(|gap| gap.start);
    let name = |gap: &Range<u64>| {
        format!(
            "from {} to {}",
            calendar::format(gap.start, zone, "%F %T"),
            calendar::format(gap.end, zone, "%F %T %Z")
        )
    };
    let (observed, length) = (
        history.observed().length_within(time),
        time.end - time.start,
    );
    Some(format!(
        "this monitor observed {} of {}; it has no record {}{more}",
        rounded(observed),
        rounded(length),
        gaps.iter().map(name).collect::<Vec<_>>().join(", ")
    ))
}
