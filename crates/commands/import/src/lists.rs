//! Lists of targets that Prometheus and heartprobe can share.

use std::collections::BTreeSet;

use heartprobe_fleet::{Probe, relabel::Labels};
use heartprobe_yaml::{Entry, Node, Value};

use super::{
    blackbox::{ProbeModule, USUAL_MODULE},
    output::{on_one_line, quoted},
};

/// The kinds of lists that groups can have, too.
pub const LISTS: [&str; 3] = ["file_sd_configs", "http_sd_configs", "dns_sd_configs"];

/// The label with the host that Prometheus scrapes, and that heartprobe pings.
pub const ADDRESS: &str = "__address__";

/// The label with the host that an exporter probes.
pub const PROBED: &str = "__param_target";

/// The labels with the module of blackbox_exporter, and with the virtual host that it asks for.
pub const MODULE: &str = "__param_module";
pub const HOSTNAME: &str = "__param_hostname";

/// Which targets of a list belong to one of the groups that a job of blackbox_exporter becomes.
#[derive(Default)]
pub struct ListFilter<'a> {
    pub modules: &'a [&'a ProbeModule],
    /// Whether the lists can have targets of other modules.
    pub has_several_modules: bool,
}

impl ListFilter<'_> {
    fn has_probe(&self, probe: Probe) -> bool {
        self.modules.iter().any(|module| module.probe == probe)
    }

    /// Returns the rules that keep the targets of its modules, and pass their virtual hosts on.
    fn rules(&self) -> impl Iterator<Item = WrittenRule<'static>> {
        let mut modules: Vec<_> = self.modules.iter().map(|module| escaped(&module.name)).collect();
        // The default module also applies to targets that name no module.
        if self.modules.iter().any(|module| module.name == USUAL_MODULE) {
            modules.push(String::new());
        }
        let by_module = self.has_several_modules.then(|| {
            let mut rule = WrittenRule::copy(&[MODULE], "");
            rule.others.push(format!("regex: {}, action: keep", quoted(&modules.join("|"))));
            rule
        });
        let has_hosts = [Probe::Http, Probe::Tls, Probe::Dialogue]
            .into_iter()
            .any(|probe| self.has_probe(probe));
        by_module.into_iter().chain(has_hosts.then(|| WrittenRule::copy(&[HOSTNAME], "__host__")))
    }
}

/// Returns the regular expression for a text. Hyphens, which names often have, need no backslash.
fn escaped(text: &str) -> String {
    regex::escape(text).replace(r"\-", "-")
}

/// A rule of `relabel_configs` as it is written.
struct WrittenRule<'a> {
    source: Vec<&'a str>,
    target: &'a str,
    /// Its other keys with their values, in YAML.
    others: Vec<String>,
}

impl<'a> WrittenRule<'a> {
    fn read(node: &'a Node) -> Option<Self> {
        let Value::Map(entries) = &node.value else {
            return None;
        };
        let mut rule = Self::copy(&[], "");
        for Entry { key, node, .. } in entries {
            match (key.as_str(), &node.value) {
                ("source_labels", Value::List(labels)) => {
                    rule.source.extend(labels.iter().filter_map(|label| match &label.value {
                        Value::Text(label) => Some(label.as_str()),
                        _ => None,
                    }));
                }
                ("target_label", Value::Text(label)) => rule.target = label,
                _ => rule.others.push(format!("{key}: {}", on_one_line(node))),
            }
        }
        Some(rule)
    }

    fn copy(source: &[&'a str], target: &'a str) -> Self {
        Self { source: source.to_vec(), target, others: Vec::new() }
    }

    /// Returns the rule that gives a label this value if it is empty.
    fn fallback(name: &'a str, value: &str) -> Self {
        let value = quoted(&value.replace('$', "$$"));
        Self {
            others: vec![format!("regex: '', replacement: {value}")],
            ..Self::copy(&[name], name)
        }
    }

    fn is_copy(&self, source: &str, target: &str) -> bool {
        self.others.is_empty() && self.source == [source] && self.target == target
    }

    fn rename(&mut self, old: &str, new: &'a str) {
        let labels = self.source.iter_mut().chain([&mut self.target]);
        labels.filter(|label| **label == old).for_each(|label| *label = new);
    }

    fn in_yaml(&self) -> String {
        let source = (!self.source.is_empty())
            .then(|| format!("source_labels: [{}]", self.source.join(", ")));
        let target =
            (!self.target.is_empty()).then(|| format!("target_label: {}", quoted(self.target)));
        let keys: Vec<_> = source.into_iter().chain(self.others.clone()).chain(target).collect();
        format!("{{{}}}", keys.join(", "))
    }
}

/// Changes the rules of a job that scrapes an exporter, so that the address is in the end the host that the exporter probes.
fn bypass_exporter(rules: &mut Vec<WrittenRule<'_>>) {
    // The usual job copies the address once, and then replaces it by that of the exporter. It needs neither step here.
    let copy = rules.iter().position(|rule| rule.target == PROBED);
    let usual = copy.filter(|&copy| {
        let later = &rules[copy + 1..];
        let mut after_exporter = later.iter().skip_while(|rule| rule.target != ADDRESS).skip(1);
        rules[copy].is_copy(ADDRESS, PROBED)
            && later.iter().all(|rule| rule.target != PROBED)
            && !after_exporter.any(|rule| rule.source.contains(&ADDRESS))
    });
    if let Some(copy) = usual {
        let later = rules.split_off(copy).into_iter().skip(1);
        for mut rule in later.filter(|rule| rule.target != ADDRESS) {
            rule.rename(PROBED, ADDRESS);
            rules.push(rule);
        }
    } else {
        let mut has_host = WrittenRule::copy(&[PROBED], "");
        has_host.others.push("regex: '.+', action: keep".to_owned());
        rules.extend([has_host, WrittenRule::copy(&[PROBED], ADDRESS)]);
    }
}

/// Returns a job's `relabel_configs` for its lists, without those that only an exporter needs. `added` are the labels that
/// Prometheus adds to each target.
pub fn rules(written: &[Node], added: &Labels, filter: Option<&ListFilter<'_>>) -> Vec<String> {
    let mut rules: Vec<_> = written.iter().filter_map(WrittenRule::read).collect();
    if filter.is_some() {
        bypass_exporter(&mut rules);
    }
    for rule in &mut rules {
        rule.rename("instance", "target");
    }
    // The address is the name unless there is another one.
    rules
        .retain(|rule| !rule.is_copy(rule.target, rule.target) && !rule.is_copy(ADDRESS, "target"));
    // Prometheus sends the job's `params` also if a rule has removed their labels.
    for name in [MODULE, HOSTNAME] {
        if let Some(value) = added.get(name)
            && rules.iter().any(|rule| rule.target == name)
        {
            rules.push(WrittenRule::fallback(name, value));
        }
    }
    for rule in filter.into_iter().flat_map(ListFilter::rules) {
        rules.push(rule);
    }
    let used = rules.iter().flat_map(|rule| rule.source.iter().chain([&rule.target]));
    let used: BTreeSet<&str> = used.copied().collect();
    let added = added.iter().filter(|(name, _)| used.contains(name.as_str()));
    // A label of the list takes precedence.
    let added = added.map(|(name, value)| WrittenRule::fallback(name, value).in_yaml());
    let mut rules: Vec<_> = added.chain(rules.iter().map(WrittenRule::in_yaml)).collect();
    if filter.is_some_and(|filter| filter.has_probe(Probe::Http)) {
        // Without a scheme, a host with a path would be taken for a network.
        rules.push(format!("{{source_labels: [{ADDRESS}], regex: '([^/]+/([^/].*)?)', replacement: 'http://$1', target_label: {ADDRESS}}}"));
    }
    rules
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use heartprobe_config::relabel::read_rules;
    use heartprobe_fleet::relabel::try_relabel;
    use heartprobe_yaml::{
        self as yaml, Field,
        problem::{self, Problems},
        section::list,
    };

    use super::*;

    #[test]
    fn listed_hosts_are_pinged_however_the_exporter_is_chosen() {
        let copy = "{source_labels: [__address__], target_label: __param_target}";
        let exporter = "{source_labels: [site], replacement: '$1.example.org:9115', target_label: __address__}";
        let from_label = "{source_labels: [host], target_label: __param_target}";
        let rewrite = "{source_labels: [host], target_label: __address__}";
        let remember = "{source_labels: [__address__], target_label: via}";
        for (written, pinged) in [
            (format!("[{copy}, {exporter}]"), "192.0.2.1"),
            (format!("[{copy}, {exporter}, {remember}]"), "192.0.2.1"),
            (format!("[{rewrite}, {copy}, {exporter}]"), "192.0.2.2"),
            (format!("[{from_label}, {exporter}]"), "192.0.2.2"),
            (format!("[{from_label}]"), "192.0.2.2"),
        ] {
            let problems = Problems::new(Path::new("a.yml"));
            let top = problem::Path::Top;
            let node = yaml::parse(written.as_bytes(), &problems).unwrap();
            let added = Labels::from([("__param_module".to_owned(), "icmp".to_owned())]);
            let imported =
                rules(list(&node, &top, &problems), &added, Some(&ListFilter::default()));
            let imported = format!("[{}]", imported.join(", "));
            let node = yaml::parse(imported.as_bytes(), &problems).unwrap();
            let labels = [(ADDRESS, "192.0.2.1"), ("host", "192.0.2.2"), ("site", "ams")];
            let mut labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
            let rules = read_rules(&Field::top(&node, Path::new(""), &problems));
            assert!(try_relabel(&rules, &mut labels).unwrap());
            assert_eq!(labels[ADDRESS], pinged, "{written}: {imported}");
        }
    }
}
