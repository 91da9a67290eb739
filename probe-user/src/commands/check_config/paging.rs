//! When each group pages.

use std::{
    collections::{BTreeSet, HashSet},
    fmt,
    time::Duration,
};

use heartprobe_config::Config;
use heartprobe_values::{
    duration::show,
    table::{Alignment, write_table},
};

use crate::commands::words::counted;

/// Writes the keys that delay or excuse pages, for the groups that set any.
pub(super) fn write(f: &mut fmt::Formatter<'_>, config: &Config) -> fmt::Result {
    let mut groups = vec![(0_usize, BTreeSet::new()); config.groups.len()];
    for target in &config.targets {
        let class = &config.classes[target.class.get()];
        let (hosts, waits) = &mut groups[class.group as usize];
        *hosts += 1;
        waits.insert([class.incident_after, class.shared_incident_after]);
    }
    let discovered: HashSet<_> =
        config.sources.iter().map(|source| source.group().to_string()).collect();
    let headings = ["group", "incident_after", "shared_incident_after", "min_up"];
    let mut rows = vec![headings.map(str::to_owned)];
    let mut warnings = Vec::new();
    for (group, (hosts, waits)) in config.groups.iter().zip(groups) {
        let name = &*group.name;
        let min_up = group.min_up.map_or_else(|| "-".to_owned(), |min| min.hosts.to_string());
        for &[own, shared] in &waits {
            if group.min_up.is_some() || own + shared > Duration::ZERO {
                rows.push([name.to_owned(), show(own), show(shared), min_up.clone()]);
            }
        }
        if let Some(min) = group.min_up.filter(|_| hosts == 0) {
            rows.push([name.to_owned(), show(min.after), "-".to_owned(), min_up.clone()]);
        }
        // Discovery may list further hosts later.
        if group.min_up.is_some_and(|min| min.hosts as usize > hosts) && !discovered.contains(name)
        {
            warnings.push(format!(
                "group {name}: min_up is {min_up}, but the group has {}, so its page would never \
                 end; lower min_up, or add targets",
                counted(hosts, "target")
            ));
        }
    }
    // One urgent group may well override only incident_after.
    let classes = || config.classes.iter().filter(|class| !class.shared_incident_after.is_zero());
    if classes().next().is_some() && classes().all(|class| class.incident_after.is_zero()) {
        warnings.push(
            "shared_incident_after has no effect without incident_after; set that too".to_owned(),
        );
    }
    if rows.len() > 1 {
        writeln!(f)?;
        write_table(f, &rows, Alignment::Right)?;
    }
    warnings.iter().try_for_each(|warning| writeln!(f, "warning: {warning}"))
}
