//! The section `tcp` of a module.

use heartprobe_probes::settings::read_steps;
use heartprobe_yaml::{Entry, Field};

use super::{Converted, Section, is_accepted, switch};
use crate::{copy::copied, output::on_one_line};

/// How blackbox_exporter's example asks PostgreSQL for TLS, and the same with a length that covers
/// the newline of `send`. After the former, the server logs an attack for each probe.
const POSTGRESQL_REQUESTS: [&str; 2] = ["!!binary 'AAAACATSFi8='", "!!binary 'AAAACQTSFi8='"];

pub fn convert(section: &mut Section<'_>, begins_with_tls: bool) -> Converted {
    let options = section.options;
    let dialogue = options.key("query_response");
    let starts_tls = starts_tls(options);
    if begins_with_tls && starts_tls {
        return Err("both tls and starttls".to_owned());
    }
    let mut settings = Vec::new();
    let steps: Vec<_> = dialogue.items().filter_map(|step| convert_step(&step, section)).collect();
    if !steps.is_empty() {
        let steps = format!("[{}]", steps.join(", "));
        if !is_accepted(&steps, read_steps) {
            return Err("a query_response that is invalid here".to_owned());
        }
        settings.push(("query_response", steps));
    }
    for entry @ Entry { key, node, .. } in section.entries.clone() {
        match key.as_str() {
            "tls" | "query_response" => {}
            "tls_config" if begins_with_tls || starts_tls => {
                let value = copied(key, node, options.folder, &mut section.left_out);
                settings.push(("tls_config", value));
            }
            _ => section.skip(entry),
        }
    }
    Ok(settings)
}

pub fn starts_tls(options: &Field<'_>) -> bool {
    options.key("query_response").items().any(|step| switch(&step, "starttls") == Some(true))
}

/// Returns a step in YAML, unless it does nothing.
fn convert_step(step: &Field<'_>, section: &mut Section<'_>) -> Option<String> {
    let mut parts = Vec::new();
    for entry @ Entry { key, node, .. } in step.entries() {
        let written = on_one_line(node);
        match key.as_str() {
            "starttls" if switch(step, key) == Some(true) => {
                parts.push("starttls: true".to_owned());
            }
            "starttls" => {}
            "send" | "expect_bytes" if ["''", "null"].contains(&&*written) => {}
            "send" if written == POSTGRESQL_REQUESTS[0] => {
                parts.push(format!("send: {}", POSTGRESQL_REQUESTS[1]));
            }
            "send" | "expect" | "expect_bytes" => parts.push(format!("{key}: {written}")),
            _ => section.skip(entry),
        }
    }
    (!parts.is_empty()).then(|| format!("{{{}}}", parts.join(", ")))
}
