//! The key `maintenance`: windows that recur.

use std::{collections::HashSet, sync::Arc, time::UNIX_EPOCH};

use heartprobe_fleet::matchers::{self, LabelMatchers};
use heartprobe_live::maintenance::{
    MOST_WINDOWS, MaintenanceWindow, MaintenanceWindows, Plan, Repeat,
};
use heartprobe_yaml::{Field, keys};

use super::calendar::{read_cron, read_line, read_line_up_to, read_time_zone, require};

keys!(WindowKeys: name, hosts, cron, duration, time_zone, reason);

pub(super) fn read(field: &Field<'_>) -> MaintenanceWindows {
    let count = field.nodes().len();
    if count > MOST_WINDOWS {
        field.report(format!("{count} entries, but at most {MOST_WINDOWS} are allowed"));
    }
    let mut names = HashSet::new();
    field.list(|item| read_window(item, &mut names).map(Arc::new)).into()
}

fn read_window(field: &Field<'_>, names: &mut HashSet<String>) -> Option<MaintenanceWindow> {
    let keys = WindowKeys::read(field)?;
    require(&keys.name, "patches");
    require(&keys.hosts, "group=web");
    require(&keys.cron, "\"0 2 * * sun\"");
    require(&keys.duration, "2h");
    let name = read_line(&keys.name);
    if let Some(name) = &name {
        if name.contains('@') {
            keys.name.report("a name cannot contain @");
        } else if !names.insert(name.clone()) {
            keys.name.report(format!("duplicate maintenance {name:?}; choose another name"));
        }
    }
    let selector = read_line_up_to(&keys.hosts, matchers::MAX_LENGTH).and_then(|text| {
        let selector = LabelMatchers::try_from(text)
            .map_err(|error| format!("{error}; for example group=web, target=db-1 or 10.1.0.0/16"));
        keys.hosts.accept(selector)
    });
    let cron = read_cron(&keys.cron, read_time_zone(&keys.time_zone));
    let reason = read_line(&keys.reason);
    let duration = keys.duration.duration(&MaintenanceWindow::DURATIONS)?;
    let name = name?;
    let selector = selector?;
    let plan = Plan {
        hosts: selector.to_string(),
        selector,
        repeat: Some(Repeat { cron: cron?, duration }),
        is_immediate: false,
    };
    let reason = reason.unwrap_or_else(|| name.clone());
    let window = MaintenanceWindow::planned(name, plan, reason, UNIX_EPOCH, None);
    Some(MaintenanceWindow { author: Some("the configuration".to_owned()), ..window })
}
