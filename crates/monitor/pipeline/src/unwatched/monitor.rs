//! Finds the faults of the monitors themselves: one finding for each cause, whichever monitors have it.

use std::collections::BTreeMap;

use heartprobe_cluster::faults::{Fault, FaultSource, Faults};
use heartprobe_incidents::{Finding, Severity};
use heartprobe_live::snapshot::Live;
use heartprobe_metrics::{MonitorMetrics, Unfit};
use heartprobe_os::supervisor;
use heartprobe_time::Moment;

pub fn findings(live: &Live, metrics: &MonitorMetrics, now: Moment, time: u64) -> Vec<Finding> {
    let faults = live.extensions.board::<Faults>();
    let reload = metrics.config().error;
    let reload = reload.map(|error| {
        format!("the reload was rejected, so the old configuration is in use: {error}")
    });
    faults.set(FaultSource::Reload, reload);
    faults.set(FaultSource::Discovery, discovery(metrics));
    faults.set(FaultSource::Overload, overload(metrics));
    let threads = supervisor::failures(now);
    faults.set(
        FaultSource::Thread,
        first_of(threads.iter().map(ToString::to_string)),
    );

    let all = faults.all(now);
    let stops_pages =
        |fault: &Fault| fault.is_due && fault.cause == FaultSource::Notifications.cause();
    metrics
        .fitness
        .set_pages_failing(all.iter().any(stops_pages));
    let mut by_cause: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for fault in &all {
        by_cause.entry(&fault.cause).or_default().push(fault);
    }
    let findings = by_cause.into_iter().filter_map(|(cause, mut faults)| {
        faults.sort_by_key(|fault| (!fault.is_due, &fault.text));
        let summary = first_of(faults.iter().map(|fault| fault.text.clone()))?;
        Some(Finding {
            is_explained: !faults[0].is_due,
            ..Finding::unwatched(cause, Severity::Warning, summary, super::began(time))
        })
    });
    findings.collect()
}

/// Returns the first text, and how many others there are.
fn first_of(mut texts: impl Iterator<Item = String>) -> Option<String> {
    let first = texts.next()?;
    Some(match texts.count() {
        0 => first,
        more => format!("{first} (and {more} more)"),
    })
}

fn discovery(metrics: &MonitorMetrics) -> Option<String> {
    first_of(metrics.files.all().into_iter().filter_map(|(id, read)| {
        let error = read
            .error
            .or_else(|| metrics.files.skipped(&id).1.into_iter().next())?;
        let (group, source) = (&id.0, id.1.display().to_string());
        let error = if error.contains(&source) {
            error
        } else {
            format!("{source}: {error}")
        };
        Some(format!("group {group} may lack targets: {error}"))
    }))
}

fn overload(metrics: &MonitorMetrics) -> Option<String> {
    let what = if metrics.fitness.has(Unfit::ReceiveOverflow) {
        "a full buffer drops replies"
    } else if metrics.fitness.has(Unfit::BehindSchedule) {
        "pings are behind schedule"
    } else {
        return None;
    };
    Some(format!(
        "{what}, so outages are found late, and actions other than messages are suspended"
    ))
}
