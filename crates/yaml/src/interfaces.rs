//! Names of network interfaces.

use std::collections::HashSet;

use super::{
    problem::{Path, Problems},
    section::{list, text},
};
use crate::{Node, Value};

/// Returns the interfaces that XDP is to run on.
pub fn read_interfaces(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Vec<String> {
    let items = list(node, path, problems);
    let mut seen = HashSet::new();
    let mut names = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let path = path.item(index);
        let Some(name) = text(item, &path, problems) else {
            continue;
        };
        // The kernel's rule: `dev_valid_name`.
        let valid = !name.is_empty()
            && name.len() < 16
            && !name.contains(|c: char| c.is_whitespace() || c == '/' || c == ':');
        if !valid {
            let what = format!("invalid interface name {name:?}; ip link lists the interfaces");
            problems.add(item.place, path, what);
        } else if !seen.insert(name) {
            problems.add(item.place, path, format!("duplicate interface {name}"));
        } else {
            names.push(name.to_owned());
        }
    }
    if items.is_empty() && matches!(node.value, Value::Null | Value::List(_)) {
        problems.add(
            node.place,
            path,
            "expected at least one interface; remove the key, or write xdp: off",
        );
    }
    names
}
