//! Warns of values such as `${PD_KEY}`. Other programs expand environment variables there, and a
//! pager with such a key fails only when it is needed.

use crate::{
    Node, Value,
    problem::{Path, Place, Problems},
};

/// The keys below which a shell or a relabelling rule gives `$` a meaning.
const EXPANDED: [&str; 2] = ["command", "relabel_configs"];

/// Logs a warning for each value of a file that seems to have a variable.
pub fn warn(top: &Node, problems: &Problems) {
    find(top, &Path::Top, &mut |place, path| {
        // The message omits the value, which may be a secret after all.
        tracing::warn!(
            "{}: {path}: environment variables are not expanded; write the value itself, or \
             name a file for a secret",
            problems.name(place)
        );
    });
}

fn find(node: &Node, path: &Path<'_>, found: &mut dyn FnMut(Place, &Path<'_>)) {
    match &node.value {
        Value::Text(text) if has_variable(text) => found(node.place, path),
        Value::List(items) => {
            for (index, item) in items.iter().enumerate() {
                find(item, &path.item(index), found);
            }
        }
        Value::Map(entries) => {
            for entry in entries.iter().filter(|one| !EXPANDED.contains(&&*one.key)) {
                find(&entry.node, &path.key(&entry.key), found);
            }
        }
        _ => {}
    }
}

/// Recognises `${name}`, `$(name)` and Grafana's `$__env{name}`. `$NAME` counts only as a word of
/// its own, because passwords have dollar signs too.
fn has_variable(text: &str) -> bool {
    let is_bracketed = |rest: &str| {
        let name = rest.trim_start_matches("__env").strip_prefix(['{', '(']);
        name.is_some_and(|name| name.starts_with(char::is_alphabetic) && name.contains(['}', ')']))
    };
    let is_bare = |word: &str| {
        word.strip_prefix('$').is_some_and(|name| {
            name.starts_with(char::is_alphabetic)
                && name.chars().all(|c| matches!(c, 'A'..='Z' | '0'..='9' | '_'))
        })
    };
    text.contains('$')
        && (text.split('$').skip(1).any(is_bracketed)
            || text.split([' ', '/', '=', ':', '@', '&', '?']).any(is_bare))
}

#[test]
fn variables_are_found_where_nothing_expands_them() {
    let text = br"
wrong: ['${PD_KEY}', 'http://a/${hook:-x}', Bearer $TOKEN, $(KEY), '$__env{KEY}', 'a?b=$C&d']
right: [pa$SWORD, $ecret, 5 $, $100, '^ok$', '${{ price }}']
command: {start: [sh, -c, 'echo ${HEARTPROBE_TARGET}']}
relabel_configs: [{replacement: '${site}'}]";
    let top = crate::parse(text, &Problems::new("a.yml".as_ref())).unwrap();
    let mut paths = Vec::new();
    find(&top, &Path::Top, &mut |_, path| {
        paths.push(path.to_string());
    });
    assert_eq!(paths, [0, 1, 2, 3, 4, 5].map(|index| format!("wrong[{index}]")));
}
