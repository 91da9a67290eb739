//! The next times of recurring maintenance.

use std::fmt;

use heartprobe_config::Config;
use heartprobe_fleet::{Fleet, TargetSearch};
use heartprobe_live::maintenance::SelectorDoubt;
use heartprobe_values::{
    duration::rounded,
    table::{Alignment, write_table},
};

/// Writes the table for `now`, ms since the Unix epoch.
pub(super) fn write(
    f: &mut fmt::Formatter<'_>,
    config: &Config,
    fleet: &Fleet,
    now: u64,
) -> fmt::Result {
    let mut warnings = Vec::new();
    let mut search = TargetSearch::new(fleet);
    let mut windows =
        vec![["maintenance", "hosts", "targets", "lasts", "next times"].map(str::to_owned)];
    for (window, repeat) in
        config.maintenance.iter().filter_map(|window| Some((window, window.repeat()?)))
    {
        let targets = window.targets(&mut search).len();
        let next = repeat.cron.next_times(now);
        windows.push([
            window.id.clone(),
            window.to_string(),
            targets.to_string(),
            rounded(repeat.duration.as_millis() as u64),
            next,
        ]);
        let plan = window.plan.as_ref();
        if let Some(doubt) = plan.and_then(|plan| SelectorDoubt::find(&plan.selector, fleet))
            && targets > 0
        {
            warnings.push(format!("maintenance {}: {doubt}", window.id));
        }
    }
    let errors = search.errors().iter();
    warnings.extend(errors.map(|error| format!("maintenance: {error}")));
    if windows.len() > 1 {
        writeln!(f)?;
        write_table(f, &windows, Alignment::Left)?;
    }
    warnings.iter().try_for_each(|warning| writeln!(f, "warning: {warning}"))
}
