use std::{collections::HashSet, fs};

use super::*;

const NONE: ServiceSummary = ServiceSummary {
    up: false,
    overdue: false,
    ended: false,
    unknown: false,
    loaded: false,
    outlived: false,
    arrive: false,
    restarts: false,
};

/// The columns of the table in docs/reference/verdicts.md.
const COLUMNS: [(&str, ServiceSummary); 7] = [
    ("no services", NONE),
    ("live", ServiceSummary { up: true, ..NONE }),
    ("live, beats arrive", ServiceSummary { up: true, arrive: true, ..NONE }),
    ("overdue", ServiceSummary { overdue: true, ..NONE }),
    ("one ended, another lives", ServiceSummary { up: true, ended: true, outlived: true, ..NONE }),
    ("all ended", ServiceSummary { ended: true, outlived: true, ..NONE }),
    ("unknown", ServiceSummary { unknown: true, ..NONE }),
];

/// Its rows: what pings hold the host to be.
const ROWS: [(&str, Option<State>); 7] = [
    ("pending", Some(State::Pending)),
    ("up", Some(State::Up)),
    ("overloaded", Some(State::Overloaded)),
    ("critical", Some(State::Critical)),
    ("dead", Some(State::Dead)),
    ("unknown", Some(State::Unknown)),
    ("not pinged", None),
];

/// Returns the cells of a line of a table.
fn cells(line: &str) -> Vec<&str> {
    let line = line.trim().trim_matches('|');
    line.split('|').map(|cell| cell.trim().trim_matches(['`', '*'])).collect()
}

#[test]
fn documented_table_holds() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/verdicts.md");
    let text = fs::read_to_string(path).unwrap();
    let (_, section) = text.split_once("## Host and services").unwrap();
    let mut lines = section.lines().skip_while(|line| !line.starts_with('|'));
    let columns: Vec<_> = COLUMNS.iter().map(|(name, _)| *name).collect();
    assert_eq!(cells(lines.next().unwrap())[1..], columns);
    lines.next();
    for (name, pings) in ROWS {
        let cells = cells(lines.next().unwrap());
        assert_eq!(cells[0], name);
        assert_eq!(cells.len(), 1 + COLUMNS.len());
        for ((column, services), cell) in COLUMNS.into_iter().zip(&cells[1..]) {
            for before in State::ALL {
                assert_eq!(
                    opinion(pings, services, before).name(),
                    *cell,
                    "{name}, {column}, was {}",
                    before.name()
                );
            }
        }
    }
    assert!(!lines.next().unwrap().starts_with('|'), "no more rows");
}

fn all() -> impl Iterator<Item = (Option<State>, ServiceSummary, State)> {
    let pings =
        State::ALL.into_iter().filter(|&state| state != State::Zombie).map(Some).chain([None]);
    pings.flat_map(|pings| {
        (0..1_u32 << 8).flat_map(move |bits| {
            let bit = |n: u32| bits >> n & 1 != 0;
            let services = ServiceSummary {
                up: bit(0),
                overdue: bit(1),
                ended: bit(2),
                unknown: bit(3),
                loaded: bit(4),
                outlived: bit(5),
                arrive: bit(6),
                restarts: bit(7),
            };
            State::ALL.map(|before| (pings, services, before))
        })
    })
}

#[test]
fn rules_hold_for_any_evidence() {
    let mut seen = HashSet::new();
    for (pings, services, before) in all() {
        let verdict = opinion(pings, services, before);
        seen.insert(verdict);
        let said = format!("{pings:?} {services:?} {before:?}: {verdict:?}");
        match verdict {
            State::Zombie => {
                assert!(services.ended, "{said}");
                let lives = pings.map_or(services.up || services.overdue, State::is_up);
                assert!(lives, "a zombie's host shows that it lives: {said}");
            }
            State::Dead => {
                assert!(pings.is_none_or(|pings| pings == State::Dead), "{said}");
                assert!(!(pings.is_some() && services.arrive), "{said}");
                assert!(!(pings.is_some() && services.restarts), "{said}");
                assert!(pings.is_some() || !services.up, "{said}");
            }
            State::Up | State::Overloaded => {
                assert!(pings.map_or(services.up, State::is_up), "{said}");
            }
            State::Pending | State::Unknown | State::Critical => {
                assert!(pings.is_none_or(|pings| !pings.is_up()), "{said}");
            }
        }
    }
    assert_eq!(seen.len(), State::ALL.len(), "each is given");
}

#[test]
fn zombie_requires_a_host_that_outlives_its_service() {
    let both = ServiceSummary { ended: true, ..NONE };
    let up = Some(State::Up);
    assert_eq!(opinion(up, both, State::Up), State::Up);
    let outlived = ServiceSummary { outlived: true, ..both };
    assert_eq!(opinion(up, outlived, State::Up), State::Zombie);
    assert_eq!(opinion(up, both, State::Zombie), State::Zombie, "it stays one");
    assert_eq!(opinion(Some(State::Critical), both, State::Zombie), State::Critical);
}

#[test]
fn unpinged_host_may_be_overloaded() {
    let loaded = ServiceSummary { up: true, loaded: true, ..NONE };
    assert_eq!(opinion(None, loaded, State::Up), State::Overloaded);
}

#[test]
fn announced_restart_is_at_most_critical() {
    let services = ServiceSummary { overdue: true, restarts: true, ..NONE };
    for pings in [State::Up, State::Critical, State::Unknown] {
        assert_eq!(opinion(Some(pings), services, State::Up), pings);
    }
    assert_eq!(opinion(Some(State::Dead), services, State::Up), State::Critical);
    assert_eq!(opinion(None, services, State::Up), State::Critical);
}
