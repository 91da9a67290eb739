//! Warns of the actions that a removed rule could not end.

use std::{fs, path::Path, sync::Arc};

use heartprobe_storage::patches::{self, PatchedFile};

use super::folder::{FOLDER, file};
use crate::{ActionRule, orders::shared_orders::TargetOrders};

/// How many targets of a removed rule are named.
const MAX_NAMED: usize = 10;

/// Warns about each removed rule with actions that were never ended. Without the rule, the monitor does not know how to end them.
pub(crate) fn warn_of_removed(folder: &Path, rules: &[Arc<ActionRule>]) {
    let folder = folder.join("actions");
    let is_known = |name: &str| rules.iter().any(|rule| *rule.name == *name);
    for (name, orders) in removed(&folder, is_known) {
        if name.contains('.') {
            warn_of_unended(&orders);
            // Remove the file, so that the warning is logged only once.
            let _ = PatchedFile::new(file(&folder, &name)).write(String::new());
            continue;
        }
        tracing::warn!(
            rule = name,
            "action {name} was removed while the monitor was stopped, which could not end what it did for {}. Add it again, \
             reload, remove it and reload; or undo it yourself, delete {} and restart the monitor",
            targets(&orders),
            file(&folder, &name).display()
        );
    }
}

/// Logs that the actions of a removed rule could not be ended.
pub(crate) fn warn_of_unended(orders: &[TargetOrders]) {
    if let Some(first) = orders.first() {
        tracing::error!(
            rule = first.newest.rule,
            "action {} was removed, but what it did for {} could not be ended: undo it yourself",
            first.newest.rule,
            targets(orders)
        );
    }
}

/// Returns the targets of these orders, for people.
pub(super) fn targets(orders: &[TargetOrders]) -> String {
    let named = orders.iter().take(MAX_NAMED);
    let mut named: Vec<_> = named.map(|orders| orders.newest.subject().to_string()).collect();
    let more = orders.len() - named.len();
    if more > 0 {
        named.push(format!("{more} more"));
    }
    named.join(", ")
}

/// Returns the name and the unfinished orders of each file that belongs to no known rule.
pub(super) fn removed(
    folder: &Path,
    is_known: impl Fn(&str) -> bool,
) -> Vec<(String, Vec<TargetOrders>)> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    let removed = files.filter_map(|file| {
        let name = file.file_name().into_string().ok()?;
        let name = name.strip_suffix(".json").filter(|name| !is_known(name))?;
        let content = patches::apply(&FOLDER, &file.path(), fs::read(file.path()).ok()?);
        let mut orders: Vec<TargetOrders> = serde_json::from_slice(&content).ok()?;
        orders.retain(|orders| !orders.is_done());
        (!orders.is_empty()).then(|| (name.to_owned(), orders))
    });
    removed.collect()
}
