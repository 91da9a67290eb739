//! The list of groups.

use std::{collections::HashMap, sync::Arc, time::Duration};

use heartprobe_fleet::{Group, MinUp};
use heartprobe_values::{is_invisible, length};
use heartprobe_yaml::{
    Field, keys,
    problem::{INVISIBLE, Place},
};

use super::{
    dns_sd, file_sd, http_sd,
    labels::read_labels,
    overrides::Overrides,
    relabel,
    settings::{PROBE_KEYS, ProbeSettings},
    source::{TargetLists, TargetSource},
    table::TargetTable,
    targets::Rules,
};

keys!(
    GroupKeys: name, labels, targets, file_sd_configs, http_sd_configs, dns_sd_configs,
    relabel_configs, overrides,
    min_up
);

/// Reads one entry of a discovery key. Returns its lists and their refresh interval.
type SourceReader<T> = fn(&Field<'_>) -> Option<(Vec<T>, Duration)>;

/// The groups that were read so far.
#[derive(Debug)]
pub(super) struct Groups {
    pub(super) list: Vec<Group>,
    /// The discovery sources of all groups.
    pub(super) sources: Vec<Arc<TargetSource>>,
    pub(super) table: TargetTable,
}

impl Groups {
    pub(super) fn new() -> Self {
        Self { list: Vec::new(), sources: Vec::new(), table: TargetTable::new() }
    }

    /// Reads the list of groups.
    pub(super) fn read(&mut self, field: &Field<'_>, defaults: &ProbeSettings) {
        if field.is_empty_list() {
            field.report("expected at least one group");
        }
        let mut names = HashMap::new();
        for group in field.items() {
            let Some(keys) = GroupKeys::read_with(&group, PROBE_KEYS) else {
                continue;
            };
            let rules = Arc::new(Rules {
                file: group.problems.file().into(),
                name: read_name(&keys.name, &mut names).unwrap_or_default().into(),
                labels: read_labels(&keys.labels, &[]),
                settings: ProbeSettings::read(&group, 1).over(defaults),
                overrides: Overrides::read(&keys.overrides),
                relabel: relabel::read_rules(&keys.relabel_configs),
            });
            // Contradicting settings are reported even if no target has them.
            let (class, _) = rules.settings.effective(group.problems);
            rules.overrides.check(&rules.settings, group.problems);
            self.list.push(Group {
                name: (&*rules.name).into(),
                labels: rules.labels.clone(),
                gone: false,
                min_up: keys
                    .min_up
                    .number_in(0..=1_000_000)
                    .map(|hosts| MinUp { hosts, after: class.incident_after }),
            });
            self.read_targets(&keys, &rules);
        }
    }

    /// Reads the targets and the discovery sources of the newest group.
    fn read_targets(&mut self, keys: &GroupKeys<'_>, rules: &Arc<Rules>) {
        let discovery = [keys.file_sd_configs, keys.http_sd_configs, keys.dns_sd_configs];
        let [files, web, dns] = &discovery;
        self.read_sources(files, file_sd::read, TargetLists::Files, rules);
        self.read_sources(web, http_sd::read, TargetLists::Web, rules);
        self.read_sources(dns, dns_sd::read, TargetLists::Dns, rules);
        let mut targets = self.table.targets_of(self.list.len() as u32 - 1, rules);
        let are_valid = targets.read(&keys.targets);
        // An override that looks unused may be for a discovered target, or for one with a typo that is already reported.
        if !discovery.iter().any(Field::is_given)
            && keys.targets.required("write a list of addresses, names and networks").is_some()
            && are_valid
        {
            let used = targets.known.keys().flatten().copied().collect();
            rules.overrides.find_unused(&used, keys.overrides.problems);
        }
    }

    fn read_sources<T>(
        &mut self,
        field: &Field<'_>,
        read: SourceReader<T>,
        wrap: fn(T) -> TargetLists,
        rules: &Arc<Rules>,
    ) {
        for entry in field.items() {
            let (lists, refresh_interval) = read(&entry).unwrap_or_default();
            for list in lists {
                self.sources.push(Arc::new(TargetSource {
                    lists: wrap(list),
                    refresh_interval,
                    rules: rules.clone(),
                }));
            }
        }
    }
}

fn read_name<'a>(field: &Field<'a>, names: &mut HashMap<String, Place>) -> Option<&'a str> {
    let name = field.required("a group needs a name")?.text()?;
    if name.trim().is_empty() {
        field.report("empty; a group needs a name");
    } else if name.contains(is_invisible) {
        field.report(INVISIBLE);
    } else if let Err(error) = length::check(name) {
        field.report(error);
    } else if let Some(&first) = names.get(name) {
        let first = field.problems.name(first);
        field.report(format!(
            "duplicate group {name:?}: already defined at {first}; merge them or choose another name"
        ));
    } else {
        names.insert(name.to_owned(), field.place);
    }
    Some(name)
}
