//! What was true in each second of a scenario.

use std::ops::RangeInclusive;

use super::{DETECTION, MINUTE, votes::Votes};
use crate::{
    fleet::{
        ALL, Addresses, DATABASES, SERVICES, SWITCHES, Set, filter, heirs, members, with_children,
    },
    scenario::{Fault, Scenario, Seconds},
    state::{Lists, MonitorState, State, events_of},
};

/// How long a monitor takes to start, or to rejoin its cluster.
const REJOIN: Seconds = 10;
/// How long a maintenance window takes to reach the disk and the other monitors.
const SPREAD: Seconds = 2;
/// The longest pause between two attempts to deliver a message.
const MAX_BACKOFF: Seconds = 5 * MINUTE;
/// For how long cached addresses, longer sessions and late messages can outlast their fault.
const AFTERMATH: Seconds = 5 * MINUTE;

#[derive(Clone, Copy, Debug, Default)]
pub struct Facts {
    /// The hosts that no monitor can reach.
    pub down: Set,
    /// Those of them that every monitor can ping in vain, and that have announced no restart.
    pub dead: Set,
    pub restarting: Set,
    /// The hosts that a correct cluster may take for down.
    pub maybe_down: Set,
    /// Those of them whose pings may go unanswered. A missing route justifies no restart.
    pub maybe_dead: Set,
    /// The hosts to which no monitor has a route.
    pub unrouted: Set,
    /// The hosts that a correct cluster may be unable to judge.
    pub maybe_unwatched: Set,
    /// The hosts whose heartbeats carry another name than some monitor lists.
    pub misnamed: Set,
    /// The hosts whose replies some monitor misses.
    pub disputed: Set,
    /// Those of them that page all the same, because only a minority gets unsigned answers.
    pub outvoted: Set,
    /// The dead hosts at whose address another host answers.
    pub replaced: Set,
    /// By service, the hosts on which it is stopped.
    pub stopped: [Set; SERVICES.len()],
    /// The hosts on which postgres is stopped because it hangs.
    pub hung: Set,
    /// The hosts that a sound majority of the monitors lists alike.
    pub watched: Set,
    /// The hosts that any monitor lists, and that all do.
    pub listed_anywhere: Set,
    pub listed_everywhere: Set,
    /// The hosts that any monitor lists in another group than their own.
    pub moved: Set,
    /// The live hosts that are not at their first address.
    pub readdressed: Set,
    /// The hosts whose entry has just changed on some monitor.
    pub relisted: Set,
    /// Those of them that have a new name, and did not stay listed at their address.
    pub unrecognised: Set,
    /// The hosts that the monitors have seen at work, and can still recognise.
    pub known: Set,
    /// The hosts in maintenance, or behind a switch whose window may cover them.
    pub excused: Set,
    /// The hosts that have a window of their own, whether the monitors know it or not.
    pub in_any_window: Set,
    /// The hosts whose window every monitor must know, and must apply to them.
    pub in_maintenance: Set,
    pub has_sound_majority: bool,
    /// Whether any monitor has a fault, apart from its lists.
    pub is_disturbed: bool,
    /// Whether a monitor has lost saved state.
    pub has_amnesia: bool,
}

impl Facts {
    /// Returns the hosts whose failure the monitors must notice, and must report.
    pub const fn accountable(&self) -> Set {
        self.watched & self.known & !self.excused & !self.relisted
    }

    /// Returns the hosts whose switch may be dead, so that they get no verdict of their own.
    pub fn maybe_hidden(&self) -> Set {
        with_children(self.maybe_down & *SWITCHES) & !*SWITCHES
    }

    /// Returns the hosts on which any of these services is stopped.
    pub fn without(&self, services: Set) -> Set {
        members(services).fold(0, |all, service| all | self.stopped[service])
    }

    /// Returns the hosts that may have any symptom.
    pub fn maybe_unwell(&self) -> Set {
        self.maybe_failing() | self.disputed
    }

    /// Returns the hosts that may have an outage, or a service that has one.
    pub fn maybe_failing(&self) -> Set {
        self.stopped
            .iter()
            .fold(self.maybe_down | self.maybe_unwatched | self.misnamed, |all, stopped| {
                all | stopped
            })
    }
}

pub struct Truth<'a> {
    pub scenario: &'a Scenario,
    pub seconds: Vec<Facts>,
}

impl<'a> Truth<'a> {
    pub fn new(scenario: &'a Scenario, length: Seconds) -> Self {
        let states: Vec<_> = (0..=length).map(|now| State::at(scenario, now)).collect();
        let mut truth = Self { scenario, seconds: Vec::new() };
        let mut known = 0;
        let mut memories = vec![Memory::default(); scenario.settings.monitors];
        // The hosts that have answered under their own names, as far as the monitors remember.
        let mut matched = 0;
        for now in 0..=length {
            let recent = &states[now.saturating_sub(MINUTE + REJOIN) as usize..=now as usize];
            let mut facts = facts(scenario, now, recent);
            for (memory, monitor) in memories.iter_mut().zip(&states[now as usize].monitors) {
                memory.follow(monitor, &mut facts);
            }
            // An announcement holds until the host is back, whichever fault keeps it off.
            let announced = states[..now as usize]
                .iter()
                .rev()
                .take(5 * MINUTE as usize)
                .fold(0, |all, old| all | old.restarting);
            facts.restarting |= truth.seconds.last().map_or(0, |last| last.restarting)
                & announced
                & states[now as usize].offline;
            facts.dead &= !facts.restarting;
            known &= !facts.unrecognised;
            let settings = scenario.settings;
            // Monitors share their matches, so a sound majority makes up for a lost disk.
            matched &= !facts.relisted & if facts.has_sound_majority { ALL } else { known };
            if facts.is_disturbed {
                // A restart keeps only the matches of dead hosts, and a new observer has none.
                let dead = truth.always(before(now, DETECTION), |facts| facts.dead);
                matched &= if settings.observers.is_some() { 0 } else { dead };
            }
            facts.down &= matched | !facts.replaced;
            facts.dead &= facts.down;
            truth.seconds.push(facts);
            let remember =
                filter(settings.all_monitors(), |monitor| !memories[monitor].has_forgotten);
            if facts.has_amnesia && !settings.is_majority(remember) {
                known = 0;
            } else if now >= DETECTION {
                let works = |facts: &Facts| facts.watched & !facts.maybe_unwell() & !facts.relisted;
                let working = truth.always(now - DETECTION..=now, works);
                known |= working;
                if truth.is_calm(now - DETECTION..=now) {
                    matched |= working;
                }
            }
            truth.seconds[now as usize].known = known;
            if facts.excused & *SWITCHES != 0 {
                let cutting = truth.believed(now, MINUTE + DETECTION, |facts| {
                    mostly_behind(
                        facts.maybe_down | facts.maybe_unwatched | !facts.listed_everywhere,
                    ) & facts.maybe_down
                });
                truth.seconds[now as usize].excused |= with_children(facts.excused & cutting);
            }
        }
        for event in scenario.events.iter().filter(|event| event.fault == Fault::Maintenance) {
            for number in 0..event.times {
                let start = event.start + number * (event.length + event.gap);
                truth.add_window(event.hosts, start..=start + event.length - 1, &states);
            }
        }
        truth
    }

    /// A window can get lost with its monitor, and it selects hosts by the names that they had.
    fn add_window(&mut self, mut hosts: Set, period: RangeInclusive<Seconds>, states: &[State]) {
        let (start, end) = period.into_inner();
        let monitors = &states[start as usize].monitors;
        let Some(asked) = monitors.iter().position(MonitorState::is_running) else {
            return;
        };
        let spreads = |now| is_sound(self.scenario, now, asked) && self.at(now).has_sound_majority;
        if !(start..=start + SPREAD).all(spreads) {
            return;
        }
        let renamed = monitors[asked].lists.unwrap_or_default().renamed;
        let seconds = self.seconds.iter_mut().zip(states).take(end as usize + 1);
        for (facts, state) in seconds.skip((start + SPREAD) as usize) {
            if facts.has_amnesia {
                return;
            }
            for lists in state.monitors.iter().filter_map(|monitor| monitor.lists) {
                hosts &= !(lists.renamed ^ renamed);
            }
            facts.in_maintenance |= hosts;
        }
    }

    pub fn at(&self, time: Seconds) -> &Facts {
        &self.seconds[time as usize]
    }

    pub fn during(&self, period: RangeInclusive<Seconds>) -> impl Iterator<Item = &Facts> {
        let end = (*period.end() as usize + 1).min(self.seconds.len());
        self.seconds[end.min(*period.start() as usize)..end].iter()
    }

    pub fn ever(&self, period: RangeInclusive<Seconds>, hosts: impl Fn(&Facts) -> Set) -> Set {
        self.during(period).fold(0, |all, facts| all | hosts(facts))
    }

    pub fn always(&self, period: RangeInclusive<Seconds>, hosts: impl Fn(&Facts) -> Set) -> Set {
        self.during(period).fold(ALL, |all, facts| all & hosts(facts))
    }

    pub fn is_calm(&self, period: RangeInclusive<Seconds>) -> bool {
        self.during(period).all(|facts| !facts.is_disturbed)
    }

    /// Returns the hosts whose services the monitors may misjudge in a period, because of a recent
    /// fault of routes, lists or monitors. A lone monitor's restart excuses nothing.
    pub fn blurred(&self, period: RangeInclusive<Seconds>) -> Set {
        let settings = self.scenario.settings;
        let recent = self.scenario.events.iter().filter(|event| {
            event.start <= *period.end() && event.end() + AFTERMATH >= *period.start()
        });
        recent.fold(0, |all, event| {
            all | match event.fault {
                Fault::PowerOff | Fault::Shutdown => 0,
                Fault::Stop | Fault::Kill if settings.monitors == 1 && settings.lists_late == 0 => {
                    0
                }
                fault if fault.services() != 0 => 0,
                fault if fault.is_of_monitors() => ALL,
                _ => with_children(event.hosts) | heirs(event.hosts),
            }
        })
    }

    /// Returns the hosts that the monitors may still believe at `time` to be among `hosts`, because
    /// they have not watched them be otherwise for `proof`.
    pub fn believed(&self, time: Seconds, proof: Seconds, hosts: impl Fn(&Facts) -> Set) -> Set {
        filter(self.ever(0..=time, &hosts), |host| {
            let since = self.seconds[..=time as usize].iter().rev();
            let since = since.take_while(|facts| hosts(facts) >> host & 1 == 0);
            let watched =
                since.filter(|facts| (facts.watched & !facts.maybe_unwatched) >> host & 1 == 1);
            watched.count() < proof as usize
        })
    }
}

/// Returns the switches that have most of their rack among these hosts.
pub fn mostly_behind(hosts: Set) -> Set {
    filter(*SWITCHES, |switch| {
        let rack = with_children(1 << switch) & !*SWITCHES;
        2 * (rack & hosts).count_ones() > rack.count_ones()
    })
}

/// Returns the `length` seconds up to `time`.
pub const fn before(time: Seconds, length: Seconds) -> RangeInclusive<Seconds> {
    time.saturating_sub(length)..=time
}

/// Returns the facts of the last of the `recent` states, as far as these decide them.
fn facts(scenario: &Scenario, now: Seconds, recent: &[State]) -> Facts {
    let settings = scenario.settings;
    let state = &recent[recent.len() - 1];
    let lists = |monitor: &MonitorState| monitor.lists.unwrap_or_default();
    let any = |of: &dyn Fn(&MonitorState) -> Set| {
        state.monitors.iter().fold(0, |all, monitor| all | of(monitor))
    };
    let all = |of: &dyn Fn(&MonitorState) -> Set| ALL & !any(&|monitor| !of(monitor));
    let lately = |of: &dyn Fn(&State) -> Set| recent.iter().fold(0, |all, old| all | of(old));

    let by_name = any(&|monitor| lists(monitor).by_name);
    let lacks_dns = |old: &State| old.monitors.iter().any(|monitor| monitor.has(Fault::LoseUplink));
    let unresolved = by_name & lately(&|old| if lacks_dns(old) { ALL } else { old.without_dns });
    // A monitor keeps the last address of a name until DNS gives it another.
    let cached = by_name & lately(&|old| old.addresses.differences(state.addresses))
        | unresolved & scenario.readdressed_hosts();
    let misnamed = any(&|monitor| lists(monitor).listed & (lists(monitor).renamed ^ state.renamed));
    let unrouted = any(&|monitor| monitor.unrouted);
    let has_uplinks =
        settings.is_majority(state.monitors_where(|monitor| !monitor.has(Fault::LoseUplink)));

    let sound = filter(settings.all_monitors(), |monitor| is_sound(scenario, now, monitor));
    let has_sound_majority = settings.is_majority(sound);
    let watched = members(sound).fold(0, |watched, one| {
        let alike: Vec<_> =
            state.monitors.iter().map(|monitor| alike(monitor, &state.monitors[one])).collect();
        watched
            | filter(ALL & !watched, |host| {
                settings.is_majority(filter(sound, |monitor| alike[monitor] >> host & 1 == 1))
            })
    });
    let listed_anywhere = any(&|monitor| lists(monitor).listed);
    let disagreed = listed_anywhere & !all(&|monitor| alike(monitor, &state.monitors[0]));
    let listed_everywhere = listed_anywhere & !disagreed;
    let votes = Votes::count(settings, recent, sound, listed_everywhere);

    // A monitor takes a moment to read a changed list.
    let unread = recent[recent.len().saturating_sub(2)].addresses.differences(state.addresses);
    // Another host's replies count, unless they carry a name that is listed at that address.
    let misaddressed = cached | any(&|monitor| state.misaddressed(monitor));
    let replaced_by = |hosts: Set| {
        filter(*DATABASES & state.offline, |host| {
            heirs(1 << host) & state.addresses.inherited & hosts != 0
        })
    };
    let masked = replaced_by(misaddressed | misnamed | unresolved | !listed_everywhere)
        | replaced_by(ALL) & any(&|monitor| monitor.groups.by_tcp)
        | (misaddressed | unread) & heirs(scenario.hosts_with(Fault::ReuseAddress));
    let silent = (state.silent | all(&|monitor| monitor.blackholed)) & !masked;
    let undecided = unrouted | votes.maybe_undecided;
    let maybe_dead = if has_uplinks { state.silent | cached | votes.maybe_dead } else { ALL };
    Facts {
        down: silent | all(&MonitorState::cut_off) & !masked,
        dead: silent & !state.restarting & !undecided & !unresolved,
        restarting: state.restarting,
        maybe_down: maybe_dead | votes.maybe_down | votes.maybe_unknown,
        maybe_dead,
        unrouted: all(&|monitor| monitor.unrouted),
        maybe_unwatched: if has_sound_majority {
            unresolved | votes.maybe_unknown | undecided & maybe_dead | disagreed & !watched
        } else {
            ALL
        },
        disputed: votes.disputed,
        misnamed: misnamed & *DATABASES,
        outvoted: votes.must_page & !masked,
        replaced: replaced_by(ALL),
        stopped: state.stopped,
        hung: state.hung,
        readdressed: state.addresses.differences(Addresses::default()) & !state.silent,
        watched,
        listed_anywhere,
        listed_everywhere,
        moved: any(&|monitor| lists(monitor).moved),
        excused: state.in_maintenance,
        in_any_window: state.in_maintenance,
        has_sound_majority,
        is_disturbed: sound != settings.all_monitors(),
        ..Facts::default()
    }
}

fn is_sound(scenario: &Scenario, now: Seconds, monitor: usize) -> bool {
    now >= REJOIN
        && events_of(scenario, monitor).all(|event| {
            let recovery = match event.fault {
                Fault::StaleLists | Fault::FullDisk => return true,
                fault if !fault.is_of_monitors() => return true,
                // The backoff doubles, so it is about as long as the failures have lasted.
                Fault::NoPager | Fault::LoseUplink => {
                    (2 * (event.end() - event.start)).min(MAX_BACKOFF)
                }
                _ => 0,
            };
            event.began(now, REJOIN + recovery).is_none()
        })
}

/// Returns the hosts that two monitors list under the same group and name.
fn alike(one: &MonitorState, other: &MonitorState) -> Set {
    let a = one.lists.unwrap_or_default();
    let b = other.lists.unwrap_or_default();
    let differ =
        (a.renamed ^ b.renamed) | (a.moved ^ b.moved) | (one.groups.renamed ^ other.groups.renamed);
    a.listed & b.listed & !differ
}

/// What one monitor has last read about each host.
#[derive(Clone, Default)]
struct Memory {
    state: MonitorState,
    entries: Lists,
    /// For how many more seconds a restart would lose something, because the disk was full.
    unsaved: Seconds,
    has_forgotten: bool,
}

impl Memory {
    /// Adds what has changed for this monitor to the `facts`.
    fn follow(&mut self, monitor: &MonitorState, facts: &mut Facts) {
        let may_restart = !monitor.has_process() || monitor.has(Fault::KillAfterPage);
        if monitor.has(Fault::LoseDisk) || may_restart && self.unsaved > 0 {
            facts.has_amnesia = true;
            self.has_forgotten = true;
        }
        if !monitor.is_running() {
            return;
        }
        self.unsaved =
            if monitor.has(Fault::FullDisk) { MINUTE } else { self.unsaved.saturating_sub(1) };
        let last = std::mem::replace(&mut self.state, *monitor);
        let old = self.entries;
        let new = monitor.lists.unwrap_or_default();
        let moved = old.addresses.differences(new.addresses) | (old.by_name ^ new.by_name);
        facts.relisted |= new.listed
            & (!alike(&last, monitor) | moved | last.groups.by_tcp ^ monitor.groups.by_tcp);
        let keep = |old: Set, value: Set| old & !new.listed | value & new.listed;
        self.entries = Lists {
            renamed: keep(old.renamed, new.renamed),
            addresses: Addresses {
                second: keep(old.addresses.second, new.addresses.second),
                inherited: keep(old.addresses.inherited, new.addresses.inherited),
            },
            by_name: keep(old.by_name, new.by_name),
            ..new
        };
        facts.unrecognised |= new.listed & (old.renamed ^ new.renamed) & (moved | !old.listed);
    }
}
