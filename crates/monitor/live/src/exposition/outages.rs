//! The series that tell a host which is cut off from one that the monitor cannot judge. Both are
//! `unknown`, but the first is down, as it is in reports.

use std::{cmp::Reverse, io};

use heartprobe_fleet::Detail;
use heartprobe_rows::marks::union;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::TargetIndex;

use super::{family::write_family, shown, target_families::DOWN_TIME, text::Text};
use crate::overview::Overview;

/// A further series for every host of a dead site would delay its page.
const MAX_DOWN_TIMES: usize = 1_000;

fn is_cut_off(overview: &Overview<'_>, host: TargetIndex) -> bool {
    let verdict = overview.verdict(host);
    verdict.state() == State::Unknown
        && (matches!(verdict.bare_cause(), Cause::MassFailure(_))
            || overview.is_behind_dead_parent(host))
}

pub(super) fn write_cut_off(text: &mut Text<'_>, overview: &Overview<'_>) -> io::Result<()> {
    let name = "heartprobe_cut_off_targets";
    let help = "Unknown targets behind a dead parent or in a held mass failure; missing for groups without any.";
    text.family(name, "gauge", help);
    let hosts = overview.not_up().into_iter();
    let counts = overview.count_by_group(hosts.filter(|&host| is_cut_off(overview, host)));
    for (number, group) in shown(&overview.fleet).filter(|&(number, _)| counts[number] > 0) {
        text.sample(name, [("group", &*group.name)], counts[number])?;
    }
    Ok(())
}

pub(super) fn write_down_times(text: &mut Text<'_>, overview: &Overview<'_>) -> io::Result<()> {
    let own = &overview.own;
    let mut hosts = match own.fleet.detail {
        Detail::Groups => Vec::new(),
        _ => own.live.published.verdicts.other_than_up(own.fleet.targets.len()),
    };
    hosts.retain(|&host| match own.verdict(host).state() {
        State::Dead => own.fleet.target(host).is_some(),
        State::Unknown => overview.in_whole(host).is_some_and(|host| is_cut_off(overview, host)),
        _ => false,
    });
    if hosts.len() > MAX_DOWN_TIMES {
        // The times are copied because verdicts can change during the selection.
        let with_time = |host| (Reverse(own.verdict(host).since()), host);
        let mut outages: Vec<_> = hosts.into_iter().map(with_time).collect();
        let (newest, ..) = outages.select_nth_unstable(MAX_DOWN_TIMES);
        hosts = newest.iter().map(|&(_, host)| host).collect();
    }
    write_family(text, own, &DOWN_TIME, Some(&union(&[&hosts])))
}
