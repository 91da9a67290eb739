//! Reviews the incidents whose members are whole groups.

use std::{cell::LazyCell, sync::Arc};

use foldhash::HashSet;
use heartprobe_fleet::Group;

use super::{ledger::Ledger, members, table};
use crate::{
    Headline, SharedMembers,
    register::RETENTION,
    tracker::{
        due::{
            census::Census,
            groups::{self, Groups, Shortage},
            shortages,
        },
        values::{FaultId, Reading, Row, SEVERAL_GROUPS, Step, Subject},
    },
};

/// Adopts the incidents of other monitors, with those of their groups that are short here too.
pub fn follow_peers(groups: &Groups, step: &Step<'_>, ledger: &mut Ledger) {
    while let Some(at) = ledger.adopt(|offer| !named(groups, step, offer, true).is_empty()) {
        add_named(groups, step, ledger, at);
    }
    for at in 0..ledger.open.len() {
        if ledger.open[at].has_several_groups() && !ledger.open[at].wave.is_absorbed {
            add_named(groups, step, ledger, at);
        }
    }
}

fn add_named(groups: &Groups, step: &Step<'_>, ledger: &mut Ledger, at: usize) {
    let open = &mut ledger.open[at];
    let mut new = named(groups, step, open.headline(), open.is_new);
    new.retain(|shortage| open.row(shortage.key).is_none());
    if !new.is_empty() {
        for theirs in step.view.members_elsewhere(&open.headline().id) {
            open.edit().note_labels(None, theirs.values.iter());
        }
        members::add_groups(
            ledger,
            at,
            new.iter().map(|shortage| (&*shortage.group.name, &shortage.labels)),
        );
    }
}

/// Returns the short groups that other monitors have in an incident.
fn named<'a>(
    groups: &'a Groups,
    step: &Step<'_>,
    headline: &Headline,
    is_new: bool,
) -> Vec<&'a Shortage> {
    let find = |name: &str| groups.short.get(&Group::key(name));
    let of_peer = |theirs: Arc<SharedMembers>| -> Vec<_> {
        // Thousands of names do not fit into a message.
        if theirs.groups.is_empty() && is_new {
            let fits = |shortage: &&Shortage| {
                let agrees =
                    |(name, value)| shortage.labels.get(name).is_none_or(|actual| actual == value);
                !shortage.is_announced
                    && groups.since(&shortage.group.name) <= headline.opened
                    && headline.labels.iter().all(agrees)
                    && Some(shortages::lack(
                        &[shortage],
                        headline.is_scaled_to_zero() && shortage.group.min_up.is_none(),
                    )) == headline.facts.lack
            };
            return groups.short.values().filter(fits).collect();
        }
        theirs.groups.iter().filter_map(|name| find(name)).collect()
    };
    let mut named = Vec::from_iter(headline.short_group().and_then(find));
    if headline.short_group() == Some(SEVERAL_GROUPS) {
        named.extend(step.view.members_elsewhere(&headline.id).into_iter().flat_map(of_peer));
    }
    named.retain(|shortage| shortage.due.is_some());
    named
}

/// Updates the incidents. That of one group counts the hosts that it lacks, and that of several
/// counts the groups. Returns whether a group has lost its cover, and the released groups.
pub fn review(
    groups: &Groups,
    census: &Census,
    step: &Step<'_>,
    ledger: &mut Ledger,
) -> (bool, Vec<FaultId>) {
    let needing_hosts = LazyCell::new(|| {
        let all = step.view.fleet().groups.iter();
        all.filter(|group| !group.gone && groups::needed(group) > 0)
            .map(|group| Group::key(&group.name))
            .collect::<HashSet<_>>()
    });
    let now = (ledger.clock, step.time);
    let mut has_left = false;
    let mut released = Vec::new();
    for open in ledger.open.iter_mut().filter(|open| open.headline().short_group().is_some()) {
        let is_covered = |row: &Row| row.state.is_covered();
        let before = open.count_with(is_covered);
        let rows = open.rows.len();
        // An end here would end the page for a group that only other monitors find short.
        let is_foreign =
            |name: &String| name != SEVERAL_GROUPS && !groups.short.contains_key(&Group::key(name));
        let read = |row: &Row| match groups.short.get(&row.key) {
            Some(shortage)
                if shortage.due.is_some() && !step.view.excuses(shortage.key, &shortage.labels) =>
            {
                Reading::Fails
            }
            None if needing_hosts.contains(&row.key) => Reading::Works,
            _ => Reading::Withdrawn,
        };
        let is_needed = open.count() == 0
            && open.rows.values().all(|row| read(row) != Reading::Fails)
            && step
                .view
                .members_elsewhere(&open.headline().id)
                .iter()
                .any(|theirs| theirs.groups.iter().any(is_foreign));
        let linger = if is_needed { RETENTION } else { step.settings.resolve_after };
        let short_since = |id: &FaultId| match id.subject {
            Subject::Key(key) => groups.short_since(&groups.short.get(&key)?.group.name),
            Subject::Host(_) => None,
        };
        let verdict = |id: &FaultId| short_since(id).or(Some(now.0));
        let refreshed = table::refresh(open, now, linger, verdict, |_, _, row| read(row));
        released.extend(refreshed.released);
        has_left |= open.count_with(is_covered) < before || open.rows.len() < rows;
        let short = groups.failing_in(open);
        let is_lone = !open.has_several_groups();
        if let Some(first) = short.first() {
            let has_left_healthy = open.headline().is_scaled_to_zero()
                && short.iter().all(|shortage| census[shortage.domain].listed() == 0);
            let detail = shortages::describe(census, &short, is_lone, has_left_healthy);
            open.is_changed |= detail != open.detail;
            open.detail = detail;
            if is_lone {
                open.weight = groups::needed(&first.group) - first.working;
            }
        }
    }
    (has_left, released)
}
