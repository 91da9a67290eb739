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
        let Some(name) = read_interface(item, &path, problems) else {
            continue;
        };
        if seen.insert(name) {
            names.push(name.to_owned());
        } else {
            problems.add(item.place, path, format!("duplicate interface {name}"));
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

/// Returns the name of one interface.
pub fn read_interface<'a>(
    node: &'a Node,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Option<&'a str> {
    let name = text(node, path, problems)?;
    // The kernel's rule: `dev_valid_name`.
    let is_valid = !name.is_empty()
        && name.len() < 16
        && !name.contains(|c: char| c.is_whitespace() || matches!(c, '/' | ':' | '\0'));
    if !is_valid {
        let what = format!("invalid interface name {name:?}; ip link lists the interfaces");
        problems.add(node.place, path, what);
    }
    is_valid.then_some(name)
}
