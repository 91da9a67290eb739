//! The configuration of Prometheus: hosts that it scrapes, or that its blackbox_exporter probes.

use std::{
    collections::BTreeMap,
    path::{self, Path},
    time::Duration,
};

use heartprobe_config::relabel;
use heartprobe_core::{
    fleet::relabel::{Labels, RelabelRule, try_relabel},
    parse::duration,
};
use heartprobe_yaml::{
    Entry, Node, Value,
    problem::{self, Problems},
    section::{get, list, named_values, text},
};

use super::{
    blackbox::{self, ProbeModule, USUAL_MODULE},
    document,
    lists::{self, LISTS, PROBED},
    output::{ImportedGroup, on_one_line, texts},
};

/// How much sooner blackbox_exporter gives up than Prometheus.
const TIMEOUT_OFFSET: Duration = Duration::from_millis(500);

/// Labels that each target gets from its job, the keys that set them for a job or for all, and their usual values.
const JOB_LABELS: [(&str, &str, &str); 4] = [
    ("__scheme__", "scheme", "http"),
    ("__metrics_path__", "metrics_path", "/metrics"),
    ("__scrape_interval__", "scrape_interval", "1m"),
    ("__scrape_timeout__", "scrape_timeout", "10s"),
];

/// A job while it is read.
struct ScrapeJob<'a> {
    group: ImportedGroup,
    /// What Prometheus adds to the labels of each target.
    added: Labels,
    rules: Vec<RelabelRule>,
    /// Set if only the targets of blackbox_exporter are imported.
    modules: Option<Modules<'a>>,
    /// Those that probe its targets, by name.
    used: BTreeMap<&'a str, &'a ProbeModule>,
}

/// The modules of blackbox_exporter.
#[derive(Clone, Copy)]
struct Modules<'a> {
    all: &'a [ProbeModule],
    /// Those whose targets go into the group that is being read. They have the same settings.
    own: &'a [&'a ProbeModule],
}

/// Reads a file. Each job becomes a group of what it scrapes. With `modules` it becomes one for each way in which they probe its targets.
pub fn read(
    source: &str,
    file: &Path,
    modules: Option<&[ProbeModule]>,
    problems: &mut Problems,
) -> Option<Vec<ImportedGroup>> {
    let top = document::parse(source, problems)?;
    let top_path = problem::Path::Top;
    let entries = named_values(&top, &top_path, "{scrape_configs: ..}", problems)?;
    let mut groups = Vec::new();
    if let Some(files) = get(entries, "scrape_config_files") {
        let mut group = ImportedGroup::new("scrape_config_files");
        let files = on_one_line(files);
        group.note(format!("not imported: {files}: name these files, too"));
        groups.push(group);
    }
    let file = path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let folder = file.parent().unwrap_or(&file);
    let path = top_path.key("scrape_configs");
    let jobs = get(entries, "scrape_configs").map_or(&[][..], |node| list(node, &path, problems));
    let global = get(entries, "global").map_or(&[][..], |node| match &node.value {
        Value::Map(entries) => entries,
        _ => &[],
    });
    let mut sets = blackbox::sets(modules.unwrap_or_default());
    if sets.is_empty() {
        sets.push(Vec::new());
    }
    for (index, job) in jobs.iter().enumerate() {
        let path = path.item(index);
        let of_job = sets.iter().map(|own| {
            let modules = modules.map(|all| Modules { all, own });
            let group = read_job(job, &path, global, folder, modules, problems)?;
            Some((group, own.first().map_or("", |module| &module.name)))
        });
        groups.extend(tell_apart(of_job.collect::<Option<_>>()?));
    }
    Some(groups)
}

/// Returns those of a job's groups that have targets, or else one. All but the first are also named after their module.
fn tell_apart(of_job: Vec<(ImportedGroup, &str)>) -> Vec<ImportedGroup> {
    let (mut empty, mut filled): (Vec<_>, Vec<_>) =
        of_job.into_iter().partition(|(group, _)| group.is_empty());
    if filled.is_empty() {
        filled.push(empty.remove(0));
    }
    for note in empty.into_iter().flat_map(|(group, _)| group.into_notes()) {
        filled[0].0.note(note);
    }
    for (group, module) in &mut filled[1..] {
        group.name = format!("{}-{module}", group.name);
    }
    filled.into_iter().map(|(group, _)| group).collect()
}

fn read_job(
    node: &Node,
    path: &problem::Path<'_>,
    global: &[Entry],
    folder: &Path,
    modules: Option<Modules<'_>>,
    problems: &mut Problems,
) -> Option<ImportedGroup> {
    let entries = named_values(node, path, "{job_name: web}", problems)?;
    let name = get(entries, "job_name");
    let name = name.and_then(|node| text(node, &path.key("job_name"), problems));
    let name = name.unwrap_or("job");
    let mut added = Labels::from([("job".to_owned(), name.to_owned())]);
    for (label, key, usual) in JOB_LABELS {
        let value = match get(entries, key).or_else(|| get(global, key)) {
            Some(node) => text(node, &path.key(key), problems)?,
            None => usual,
        };
        added.insert(label.to_owned(), value.to_owned());
    }
    if let Some(node) = get(entries, "params") {
        let path = path.key("params");
        for Entry { key, node, .. } in named_values(node, &path, "{module: [icmp]}", problems)? {
            if let Some(value) = list(node, &path.key(key), problems).first() {
                let value = text(value, &path.key(key), problems)?;
                added.insert(format!("__param_{key}"), value.to_owned());
            }
        }
    }
    let rules_path = path.key("relabel_configs");
    let rules = get(entries, "relabel_configs");
    let written = rules.map_or(&[][..], |node| list(node, &rules_path, problems));
    let rules = rules.map(|node| relabel::read_rules(node, &rules_path, problems));
    let mut job = ScrapeJob {
        group: ImportedGroup::new(name),
        added,
        rules: rules.unwrap_or_default(),
        modules,
        used: BTreeMap::new(),
    };
    if modules.is_none() && (job.sets(PROBED) || job.added.contains_key(PROBED)) {
        job.refuse(None);
        return Some(job.group);
    }
    if let Some(module) = modules.and_then(|modules| modules.own.first()) {
        job.group.probe = module.probe;
        job.group.settings.clone_from(&module.settings);
    }
    if let Some(node) = get(entries, "static_configs") {
        job.add_targets(node, &path.key("static_configs"), problems)?;
    }
    for Entry { key, node, .. } in entries {
        if !key.ends_with("_sd_configs") {
            continue;
        }
        if !job.can_list() {
            job.refuse(job.added.get("__param_module").cloned().as_deref());
        } else if let Some(kind) = LISTS.into_iter().find(|kind| kind == key) {
            let sources = list(node, &path.key(key), problems).iter();
            let sources = sources.map(|source| lists::copied(key, source, folder, &mut job.group));
            let sources = sources.collect();
            job.group.lists.push((kind, sources));
        } else {
            let advice = "write its targets to a file for file_sd_configs";
            job.group.note(format!("not imported: {key}: {advice}"));
        }
    }
    if !job.group.lists.is_empty() {
        let own = modules.map(|modules| modules.own);
        let rules = lists::rules(written, &job.added, own);
        job.group.lists.push(("relabel_configs", rules));
        let listed = job.listed_modules().into_iter();
        job.used
            .extend(listed.map(|module| (&*module.name, module)));
    }
    job.add_modules();
    Some(job.group)
}

impl<'a> ScrapeJob<'a> {
    /// Returns whether a rule sets this label.
    fn sets(&self, label: &str) -> bool {
        self.rules.iter().any(|rule| rule.target_label == label)
    }

    /// Returns those of its own modules that can probe the targets of its lists.
    fn listed_modules(&self) -> Vec<&'a ProbeModule> {
        let own = self.modules.map_or(&[][..], |modules| modules.own);
        let can_probe = |module: &&ProbeModule| match self.added.get("__param_module") {
            _ if self.sets("__param_module") => true,
            Some(name) => module.name == *name,
            // The lists can name one for each target.
            None => self.sets(PROBED),
        };
        own.iter().copied().filter(can_probe).collect()
    }

    /// Returns whether its lists can have targets that are imported.
    fn can_list(&self) -> bool {
        self.modules.is_none() || !self.listed_modules().is_empty()
    }

    /// Says why targets with this module are left out, unless another group has them.
    fn refuse(&mut self, module: Option<&str>) {
        let what = match self.modules {
            None => "targets that an exporter probes".to_owned(),
            Some(modules) => match modules
                .all
                .iter()
                .find(|known| Some(&*known.name) == module)
            {
                Some(ProbeModule {
                    name,
                    obstacle: Some(obstacle),
                    ..
                }) => {
                    format!("targets of module {name}, which needs {obstacle}")
                }
                Some(_) => return,
                None => "targets without an icmp, tcp or http module".to_owned(),
            },
        };
        self.group.note(format!("not imported: {what}"));
    }

    /// Adds the settings of the modules that ping its targets. If there are several, the longest timeout counts.
    fn add_modules(&mut self) {
        let modules = self.used.values();
        for note in modules.clone().flat_map(|module| &module.notes) {
            self.group.note(note.clone());
        }
        // Prometheus gives up after an interval at the latest.
        let scrape = ["__scrape_timeout__", "__scrape_interval__"];
        let scrape = scrape.map(|label| duration::parse(self.added.get(label)?).ok());
        let scrape = scrape.into_iter().flatten().min();
        let scrape = scrape.and_then(|timeout| timeout.checked_sub(TIMEOUT_OFFSET));
        let timeouts = modules.filter_map(|module| module.timeout.into_iter().chain(scrape).min());
        if let Some(timeout) = timeouts.max() {
            self.group.accept_answers_within(timeout);
        }
    }

    /// Adds the targets of `static_configs`, as they are after relabelling.
    fn add_targets(
        &mut self,
        node: &Node,
        path: &problem::Path<'_>,
        problems: &mut Problems,
    ) -> Option<()> {
        for (index, set) in list(node, path, problems).iter().enumerate() {
            let path = path.item(index);
            let entries = named_values(set, &path, "{targets: [..]}", problems)?;
            let mut labels = match get(entries, "labels") {
                Some(node) => texts(node, &path.key("labels"), problems)?,
                None => Labels::new(),
            };
            for (name, value) in &self.added {
                labels.entry(name.clone()).or_insert_with(|| value.clone());
            }
            let path = path.key("targets");
            let targets =
                get(entries, "targets").map_or(&[][..], |node| list(node, &path, problems));
            for target in targets {
                let mut labels = labels.clone();
                let address = text(target, &path, problems)?;
                labels.insert("__address__".to_owned(), address.to_owned());
                match try_relabel(&self.rules, &mut labels) {
                    Ok(true) => self.add_target(labels),
                    Ok(false) => {}
                    Err(error) => {
                        problems.add(target.place, path, error);
                        return None;
                    }
                }
            }
        }
        Some(())
    }

    /// Adds a target that has these labels in the end.
    fn add_target(&mut self, mut labels: Labels) {
        let is_probe = labels
            .get("__metrics_path__")
            .is_some_and(|path| path == "/probe");
        let module_name = labels
            .remove("__param_module")
            .or_else(|| is_probe.then(|| USUAL_MODULE.to_owned()));
        let address = match self.modules {
            None if labels.contains_key(PROBED) => None,
            None => labels.remove("__address__"),
            Some(modules) => {
                let mut own = modules.own.iter().copied();
                let module = own.find(|module| Some(&module.name) == module_name.as_ref());
                self.used
                    .extend(module.map(|module| (&*module.name, module)));
                labels.remove(PROBED).filter(|_| module.is_some())
            }
        };
        let Some(address) = address else {
            return self.refuse(module_name.as_deref());
        };
        if labels.contains_key("__param_hostname") {
            self.group.note(
                "not imported: the parameter hostname: write it as Host under http.headers"
                    .to_owned(),
            );
        }
        let name = labels.remove("instance");
        labels.remove("job");
        labels.retain(|name, value| !name.starts_with("__") && !value.is_empty());
        self.group.add(&address, name.as_deref(), &labels);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_of_modules_that_are_used_are_kept() {
        let module = |name: &str, seconds, other: &str| ProbeModule {
            name: name.to_owned(),
            timeout: Some(Duration::from_secs(seconds)),
            notes: vec![format!("not imported: {other}")],
            ..ProbeModule::default()
        };
        let modules = [
            module("near", 1, "ttl: 5"),
            module("far", 3, "ttl: 9"),
            module("unused", 4, "ttl: 7"),
        ];
        let text = "scrape_configs:
  - job_name: a
    scrape_timeout: 3s
    static_configs:
      - {targets: [192.0.2.1], labels: {via: far}}
      - {targets: [192.0.2.2], labels: {via: near}}
    relabel_configs:
      - {source_labels: [__address__], target_label: __param_target}
      - {source_labels: [via], target_label: __param_module}";
        let file = Path::new("prometheus.yml");
        let groups = read(text, file, Some(&modules), &mut Problems::new(file));
        let group = &groups.unwrap()[0];
        assert!(!group.is_empty());
        let times = ["timeout", "late_after"].map(|key| (key, "2s500ms".to_owned()));
        assert_eq!(group.settings, times);
        let written = group.to_string();
        for note in ["not imported: ttl: 5", "not imported: ttl: 9"] {
            assert!(written.contains(note), "{written}");
        }
        assert!(!written.contains("ttl: 7"), "{written}");
    }

    #[test]
    fn rules_see_the_labels_of_the_job() {
        let import = |scheme: &str| {
            let text = format!(
                "scrape_configs:
  - job_name: a
    scheme: {scheme}
    static_configs: [{{targets: [192.0.2.1]}}]
    relabel_configs:
      - {{source_labels: [__scheme__, __metrics_path__], regex: http;/metrics, action: keep}}"
            );
            let file = Path::new("prometheus.yml");
            read(&text, file, None, &mut Problems::new(file)).unwrap()
        };
        assert!(!import("http")[0].is_empty());
        assert!(import("https")[0].is_empty());
    }

    #[test]
    fn labels_that_grow_without_bound_are_an_error() {
        let double = "{source_labels: [job, job], target_label: job}";
        let text = format!(
            "scrape_configs: [{{job_name: a, static_configs: [{{targets: [192.0.2.1]}}], relabel_configs: [{}]}}]",
            [double; 34].join(", ")
        );
        let file = Path::new("prometheus.yml");
        let mut problems = Problems::new(file);
        assert!(read(&text, file, None, &mut problems).is_none());
        let error = problems.into_errors().to_string();
        assert!(error.starts_with("prometheus.yml:1:"), "{error}");
        assert!(error.contains("labels of this target larger"), "{error}");
    }

    #[test]
    fn keys_without_a_value_are_ignored() {
        let text = "global:
scrape_configs:
  - job_name: a
    params:
    scheme:
    file_sd_configs:
    relabel_configs:
    static_configs:
      - targets: ['192.0.2.1:9100']
        labels:
      - targets: ['192.0.2.2:9100']
        labels: {rack: , dc: ams}";
        let file = Path::new("prometheus.yml");
        let mut problems = Problems::new(file);
        let groups = read(text, file, None, &mut problems).unwrap();
        assert_eq!(problems.len(), 0);
        assert_eq!(
            groups[0].to_string(),
            "  - name: a\n    targets:\n      - 192.0.2.1\n      - {address: 192.0.2.2, labels: {dc: ams}}\n"
        );
    }

    #[test]
    fn exporter_is_not_taken_for_the_host_that_it_probes() {
        let text = "scrape_configs:
  - {job_name: a, static_configs: [{targets: ['exporter:9115'], labels: {__param_target: 192.0.2.1}}]}
  - {job_name: b, params: {target: [192.0.2.1]}, static_configs: [{targets: ['exporter:9115']}]}";
        let file = Path::new("prometheus.yml");
        for group in read(text, file, None, &mut Problems::new(file)).unwrap() {
            assert!(group.is_empty() && group.to_string().contains("that an exporter probes"));
        }
    }
}
