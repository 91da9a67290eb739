//! What the votes of `docs/reference/cluster.md` allow when only some monitors reach a live host.

use crate::{
    fleet::{DATABASES, SWITCHES, Set, filter, has, with_children},
    scenario::Settings,
    state::State,
};

/// A monitor changes its vote at the first reply, which comes within one interval.
const REVOTE: usize = 7;

/// The hosts that some monitor does not reach, by what the cluster may make of that.
pub struct Votes {
    pub disputed: Set,
    /// Most observers certainly miss them, and they have no agent that could sign a reply.
    pub must_page: Set,
    /// No observer may reach them.
    pub maybe_unknown: Set,
    /// Most observers may miss them, while none gets a signed reply.
    pub maybe_down: Set,
    /// Most observers may miss them, while none gets any reply.
    pub maybe_dead: Set,
    /// So many observers may miss their live switch that no majority can call them dead.
    pub maybe_undecided: Set,
}

impl Votes {
    /// Counts the votes in the last of the `recent` states. A reply is certain to count only from a
    /// `sound` monitor, and for a host that all monitors list `alike`.
    pub fn count(settings: Settings, recent: &[State], sound: Set, alike: Set) -> Self {
        let state = &recent[recent.len() - 1];
        let mut missed = [0; 5];
        let mut unreached = [0; 5];
        let span = if settings.monitors > 1 { REVOTE } else { 1 };
        for old in recent.iter().rev().take(span) {
            for (number, monitor) in old.monitors.iter().enumerate() {
                missed[number] |= monitor.blackholed | old.misaddressed(monitor);
                unreached[number] |= missed[number] | monitor.unrouted;
            }
        }
        let observers = settings.observers.unwrap_or(settings.monitors) as u32;
        let count =
            |test: &dyn Fn(usize) -> bool| filter(settings.all_monitors(), test).count_ones();
        let disputed = unreached.iter().fold(0, |all, hosts| all | hosts);
        let unanswered = filter(disputed, |host| {
            !has(alike, host)
                || count(&|monitor| !has(sound, monitor) || has(unreached[monitor], host))
                    >= observers
        });
        let outvoted =
            filter(disputed, |host| count(&|monitor| has(missed[monitor], host)) > observers / 2);
        let signed =
            state.monitors.iter().fold(*DATABASES, |all, monitor| all & !monitor.groups.by_tcp);
        let missed_by_all =
            filter(disputed, |host| count(&|monitor| !has(missed[monitor], host)) == 0);
        let doubted = filter(disputed & *SWITCHES & !missed_by_all & !state.silent, |host| {
            2 * count(&|monitor| !has(sound, monitor) || has(missed[monitor], host)) >= observers
        });
        let must_page = filter(outvoted & alike & !*DATABASES, |host| {
            let may_reach = |number: usize| {
                let monitor = &state.monitors[number];
                !has(sound, number)
                    || !has(
                        monitor.blackholed & !monitor.unrouted & !state.misaddressed(monitor),
                        host,
                    )
            };
            2 * count(&may_reach) < observers
        });
        Self {
            must_page,
            maybe_undecided: with_children(doubted) & !doubted,
            disputed,
            maybe_unknown: unanswered & !missed_by_all,
            maybe_down: outvoted & (unanswered | !signed),
            maybe_dead: outvoted & unanswered,
        }
    }
}
