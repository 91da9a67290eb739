//! Sums the periods of targets into the rows of a report.

use std::{
    borrow::Cow, cell::LazyCell, cmp::Reverse, collections::BTreeMap, io, ops::Range, path::Path,
    sync::Arc,
};

use heartprobe_history::{
    Cohort, FleetHistory, HistoryScope, Labels, TargetNumbers, TargetPeriod, describe_shard,
};
use heartprobe_incident_types::Incident;
use heartprobe_live::{incidents::archive, snapshot::Live};
use heartprobe_storage::damage::Damage;
use heartprobe_time::calendar;
use heartprobe_values::duration::rounded;
use heartprobe_verdicts::availability::Availability;
use probe_common::index::TargetIndex;

use super::{
    costs::{self, costliest, count_by},
    query::{Period, ReportQuery},
    scopes::{Scope, ScopeCoverage, Scopes},
    targets::TargetSums,
    types::{
        AvailabilityReport, FleetReport, GroupAvailability, NetworkReport, TargetAvailability,
        ZoneAvailability,
    },
};

/// How many gaps a report lists with their times.
const NAMED_GAPS: usize = 3;

/// The summed availability of a set of targets.
#[derive(Clone, Copy, Debug, Default)]
struct Sum {
    availability: Availability,
    targets: usize,
    /// How many of them are still configured.
    current: u64,
}

impl Sum {
    /// Adds a number of `targets` that all have these periods.
    fn add<'a, 'b: 'a>(
        &mut self,
        periods: impl Iterator<Item = &'a &'a TargetPeriod<'b>>,
        targets: usize,
    ) {
        self.targets += targets;
        let mut is_current = false;
        for period in periods {
            self.availability += period.availability.times(targets as u64);
            is_current |= matches!(period.labels, Labels::Current(..));
        }
        if is_current {
            self.current += targets as u64;
        }
    }
}

/// The sums behind all rows of a report.
#[derive(Debug, Default)]
struct Sums<'a> {
    total: Sum,
    groups: BTreeMap<&'a str, Sum>,
    zones: BTreeMap<Cow<'a, str>, Sum>,
    targets: TargetSums,
    scopes: Scopes<'a>,
    /// If the query asks for one host: the configured targets with that name.
    named: Option<Vec<TargetIndex>>,
}

impl<'a> Sums<'a> {
    /// Adds the periods of a cohort that the query selects.
    fn select(&mut self, cohort: Cohort<'a>, query: &ReportQuery, numbers: &TargetNumbers) {
        let Cohort { mut targets, periods } = cohort;
        let in_group = |period: &&TargetPeriod<'_>| {
            query.group.as_deref().is_none_or(|group| period.labels.group() == group)
        };
        let (periods, others): (Vec<_>, Vec<_>) = periods.iter().partition(in_group);
        for period in others {
            self.scopes.add_period(period, false);
        }
        let Some(selector) = query.label.as_ref().filter(|_| !periods.is_empty()) else {
            return self.add(&periods, targets, query, numbers);
        };
        if let Some(named) = &self.named {
            let listed = targets.len();
            targets.retain(|&number| {
                let index = TargetIndex(number);
                named.contains(&index) || numbers.fleet().target(index).is_none()
            });
            if targets.len() < listed {
                for period in &periods {
                    self.scopes.add_period(period, false);
                }
            }
        }
        // A selector can tell the targets apart by name or address. The key says which periods it selects.
        let mut parts: BTreeMap<Vec<bool>, Vec<u32>> = BTreeMap::new();
        for number in targets {
            let name = LazyCell::new(|| numbers.id(number).target);
            let target = numbers.fleet().target(TargetIndex(number));
            let host = target.map(|target| (numbers.fleet(), target));
            // The history has no addresses.
            let address = match target {
                Some(target) => target.address.map(|address| address.ip()),
                None => name.parse().ok(),
            };
            let selected = periods.iter().map(|period| {
                selector.matches_host(host, address, |label| match label {
                    "target" => Some(Cow::from(&**name)),
                    label => period.labels.get(label).map(Cow::from),
                })
            });
            parts.entry(selected.collect()).or_default().push(number);
        }
        for (selected, targets) in parts {
            let mut chosen = Vec::new();
            for (&period, is_selected) in periods.iter().zip(selected) {
                if is_selected {
                    chosen.push(period);
                } else {
                    self.scopes.add_period(period, false);
                }
            }
            self.add(&chosen, targets, query, numbers);
        }
    }

    fn add(
        &mut self,
        periods: &[&TargetPeriod<'a>],
        targets: Vec<u32>,
        query: &ReportQuery,
        numbers: &TargetNumbers,
    ) {
        let Some(first) = periods.first() else { return };
        for period in periods {
            self.scopes.add_period(period, true);
        }
        let mut one = Sum::default();
        one.add(periods.iter(), 1);
        self.total.add(periods.iter(), targets.len());
        let group = self.groups.entry(first.labels.group()).or_default();
        group.add(periods.iter(), targets.len());
        match query.by.as_deref() {
            None => {}
            Some("target") => {
                for &number in &targets {
                    let name = numbers.id(number).target.to_string();
                    self.zones.entry(name.into()).or_default().add(periods.iter(), 1);
                }
            }
            Some(by) => {
                let zone_of = |period: &TargetPeriod<'a>| period.labels.get(by).unwrap_or_default();
                let mut periods = periods.to_vec();
                periods.sort_by_key(|period| zone_of(period));
                for part in periods.chunk_by(|one, next| zone_of(one) == zone_of(next)) {
                    let zone = self.zones.entry(zone_of(part[0]).into()).or_default();
                    zone.add(part.iter(), targets.len());
                }
            }
        }
        self.targets.add(targets, one.availability, one.current > 0);
    }
}

/// Builds the report, which ranks `outages` by cost. The rows of targets come separately, so that CSV can stream them.
pub(super) fn make(
    folder: &Path,
    live: &Live,
    query: &ReportQuery,
    period: &Period,
    outages: &[Arc<Incident>],
    now: u64,
    network: &dyn Fn(&BTreeMap<Scope<'_>, ScopeCoverage>) -> NetworkReport,
) -> io::Result<(FleetReport, impl Iterator<Item = TargetAvailability> + Send + use<>)> {
    let snapshot = live.snapshot();
    let settings = live.incidents.settings.load_full();
    let is_named = query.label_filter();
    let levels = settings.topology.clone();
    let is_needed = move |name: &str| is_named(name) || levels.iter().any(|level| level == name);
    let service = query.service.as_deref();
    let mut scope = HistoryScope { host: query.host(), service, ..HistoryScope::default() };
    if service.is_none() {
        scope.blamed.extend(outages.iter().flat_map(|incident| costs::failed_services(incident)));
    }
    let history =
        FleetHistory::read_with_labels(folder, &snapshot, &period.time, now, &scope, is_needed)?;
    let mut sums = Sums {
        targets: TargetSums::new(query.row_limit()),
        scopes: Scopes::new(query, &settings.topology),
        named: query.host().map(|name| history.numbers().fleet().named(name)),
        ..Sums::default()
    };
    for cohort in history.cohorts(&snapshot) {
        sums.select(cohort, query, history.numbers());
    }
    let Sums { total, mut groups, zones, targets, scopes, named } = sums;
    let scopes = scopes.finish(history.numbers().fleet(), query, named.as_deref());
    let outages = costs::rank(outages, &targets.down(), &history);
    let in_group = count_by(&outages, "group");
    let in_zone = count_by(&outages, query.by.as_deref().unwrap_or_default());
    let row = |sum: Sum, incidents: usize| {
        let ahead = sum.current.saturating_mul(period.remaining);
        let cause = sum.availability.cause.map(|cause| history.cause(cause));
        AvailabilityReport {
            incidents: (incidents > 0 && sum.availability.outages > 0).then_some(incidents),
            ..AvailabilityReport::new(sum.availability, ahead, query.objective).with_cause(cause)
        }
    };
    let configured = history.numbers().fleet().groups.iter().filter(|group| {
        !group.gone && query.group.as_deref().is_none_or(|name| *group.name == *name)
    });
    let mut in_order: Vec<_> = configured
        .map(|group| (&*group.name, groups.remove(&*group.name).unwrap_or_default()))
        .collect();
    let has_all = query.label.is_none() && service.is_none() || query.group.is_some();
    in_order.retain(|(_, sum)| has_all || sum.targets > 0);
    let mut zones: Vec<_> = zones.into_iter().collect();
    zones.sort_by(|(_, one), (_, other)| {
        one.availability
            .share()
            .unwrap_or(1.0)
            .total_cmp(&other.availability.share().unwrap_or(1.0))
    });
    let time = |time| calendar::format(time, &calendar::TimeZone::UTC, "%Y-%m-%dT%H:%M:%SZ");
    let report = FleetReport {
        since: time(period.time.start),
        until: time(period.time.end),
        unix_ms: [period.time.start, period.time.end],
        service: query.service.clone(),
        missing: describe_missing(live, &history, period)?,
        time_zone: calendar::zone_name(&period.zone),
        objective: query.objective,
        target_count: total.targets,
        total: row(total, outages.len()),
        groups: in_order
            .into_iter()
            .chain(groups)
            .map(|(group, sum)| GroupAvailability {
                group: group.to_owned(),
                targets: sum.targets,
                availability: row(sum, in_group(group)),
            })
            .collect(),
        zones: zones
            .into_iter()
            .map(|(zone, sum)| ZoneAvailability {
                availability: row(sum, in_zone(&zone)),
                zone: zone.into_owned(),
                targets: sum.targets,
            })
            .collect(),
        incidents: costliest(&outages),
        targets: Vec::new(),
        network: service.is_none().then(|| network(&scopes)),
    };
    let rows = targets.into_rows(history, period.remaining, query.objective);
    Ok((report, rows))
}

/// Says what the report lacks; `None` if it is complete.
fn describe_missing(
    live: &Live,
    history: &FleetHistory,
    period: &Period,
) -> io::Result<Option<String>> {
    let (damage, dropped) = match live.incidents.folder.get() {
        Some(folder) => (
            archive::damage_in(folder, &period.time)?,
            archive::describe_dropped(folder, period.time.start)?,
        ),
        None => (Vec::new(), None),
    };
    let notices = [
        describe_shard(live, period.time.start),
        describe_gaps(history, period),
        describe_repeats(history, period),
        Damage::describe(history.damage().iter().chain(&damage)),
        dropped,
    ];
    Ok(notices.into_iter().flatten().reduce(|one, next| format!("{one}; {next}")))
}

/// Describes the time that counts twice because the clock was set back; `None` if there is none.
fn describe_repeats(history: &FleetHistory, period: &Period) -> Option<String> {
    let shown = history.observed().length_within(&period.time);
    let more = history.counted().saturating_sub(shown);
    (more >= 1_000).then(|| {
        format!(
            "the monitor's clock was set back, so the report counts {} more than the clock shows",
            rounded(more)
        )
    })
}

/// Describes the gaps of the history in a period; `None` if there are none.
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
    let observed = history.observed().length_within(time);
    let length = time.end - time.start;
    Some(format!(
        "this monitor observed {} of {}; it has no record {}{more}",
        rounded(observed),
        rounded(length),
        gaps.iter().map(name).collect::<Vec<_>>().join(", ")
    ))
}
