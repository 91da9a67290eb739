//! The incidents of whole groups, whose only member is the group.

use std::cell::LazyCell;

use foldhash::HashSet;
use heartprobe_fleet::Group;

use super::{ledger::Ledger, recovery};
use crate::{
    Headline,
    tracker::{
        due::{
            census::Census,
            groups::{self, Groups},
        },
        values::{Status, Step, Subject},
    },
};

/// Adopts and updates the incidents of whole groups. Each counts the hosts that its group lacks.
pub fn review(groups: &Groups, census: &Census, step: &Step<'_>, ledger: &mut Ledger) {
    let shortage = |headline: &Headline| groups.short.get(headline.short_group()?);
    while ledger
        .adopt(|offer| shortage(offer).is_some_and(|own| own.due.is_some()))
        .is_some()
    {}
    let needing_hosts = LazyCell::new(|| {
        let all = step.view.fleet().groups.iter();
        all.filter(|own| !own.gone && groups::needed(own) > 0)
            .map(|own| &*own.name)
            .collect::<HashSet<_>>()
    });
    for open in &mut ledger.open {
        let Some(name) = open.headline().short_group().map(str::to_owned) else {
            continue;
        };
        if open.is_new {
            let (key, labels) = (Group::key(&name), open.headline().labels.clone());
            open.add(Subject::Key(key), key, ledger.clock);
            open.edit().note_labels(
                Some(&name),
                labels.iter().map(|(name, value)| (&**name, &**value)),
            );
        }
        let status = match shortage(open.headline()) {
            Some(own) if own.due.is_some() => {
                let is_empty = census[own.domain].listed() == 0;
                let detail = own.describe(census, is_empty && open.headline().is_scaled_to_zero());
                let state = (groups::needed(&own.group) - own.working, detail);
                open.is_changed |= state.1 != open.detail;
                (open.weight, open.detail) = state;
                Status::Failing
            }
            None if needing_hosts.contains(&*name) => Status::Well,
            _ => Status::Withdrawn,
        };
        recovery::refresh(
            open,
            (ledger.clock, step.time),
            step.settings.resolve_after,
            |_, _| status,
        );
    }
}
