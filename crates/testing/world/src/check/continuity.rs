//! A restart changes nothing: a scenario in which monitors are stopped or killed once sends the
//! same pages, commands and drains as without that, only later by the pause and one detection time.

use super::{DETECTION, Promise, Violation, alerts};
use crate::{
    fleet::{HOSTS, Set, members, with_label},
    messages::Message,
    play::Record,
    scenario::{Event, Fault, Scenario, Seconds, clock_time},
};

/// The two plays draw other random numbers, and verdicts are gathered for up to 5 s.
const JITTER: Seconds = 6;

/// How much longer a cluster takes, because it may have to elect a leader.
const ELECTION: Seconds = 15;

/// Something that the monitors have done, and when.
type Deed = (Seconds, String);

/// A scenario with one restart, and no other fault of monitors or their lists.
pub struct Continuity {
    restart: Event,
    /// The scenario without the restart.
    pub steady: Scenario,
}

impl Continuity {
    pub fn of(scenario: &Scenario, record: &Record) -> Option<Self> {
        let is_restart = |event: &Event| matches!(event.fault, Fault::Stop | Fault::Kill);
        let mut steady = scenario.clone();
        let restart = steady.events.remove(steady.events.iter().position(is_restart)?);
        // No command or window reaches a monitor that is off.
        let is_of_hosts = |event: &Event| match event.fault {
            Fault::PowerOff | Fault::Shutdown | Fault::IgnorePings => true,
            Fault::Blackhole | Fault::TunnelDown | Fault::NoRoute => {
                event.monitors == Event::EVERYWHERE
            }
            Fault::Maintenance => event.times == 1 && event.start + JITTER < restart.start,
            fault => fault.services() != 0,
        };
        let is_comparable = restart.times == 1
            && scenario.settings.lists_late == 0
            && record.panic.is_none()
            && steady.events.iter().all(is_of_hosts);
        is_comparable.then_some(Self { restart, steady })
    }

    /// Returns by how much the restart may delay a deed.
    fn delay(&self) -> Seconds {
        let election = if self.steady.settings.monitors > 1 { ELECTION } else { 0 };
        self.restart.length + DETECTION + election + JITTER
    }

    /// Compares the records with and without the restart, up to their first difference.
    pub fn check(&self, restarted: &Record, steady: &Record) -> Option<Violation> {
        let mut added = self.deeds(restarted);
        let mut lost = self.deeds(steady);
        lost.retain(|(due, what)| {
            let period = due.saturating_sub(JITTER)..=due + self.delay();
            let twin = added.iter().position(|(at, other)| other == what && period.contains(at));
            twin.map(|twin| added.remove(twin)).is_none()
        });
        let (time, what) = added.iter().chain(&lost).min()?;
        let is_added = added.contains(&(*time, what.clone()));
        // What happens after a deed can only have prevented a late one.
        let horizon = time + if is_added { JITTER } else { self.delay() };
        if self.is_close_call(*time, horizon) {
            return None;
        }
        let with = if is_added { "with" } else { "without" };
        let text = format!("{what} at {} only {with} the restart", clock_time(*time));
        Some(Promise::Continuity.broken(*time, text))
    }

    /// Returns whether the delay itself can decide what happens at `time`: a fault ends while it
    /// lasts, or the monitors find faults at once that began one after another.
    fn is_close_call(&self, time: Seconds, horizon: Seconds) -> bool {
        let changes = |now: Seconds, from: bool| {
            let mut events = self.steady.events.iter();
            events.any(|event| event.is_active(now - 1) == from && event.is_active(now) != from)
        };
        let first = self.restart.start.saturating_sub(JITTER).max(1);
        let unseen = first..=self.restart.end() + DETECTION;
        let delayed = time.saturating_sub(self.delay()).max(first)..=horizon;
        let merged = first.saturating_sub(DETECTION).max(1)..=*unseen.end();
        unseen.chain(delayed).any(|now| now <= horizon && changes(now, true))
            || merged.filter(|&now| changes(now, false)).count() > 1
    }

    /// Names no hosts for commands and drains, because jitter decides which get the slots of
    /// `at_most`.
    fn deeds(&self, record: &Record) -> Vec<Deed> {
        let mut deeds = Vec::new();
        for page in alerts::collect(&self.steady, &record.messages) {
            if page.is_page() {
                let notice = page.notice;
                deeds.push((page.written, format!("a page for {} {}", notice.kind, notice.scope)));
            }
        }
        let restarts = record.messages.iter().filter(|message| message.body.incident.is_none());
        let commands = &record.commands;
        deeds.extend(self.starts("restart", restarts));
        deeds.extend(self.starts("revive", commands.revive.iter()));
        deeds.extend(self.starts("failover", commands.failover.iter()));
        deeds.extend(moves("balance", &record.backends));
        deeds.extend(moves("drain", &record.drained));
        deeds.sort();
        deeds
    }

    /// A kill repeats what began in its last half second, so only the first attempt counts.
    fn starts<'a>(&self, rule: &str, messages: impl Iterator<Item = &'a Message>) -> Vec<Deed> {
        let mut in_flight = Vec::new();
        let mut deeds = Vec::new();
        for message in messages.filter(|message| message.is_start()) {
            let target = &message.body.target;
            let is_update = message.body.incident.as_ref().is_some_and(|notice| notice.update);
            if let Some(position) = in_flight.iter().position(|&first| first == target) {
                in_flight.remove(position);
            } else if !is_update {
                if (message.received..=message.received + 1).contains(&self.restart.start) {
                    in_flight.push(target);
                }
                let host = members(with_label("target", target)).next();
                let group = host.map_or("db", |host| HOSTS[host].group);
                deeds.push((message.received, format!("{rule} runs in group {group}")));
            }
        }
        deeds
    }
}

/// Returns when hosts join and leave a set that was sampled each second.
fn moves(rule: &str, sets: &[Set]) -> Vec<Deed> {
    let mut deeds = Vec::new();
    for (now, &[before, after]) in (1..).zip(sets.array_windows()) {
        for (verb, hosts) in [("adds", after & !before), ("drops", before & !after)] {
            deeds.extend(members(hosts).map(|_| (now, format!("{rule} {verb} a host"))));
        }
    }
    deeds
}
