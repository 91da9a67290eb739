//! The table of events. Events that are alike share a row, so that neither the hosts behind a dead
//! switch nor busy discovery push a death out of sight.

use std::{
    collections::{HashMap, HashSet},
    fmt,
    time::Duration,
};

use heartprobe_history::PastEvent;
use heartprobe_incidents::text::number;
use heartprobe_live::fleet_changes::DISCOVERY;
use heartprobe_values::table::{Alignment, write_table};
use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::events::ListedEvent;

/// Up to this many hosts or changes still get a row each.
const MAX_SEPARATE: usize = 3;

/// The longest pause within a run of state changes, and within a run of removals or of discovery.
const STATE_PAUSE: Duration = Duration::from_mins(1);
const FLEET_PAUSE: Duration = Duration::from_hours(1);

/// What the events of one row have in common.
#[derive(PartialEq, Eq, Hash)]
enum Likeness<'a> {
    Discovery,
    Change { service: Option<&'a str>, from: Option<State>, to: Option<State>, cause: &'a str },
}

impl<'a> Likeness<'a> {
    /// Returns `None` for an event that always has its own row.
    fn of(listed: &'a ListedEvent) -> Option<Self> {
        let event = &listed.event;
        if event.is_fleet_change() && *event.target == *DISCOVERY {
            return Some(Self::Discovery);
        }
        // Actions, windows and reloads have no states.
        if event.from.is_none() || matches!(event.to, Some(State::Dead | State::Zombie)) {
            return None;
        }
        let service = event.service.as_deref();
        Some(Self::Change { service, from: event.from, to: event.to, cause: &event.cause })
    }
}

/// Events by row. Both the rows and their events are newest first.
pub struct Rows<'a>(Vec<Vec<&'a ListedEvent>>);

impl<'a> Rows<'a> {
    /// Arranges events that are newest first.
    pub fn of(events: &'a [ListedEvent]) -> Self {
        let mut rows = Vec::new();
        for run in runs(events) {
            let members = run.iter().map(|&at| &events[at]);
            let members: Vec<_> = members.collect();
            if size(&members) > MAX_SEPARATE {
                rows.push((run[0], members));
            } else {
                rows.extend(run.iter().map(|&at| (at, vec![&events[at]])));
            }
        }
        rows.sort_unstable_by_key(|&(position, _)| position);
        Self(rows.into_iter().map(|(_, members)| members).collect())
    }

    pub const fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the newest `limit` rows as people read them: the newest last.
    pub fn text(&self, limit: usize) -> String {
        let rows: Vec<_> = self.0.iter().take(limit).rev().map(|row| cells(row)).collect();
        fmt::from_fn(|f| write_table(f, &rows, Alignment::Left)).to_string()
    }
}

/// Returns the positions of the events of each run: those that are alike, without a long pause.
fn runs(events: &[ListedEvent]) -> Vec<Vec<usize>> {
    let mut runs: Vec<Vec<usize>> = Vec::new();
    // The last run of each likeness, and the time of its oldest event.
    let mut open = HashMap::<_, (usize, u64)>::new();
    for (position, listed) in events.iter().enumerate() {
        let Some(likeness) = Likeness::of(listed) else {
            runs.push(vec![position]);
            continue;
        };
        let event = &listed.event;
        let pause = if event.to.is_some() { STATE_PAUSE } else { FLEET_PAUSE };
        let run = match open.get(&likeness) {
            Some(&(run, time)) if Duration::from_millis(time.abs_diff(event.time)) <= pause => run,
            _ => {
                runs.push(Vec::new());
                runs.len() - 1
            }
        };
        runs[run].push(position);
        open.insert(likeness, (run, event.time));
    }
    runs
}

/// Returns how many hosts a run has, or how many changes of the fleet.
fn size(run: &[&ListedEvent]) -> usize {
    if run[0].event.is_fleet_change() {
        return run.len();
    }
    let hosts = run.iter().map(|listed| (&listed.event.group, &listed.event.target));
    hosts.collect::<HashSet<_>>().len()
}

fn cells(row: &[&ListedEvent]) -> [String; 5] {
    let time = |event: &PastEvent| humantime::format_rfc3339_seconds(event.happened()).to_string();
    let newest = &row[0].event;
    let mut group = newest.group.to_string();
    let mut subject = newest.target.to_string();
    let mut explanation = newest.explanation();
    if let Some(service) = &newest.service {
        subject = format!("{subject} {service}");
    }
    if let [_, .., oldest] = row {
        let groups: HashSet<_> = row.iter().map(|listed| &listed.event.group).collect();
        if groups.len() > 1 {
            group = format!("{} groups", groups.len());
        }
        subject = format!("{subject} and {} more", number(size(row) as u32 - 1));
        if newest.is_fleet_change() {
            explanation += " in the last change";
        }
        explanation = format!("{explanation}; the first at {}", time(&oldest.event));
    }
    [time(newest), group, subject, change(row[0]), explanation]
}

fn change(ListedEvent { event, action, .. }: &ListedEvent) -> String {
    let name = |state: Option<State>| state.map_or("-", State::name);
    if action.is_some() {
        "action".to_owned()
    } else if event.is_maintenance() {
        "maintenance".to_owned()
    } else if event.is_fleet_change() {
        "fleet".to_owned()
    } else if event.from == event.to {
        // The same state again is a trace, not another death.
        format!("still {}", name(event.to))
    } else {
        format!("{} -> {}", name(event.from), name(event.to))
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::TargetId;
    use heartprobe_live::events::Subject;
    use heartprobe_verdicts::cause::Cause;

    use super::*;

    fn event(second: u64, id: &str, change: [Option<State>; 2], cause: &Cause) -> ListedEvent {
        let (group, target) = id.split_once('/').unwrap();
        let subject = Subject::Target(TargetId { group: group.into(), target: target.into() });
        PastEvent::new(1, second * 1_000, &subject, change, cause).into()
    }

    /// Returns the rows of events that are oldest first, without their times.
    fn rows(mut events: Vec<ListedEvent>) -> Vec<String> {
        events.reverse();
        let text = Rows::of(&events).text(100);
        let words = |line: &str| line.split_whitespace().skip(1).collect::<Vec<_>>().join(" ");
        text.lines().map(words).collect()
    }

    #[test]
    fn only_many_hosts_that_change_together_share_a_row_and_deaths_never_do() {
        let count = |hosts: u64, pause: u64, to: State| {
            let change = [Some(State::Critical), Some(to)];
            let events = (0..8).map(|at| {
                event(at * pause, &format!("web/{}", at % hosts), change, &Cause::Missed(3))
            });
            rows(events.collect()).len()
        };
        assert_eq!(count(4, 60, State::Unknown), 1);
        assert_eq!(count(3, 60, State::Unknown), 8);
        assert_eq!(count(4, 61, State::Unknown), 8);
        assert_eq!(count(8, 0, State::Dead), 8);
    }

    #[test]
    fn a_day_of_busy_discovery_leaves_a_death_in_sight() {
        let death = [Some(State::Critical), Some(State::Dead)];
        let mut events = vec![event(0, "db/db-1", death, &Cause::Missed(3))];
        let removal = [Some(State::Up), None];
        let changed = Cause::FleetChanged("5 targets removed".into());
        for step in 1..=720 {
            events.push(event(step * 120, &format!("web/{step}"), removal, &Cause::Removed));
            if step % 5 == 0 {
                events.push(event(step * 120, "/discovery", [None, None], &changed));
            }
        }
        assert_eq!(
            rows(events),
            [
                "db db-1 critical -> dead no reply to 3 probes in a row",
                "web 720 and 719 more up -> - no longer configured; the first at 1970-01-01T00:02:00Z",
                "discovery and 143 more fleet the fleet has changed: 5 targets removed in the last change; the first at 1970-01-01T00:10:00Z",
            ]
        );
    }
}
