//! The configuration of blackbox_exporter (<https://github.com/prometheus/blackbox_exporter>).

mod dns;
mod http;
mod tcp;

use std::{
    path::{self, Path},
    time::Duration,
};

use heartprobe_fleet::Probe;
use heartprobe_values::duration;
use heartprobe_verdicts::mtu;
use heartprobe_yaml::{Entry, Field, Node, Value, problem::Problems};

use super::{
    document,
    output::{ImportedGroup, on_one_line},
};

/// The module for a request that names none.
pub const USUAL_MODULE: &str = "http_2xx";

/// The probers that have an equivalent.
const PROBERS: [(&str, Probe); 4] =
    [("icmp", Probe::Icmp), ("tcp", Probe::Tcp), ("http", Probe::Http), ("dns", Probe::Dns)];

/// The headers of IPv4 and ICMP, bytes.
const PING_HEADERS: u16 = 28;

/// A module of blackbox_exporter.
#[derive(Debug, Default)]
pub struct ProbeModule {
    pub name: String,
    /// It is a dialogue only with `starttls`, for which the parameter `hostname` counts.
    pub probe: Probe,
    pub timeout: Option<Duration>,
    /// The keys of a group that do the same, with their values in YAML.
    pub settings: Vec<(&'static str, String)>,
    /// What else it says, as comments.
    pub notes: Vec<String>,
    /// A key without which its healthy targets would fail. They are not imported then.
    pub obstacle: Option<String>,
}

/// Reads the modules. A file of Prometheus has none.
pub fn read(source: &str, file: &Path, problems: &Problems) -> Option<Vec<ProbeModule>> {
    let top = document::parse(source, problems)?;
    let file = path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let top = Field::top(&top, file.parent().unwrap_or(&file), problems);
    top.named_values("{modules: ..}")?;
    let modules = top.key("modules");
    if !modules.is_given() {
        return Some(Vec::new());
    }
    let modules = modules.named_values("{icmp: ..}")?;
    modules.iter().map(|(_, module)| read_module(module)).collect()
}

fn read_module(field: &Field<'_>) -> Option<ProbeModule> {
    field.named_values("{prober: icmp}")?;
    let mut module = ProbeModule { name: field.name().to_owned(), ..ProbeModule::default() };
    let prober = field.key("prober").text().unwrap_or_default();
    let Some((_, probe)) = PROBERS.into_iter().find(|(name, _)| *name == prober) else {
        module.obstacle = Some(format!("the prober {prober:?}, not icmp, tcp, http or dns"));
        return Some(module);
    };
    // For blackbox_exporter, 0 means no timeout.
    let timeout = field.key("timeout").parse(duration::parse);
    module.timeout = timeout.filter(|timeout| !timeout.is_zero());
    let options = field.key(prober);
    if options.is_given() {
        options.named_values("{preferred_ip_protocol: ip4}")?;
    }
    let (probe, word) = match probe {
        Probe::Tcp if switch(&options, "tls") == Some(true) => (Probe::Tls, "tls"),
        Probe::Tcp if tcp::starts_tls(&options) => (Probe::Dialogue, prober),
        probe => (probe, prober),
    };
    module.probe = probe;
    if probe != Probe::Icmp {
        module.settings.push(("probe", word.to_owned()));
    }
    module.read_options(&options);
    Some(module)
}

/// Groups the modules that have equal settings, so that each set can become one group. ICMP modules come first.
pub fn sets(modules: &[ProbeModule]) -> Vec<Vec<&ProbeModule>> {
    let mut usable: Vec<_> = modules.iter().filter(|module| module.obstacle.is_none()).collect();
    usable.sort_by_key(|module| (module.probe != Probe::Icmp, module.settings.clone()));
    let sets = usable.chunk_by(|one, other| one.settings == other.settings);
    sets.map(<[_]>::to_vec).collect()
}

impl ProbeModule {
    /// Reads the section of its prober.
    fn read_options(&mut self, options: &Field<'_>) {
        let value = |key| options.key(key).node().map(on_one_line);
        let has_fallback = switch(options, "ip_protocol_fallback").unwrap_or(true);
        let family = match (value("preferred_ip_protocol").as_deref(), has_fallback) {
            // blackbox_exporter prefers IPv6 by default, but few who leave the key out mean that.
            (Some("ip4") | None, true) => None,
            (Some("ip4"), false) => Some("ipv4"),
            (_, true) => Some("prefer-ipv6"),
            (_, false) => Some("ipv6"),
        };
        self.settings.extend(family.map(|family| ("address_family", family.to_owned())));
        let mut left_out = ImportedGroup::default();
        // blackbox_exporter forbids fragments only in IPv4.
        let is_ipv4_ping = self.probe == Probe::Icmp && matches!(family, None | Some("ipv4"));
        let mtu = unfragmented_size(options).filter(|_| is_ipv4_ping);
        if let Some(size) = mtu {
            self.settings.push(("mtu", size.to_string()));
            left_out.note(format!(
                "A host that loses only packets of {size} bytes gets a warning, and stays up."
            ));
        }
        let mut own = Vec::new();
        for entry in options.entries() {
            match entry.key.as_str() {
                "preferred_ip_protocol" | "ip_protocol_fallback" => {}
                "payload_size" | "dont_fragment" if mtu.is_some() => {}
                "source_ip_address" => {
                    self.settings.push(("source_address", on_one_line(&entry.node)));
                }
                _ => own.push(entry),
            }
        }
        let mut section = Section { options, entries: own, left_out };
        let settings = match self.probe {
            Probe::Http => http::convert(&mut section),
            Probe::Tcp | Probe::Dialogue | Probe::Tls => {
                tcp::convert(&mut section, self.probe == Probe::Tls)
            }
            Probe::Dns => dns::convert(&mut section),
            _ => {
                section.entries.clone().into_iter().for_each(|entry| section.skip(entry));
                Ok(Vec::new())
            }
        };
        match settings {
            Ok(settings) => self.settings.extend(settings),
            Err(obstacle) => self.obstacle = Some(obstacle),
        }
        self.notes = section.left_out.into_notes();
    }
}

/// The section of a prober, while it is converted.
struct Section<'a> {
    options: &'a Field<'a>,
    /// The entries that only this prober has.
    entries: Vec<&'a Entry>,
    left_out: ImportedGroup,
}

/// The keys of a group with their values in YAML, or else an obstacle.
type Converted = Result<Vec<(&'static str, String)>, String>;

impl Section<'_> {
    fn skip(&mut self, Entry { key, node, .. }: &Entry) {
        self.left_out.note(format!("not imported: {key}: {}", on_one_line(node)));
    }
}

/// Returns whether the monitor, which reads it with `read`, accepts a value in YAML.
fn is_accepted<T>(value: &str, read: fn(&Field<'_>) -> Option<T>) -> bool {
    let problems = Problems::new(Path::new(""));
    let node = heartprobe_yaml::parse(value.as_bytes(), &problems);
    node.and_then(|node| read(&Field::top(&node, Path::new(""), &problems))).is_some()
        && problems.len() == 0
}

/// Returns one expression that matches where any of these does.
fn any_of(patterns: &[Node]) -> Option<String> {
    let texts = patterns.iter().map(|pattern| match &pattern.value {
        Value::Text(text) => Some(text.as_str()),
        _ => None,
    });
    match texts.collect::<Option<Vec<_>>>()?[..] {
        [] => None,
        [only] => Some(only.to_owned()),
        ref several => Some(format!("(?:{})", several.join(")|(?:"))),
    }
}

/// Returns the size of the IP packets that must not be fragmented, if `mtu` accepts it.
fn unfragmented_size(options: &Field<'_>) -> Option<u16> {
    let payload: u16 = on_one_line(options.key("payload_size").node()?).parse().ok()?;
    let size = payload.checked_add(PING_HEADERS)?;
    (switch(options, "dont_fragment")? && mtu::SIZES.contains(&size)).then_some(size)
}

/// Reads a boolean. blackbox_exporter reads YAML 1.1, which has more words for them.
fn switch(options: &Field<'_>, key: &str) -> Option<bool> {
    match on_one_line(options.key(key).node()?).to_lowercase().as_str() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn module(text: &str) -> ProbeModule {
        let file = Path::new("/etc/prometheus/blackbox.yml");
        let modules = read(&format!("modules: {{a: {text}}}"), file, &Problems::new(file));
        modules.unwrap().remove(0)
    }

    #[test]
    fn protocol_and_fallback_become_the_address_family() {
        for (options, family) in [
            ("preferred_ip_protocol: ip4", None),
            ("preferred_ip_protocol: ip4, ip_protocol_fallback: false", Some("ipv4")),
            ("preferred_ip_protocol: ip6", Some("prefer-ipv6")),
            ("ip_protocol_fallback: false", Some("ipv6")),
            ("ip_protocol_fallback: False", Some("ipv6")),
            ("ip_protocol_fallback: no", Some("ipv6")),
        ] {
            let settings = module(&format!("{{prober: icmp, icmp: {{{options}}}}}")).settings;
            assert_eq!(
                settings,
                Vec::from_iter(family.map(|family| ("address_family", family.to_owned())))
            );
        }
    }

    #[test]
    fn large_ping_that_must_not_be_fragmented_becomes_mtu() {
        for (options, mtu) in [
            ("payload_size: 1472, dont_fragment: true", Some("1500")),
            ("dont_fragment: yes, payload_size: 8972", Some("9000")),
            ("payload_size: 1472", None),
            ("payload_size: 1472, dont_fragment: false", None),
            ("payload_size: 64, dont_fragment: true", None),
            ("payload_size: 65535, dont_fragment: true", None),
            ("payload_size: 1452, dont_fragment: true, preferred_ip_protocol: ip6", None),
        ] {
            let module = module(&format!("{{prober: icmp, icmp: {{{options}}}}}"));
            let setting = module.settings.iter().find(|(key, _)| *key == "mtu");
            assert_eq!(setting.map(|(_, size)| &**size), mtu, "{options}");
            let is_left_out = module.notes.concat().contains("not imported: payload_size");
            assert_eq!(is_left_out, mtu.is_none(), "{options}");
        }
    }

    #[test]
    fn client_settings_are_copied_with_absolute_paths() {
        let module = module(
            "{prober: http, http: {method: GET, headers: {Host: a}, tls_config: {ca_file: ca.pem, min_version: TLS13}}}",
        );
        let http = "{headers: {Host: a}, scheme: http, tls_config: {ca_file: /etc/prometheus/ca.pem}, valid_status_codes: [2xx], \
                    follow_redirects: true}";
        assert_eq!(module.settings, [("probe", "http".to_owned()), ("http", http.to_owned())]);
        assert_eq!(module.notes, ["not imported: min_version: TLS13"]);
    }

    #[test]
    fn patterns_that_cannot_be_imported_cost_no_other_setting() {
        let patterns = "fail_if_body_not_matches_regexp: ['a[ab]{400}c', ok, up]";
        let module =
            module(&format!("{{prober: http, http: {{{patterns}, no_follow_redirects: yes}}}}"));
        assert_eq!(
            module.settings[1].1,
            "{body_matches: ok, valid_status_codes: [2xx], follow_redirects: false}"
        );
        let reasons = ["too complex", "128 KiB", "up: body_matches takes one expression"];
        assert_eq!(module.notes.len(), reasons.len());
        for (note, reason) in module.notes.iter().zip(reasons) {
            assert!(note.contains(reason), "{note}");
        }
    }

    #[test]
    fn bodies_dialogues_and_questions_are_converted() {
        for (text, expected, notes) in [
            (
                "{prober: http, http: {method: POST, body_file: b, fail_if_body_matches_regexp: [a, b]}}",
                "http: {method: POST, body_file: /etc/prometheus/b, body_not_matches: '(?:a)|(?:b)', \
                 valid_status_codes: [2xx], follow_redirects: true}",
                1,
            ),
            (
                r#"{prober: tcp, tcp: {query_response: [{expect: a, labels: [b], send: "c\r"},
                    {send: !!binary ANI=, starttls: yes}, {starttls: no}], tls_config: {server_name: d}}}"#,
                r#"query_response: [{expect: a, send: "c\r"}, {send: !!binary 'ANI=', starttls: true}]"#,
                1,
            ),
            (
                "{prober: dns, dns: {query_name: a, recursion_desired: no,
                  validate_answer_rrs: {fail_if_none_matches_regexp: [b], fail_if_matches_regexp: [c]}}}",
                "dns: {query_name: a, recursion_desired: false, answer_matches: b, query_type: ANY}",
                1,
            ),
        ] {
            let module = module(text);
            let (key, value) = &module.settings[1];
            assert_eq!(format!("{key}: {value}"), expected);
            assert_eq!(module.notes.len(), notes, "{:?}", module.notes);
        }
        for text in [
            "{prober: dns, dns: {query_name: a, query_class: CH}}",
            "{prober: dns, dns: {query_name: a, dns_over_tls: true}}",
            "{prober: dns, dns: {query_type: A}}",
            "{prober: tcp, tcp: {query_response: [{send: sesame, expect: '('}]}}",
            "{prober: tcp, tcp: {tls: true, query_response: [{send: sesame, starttls: true}]}}",
        ] {
            assert!(!module(text).obstacle.unwrap().contains("sesame"), "{text}");
        }
    }

    #[test]
    fn modules_whose_healthy_targets_would_fail_are_left_out() {
        for (options, is_left_out) in [
            ("method: POST", false),
            ("method: CONNECT", true),
            ("valid_status_codes: [200, ok]", true),
            ("proxy_url: 'http://a'", true),
            ("valid_status_codes: [200, 401]", false),
        ] {
            let modules = [module(&format!("{{prober: http, http: {{{options}}}}}"))];
            assert_eq!(sets(&modules).is_empty(), is_left_out, "{options}");
        }
    }
}
