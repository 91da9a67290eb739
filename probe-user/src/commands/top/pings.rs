//! Adapts the monitor's answers to `heartprobe run HOST...`, whose user thinks of `ping`.

use heartprobe_live::ranking::sort_by_rank;
use heartprobe_verdicts::cause::CauseKind;
use heartprobe_web::api::targets::{PingMark, TargetSummary};

use super::{
    answer::{TopAnswer, TopOrder},
    chart::marks,
};

/// Replaces a cause that names a key of the configuration.
pub const OVERDUE_ADVICE: &str = "too slow; raise the timeout with -i, up to 4s";

/// The newest pings look missed until their overdue replies come.
const RECENT_PINGS: usize = 10;

/// Removes incidents, counts outages as loss, and words advice for the command line.
pub fn adapt(answer: &mut TopAnswer) {
    answer.summary.incidents.clear();
    answer.summary.mass_failures.clear();
    let opened = answer.opened.iter_mut().map(|opened| {
        opened.summary.sparkline.clone_from(&opened.recent_rtt_seconds);
        &mut opened.summary
    });
    for target in answer.targets.targets.iter_mut().chain(opened) {
        target.paging = None;
        target.loss = loss_with_outages(target).or(target.loss);
        if is_too_slow(target) {
            OVERDUE_ADVICE.clone_into(&mut target.verdict.cause);
            // The row has room for either the times or the advice.
            target.rtt_seconds = None;
            target.loss = None;
        }
    }
    if answer.query.order == TopOrder::Loss {
        sort_by_rank(&mut answer.targets.targets, |target| {
            target.loss.map_or(1, |loss| (loss * -1e9) as i128)
        });
    }
}

/// The cause is that of the verdict's beginning, and the first reply may have come after it.
fn is_too_slow(target: &TargetSummary) -> bool {
    let mut recent = target.ping_results.iter().rev().take(RECENT_PINGS);
    match target.verdict.facts.kind {
        CauseKind::Missed => recent.any(|&mark| mark == PingMark::Overdue),
        kind => kind == CauseKind::RepliesOverdue,
    }
}

/// Returns the loss that the sparkline shows, for a host whose row has times.
fn loss_with_outages(target: &TargetSummary) -> Option<f64> {
    target.rtt_seconds.or(target.loss)?;
    let pings = marks(&target.sparkline, &target.ping_results);
    let lost =
        pings.iter().filter(|ping| ping.is_err_and(|mark| mark != PingMark::Overdue)).count();
    (!pings.is_empty()).then(|| lost as f64 / pings.len() as f64)
}
