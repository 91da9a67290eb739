//! Names of network interfaces.

use std::collections::HashSet;

use crate::Field;

/// Reads the interfaces that XDP is to run on.
pub fn read_interfaces(field: &Field<'_>) -> Vec<String> {
    if field.is_empty_list() {
        field.report("expected at least one interface; remove the key, or write xdp: off");
    }
    let mut seen = HashSet::new();
    field.list(|item| {
        let name = read_interface(item)?;
        if !seen.insert(name) {
            return item.refuse(format!("duplicate interface {name}"));
        }
        Some(name.to_owned())
    })
}

/// Reads the name of one interface.
pub fn read_interface<'a>(field: &Field<'a>) -> Option<&'a str> {
    let name = field.text()?;
    // The kernel's rule: `dev_valid_name`.
    let is_valid = !name.is_empty()
        && name.len() < 16
        && !name.contains(|c: char| c.is_whitespace() || matches!(c, '/' | ':' | '\0'));
    if !is_valid {
        field.report(format!("invalid interface name {name:?}; ip link lists the interfaces"));
    }
    is_valid.then_some(name)
}
