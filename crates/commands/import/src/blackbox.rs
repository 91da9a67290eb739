//! The configuration of blackbox_exporter (<https://github.com/prometheus/blackbox_exporter>).

use std::{
    path::{self, Path},
    time::Duration,
};

use heartprobe_fleet::Probe;
use heartprobe_http::client_config::CREDENTIAL_KEYS;
use heartprobe_values::duration;
use heartprobe_yaml::{Entry, Field, Node, Value, problem::Problems};

use super::{
    copy::copied,
    document,
    output::{ImportedGroup, on_one_line, quoted},
};

/// The module for a request that names none.
pub const USUAL_MODULE: &str = "http_2xx";

/// The probers that have an equivalent.
const PROBERS: [(&str, Probe); 3] = [
    ("icmp", Probe::Icmp),
    ("tcp", Probe::Tcp),
    ("http", Probe::Http),
];

/// A module of blackbox_exporter.
#[derive(Debug, Default)]
pub struct ProbeModule {
    pub name: String,
    pub probe: Probe,
    pub timeout: Option<Duration>,
    /// The keys of a group that do the same, with their values in YAML, apart from `http`.
    pub settings: Vec<(&'static str, String)>,
    /// The entries of `http` in YAML, apart from `headers`.
    pub http: Vec<String>,
    /// The names of headers, with their values in YAML.
    pub headers: Vec<(String, String)>,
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
    modules
        .iter()
        .map(|(_, module)| read_module(module))
        .collect()
}

fn read_module(field: &Field<'_>) -> Option<ProbeModule> {
    field.named_values("{prober: icmp}")?;
    let mut module = ProbeModule {
        name: field.name().to_owned(),
        ..ProbeModule::default()
    };
    let prober = field.key("prober").text().unwrap_or_default();
    let Some((_, probe)) = PROBERS.into_iter().find(|(name, _)| *name == prober) else {
        module.obstacle = Some(format!("the prober {prober:?}, not icmp, tcp or http"));
        return Some(module);
    };
    module.probe = probe;
    // For blackbox_exporter, 0 means no timeout.
    let timeout = field.key("timeout").parse(duration::parse);
    module.timeout = timeout.filter(|timeout| !timeout.is_zero());
    if probe != Probe::Icmp {
        module.settings.push(("probe", prober.to_owned()));
    }
    let options = field.key(prober);
    if options.is_given() {
        options.named_values("{preferred_ip_protocol: ip4}")?;
    }
    module.read_options(&options);
    Some(module)
}

/// Groups the modules that have equal settings, so that each set can become one group. ICMP modules come first.
pub fn sets(modules: &[ProbeModule]) -> Vec<Vec<&ProbeModule>> {
    let mut usable: Vec<_> = modules
        .iter()
        .filter(|module| module.obstacle.is_none())
        .collect();
    usable.sort_by_key(|module| (module.probe != Probe::Icmp, module.settings_for(None)));
    let sets = usable.chunk_by(|one, other| one.settings_for(None) == other.settings_for(None));
    sets.map(<[_]>::to_vec).collect()
}

impl ProbeModule {
    /// Returns the settings of a group that probes like this module. `host` is the `hostname` parameter that Prometheus passes.
    pub fn settings_for(&self, host: Option<&str>) -> Vec<(&'static str, String)> {
        let own = self.headers.iter();
        let own = own.filter(|(name, _)| host.is_none() || !name.eq_ignore_ascii_case("host"));
        let headers: Vec<_> = own
            .map(|(name, value)| format!("{}: {value}", quoted(name)))
            .chain(host.map(|host| format!("Host: {}", quoted(host))))
            .collect();
        let mapping = |entries: Vec<String>| {
            (!entries.is_empty()).then(|| format!("{{{}}}", entries.join(", ")))
        };
        let headers = mapping(headers).map(|headers| format!("headers: {headers}"));
        let http = mapping(headers.into_iter().chain(self.http.clone()).collect());
        let settings = self.settings.iter().cloned();
        settings.chain(http.map(|http| ("http", http))).collect()
    }

    /// Reads the section of its prober.
    fn read_options(&mut self, options: &Field<'_>) {
        let value = |key| options.key(key).node().map(on_one_line);
        // blackbox_exporter reads YAML 1.1, which has more words for false.
        let is_false =
            |value: String| ["false", "no", "n", "off"].contains(&&*value.to_lowercase());
        let has_fallback = !value("ip_protocol_fallback").is_some_and(is_false);
        let family = match (value("preferred_ip_protocol").as_deref(), has_fallback) {
            // blackbox_exporter prefers IPv6 by default, but few who leave the key out mean that.
            (Some("ip4") | None, true) => None,
            (Some("ip4"), false) => Some("ipv4"),
            (_, true) => Some("prefer-ipv6"),
            (_, false) => Some("ipv6"),
        };
        self.settings
            .extend(family.map(|family| ("address_family", family.to_owned())));
        let mut left_out = ImportedGroup::default();
        for Entry { key, node, .. } in options.entries() {
            let written = on_one_line(node);
            match key.as_str() {
                "preferred_ip_protocol" | "ip_protocol_fallback" => {}
                "source_ip_address" => self.settings.push(("source_address", written)),
                "method" if written == "GET" => {}
                "method" if written == "HEAD" => {
                    left_out.note("not imported: method: HEAD: GET is sent".to_owned());
                }
                "method" => self.obstacle = Some(format!("method: {written}")),
                "valid_status_codes" if has_bad_status(node) => {
                    self.obstacle = Some(format!("{key}: {written}"));
                }
                "proxy_url" | "oauth2" => self.obstacle = Some(key.clone()),
                "headers" if let Value::Map(headers) = &node.value => {
                    let header = |entry: &Entry| (entry.key.clone(), on_one_line(&entry.node));
                    self.headers = headers.iter().map(header).collect();
                }
                key if self.probe == Probe::Http
                    && (key == "tls_config" || CREDENTIAL_KEYS.contains(&key)) =>
                {
                    if key == "tls_config" {
                        // `tls_config` applies only to targets that begin with https://.
                        self.http.push("scheme: http".to_owned());
                    }
                    self.http.push(format!(
                        "{key}: {}",
                        copied(key, node, options.folder, &mut left_out)
                    ));
                }
                _ => left_out.note(format!("not imported: {key}: {written}")),
            }
        }
        self.notes = left_out.into_notes();
    }
}

/// Returns whether a list of statuses has one that heartprobe counts as a failure.
fn has_bad_status(statuses: &Node) -> bool {
    let Value::List(statuses) = &statuses.value else {
        return false;
    };
    statuses
        .iter()
        .any(|status| !on_one_line(status).starts_with(['2', '3']))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn module(text: &str) -> ProbeModule {
        let file = Path::new("/etc/prometheus/blackbox.yml");
        let modules = read(
            &format!("modules: {{a: {text}}}"),
            file,
            &Problems::new(file),
        );
        modules.unwrap().remove(0)
    }

    #[test]
    fn protocol_and_fallback_become_the_address_family() {
        for (options, family) in [
            ("preferred_ip_protocol: ip4", None),
            (
                "preferred_ip_protocol: ip4, ip_protocol_fallback: false",
                Some("ipv4"),
            ),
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
    fn client_settings_are_copied_with_absolute_paths() {
        let module = module(
            "{prober: http, http: {method: GET, headers: {Host: a}, tls_config: {ca_file: ca.pem, min_version: TLS13}}}",
        );
        let http =
            "{headers: {Host: a}, scheme: http, tls_config: {ca_file: /etc/prometheus/ca.pem}}";
        assert_eq!(
            module.settings_for(None),
            [("probe", "http".to_owned()), ("http", http.to_owned())]
        );
        assert_eq!(module.notes, ["not imported: min_version: TLS13"]);
        let of_virtual_host = &module.settings_for(Some("b"))[1].1;
        assert_eq!(*of_virtual_host, http.replace("Host: a", "Host: b"));
    }

    #[test]
    fn modules_whose_healthy_targets_would_fail_are_left_out() {
        for (options, is_left_out) in [
            ("method: POST", true),
            ("valid_status_codes: [200, 401]", true),
            ("proxy_url: 'http://a'", true),
            ("valid_status_codes: [200, 301]", false),
        ] {
            let modules = [module(&format!("{{prober: http, http: {{{options}}}}}"))];
            assert_eq!(sets(&modules).is_empty(), is_left_out, "{options}");
        }
    }
}
