//! The targets of a configuration, and the lists that some of them are from.

use std::fmt;

use heartprobe_config::ReadList;
use heartprobe_fleet::Fleet;
use heartprobe_live::ranking::sort_by_rank;
use heartprobe_values::table::{Alignment, write_table};

/// Prints how many targets each list has; nothing without lists.
pub struct ListTable<'a>(pub &'a [ReadList]);

impl fmt::Display for ListTable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return Ok(());
        }
        let mut rows = vec![["group", "list", "targets"].map(str::to_owned)];
        rows.extend(self.0.iter().map(|list| {
            let group = list.group.to_string();
            let file = list.file.display().to_string();
            [group, file, list.targets.len().to_string()]
        }));
        writeln!(f)?;
        write_table(f, &rows, Alignment::Left)
    }
}

/// Prints all targets with their addresses, as far as these are configured, their probes and
/// their own labels.
pub struct TargetTable<'a>(pub &'a Fleet);

impl fmt::Display for TargetTable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(fleet) = self;
        let mut rows = vec![["group", "target", "address", "probe", "labels"].map(str::to_owned)];
        let mut targets: Vec<_> = fleet.iter().map(|(_, target)| target).collect();
        sort_by_rank(&mut targets, |target| fleet.class_of(target).group.into());
        rows.extend(targets.into_iter().map(|target| {
            let class = fleet.class_of(target);
            let labels = fleet.labels_of(target).iter();
            let labels: Vec<_> = labels.map(|(name, value)| format!("{name}={value}")).collect();
            let ip = target.address.map(|at| at.ip().to_string());
            let address = ip.or_else(|| target.host_name().map(str::to_owned));
            [
                fleet.group_of(target).name.to_string(),
                target.label().to_string(),
                address.unwrap_or_default(),
                if class.pinged { class.probe.name() } else { "-" }.to_owned(),
                labels.join(", "),
            ]
        }));
        write_table(f, &rows, Alignment::Left)
    }
}
