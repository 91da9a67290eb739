//! The section `dns` of a module.

use heartprobe_fleet::LinePattern;
use heartprobe_probes::settings::read_dns;
use heartprobe_yaml::{Entry, Field};

use super::{Converted, Section, any_of, is_accepted, switch};
use crate::output::{on_one_line, quoted};

pub fn convert(section: &mut Section<'_>) -> Converted {
    let options = section.options;
    let mut dns = Vec::new();
    for entry @ Entry { key, node, .. } in section.entries.clone() {
        let written = on_one_line(node);
        match key.as_str() {
            "query_name" | "query_type" | "valid_rcodes" | "transport_protocol" => {
                dns.push(format!("{key}: {written}"));
            }
            "recursion_desired" => {
                dns.extend(switch(options, key).map(|is_on| format!("{key}: {is_on}")));
            }
            "query_class" if written == "IN" => {}
            "dns_over_tls" if switch(options, key) == Some(false) => {}
            "query_class" | "dns_over_tls" => return Err(format!("{key}: {written}")),
            "validate_answer_rrs" => dns.extend(answer_matches(&options.key(key), section)),
            _ => section.skip(entry),
        }
    }
    if !options.key("query_type").is_given() {
        // blackbox_exporter has another default.
        dns.push("query_type: ANY".to_owned());
    }
    let dns = format!("{{{}}}", dns.join(", "));
    if is_accepted(&dns, read_dns) { Ok(vec![("dns", dns)]) } else { Err(format!("dns: {dns}")) }
}

/// Returns the entry for the check that comes closest, and names what is lost.
fn answer_matches(checks: &Field<'_>, section: &mut Section<'_>) -> Option<String> {
    let is_valid = |pattern: &String| LinePattern::new(pattern).is_ok();
    let of_some = any_of(checks.key("fail_if_none_matches_regexp").nodes()).filter(is_valid);
    let of_all = any_of(checks.key("fail_if_not_matches_regexp").nodes()).filter(is_valid);
    for entry in checks.entries() {
        match entry.key.as_str() {
            "fail_if_none_matches_regexp" if of_some.is_some() => {}
            "fail_if_not_matches_regexp" if of_some.is_none() && of_all.is_some() => {
                let note = "not imported: that all records must match fail_if_not_matches_regexp; \
                            one match is enough";
                section.left_out.note(note.to_owned());
            }
            _ => section.skip(entry),
        }
    }
    Some(format!("answer_matches: {}", quoted(&of_some.or(of_all)?)))
}
