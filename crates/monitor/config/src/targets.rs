//! The targets of a group, networks as single hosts, each with the class that its settings make.

use std::{collections::hash_map::Entry, path::PathBuf, sync::Arc};

use foldhash::HashMap;
use heartprobe_fleet::{
    Class, DnsQuery, LabelSet, LabelSets, MOST_CLASSES, Probe, Query, TargetId,
    relabel::RelabelRule,
};
use heartprobe_http::redact;
use heartprobe_probes::settings::QuerySettings;
use heartprobe_values::{
    address, address::AddressKind, egress::AddressFamily, host_name, is_invisible, length, url,
    url::ProbeUrl,
};
use heartprobe_yaml::{
    Field, keys,
    problem::{INVISIBLE, Path, Place, Problems},
};
use probe_common::{index::ClassIndex, wire::REFLECTOR_PORT};

use super::{
    ConfiguredTarget, TargetHost,
    budget::{Budget, MOST_TARGETS},
    duplicates,
    labels::read_labels,
    listing::{ListedTarget, Listing},
    overrides::Overrides,
    parents::Parent,
    settings::ProbeSettings,
};

keys!(TargetKeys: name, address, port, host, labels);

/// How the targets of one group are probed, and what they are called.
#[derive(Debug)]
pub(super) struct Rules {
    /// The configuration file that contains the group.
    pub(super) file: PathBuf,
    pub(super) name: Arc<str>,
    pub(super) labels: LabelSet,
    pub(super) settings: ProbeSettings,
    pub(super) overrides: Overrides,
    /// The rules for discovered targets.
    pub(super) relabel: Vec<RelabelRule>,
}

/// Adds the targets of one group to the tables that all groups share.
pub(super) struct Targets<'a> {
    /// The number of the group.
    pub(super) group: u32,
    pub(super) rules: &'a Rules,
    pub(super) classes: &'a mut Vec<Class>,
    pub(super) class_numbers: &'a mut ClassNumbers,
    pub(super) labels: &'a mut LabelSets,
    pub(super) all: &'a mut Vec<ConfiguredTarget>,
    pub(super) budget: &'a mut Budget,
    /// The effective settings for each combination of overrides that some target has.
    pub(super) known: HashMap<Vec<usize>, Effective>,
    /// The class and port of all targets without overrides, parents or a request of their own.
    pub(super) plain: Option<(ClassIndex, Option<u16>)>,
    /// An empty collection that the next target of a list reuses.
    pub(super) no_contradictions: Option<Problems>,
}

/// The settings of a group under some of its overrides.
pub(super) struct Effective {
    class: Class,
    port: Option<u16>,
    queries: QuerySettings,
    parents: Vec<Parent>,
    /// The class for each list of parents that the templates have given, and each request.
    numbers: HashMap<(Vec<TargetId>, Option<Query>), ClassIndex>,
}

/// A target, or a network of them, as a source writes it.
struct Item<'a> {
    /// An address, a name or a network, with or without a port.
    text: &'a str,
    place: Place,
    /// A name of its own.
    name: Option<&'a str>,
    port: Option<u16>,
    /// A `Host` of its own.
    virtual_host: Option<&'a str>,
    labels: LabelSet,
    /// Whether it is from a list, which other programs may use, too.
    is_listed: bool,
}

impl Item<'_> {
    /// Returns the number of hosts at its address, unless its other keys contradict that address. Messages call it `text`.
    fn count_hosts(
        &self,
        text: &str,
        written: &address::ParsedAddress<'_>,
    ) -> Result<u128, ItemError> {
        if let (Some(port), Some(_)) = (self.port, written.port) {
            let what = format!("{text} already has a port; remove port: {port}");
            return Err(ItemError::Wrong(what));
        }
        let count = match written.kind {
            AddressKind::Network(net) => address::host_count(net),
            _ => 1,
        };
        // Such a network, as any IPv6 /64, is a fault of this entry and not of the size of its list.
        if self.is_listed && count > MOST_TARGETS as u128 {
            let what = format!(
                "{text} has {count} hosts, and a monitor takes {MOST_TARGETS}; list the hosts"
            );
            return Err(ItemError::Wrong(what));
        }
        if let AddressKind::Network(net) = written.kind
            && self.name.is_some()
            && count > 1
        {
            let what = format!(
                "{net} is a network, and its hosts are named by their addresses; remove name"
            );
            return Err(ItemError::Wrong(what));
        }
        Ok(count)
    }
}

impl Targets<'_> {
    /// Reads a list of targets. Returns whether all of them are valid.
    pub(super) fn read(&mut self, field: &Field<'_>) -> bool {
        let items = field.items();
        let problems = field.problems;
        let first = self.all.len();
        let before = problems.len();
        let mut full = false;
        let no_labels = LabelSet::default();
        for entry in items {
            let Some(item) = self.read_item(&entry, &no_labels) else {
                continue;
            };
            match self.add(&item, problems) {
                Err(ItemError::Wrong(what)) => entry.report(what),
                // Reported once, since all later items exceed the limit, too.
                Err(ItemError::TooMany(what)) if !full => {
                    entry.report(what);
                    full = true;
                }
                Ok(()) | Err(ItemError::TooMany(_)) => {}
            }
        }
        let complete = problems.len() == before;
        duplicates::rename_urls(&mut self.all[first..], self.classes);
        duplicates::find_targets(
            &self.all[first..],
            self.classes,
            field.nodes(),
            &field.path,
            problems,
        );
        complete
    }

    /// Adds what a file lists.
    pub(super) fn add_listing(&mut self, listing: &Listing, problems: &Problems) {
        for (target, labels) in listing.entries() {
            match self.add_listed(&target, labels.clone()) {
                Ok(()) => {}
                Err(ItemError::Wrong(what)) => problems.add(target.place, Path::Top, what),
                Err(ItemError::TooMany(what)) => {
                    return problems.add(target.place, Path::Top, what);
                }
            }
        }
    }

    /// Adds one target of a list.
    pub(super) fn add_listed(
        &mut self,
        target: &ListedTarget<'_>,
        labels: LabelSet,
    ) -> Result<(), ItemError> {
        let item = Item {
            text: &target.text,
            place: target.place,
            name: target.name.as_deref(),
            port: None,
            virtual_host: target.virtual_host.as_deref(),
            labels,
            is_listed: true,
        };
        // Overrides that contradict each other are reported at each target that has both.
        let unused = self.no_contradictions.take();
        let contradictions = unused.unwrap_or_else(|| Problems::new(&self.rules.file));
        self.add(&item, &contradictions)?;
        if contradictions.len() == 0 {
            self.no_contradictions = Some(contradictions);
            return Ok(());
        }
        self.known.clear();
        self.plain = None;
        Err(ItemError::Wrong(contradictions.into_errors().0.join("; ")))
    }

    /// Reads one item of the list: an address, or a mapping.
    fn read_item<'a>(&self, field: &'a Field<'a>, no_labels: &LabelSet) -> Option<Item<'a>> {
        if !field.is_mapping() {
            return Some(Item {
                text: field.text()?,
                place: field.place,
                name: None,
                port: None,
                virtual_host: None,
                labels: no_labels.clone(),
                is_listed: false,
            });
        }
        let keys = TargetKeys::read(field)?;
        let address = keys.address.required("write an address, a name or a network");
        Some(Item {
            place: field.place,
            name: read_name(&keys.name),
            port: keys.port.port(),
            virtual_host: keys.host.text(),
            labels: read_labels(&keys.labels, &self.rules.labels),
            is_listed: false,
            text: address?.text()?,
        })
    }

    /// Adds the targets of one item of the list.
    fn add(&mut self, item: &Item<'_>, problems: &Problems) -> Result<(), ItemError> {
        let &Item { text, place, .. } = item;
        let url = text
            .contains('/')
            .then(|| url::parse(text))
            .flatten()
            .transpose()
            .map_err(|what| ItemError::Wrong(what.into()))?;
        let written = match &url {
            Some(url) => url.address.clone(),
            None => address::parse(text).map_err(|what| ItemError::Wrong(what.into()))?,
        };
        // A URL is the name of its target, which everybody may see.
        let shown = url.as_ref().map(|_| redact(text));
        let text = shown.as_deref().unwrap_or(text);
        let count = item.count_hosts(text, &written)?;
        self.budget.add_targets(text, count).map_err(ItemError::TooMany)?;
        let labels = self.labels.number(&item.labels);
        let mut chosen = Vec::new();
        let mut push = |host: TargetHost, as_written: Option<&str>| -> Result<(), ItemError> {
            self.rules.overrides.choose(
                &host,
                item.name,
                [&self.rules.labels, &item.labels],
                &mut chosen,
            );
            let (class, port) = self.class(&chosen, item, url.as_ref(), problems)?;
            let family = self.classes[class.get()].family;
            if let TargetHost::Ip(ip) = host
                && !family.admits(ip)
            {
                // One list can serve a group for each family.
                return if item.is_listed { Ok(()) } else { Err(of_other_family(text, family)) };
            }
            let services = self.classes[class.get()].services.len();
            self.budget.add_services(text, services).map_err(ItemError::TooMany)?;
            let mut own_port = item.port.or(written.port);
            if self.classes[class.get()].probe == Probe::Icmp
                && let Some(own) = own_port.take()
                && !item.is_listed
            {
                let what = format!("{text} has port {own}, but ICMP has no ports; remove it");
                return Err(ItemError::Wrong(what));
            }
            let Some(port) = own_port.or(port) else {
                let probe = self.classes[class.get()].probe.name();
                let what = format!(
                    "{text} has no port, which probe: {probe} needs; write it after a colon, or as port: beside probe: {probe}"
                );
                return Err(ItemError::Wrong(what));
            };
            let name = item.name.or(shown.as_deref()).map(Into::into);
            let mut target = ConfiguredTarget {
                name: name.or_else(|| as_written.map(|text| label(text, &host, port))),
                host,
                port,
                class,
                labels,
                place,
            };
            // Relabel rules often name a target by its address, which all its virtual hosts share.
            if let Some(virtual_host) = item.virtual_host
                && self.classes[class.get()].query.as_ref().is_some_and(Query::has_virtual_hosts)
                && item.name.is_none_or(|name| item.is_listed && name == item.text)
            {
                target.name = Some(format!("{virtual_host}@{}", target.show()).into());
            }
            self.all.push(target);
            Ok(())
        };
        match written.kind {
            AddressKind::Ip(ip, text) => {
                // An IPv4 address is written in one way only.
                let is_usual = ip.is_ipv4() || ip.to_string() == text;
                push(TargetHost::Ip(ip), (!is_usual).then_some(text))
            }
            AddressKind::Name(text) => {
                push(TargetHost::Name(text.to_ascii_lowercase().into()), Some(text))
            }
            AddressKind::Network(net) => {
                address::hosts(net).try_for_each(|ip| push(TargetHost::Ip(ip), None))
            }
        }
    }

    /// Returns the class of an item under these overrides, and the port that they give.
    fn class(
        &mut self,
        chosen: &[usize],
        item: &Item<'_>,
        url: Option<&ProbeUrl<'_>>,
        problems: &Problems,
    ) -> Result<(ClassIndex, Option<u16>), ItemError> {
        let is_plain = chosen.is_empty() && url.is_none() && item.virtual_host.is_none();
        if is_plain && let Some(plain) = self.plain {
            return Ok(plain);
        }
        let rules = self.rules;
        let effective = match self.known.get_mut(chosen) {
            Some(known) => known,
            None => self.known.entry(chosen.to_vec()).or_insert_with(|| {
                let settings = rules.overrides.apply(chosen, &rules.settings);
                let (class, port) = settings.effective(problems);
                Effective {
                    class: Class { group: self.group, ..class },
                    port,
                    queries: settings.queries(),
                    parents: settings.parents().to_vec(),
                    numbers: HashMap::default(),
                }
            }),
        };
        let probe = effective.class.probe;
        if url.is_some() && probe != Probe::Http {
            let what = address::parse(item.text).err().map_or_default(String::from);
            return Err(ItemError::Wrong(format!("{what}, or probe: http")));
        }
        let query = effective.queries.query(probe, url);
        let query = query.map_err(|error| ItemError::Wrong(error.to_string()))?;
        let query = match (query, item.virtual_host) {
            (Some(query), Some(host)) if query.has_virtual_hosts() => {
                Some(query.with_host(check_virtual_host(host)?))
            }
            (_, Some(_)) if !item.is_listed => {
                let what = "host has no effect without probe: http or tls; add one, or remove it";
                return Err(ItemError::Wrong(what.into()));
            }
            (query, _) => query,
        };
        // The scheme of a URL implies its port.
        let port = effective.port.filter(|_| url.is_none());
        // A DNS probe without its name is an error already.
        let usual = (probe == Probe::Dns).then_some(DnsQuery::PORT);
        let port = port.or(query.as_ref().map_or(usual, Query::usual_port));
        let label = |name: &str| {
            rules
                .labels
                .iter()
                .chain(item.labels.iter())
                .find(|label| *label.0 == *name)
                .map(|label| &*label.1)
        };
        // A switch carries the label of its own rack, and must not become its own parent.
        let is_itself = |id: &TargetId| {
            host_name::is_same(&id.target, item.name.unwrap_or(item.text))
                && (id.group.is_empty() || id.group == rules.name)
        };
        let parents = effective.parents.iter().filter_map(|parent| {
            parent.resolve(label).filter(|id| matches!(parent, Parent::Fixed(_)) || !is_itself(id))
        });
        let number = match effective.numbers.entry((parents.collect(), query)) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => {
                let class = Class {
                    parents: new.key().0.as_slice().into(),
                    query: new.key().1.clone(),
                    ..effective.class.clone()
                };
                *new.insert(self.class_numbers.find_or_add(self.classes, class)?)
            }
        };
        if is_plain && effective.parents.is_empty() {
            self.plain = Some((number, port));
        }
        Ok((number, port))
    }
}

/// Why an item of the list adds no target.
pub(super) enum ItemError {
    /// The item is invalid.
    Wrong(String),
    /// The item exceeds a limit of the monitor.
    TooMany(String),
}

fn of_other_family(text: &str, family: AddressFamily) -> ItemError {
    let family = if family == AddressFamily::Ipv4 { "IPv4" } else { "IPv6" };
    ItemError::Wrong(format!(
        "{text} is not an {family} address, as address_family or source_address demands; move it to another group"
    ))
}

fn check_virtual_host(host: &str) -> Result<&str, ItemError> {
    let what = match address::parse(host).map(|parsed| parsed.kind) {
        Ok(AddressKind::Network(_)) => "expected a name such as www.example.org".to_owned(),
        Ok(_) => return Ok(host),
        Err(error) => error.to_string(),
    };
    Err(ItemError::Wrong(format!("invalid host: {what}")))
}

fn read_name<'a>(field: &Field<'a>) -> Option<&'a str> {
    let name = field.text()?;
    if name.trim().is_empty() {
        field.report("empty; write a name, or remove the key");
    } else if name.contains(is_invisible) {
        field.report(INVISIBLE);
    } else if let Err(error) = length::check(name) {
        field.report(error);
    }
    Some(name)
}

/// Returns the value of the `target` label: as written, with the port only where it is not the usual one.
fn label(text: &str, host: &TargetHost, port: u16) -> Box<str> {
    match host {
        _ if port == REFLECTOR_PORT => text.into(),
        TargetHost::Ip(ip) if ip.is_ipv6() => format!("[{text}]:{port}").into(),
        _ => format!("{text}:{port}").into(),
    }
}

/// An index of a list of classes that only grows. Each virtual host and each URL has a class.
#[derive(Debug, Default)]
pub(super) struct ClassNumbers {
    numbers: HashMap<Class, usize>,
    /// How many classes of the list are in the index.
    indexed: usize,
}

impl ClassNumbers {
    /// Returns the number of a class, which is added if it is new.
    pub(super) fn find_or_add(
        &mut self,
        classes: &mut Vec<Class>,
        class: Class,
    ) -> Result<ClassIndex, ItemError> {
        self.numbers.extend(classes[self.indexed..].iter().cloned().zip(self.indexed..));
        self.indexed = classes.len();
        let number = self.numbers.get(&class).copied().unwrap_or(classes.len());
        if number >= MOST_CLASSES {
            return Err(ItemError::TooMany(format!(
                "more than {MOST_CLASSES} different sets of settings, of which each virtual host and each path of a URL is one; \
                 use the same settings for more targets"
            )));
        }
        if number == classes.len() {
            classes.push(class);
        }
        Ok(ClassIndex(number as u16))
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::HttpQuery;

    use super::*;

    #[test]
    fn virtual_hosts_keep_their_numbers_up_to_the_limit() {
        let class = |site: usize| Class {
            query: Some(Query::Http(HttpQuery::default()).with_host(&format!("site-{site}.test"))),
            ..Class::default()
        };
        let mut numbers = ClassNumbers::default();
        let mut classes = vec![class(0), class(1)];
        for site in (0..=MOST_CLASSES).chain([7]) {
            let number = numbers.find_or_add(&mut classes, class(site)).ok();
            assert_eq!(number, u16::try_from(site).ok().map(ClassIndex));
        }
        assert_eq!(classes.len(), MOST_CLASSES);
    }
}
