//! The configuration of Prometheus: hosts that it scrapes, or that its blackbox_exporter probes.

mod job;
mod probed;

use std::path::{self, Path};

use heartprobe_yaml::{Field, problem::Problems};

use self::job::ScrapeJob;
use super::{
    blackbox::ProbeModule,
    document,
    lists::{self, ADDRESS, PROBED},
    output::{ImportedGroup, on_one_line},
};

/// Reads a file. Each job becomes a group of the hosts that it scrapes. With `modules`, it becomes one group for each set of probe settings.
pub fn read(
    source: &str,
    file: &Path,
    modules: Option<&[ProbeModule]>,
    problems: &Problems,
) -> Option<Vec<ImportedGroup>> {
    let top = document::parse(source, problems)?;
    let file = path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let folder = file.parent().unwrap_or(&file);
    let top = Field::top(&top, folder, problems);
    top.named_values("{scrape_configs: ..}")?;
    let mut groups = Vec::new();
    if let Some(files) = top.key("scrape_config_files").node() {
        let mut group = ImportedGroup::new("scrape_config_files");
        let files = on_one_line(files);
        group.note(format!("not imported: {files}: name these files, too"));
        groups.push(group);
    }
    for job in top.key("scrape_configs").items() {
        let job = ScrapeJob::read(&job, &top.key("global"))?;
        match modules {
            Some(modules) => groups.extend(probed::groups(&job, modules)),
            None => groups.push(scraped(&job)),
        }
    }
    Some(groups)
}

/// Returns the group of the hosts that a job scrapes.
fn scraped(job: &ScrapeJob<'_>) -> ImportedGroup {
    const BY_EXPORTER: &str = "an exporter probes it";
    let mut group = ImportedGroup::new(job.name);
    job.name_dropped(&mut group);
    let is_by_exporter = job.sets(PROBED) || job.added.contains_key(PROBED);
    for target in &job.targets {
        match (target.label(PROBED), target.label(ADDRESS)) {
            _ if target.is_listed && is_by_exporter => {}
            (Some(probed), _) => group.note(format!("not imported: {probed}: {BY_EXPORTER}")),
            (None, address) => target.add_to(&mut group, address.unwrap_or(&target.written)),
        }
    }
    if is_by_exporter {
        job.refuse_lists("an exporter probes its targets", &mut group);
    } else {
        job.copy_lists(&mut group);
    }
    if !group.lists.is_empty() {
        let rules = lists::rules(job.written_rules, &job.added, None);
        group.lists.push(("relabel_configs", rules));
    }
    group
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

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
        let groups = read(text, file, Some(&modules), &Problems::new(file));
        let group = &groups.unwrap()[0];
        assert!(!group.is_empty());
        let times = ["timeout", "late_after"].map(|key| (key, "2s500ms".to_owned()));
        assert_eq!(group.settings[0], ("interval", "1m".to_owned()));
        assert_eq!(group.settings[1..], times);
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
            read(&text, file, None, &Problems::new(file)).unwrap()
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
        let problems = Problems::new(file);
        assert!(read(&text, file, None, &problems).is_none());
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
        let problems = Problems::new(file);
        let groups = read(text, file, None, &problems).unwrap();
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
        for group in read(text, file, None, &Problems::new(file)).unwrap() {
            assert!(
                group.is_empty() && group.to_string().contains("192.0.2.1: an exporter probes it")
            );
        }
    }
}
