//! A job of Prometheus, with the targets that it has now.

use std::path::Path;

use heartprobe_config::relabel;
use heartprobe_fleet::{
    Probe,
    relabel::{Labels, RelabelRule, try_relabel},
};
use heartprobe_os::files;
use heartprobe_yaml::{
    self as yaml, Entry, Field, Format, Node, Value, problem::Problems, section::get,
};

use crate::{
    copy::copied,
    lists::{ADDRESS, HOSTNAME, LISTS, MODULE},
    output::{ImportedGroup, texts},
};

/// Labels that each target gets from its job, the keys that set them for a job or for all, and their usual values.
const JOB_LABELS: [(&str, &str, &str); 4] = [
    ("__scheme__", "scheme", "http"),
    ("__metrics_path__", "metrics_path", "/metrics"),
    ("__scrape_interval__", "scrape_interval", "1m"),
    ("__scrape_timeout__", "scrape_timeout", "10s"),
];

/// The largest list that is read, bytes, as for the monitor.
const MAX_LIST_BYTES: u64 = 512 << 20;

const DNS_NAME: &str = "__meta_dns_name";

/// An item of `scrape_configs`.
pub struct ScrapeJob<'a> {
    pub name: &'a str,
    /// What Prometheus adds to the labels of each target.
    pub added: Labels,
    /// Its `relabel_configs`.
    pub written_rules: &'a [Node],
    pub targets: Vec<JobTarget>,
    /// Its static targets that the rules drop.
    dropped: Vec<String>,
    /// Its lists whose targets are not known now.
    pub unread: Vec<String>,
    rules: Vec<RelabelRule>,
    entries: &'a [Entry],
    folder: &'a Path,
}

/// A target after relabelling.
pub struct JobTarget {
    /// Its address before.
    pub written: String,
    pub labels: Labels,
    /// Whether it is from a list that the monitor can read itself.
    pub is_listed: bool,
}

impl<'a> ScrapeJob<'a> {
    /// Reads a job and its files of targets. `global` has the defaults of all jobs.
    pub fn read(field: &'a Field<'a>, global: &Field<'_>) -> Option<Self> {
        field.named_values("{job_name: web}")?;
        let name = field.key("job_name").text().unwrap_or("job");
        let mut added = Labels::from([("job".to_owned(), name.to_owned())]);
        for (label, key, default) in JOB_LABELS {
            let mut value = field.key(key);
            if !value.is_given() {
                value = global.key(key);
                value.path = field.path.key(key);
            }
            let value = value.given().map_or(Some(default), Field::text)?;
            added.insert(label.to_owned(), value.to_owned());
        }
        if let Some(params) = field.key("params").given() {
            for (_, param) in params.named_values("{module: [icmp]}")? {
                if let Some(first) = param.unnumbered_items().next() {
                    added.insert(format!("__param_{}", param.name()), first.text()?.to_owned());
                }
            }
        }
        let rules = field.key("relabel_configs");
        let mut job = Self {
            name,
            added,
            written_rules: rules.nodes(),
            targets: Vec::new(),
            dropped: Vec::new(),
            unread: Vec::new(),
            rules: relabel::read_rules(&rules),
            entries: field.entries(),
            folder: field.folder,
        };
        for set in field.key("static_configs").items() {
            job.read_set(&set, None)?;
        }
        job.read_lists();
        Some(job)
    }

    /// Returns whether a rule sets this label.
    pub fn sets(&self, label: &str) -> bool {
        self.rules.iter().any(|rule| rule.target_label == label)
    }

    /// Returns the address that the rules give to every target, also to those of unread lists.
    pub fn fixed_address(&self) -> Option<&str> {
        let rule = self.rules.iter().rfind(|rule| rule.target_label == ADDRESS)?;
        let is_fixed = rule.source_labels.is_empty() && !rule.replacement.contains('$');
        is_fixed.then_some(&rule.replacement)
    }

    /// Returns its keys for service discovery.
    fn discovery(&self) -> impl Iterator<Item = &'a Entry> + use<'a> {
        let entries = self.entries.iter();
        entries.filter(|entry| entry.key.ends_with("_sd_configs"))
    }

    pub fn has_discovery(&self) -> bool {
        self.discovery().next().is_some()
    }

    /// Gives a group the lists that it can have, and names the others.
    pub fn copy_lists(&self, group: &mut ImportedGroup) {
        for Entry { key, node, .. } in self.discovery() {
            if let Some(kind) = LISTS.into_iter().find(|kind| kind == key) {
                let sources = items(node).iter();
                let sources = sources.map(|source| copied(key, source, self.folder, group));
                let sources = sources.collect();
                group.lists.push((kind, sources));
            } else {
                let advice = "write its targets to a file for file_sd_configs";
                group.note(format!("not imported: {key}: {advice}"));
            }
        }
    }

    /// Names all its lists as not imported.
    pub fn refuse_lists(&self, why: &str, group: &mut ImportedGroup) {
        for Entry { key, node, .. } in self.discovery() {
            let places = ["files", "url", "names"].into_iter();
            let places: Vec<_> = places.flat_map(|key| values(node, key)).collect();
            let name = format!("{key} {}", places.join(", "));
            group.note(format!("not imported: {}: {why}", name.trim_end()));
        }
    }

    /// Adds the targets of the lists, as far as that needs no network.
    fn read_lists(&mut self) {
        for Entry { key, node, .. } in self.discovery() {
            match key.as_str() {
                "file_sd_configs" => {
                    for pattern in values(node, "files") {
                        let pattern = self.folder.join(pattern).to_string_lossy().into_owned();
                        if self.read_files(&pattern).is_none() {
                            self.unread.push(pattern);
                        }
                    }
                }
                "dns_sd_configs" if self.probes_by_dns_name() => {
                    // The name stands for its records.
                    for name in values(node, "names") {
                        let labels = Labels::from([(DNS_NAME.to_owned(), name.to_owned())]);
                        let address = format!("{name}:80");
                        if self.add(&address, labels, true).is_err() {
                            self.unread.push(name.to_owned());
                        }
                    }
                }
                "dns_sd_configs" => self.unread.extend(values(node, "names").map(str::to_owned)),
                "http_sd_configs" => self.unread.extend(values(node, "url").map(str::to_owned)),
                _ => {}
            }
        }
    }

    /// Returns whether all records of a DNS name get the same module.
    fn probes_by_dns_name(&self) -> bool {
        let rules = self.rules.iter();
        let choices = rules.filter(|rule| rule.target_label == MODULE);
        let mut sources = choices.flat_map(|rule| &rule.source_labels);
        sources.all(|label| label == DNS_NAME)
    }

    /// Returns `None` unless there are such files, and all of them can be read.
    fn read_files(&mut self, pattern: &str) -> Option<()> {
        let files = glob::glob(pattern).ok()?;
        let read: Vec<_> = files.map(|file| self.read_file(&file.ok()?)).collect();
        (!read.is_empty() && !read.contains(&None)).then_some(())
    }

    fn read_file(&mut self, file: &Path) -> Option<()> {
        // A pipe would keep its reader waiting.
        let text = file.is_file().then(|| files::read(file, MAX_LIST_BYTES))?;
        let format = if file.extension()?.eq_ignore_ascii_case("json") {
            Format::Json
        } else {
            Format::Yaml
        };
        let problems = Problems::new(file);
        yaml::parse_list(&text.ok()?, format, &problems, &mut |set| {
            self.read_set(&Field::top(set, self.folder, &problems), Some(file));
        });
        (problems.len() == 0).then_some(())
    }

    /// Adds some targets that share their labels, from `static_configs` or from a file.
    fn read_set(&mut self, set: &Field<'_>, file: Option<&Path>) -> Option<()> {
        set.named_values("{targets: [..]}")?;
        let mut labels = match set.key("labels").non_null().given() {
            Some(labels) => texts(labels)?,
            None => Labels::new(),
        };
        labels.extend(file.map(|file| ("__meta_filepath".into(), file.display().to_string())));
        for target in set.key("targets").unnumbered_items() {
            target.parse(|address| self.add(address, labels.clone(), file.is_some()))?;
        }
        Some(())
    }

    fn add(&mut self, address: &str, mut labels: Labels, is_listed: bool) -> Result<(), String> {
        labels.retain(|_, value| !value.is_empty());
        for (name, value) in &self.added {
            labels.entry(name.clone()).or_insert_with(|| value.clone());
        }
        labels.insert(ADDRESS.to_owned(), address.to_owned());
        let written = address.to_owned();
        if try_relabel(&self.rules, &mut labels).map_err(|error| error.to_string())? {
            labels.retain(|_, value| !value.is_empty());
            // Prometheus sends the job's `params` also if a rule has removed their labels.
            for (name, value) in self.added.iter().filter(|(name, _)| name.starts_with("__param_"))
            {
                labels.entry(name.clone()).or_insert_with(|| value.clone());
            }
            self.targets.push(JobTarget { written, labels, is_listed });
        } else if !is_listed {
            self.dropped.push(written);
        }
        Ok(())
    }

    /// Names the static targets that its rules drop. The rules for lists are copied.
    pub fn name_dropped(&self, group: &mut ImportedGroup) {
        for address in &self.dropped {
            group.note(format!("not imported: {address}: relabel_configs drop it"));
        }
    }
}

impl JobTarget {
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name).map(String::as_str)
    }

    /// Adds it to a group with this address. One of a list gets only a comment if the monitor would skip it.
    pub fn add_to(&self, group: &mut ImportedGroup, address: &str) {
        let name = self.label("instance");
        let virtual_host = self
            .label(HOSTNAME)
            .filter(|_| matches!(group.probe, Probe::Http | Probe::Tls | Probe::Dialogue));
        if self.is_listed {
            return group.check_listed(address, virtual_host, name);
        }
        let mut labels = self.labels.clone();
        labels.retain(|name, _| !name.starts_with("__") && name != "instance" && name != "job");
        group.add_virtual(address, virtual_host, name, &labels);
    }
}

/// Returns the items of a list; any other value counts as its only item.
fn items(node: &Node) -> &[Node] {
    match &node.value {
        Value::List(items) => items,
        _ => std::slice::from_ref(node),
    }
}

/// Returns the texts that a key has in the sources of a kind of discovery.
fn values<'a>(sources: &'a Node, key: &'a str) -> impl Iterator<Item = &'a str> {
    let nodes = items(sources).iter().filter_map(move |source| match &source.value {
        Value::Map(entries) => get(entries, key),
        _ => None,
    });
    nodes.flat_map(items).filter_map(|node| match &node.value {
        Value::Text(text) => Some(text.as_str()),
        _ => None,
    })
}
