//! Reads the items of a list of targets. Lists are written by other programs from what people type into an inventory, so an
//! invalid target or label is skipped, and the rest is used.

use std::{path, sync::Arc};

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::{
    LabelSet, Query,
    relabel::{Labels, try_relabel},
};
use heartprobe_http::redact;
use heartprobe_yaml::{
    Node, Value,
    problem::{Path, Place, Problems},
    section::{get, list, mapping, named_values, text},
};

use crate::{
    TargetHost,
    labels::{self, check_count, check_name, has_label, read_value, unreserved},
    listing::{ListedTarget, Listing, Skipped},
    targets::{ItemError, Targets},
};

/// The label with the address of a target, as the list writes it.
const ADDRESS: &str = "__address__";
/// The label that names a target.
const NAME: &str = "target";
/// The label with the `Host` of a target.
const VIRTUAL_HOST: &str = "__host__";

/// A label as it is written.
#[derive(Clone, Copy)]
struct Label<'a> {
    name: &'a str,
    value: &'a str,
    place: Place,
}

/// A host and its port.
type Endpoint = (TargetHost, u16);

/// The first target with some name.
struct NamedTarget {
    /// As listed.
    text: Box<str>,
    query: Query,
}

/// Makes a listing from one item after the other.
pub struct ListReader<'a> {
    file: &'a path::Path,
    /// The label that tells relabel rules which list this is, and its value.
    origin: (&'static str, String),
    /// Tries each target with the settings of its group.
    trial: Targets<'a>,
    items: usize,
    listing: Listing,
    /// The sets of labels so far, and those of the list's previous version, which the fleet holds.
    sets: HashSet<LabelSet>,
    /// The names and values of labels, each stored once.
    texts: HashSet<Arc<str>>,
    /// The names that relabel rules have given, where `NAME@ENDPOINT` cannot make them distinct:
    /// those of the pages at one endpoint.
    names: HashMap<(Box<str>, Endpoint), NamedTarget>,
    /// The first target with services of each given name: its text as listed, and its endpoint.
    service_hosts: HashMap<Box<str>, (Box<str>, Endpoint)>,
    /// The first entry that the group's address family excludes, and the number of such entries.
    other_family: Option<(String, usize)>,
    /// Whether some target was valid, or was dropped by a rule.
    has_valid_target: bool,
    skipped: Problems,
    /// The limit that the list exceeds, and where.
    refusal: Option<(Place, String)>,
}

impl<'a> ListReader<'a> {
    pub fn new(
        file: &'a path::Path,
        origin: (&'static str, String),
        trial: Targets<'a>,
        previous: Option<&Listing>,
    ) -> Self {
        Self {
            file,
            origin,
            trial,
            items: 0,
            listing: Listing::default(),
            sets: previous.iter().flat_map(|old| old.label_sets()).cloned().collect(),
            texts: HashSet::default(),
            names: HashMap::default(),
            service_hosts: HashMap::default(),
            other_family: None,
            has_valid_target: false,
            skipped: Problems::new(file),
            refusal: None,
        }
    }

    /// Reads the next item: some targets, and the labels that they share.
    pub fn read_item(&mut self, node: &Node) {
        let path = Path::Top.item(self.items);
        self.items += 1;
        let (targets, labels) = split_item(node, &path, &self.skipped);
        let targets_path = path.key("targets");
        let labels_path = path.key("labels");
        let has_rules = !self.trial.rules.relabel.is_empty();
        let shared = if has_rules {
            None
        } else if let Some(set) = self.label_set(&labels, &labels_path) {
            Some(set)
        } else {
            return;
        };
        let virtual_host =
            labels.iter().find(|label| label.name == VIRTUAL_HOST && !label.value.is_empty());
        for (index, node) in targets.iter().enumerate() {
            if self.refusal.is_some() {
                return;
            }
            let path = targets_path.item(index);
            let Some(text) = text(node, &path, &self.skipped) else {
                continue;
            };
            let target = ListedTarget {
                text: text.trim().into(),
                place: node.place,
                name: None,
                virtual_host: virtual_host.map(|label| label.value.into()),
            };
            if let Some(shared) = &shared {
                self.add(&target, shared, &path);
            } else if let Some((target, labels)) =
                self.relabel(target, &labels, &path, &labels_path)
            {
                self.add(&target, &labels, &path);
            }
        }
    }

    /// Returns the listing, unless there are `problems` with the list as a whole.
    pub fn finish(mut self, problems: &mut Problems) -> Option<Listing> {
        if let Some((place, what)) = self.refusal {
            problems.add(place, Path::Top, what);
        }
        if problems.len() > 0 {
            return None;
        }
        // Probably the list has another format now, which is no reason to forget its targets.
        if !self.has_valid_target && self.skipped.len() > 0 {
            *problems = self.skipped;
            return None;
        }
        self.listing.shrink_to_fit();
        self.file.clone_into(&mut self.listing.file);
        self.listing.size = self.trial.budget.used();
        let other_family = self.other_family.map(|(first, count)| {
            let more = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
            format!(
                "{}: group {} skips {first}{more}, because its address_family or source_address \
                 demands the other address family",
                self.file.display(),
                self.trial.rules.name
            )
        });
        let count = self.skipped.len();
        self.listing.skipped =
            Skipped { count, reasons: self.skipped.into_errors().0, other_family };
        Some(self.listing)
    }

    /// Applies the rules of the group. Returns the target with its labels, unless it is dropped or invalid.
    fn relabel(
        &mut self,
        target: ListedTarget<'_>,
        labels: &[Label<'_>],
        path: &Path<'_>,
        labels_path: &Path<'_>,
    ) -> Option<(ListedTarget<'static>, LabelSet)> {
        let place = target.place;
        let labels = labels.iter().map(|label| (label.name.into(), label.value.into()));
        let mut labels: Labels = labels.collect();
        labels.insert(self.origin.0.into(), self.origin.1.clone());
        labels.insert(ADDRESS.into(), target.text.into());
        match try_relabel(&self.trial.rules.relabel, &mut labels) {
            Ok(true) => {}
            Ok(false) => {
                self.has_valid_target = true;
                return None;
            }
            Err(error) => {
                self.refusal = Some((place, format!("{path}: {error}")));
                return None;
            }
        }
        let Some(address) = labels.remove(ADDRESS) else {
            self.skipped.add(place, path, "relabel_configs leave no __address__");
            return None;
        };
        let name = labels.remove(NAME).unwrap_or_default();
        let name = match read_value(&name) {
            Ok(name) => name,
            Err(what) => {
                self.skipped.add(place, labels_path.key(NAME), what);
                return None;
            }
        };
        let target = ListedTarget {
            text: address.trim().to_owned().into(),
            place,
            name: (!name.is_empty()).then(|| name.into_owned().into()),
            virtual_host: labels
                .get(VIRTUAL_HOST)
                .filter(|host| !host.is_empty())
                .map(|host| host.clone().into()),
        };
        let labels = labels.iter().map(|(name, value)| Label { name, value, place });
        Some((target, self.label_set(&labels.collect::<Vec<_>>(), labels_path)?))
    }

    /// Returns the valid labels, without those that Prometheus uses internally or that are empty.
    /// Returns `None` if there are too many, and the entry is skipped.
    fn label_set(&mut self, labels: &[Label<'_>], path: &Path<'_>) -> Option<LabelSet> {
        let of_group = &self.trial.rules.labels;
        let used = || {
            let is_used =
                |label: &&Label<'_>| !label.name.starts_with("__") && !label.value.is_empty();
            labels.iter().filter(is_used)
        };
        if let Err(what) = check_count(used().count()) {
            self.skipped.add(labels[0].place, path, what);
            return None;
        }
        let is_taken =
            |name: &str| used().any(|label| label.name == name) || has_label(of_group, name);
        let mut set = Vec::with_capacity(labels.len());
        for label in used() {
            let name = unreserved(label.name, is_taken);
            let value = check_name(&name, of_group).and_then(|()| read_value(label.value));
            match value {
                Ok(value) if value.is_empty() => {}
                Ok(value) => set.push((self.intern(&name), self.intern(&value))),
                Err(what) => self.skipped.add(label.place, path.key(label.name), what),
            }
        }
        if let Some(known) = self.sets.get(&*set) {
            return Some(known.clone());
        }
        let set = LabelSet::from(set);
        self.sets.insert(set.clone());
        Some(set)
    }

    fn intern(&mut self, text: &str) -> Arc<str> {
        if let Some(known) = self.texts.get(text) {
            return known.clone();
        }
        let text: Arc<str> = text.into();
        self.texts.insert(text.clone());
        text
    }

    /// Adds a target if it can be probed.
    fn add(&mut self, target: &ListedTarget<'_>, labels: &LabelSet, path: &Path<'_>) {
        match self.check(target, labels, path) {
            Ok(()) => self.has_valid_target = true,
            Err(ItemError::Wrong(what)) => return self.skipped.add(target.place, path, what),
            Err(ItemError::TooMany(what)) => {
                self.refusal = Some((target.place, format!("{path}: {what}")));
                return;
            }
        }
        self.listing.push(target, labels);
    }

    fn check(
        &mut self,
        target: &ListedTarget<'_>,
        labels: &LabelSet,
        path: &Path<'_>,
    ) -> Result<(), ItemError> {
        self.trial.all.clear();
        // Numbering the labels of a large list takes time, and only overrides can make them invalid.
        let labels = self.trial.rules.overrides.match_labels().then(|| labels.clone());
        self.trial.add_listed(target, labels.unwrap_or_default())?;
        if self.trial.all.is_empty() {
            self.other_family.get_or_insert_with(|| (redact(&target.text), 0)).1 += 1;
        }
        let (Some(_), Some(tried)) = (&target.name, self.trial.all.pop()) else {
            return Ok(());
        };
        let name = tried.name.unwrap_or_default();
        let class = &self.trial.classes[tried.class.get()];
        if !class.services.is_empty() {
            let (first, (host, port)) = self
                .service_hosts
                .entry(name.clone())
                .or_insert_with(|| (redact(&target.text).into(), (tried.host.clone(), tried.port)));
            if (host.id(), *port) != (tried.host.id(), tried.port) {
                // Both stay in the listing, because only the fleet knows which holds the name.
                let what = format!(
                    "duplicate name {name}: it is also that of {first}, so {} is not probed; if \
                     it had the name before, {first} is skipped instead",
                    redact(&target.text)
                );
                self.skipped.add(target.place, path, what);
                return Ok(());
            }
        }
        let Some(query) = &class.query else {
            return Ok(());
        };
        let endpoint = (tried.host, tried.port);
        let first = self
            .names
            .entry((name.clone(), endpoint))
            .or_insert_with(|| NamedTarget { text: (*target.text).into(), query: query.clone() });
        if first.query.page() == query.page() {
            return Ok(());
        }
        let virtual_host = target.virtual_host.as_ref().map(|host| format!(" for {host}"));
        Err(ItemError::Wrong(format!(
            "duplicate name {name}: it is also that of {}, so {}{} is not probed",
            redact(&first.text),
            redact(&target.text),
            virtual_host.unwrap_or_default()
        )))
    }
}

/// Returns the targets and the labels of an item.
fn split_item<'a>(
    node: &'a Node,
    path: &Path<'_>,
    problems: &Problems,
) -> (&'a [Node], Vec<Label<'a>>) {
    let known_problems = problems.len();
    let entries = mapping(node, path, &["targets", "labels"], problems).unwrap_or_default();
    let has_value = |node: &Node| !matches!(node.value, Value::Null);
    let Some(targets) = get(entries, "targets").filter(|node| has_value(node)) else {
        if problems.len() == known_problems {
            let what = "no targets; write targets: [..], or remove this item";
            problems.add(node.place, path, what);
        }
        return Default::default();
    };
    let targets = list(targets, &path.key("targets"), problems);
    let path = path.key("labels");
    let labels = get(entries, "labels").filter(|node| has_value(node));
    let labels = labels.and_then(|node| named_values(node, &path, labels::EXAMPLE, problems));
    let labels = labels.unwrap_or_default().iter().filter(|entry| has_value(&entry.node));
    let labels = labels.filter_map(|entry| {
        Some(Label {
            name: &entry.key,
            value: text(&entry.node, &path.key(&entry.key), problems)?,
            place: entry.place,
        })
    });
    (targets, labels.collect())
}
