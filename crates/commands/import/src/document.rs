//! The YAML files of Prometheus and its exporters.

use heartprobe_yaml::{self as yaml, Node, Value, problem::Problems};

/// Reads a document. A key without a value is left out, as templates often write one and those programs accept it.
pub fn parse(text: &str, problems: &Problems) -> Option<Node> {
    let mut top = yaml::parse(text.as_bytes(), problems)?;
    drop_empty_keys(&mut top);
    Some(top)
}

fn drop_empty_keys(node: &mut Node) {
    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(drop_empty_keys),
        Value::Map(entries) => {
            entries.retain(|entry| !matches!(entry.node.value, Value::Null));
            // In a rule, an empty `replacement` differs from none.
            let others = entries.iter_mut().filter(|entry| entry.key != "relabel_configs");
            others.for_each(|entry| drop_empty_keys(&mut entry.node));
        }
        _ => {}
    }
}
