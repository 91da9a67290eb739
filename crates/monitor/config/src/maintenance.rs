//! The key `maintenance`: windows that recur.

use std::{collections::HashSet, sync::Arc, time::UNIX_EPOCH};

use heartprobe_fleet::matchers::LabelMatchers;
use heartprobe_live::maintenance::{
    MOST_WINDOWS, MaintenanceWindow, MaintenanceWindows, Plan, Repeat,
};
use heartprobe_yaml::{
    Node, duration,
    problem::{Path, Problems},
    section::{get, list, mapping},
};

use super::calendar::{read_cron, read_line, require};

/// The keys of a window.
pub(super) const KEYS: [&str; 6] = ["name", "hosts", "cron", "duration", "time_zone", "reason"];

pub(super) fn read(node: &Node, problems: &mut Problems) -> MaintenanceWindows {
    let (path, mut names) = (Path::Top.key("maintenance"), HashSet::new());
    let items = list(node, &path, problems);
    if items.len() > MOST_WINDOWS {
        problems.add(
            node.place,
            path,
            format!(
                "{} entries, but at most {MOST_WINDOWS} are allowed",
                items.len()
            ),
        );
    }
    let windows = items
        .iter()
        .enumerate()
        .filter_map(|(index, item)| read_one(item, &path.item(index), &mut names, problems));
    windows.map(Arc::new).collect()
}

fn read_one(
    node: &Node,
    path: &Path<'_>,
    names: &mut HashSet<String>,
    problems: &mut Problems,
) -> Option<MaintenanceWindow> {
    let entries = mapping(node, path, &KEYS, problems)?;
    let required = [
        ("name", "patches"),
        ("hosts", "group=web"),
        ("cron", "\"0 2 * * sun\""),
        ("duration", "2h"),
    ];
    require(node, entries, &required, path, problems);
    let name = read_line(entries, "name", path, problems, |name| match name {
        _ if name.contains('@') => Err("a name cannot contain @".to_owned()),
        _ if !names.insert(name.to_owned()) => Err(format!(
            "duplicate maintenance {name:?}; choose another name"
        )),
        _ => Ok(name.to_owned()),
    });
    let selector = read_line(entries, "hosts", path, problems, |text| {
        LabelMatchers::try_from(text.to_owned())
            .map_err(|error| format!("{error}; for example group=web, target=db-1 or 10.1.0.0/16"))
    });
    let (_, cron) = read_cron(entries, path, problems);
    let reason = read_line(entries, "reason", path, problems, |reason| {
        Ok(reason.to_owned())
    });
    let duration = duration::read_in(
        get(entries, "duration")?,
        &path.key("duration"),
        &MaintenanceWindow::DURATIONS,
        problems,
    )?;
    let (name, selector) = (name?, selector?);
    let plan = Plan {
        hosts: selector.to_string(),
        selector,
        repeat: Some(Repeat {
            cron: cron?,
            duration,
        }),
        is_immediate: false,
    };
    Some(MaintenanceWindow::planned(
        name.clone(),
        plan,
        reason.unwrap_or(name),
        UNIX_EPOCH,
        None,
    ))
}
