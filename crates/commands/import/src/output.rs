//! The configuration that is written.

use std::{collections::BTreeSet, fmt, net::IpAddr, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use foldhash::{HashMap, HashSet};
use heartprobe_config::labels::unreserved;
use heartprobe_fleet::{
    Probe,
    relabel::{Labels, is_label_name},
};
use heartprobe_values::{address, address::AddressKind, duration::show, url};
use heartprobe_yaml::{Entry, Field, Node, Value};

/// The longest timeout of a ping. Other programs accept late answers, so it is the default.
pub const TIMEOUT: Duration = Probe::Icmp.max_timeout();

/// The longest interval that a configuration can have.
pub const LONGEST_INTERVAL: Duration = Duration::from_hours(1);

/// Labels that name a place, from coarse to fine.
const PLACES: [&str; 7] = ["region", "site", "datacenter", "dc", "room", "row", "rack"];

/// All of it.
pub struct ImportedConfig {
    groups: Vec<ImportedGroup>,
    /// Whether each target has a histogram of its own, as it had before.
    histogram: bool,
    /// The DSCP of all pings.
    dscp: u8,
}

/// A group of targets. One without any is written as a comment.
#[derive(Debug, Default)]
pub struct ImportedGroup {
    pub name: String,
    /// What is not imported, and why.
    notes: Vec<String>,
    /// See [`Self::count_skipped`].
    pub skipped_hosts: usize,
    /// Decides whether ports and URLs are kept.
    pub probe: Probe,
    /// Keeps ports and URLs whatever the probe is.
    pub is_verbatim: bool,
    /// The DSCP of its pings.
    pub dscp: u8,
    /// The addresses of the blackbox_exporters that probed its targets.
    pub exporters: BTreeSet<String>,
    /// Keys and their values in YAML.
    pub settings: Vec<(&'static str, String)>,
    /// Keys and the items of their lists in YAML.
    pub lists: Vec<(&'static str, Vec<String>)>,
    targets: Vec<ImportedTarget>,
    /// The position in `targets` of each id, until `drop_known`.
    hosts: HashMap<String, usize>,
    names: HashSet<String>,
    noted: HashSet<String>,
    /// Which of [`PLACES`] are among its labels.
    has_places: [bool; PLACES.len()],
    /// The host of each name that the targets of its lists have.
    listed_names: HashMap<String, String>,
}

/// A host or a network.
#[derive(Debug)]
struct ImportedTarget {
    /// The same however the address is written.
    id: String,
    address: String,
    name: Option<String>,
    virtual_host: Option<String>,
    /// In YAML.
    labels: Option<String>,
}

impl ImportedTarget {
    /// Returns it in YAML, without a name that is the address of one of the `hosts`.
    fn item(&self, hosts: &HashMap<String, usize>) -> String {
        let is_free = |name: &&String| !hosts.contains_key(&name.to_ascii_lowercase());
        let name = self.name.as_ref().filter(is_free);
        let labels = &self.labels;
        let address = quoted(&self.address);
        if name.is_none() && labels.is_none() && self.virtual_host.is_none() {
            return address;
        }
        let name = name.map(|name| format!("name: {}", quoted(name)));
        let labels = labels.as_ref().map(|labels| format!("labels: {labels}"));
        let address = Some(format!("address: {address}"));
        let host = self.virtual_host.as_ref().map(|host| format!("host: {}", quoted(host)));
        let keys: Vec<_> = [name, address, host, labels].into_iter().flatten().collect();
        format!("{{{}}}", keys.join(", "))
    }
}

impl ImportedGroup {
    /// Returns a group without targets.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    /// Returns whether it has neither targets nor lists of them.
    pub fn is_empty(&self) -> bool {
        self.targets.is_empty() && self.lists.is_empty()
    }

    /// Returns what is not imported, and why, a line each with the name of the group.
    pub fn explained(&self) -> impl Iterator<Item = String> {
        let name = quoted(&self.name);
        let notes = self.notes.iter().flat_map(|note| note.lines());
        notes.map(move |note| format!("{name}: {note}"))
    }

    /// Returns the address and the name of each target.
    pub fn addresses(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.targets.iter().map(|target| (&*target.address, target.name.as_deref()))
    }

    /// Returns its comments.
    pub fn into_notes(self) -> Vec<String> {
        self.notes
    }

    /// Adds the comments of another group.
    pub fn take_notes(&mut self, other: Self) {
        for note in other.notes {
            self.note(note);
        }
    }

    /// Adds a comment, once.
    pub fn note(&mut self, text: String) {
        if self.noted.insert(text.clone()) {
            self.notes.push(text);
        }
    }

    /// Counts a skipped line if it seems to have a new host: its `address` is more than plain
    /// words with punctuation, or one of its `words` is an IP address.
    pub fn count_skipped<'a>(&mut self, address: &str, mut words: impl Iterator<Item = &'a str>) {
        let without_prefix = |word: &str| word.split('/').next().unwrap_or(word).to_lowercase();
        let is_duplicate =
            self.hosts.contains_key(address) || self.hosts.contains_key(&without_prefix(address));
        let is_like_address = |word: &str| {
            let bare = word.trim_matches(|c: char| !c.is_alphanumeric());
            bare.contains(['.', ':', ',', '['])
        };
        let has_host = address.split_whitespace().any(is_like_address)
            || words.any(|word| without_prefix(word).parse::<IpAddr>().is_ok());
        self.skipped_hosts += usize::from(has_host && !is_duplicate);
    }

    /// Makes all answers within this time good, as they were before, but none after `max`.
    pub fn accept_answers_within(&mut self, timeout: Duration, max: Duration) {
        if timeout > max {
            let timeout = show(timeout);
            let max = show(max);
            self.note(format!("not imported: timeout: {timeout}: at most {max}"));
        }
        let timeout = timeout.min(max);
        if timeout != TIMEOUT {
            let keys = ["timeout", "late_after"];
            self.settings.extend(keys.map(|key| (key, show(timeout))));
        }
    }

    /// Adds a host, or a comment that says why not.
    pub fn add(&mut self, address: &str, name: Option<&str>, labels: &Labels) {
        self.add_virtual(address, None, name, labels);
    }

    /// Works like [`Self::add`], for a target that may have a virtual host.
    pub fn add_virtual(
        &mut self,
        address: &str,
        virtual_host: Option<&str>,
        name: Option<&str>,
        labels: &Labels,
    ) {
        if let Err(what) = self.insert(address, virtual_host, name, labels) {
            self.note(format!(
                "not imported: {}: {what}",
                with_virtual_host(address, virtual_host)
            ));
        }
    }

    /// Adds a comment if the monitor will skip this target of one of the group's lists.
    pub fn check_listed(&mut self, address: &str, virtual_host: Option<&str>, name: Option<&str>) {
        let checked = self.written(address).and_then(|host| {
            // The monitor adds the virtual host to a name that is only the address.
            let Some(name) = name.filter(|name| virtual_host.is_none() || *name != address) else {
                return Ok(());
            };
            let host = with_virtual_host(&host, virtual_host);
            let first = self.listed_names.entry(name.to_owned());
            let first = first.or_insert_with(|| host.clone());
            let taken = || format!("{first} has the same name {name}");
            (*first == host).then_some(()).ok_or_else(taken)
        });
        if let Err(what) = checked {
            self.note(format!(
                "not imported: {}: {what}",
                with_virtual_host(address, virtual_host)
            ));
        }
    }

    /// Adds a host, unless the group has it.
    pub fn try_add(
        &mut self,
        address: &str,
        name: Option<&str>,
        labels: &Labels,
    ) -> Result<(), String> {
        self.insert(address, None, name, labels)
    }

    fn insert(
        &mut self,
        address: &str,
        virtual_host: Option<&str>,
        name: Option<&str>,
        labels: &Labels,
    ) -> Result<(), String> {
        let host = self.written(address)?;
        let id = if host.contains("://") {
            host.clone()
        } else {
            host.trim_end_matches('.').to_ascii_lowercase()
        };
        let id = with_virtual_host(&id, virtual_host);
        // A URL that was written without its scheme keeps that name, unless virtual hosts share it.
        let is_needless = |name: &str| {
            [&host, ""].contains(&name)
                || name == address && (self.probe != Probe::Http || virtual_host.is_some())
        };
        let name = name.filter(|name| !is_needless(name));
        let mut name = name.map(str::to_owned);
        let labels = self.labels(labels);
        if let Some(first) = self.hosts.get(&id).map(|&first| &self.targets[first]) {
            let adds_nothing = (name.is_none() || name == first.name)
                && (labels.is_none() || labels == first.labels);
            let lost =
                || format!("the group already has {host}, with another name or other labels");
            return adds_nothing.then_some(()).ok_or_else(lost);
        }
        self.hosts.insert(id.clone(), self.targets.len());
        if let Some(taken) = name.take_if(|name| !self.names.insert(name.clone())) {
            self.note(format!("not imported: the name {taken} of {host}: another host has it"));
        }
        self.targets.push(ImportedTarget {
            id,
            address: host,
            name,
            virtual_host: virtual_host.map(str::to_owned),
            labels,
        });
        Ok(())
    }

    /// Returns a target as the configuration writes it. Hosts that are pinged lose their port, which is that of another program.
    fn written(&self, address: &str) -> Result<String, String> {
        if self.probe == Probe::Http || self.is_verbatim && address.contains("://") {
            let url = if address.contains("://") {
                address.to_owned()
            } else {
                format!("http://{address}")
            };
            url::parse(&url).ok_or("expected http:// or https://")??;
            return Ok(url);
        }
        let parsed = address::parse(address)?;
        match parsed.kind {
            AddressKind::Name(host)
                if host.starts_with('-') || !host.contains(char::is_alphanumeric) =>
            {
                Err(format!("{host:?} is not a host name"))
            }
            _ if self.is_verbatim || self.probe == Probe::Dns => Ok(address.to_owned()),
            _ if self.probe.is_connection() => {
                Ok(parsed.port.map(|_| address.to_owned()).ok_or("it has no port")?)
            }
            AddressKind::Ip(_, host) | AddressKind::Name(host) => Ok(host.to_owned()),
            AddressKind::Network(net) => Ok(net.to_string()),
        }
    }

    /// Leaves out hosts that are `known` from other groups, and adds its own to them.
    pub fn drop_known(&mut self, known: &mut HashSet<String>) {
        let before = self.targets.len();
        self.targets.retain(|target| known.insert(target.id.clone()));
        if self.targets.len() < before {
            self.note("not imported: hosts that groups above have".to_owned());
        }
    }

    /// Returns labels in YAML, if there are any.
    pub fn labels(&mut self, labels: &Labels) -> Option<String> {
        let mut written = Vec::new();
        for (name, value) in labels {
            if is_label_name(name) {
                let name = unreserved(name, |name| labels.contains_key(name));
                for (place, is_used) in PLACES.iter().zip(&mut self.has_places) {
                    *is_used |= *place == name;
                }
                written.push(format!("{name}: {}", quoted(value)));
            } else {
                self.note(format!("not imported: label {name}: {value}"));
            }
        }
        (!written.is_empty()).then(|| format!("{{{}}}", written.join(", ")))
    }
}

impl ImportedConfig {
    /// Returns the configuration with these groups.
    pub fn new(mut groups: Vec<ImportedGroup>, histogram: bool) -> Self {
        let mut dscp = groups.first().map_or(0, |group| group.dscp);
        if groups.iter().any(|group| group.dscp != dscp) {
            dscp = 0;
            for group in groups.iter_mut().filter(|group| group.dscp != 0) {
                group.settings.push(("dscp", group.dscp.to_string()));
            }
        }
        // In `defaults`, the probe would also apply to groups with agents that are added later.
        for group in &mut groups {
            if group.settings.iter().all(|(key, _)| *key != "probe") {
                group.settings.insert(0, ("probe", "icmp".to_owned()));
            }
        }
        Self { groups, histogram, dscp }
    }
}

impl fmt::Display for ImportedConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.dscp != 0 {
            writeln!(f, "dscp: {}", self.dscp)?;
        }
        let is_used = |&at: &usize| self.groups.iter().any(|group| group.has_places[at]);
        let places: Vec<_> = (0..PLACES.len()).filter(is_used).map(|at| PLACES[at]).collect();
        if !places.is_empty() {
            writeln!(f, "topology: [{}]", places.join(", "))?;
        }
        let histogram = if self.histogram { ", rtt_histogram: target" } else { "" };
        let timeout = show(TIMEOUT);
        writeln!(
            f,
            "# Warn when hosts stay this much slower than usual.\n\
             incidents: {{slow_rise: 20ms}}\n\
             # With incident_after, a single host has time to come back. Half of a rack, site or group pages at once.\n\
             defaults: {{timeout: {timeout}, late_after: {timeout}, incident_after: 5m, shared_incident_after: 5m{histogram}}}\ngroups:"
        )?;
        self.groups.iter().try_for_each(|group| group.fmt(f))
    }
}

impl fmt::Display for ImportedGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return self.explained().try_for_each(|note| writeln!(f, "  # {note}"));
        }
        writeln!(f, "  - name: {}", quoted(&self.name))?;
        for note in self.notes.iter().flat_map(|note| note.lines()) {
            writeln!(f, "    # {note}")?;
        }
        for (key, value) in &self.settings {
            writeln!(f, "    {key}: {value}")?;
        }
        // Networks come first, so that a host that is also in one is the duplicate, not the network.
        let (networks, hosts): (Vec<_>, Vec<_>) =
            self.targets.iter().partition(|target| target.id.contains('/'));
        let targets = networks.into_iter().chain(hosts);
        let targets = targets.map(|target| target.item(&self.hosts));
        let targets = ("targets", targets.collect());
        for (key, items) in self.lists.iter().chain([&targets]) {
            if !items.is_empty() {
                writeln!(f, "    {key}:")?;
            }
            for item in items {
                writeln!(f, "      - {item}")?;
            }
        }
        Ok(())
    }
}

/// Returns `ADDRESS`, or `ADDRESS for HOST`.
pub fn with_virtual_host(address: &str, virtual_host: Option<&str>) -> String {
    virtual_host.map_or_else(|| address.to_owned(), |host| format!("{address} for {host}"))
}

/// Reads a type of service, which may be hexadecimal or binary.
pub fn read_tos(value: &str) -> Option<u8> {
    let (digits, radix) = match value.get(..2) {
        Some("0x") => (&value[2..], 16),
        Some("0b") => (&value[2..], 2),
        _ => (value, 10),
    };
    u8::from_str_radix(digits, radix).ok()
}

/// Returns the texts of a mapping, such as labels.
pub fn texts(field: &Field<'_>) -> Option<Labels> {
    let mut labels = Labels::new();
    for (_, label) in field.named_values("{dc: ams}")? {
        if label.non_null().is_given() {
            labels.insert(label.name().to_owned(), label.text()?.to_owned());
        }
    }
    Some(labels)
}

/// Returns a text in YAML, with quotes where they are needed.
pub fn quoted(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./".contains(c);
    if text.starts_with(|c: char| c.is_ascii_alphanumeric() || "/_".contains(c))
        && text.chars().all(is_plain)
        && !text.eq_ignore_ascii_case("null")
    {
        text.to_owned()
    } else if text.contains(char::is_control) {
        // A string of JSON is one of YAML, too.
        serde_json::Value::from(text).to_string()
    } else {
        format!("'{}'", text.replace('\'', "''"))
    }
}

/// Returns a value in YAML, on one line.
pub fn on_one_line(node: &Node) -> String {
    match &node.value {
        Value::Null | Value::Unquoted => "null".to_owned(),
        Value::Text(text) => quoted(text),
        Value::Binary(bytes) => format!("!!binary '{}'", BASE64_STANDARD.encode(bytes)),
        Value::List(items) => {
            let items: Vec<_> = items.iter().map(on_one_line).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Map(entries) => {
            let entry =
                |Entry { key, node, .. }: &Entry| format!("{}: {}", quoted(key), on_one_line(node));
            let entries: Vec<_> = entries.iter().map(entry).collect();
            format!("{{{}}}", entries.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_host_has_the_address_of_another_as_its_name() {
        let mut group = ImportedGroup::new("a");
        group.add("a.example", Some("b.example"), &Labels::new());
        group.add("b.example", Some("c"), &Labels::new());
        let config = ImportedConfig::new(vec![group], false).to_string();
        let targets = "      - a.example\n      - {name: c, address: b.example}\n";
        assert!(config.ends_with(targets), "{config}");
    }

    #[test]
    fn labels_of_places_become_the_topology() {
        let config = |names: &[&str]| {
            let mut group = ImportedGroup::new("a");
            let labels = names.iter().map(|&name| (name.to_owned(), "x".to_owned()));
            group.add("192.0.2.1", None, &labels.collect());
            ImportedConfig::new(vec![group], false).to_string()
        };
        assert!(config(&["rack", "role", "site"]).starts_with("topology: [site, rack]\n"));
        assert!(!config(&["role"]).contains("topology"));
    }

    #[test]
    fn repeated_hosts_get_a_comment_if_something_is_lost() {
        let mut group = ImportedGroup::new("a");
        for (address, name) in [
            ("192.0.2.1", Some("web")),
            ("192.0.2.1:9100", None),
            ("192.0.2.1", Some("mail")),
            ("192.0.2.2", Some("web")),
        ] {
            group.add(address, name, &Labels::new());
        }
        assert_eq!(group.targets.len(), 2);
        assert_eq!(
            group.notes,
            [
                "not imported: 192.0.2.1: the group already has 192.0.2.1, with another name or other labels",
                "not imported: the name web of 192.0.2.2: another host has it",
            ]
        );
    }
}
