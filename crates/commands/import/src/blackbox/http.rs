//! The section `http` of a module.

use heartprobe_fleet::BodyPattern;
use heartprobe_http::client_config::CREDENTIAL_KEYS;
use heartprobe_probes::settings::read_http;
use heartprobe_yaml::{Entry, Field, Node, Value};

use super::{Converted, Section, any_of, is_accepted, switch};
use crate::{
    copy::copied,
    output::{on_one_line, quoted},
};

pub fn convert(section: &mut Section<'_>) -> Converted {
    let options = section.options;
    let mut http = Vec::new();
    for entry @ Entry { key, node, .. } in section.entries.clone() {
        let written = on_one_line(node);
        match (key.as_str(), &node.value) {
            ("valid_status_codes" | "follow_redirects" | "no_follow_redirects", _) => {}
            ("method", _) if written == "GET" => {}
            ("method", _) if is_accepted(&format!("method: {written}"), read_http) => {
                http.push(format!("method: {written}"));
            }
            ("method", _) => return Err(format!("method: {written}")),
            ("proxy_url" | "oauth2", _) => return Err(key.clone()),
            ("headers", Value::Map(_)) | ("body", Value::Text(_) | Value::Binary(_)) => {
                http.push(format!("{key}: {written}"));
            }
            ("fail_if_body_not_matches_regexp", Value::List(patterns)) => {
                http.extend(body_matches(patterns, section));
            }
            ("fail_if_body_matches_regexp", Value::List(patterns)) => {
                http.extend(body_not_matches(patterns, section));
            }
            (key, _)
                if ["tls_config", "body_file"].contains(&key) || CREDENTIAL_KEYS.contains(&key) =>
            {
                if key == "tls_config" {
                    // `tls_config` applies only to targets that begin with https://.
                    http.push("scheme: http".to_owned());
                }
                let value = copied(key, node, options.folder, &mut section.left_out);
                http.push(format!("{key}: {value}"));
            }
            _ => section.skip(entry),
        }
    }
    http.extend(statuses_and_redirects(options)?);
    Ok(vec![("http", format!("{{{}}}", http.join(", ")))])
}

/// These entries are always written, because blackbox_exporter has other defaults.
fn statuses_and_redirects(options: &Field<'_>) -> Result<[String; 2], String> {
    let field = options.key("valid_status_codes");
    let statuses = field.node().filter(|_| !field.is_empty_list());
    let written = statuses.map_or_else(|| "[2xx]".to_owned(), on_one_line);
    let entry = format!("valid_status_codes: {written}");
    let is_status = |status: &Node| matches!(on_one_line(status).parse::<u16>(), Ok(100..=999));
    if statuses
        .is_some_and(|node| !matches!(&node.value, Value::List(list) if list.iter().all(is_status)))
    {
        return Err(entry);
    }
    let follows = switch(options, "no_follow_redirects").map(|stays| !stays);
    let follows = follows.or(switch(options, "follow_redirects")).unwrap_or(true);
    Ok([entry, format!("follow_redirects: {follows}")])
}

/// Returns the entry for the first of the patterns that a body must match, and names the others.
fn body_matches(patterns: &[Node], section: &mut Section<'_>) -> Option<String> {
    let mut entry = None;
    for pattern in patterns {
        let converted = match &pattern.value {
            _ if entry.is_some() => Err("body_matches takes one expression".to_owned()),
            Value::Text(text) => body_pattern(text, section),
            _ => Err("it is no text".to_owned()),
        };
        match converted {
            Ok(written) => entry = Some(format!("body_matches: {written}")),
            Err(why) => {
                let written = on_one_line(pattern);
                let note =
                    format!("not imported: fail_if_body_not_matches_regexp: {written}: {why}");
                section.left_out.note(note);
            }
        }
    }
    entry
}

/// Returns the entry for the patterns that a body must not match.
fn body_not_matches(patterns: &[Node], section: &mut Section<'_>) -> Option<String> {
    let pattern = any_of(patterns)?;
    let converted = body_pattern(&pattern, section).inspect_err(|why| {
        let written = quoted(&pattern);
        section
            .left_out
            .note(format!("not imported: fail_if_body_matches_regexp: {written}: {why}"));
    });
    Some(format!("body_not_matches: {}", converted.ok()?))
}

/// Returns a pattern in YAML, or why it cannot be imported.
fn body_pattern(text: &str, section: &mut Section<'_>) -> Result<String, String> {
    let method = section.options.key("method").node().map(on_one_line);
    if section.options.key("compression").is_given() {
        return Err("bodies are not decompressed".to_owned());
    }
    if method.is_some_and(|method| method.eq_ignore_ascii_case("HEAD")) {
        return Err("the answer to HEAD has no body".to_owned());
    }
    BodyPattern::new(text).map_err(|error| error.to_string())?;
    let written = quoted(text);
    let note = format!("not imported: matches of {written} after the first 128 KiB of a body");
    section.left_out.note(note);
    Ok(written)
}
