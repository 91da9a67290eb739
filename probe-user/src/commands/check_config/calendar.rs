//! The next runs of jobs, and the next times of recurring maintenance.

use std::{
    fmt,
    iter::successors,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_config::Config;
use heartprobe_core::{
    calendar::{TimeZone, format},
    fleet::{Fleet, TargetSearch},
    parse::duration::rounded,
};
use heartprobe_jobs::Rhythm;
use heartprobe_state::maintenance::SelectorDoubt;

use crate::commands::table::{Alignment, write_table};

/// How many times are shown.
const SHOWN: usize = 3;

fn next_times(after: impl Fn(u64) -> Option<u64>, now: u64, zone: &TimeZone) -> String {
    let times = successors(after(now), |&time| after(time)).take(SHOWN);
    times
        .map(|time| format(time, zone, "%a %Y-%m-%d %H:%M %Z"))
        .collect::<Vec<_>>()
        .join(", ")
}

fn shown(duration: Duration) -> String {
    rounded(duration.as_millis() as u64)
}

/// Writes both tables for `now`, ms since the Unix epoch.
pub(super) fn write(
    f: &mut fmt::Formatter<'_>,
    config: &Config,
    fleet: &Fleet,
    now: u64,
) -> fmt::Result {
    let mut warnings = Vec::new();
    let mut jobs =
        vec![["job", "schedule", "grace", "max duration", "next runs"].map(str::to_owned)];
    for job in &config.jobs {
        let schedule = &job.schedule;
        let next = match &schedule.rhythm {
            Rhythm::Cron(cron) => next_times(|time| cron.after(time), now, &schedule.zone),
            Rhythm::Every(period) => format!("{} after each start", shown(*period)),
        };
        jobs.push([
            job.id(),
            schedule.rhythm.to_string(),
            shown(schedule.grace),
            shown(schedule.max_duration),
            next,
        ]);
        if let Some(host) = job
            .host
            .as_ref()
            .filter(|host| fleet.named(host).is_empty())
        {
            warnings.push(format!("job {}: {host} is no target, so its outages and maintenance do not silence the job", job.name));
        }
    }
    let mut search = TargetSearch::new(fleet);
    let mut windows =
        vec![["maintenance", "hosts", "targets", "lasts", "next times"].map(str::to_owned)];
    for (window, repeat) in config
        .maintenance
        .iter()
        .filter_map(|window| Some((window, window.repeat()?)))
    {
        let targets = window.targets(&mut search).len();
        let next = next_times(|time| repeat.cron.after(time), now, repeat.cron.zone());
        windows.push([
            window.id.clone(),
            window.to_string(),
            targets.to_string(),
            shown(repeat.duration),
            next,
        ]);
        let first = window.occurrence(UNIX_EPOCH + Duration::from_millis(now));
        let plan = window.plan.as_ref();
        if let Some(doubt) = plan.and_then(|plan| SelectorDoubt::find(&plan.selector, fleet))
            && targets > 0
        {
            warnings.push(format!("maintenance {}: {doubt}", window.id));
        }
        if targets == 0 {
            warnings.push(format!(
                "maintenance {} matches no target; check its hosts",
                window.id
            ));
        } else if first.is_some_and(|first| {
            window
                .occurrence(first.until)
                .is_some_and(|next| next.since <= first.until)
        }) {
            warnings.push(format!("maintenance {} begins again before it ends; check its cron expression and duration", window.id));
        }
    }
    let errors = search.errors().iter();
    warnings.extend(errors.map(|error| format!("maintenance: {error}")));
    for table in [jobs, windows].iter().filter(|table| table.len() > 1) {
        writeln!(f)?;
        write_table(f, table, Alignment::Left)?;
    }
    warnings
        .iter()
        .try_for_each(|warning| writeln!(f, "warning: {warning}"))
}
