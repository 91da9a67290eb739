//! The targets that blackbox_exporter probes for a job. They become a group for each set of modules.

use std::{collections::BTreeMap, time::Duration};

use heartprobe_values::{duration, duration::show};

use super::job::{JobTarget, ScrapeJob};
use crate::{
    blackbox::{self, ProbeModule, USUAL_MODULE},
    exporters,
    lists::{self, ADDRESS, HOSTNAME, ListFilter, MODULE, PROBED},
    output::{ImportedGroup, LONGEST_INTERVAL, TIMEOUT, with_virtual_host},
};

/// How much sooner blackbox_exporter gives up than Prometheus.
const TIMEOUT_OFFSET: Duration = Duration::from_millis(500);

const INTERVAL: &str = "__scrape_interval__";
const METRICS_PATH: &str = "__metrics_path__";

const NOT_PROBED: &str = "blackbox_exporter does not probe it";

/// A group while it gets its targets.
#[derive(Default)]
struct Draft<'a> {
    group: ImportedGroup,
    /// The modules that probe its targets, by name.
    used: BTreeMap<&'a str, &'a ProbeModule>,
}

/// Returns the groups of a job; at least one, for its comments.
pub fn groups(job: &ScrapeJob<'_>, modules: &[ProbeModule]) -> Vec<ImportedGroup> {
    let mut left_out = ImportedGroup::new(job.name);
    job.name_dropped(&mut left_out);
    let mut groups = Vec::new();
    let mut takes_lists = false;
    for set in blackbox::sets(modules) {
        let mut draft = Draft::default();
        draft.group.probe = set[0].probe;
        add_targets(job, modules, &set, &mut draft);
        takes_lists |= add_lists(job, &set, &mut draft);
        if draft.group.is_empty() {
            left_out.take_notes(draft.group);
            continue;
        }
        add_settings(job, set[0], &mut draft);
        draft.group.name = if groups.is_empty() {
            job.name.to_owned()
        } else {
            format!("{}-{}", job.name, set[0].name)
        };
        groups.push(draft.group);
    }
    for target in &job.targets {
        let is_named_with_list = target.is_listed && !takes_lists && target.label(PROBED).is_none();
        if let Err(why) = module_of(target, modules)
            && !is_named_with_list
        {
            let address = target.label(PROBED).unwrap_or(&target.written);
            let address = with_virtual_host(address, target.label(HOSTNAME));
            left_out.note(format!("not imported: {address}: {why}"));
        }
    }
    if takes_lists {
        name_unread(job, modules, &mut left_out);
    } else {
        job.refuse_lists("no icmp, tcp, http or dns module that can be imported", &mut left_out);
    }
    match groups.first_mut() {
        Some(first) => first.take_notes(left_out),
        None => groups.push(left_out),
    }
    groups
}

/// Returns the module that probes a target, or why the target is not imported.
fn module_of<'a>(
    target: &JobTarget,
    modules: &'a [ProbeModule],
) -> Result<&'a ProbeModule, String> {
    let is_probe = target.label(METRICS_PATH).is_some_and(is_probe_path);
    let name = target.label(MODULE).or(is_probe.then_some(USUAL_MODULE));
    let name = name.filter(|_| target.label(PROBED).is_some());
    let name = name.ok_or(NOT_PROBED)?;
    let module = modules.iter().find(|module| module.name == name);
    let module = module.ok_or_else(|| format!("none of these files has its module {name}"))?;
    match &module.obstacle {
        Some(obstacle) => Err(format!("its module {name} needs {obstacle}")),
        None => Ok(module),
    }
}

fn is_probe_path(path: &str) -> bool {
    path.ends_with("/probe")
}

/// Adds the targets of these modules.
fn add_targets<'a>(
    job: &'a ScrapeJob<'_>,
    all: &'a [ProbeModule],
    set: &[&ProbeModule],
    draft: &mut Draft<'a>,
) {
    for target in &job.targets {
        let (Ok(module), Some(address)) = (module_of(target, all), target.label(PROBED)) else {
            continue;
        };
        if set.iter().all(|known| known.name != module.name) {
            continue;
        }
        draft.used.insert(&module.name, module);
        target.add_to(&mut draft.group, address);
        if let Some(exporter) = target.label(ADDRESS) {
            exporters::add(&mut draft.group, exporter, address);
        }
        for (label, key) in [(INTERVAL, "interval"), ("__scrape_timeout__", "timeout")] {
            if let Some(value) = target.label(label).filter(|value| *value != job.added[label]) {
                let note =
                    format!("not imported: the {key} {value} of {address}: give it an override");
                draft.group.note(note);
            }
        }
    }
}

/// Gives the job's lists to the group of these modules. Returns `false` if the lists can have no target for them.
fn add_lists<'a>(job: &'a ScrapeJob<'_>, set: &[&'a ProbeModule], draft: &mut Draft<'a>) -> bool {
    let of_job = job.added.get(MODULE).map(String::as_str);
    let listed = || job.targets.iter().filter(|target| target.is_listed);
    let is_probe = is_probe_path(&job.added[METRICS_PATH]) || job.sets(METRICS_PATH);
    let can_probe = |module: &&&ProbeModule| {
        job.sets(MODULE)
            || of_job.map_or(is_probe && job.sets(PROBED), |name| name == module.name)
            || listed().any(|target| target.label(MODULE) == Some(&module.name))
    };
    let used: Vec<_> = set.iter().filter(can_probe).collect();
    if used.is_empty() || !job.has_discovery() {
        return false;
    }
    let has_several_modules = job.sets(MODULE)
        || of_job.is_none()
        || listed().any(|target| target.label(MODULE) != of_job);
    job.copy_lists(&mut draft.group);
    if !draft.group.lists.is_empty() {
        let filter = ListFilter { modules: set, has_several_modules };
        let rules = lists::rules(job.written_rules, &job.added, Some(&filter));
        draft.group.lists.push(("relabel_configs", rules));
        draft.group.exporters.extend(job.fixed_address().map(str::to_owned));
        draft.used.extend(used.iter().map(|module| (&*module.name, **module)));
    }
    true
}

/// Names what may be lost of lists whose targets are not known.
fn name_unread(job: &ScrapeJob<'_>, modules: &[ProbeModule], group: &mut ImportedGroup) {
    let left_out = modules.iter().filter(|module| module.obstacle.is_some());
    let left_out: Vec<_> = left_out.map(|module| &*module.name).collect();
    let lists_choose = job.sets(MODULE) || !job.added.contains_key(MODULE);
    for list in &job.unread {
        if lists_choose && !left_out.is_empty() {
            let modules = left_out.join(", ");
            group.note(format!("not imported: any targets of {list} with one of the modules {modules}: the list was not read"));
        }
    }
}

/// Adds the settings of the job, and of the modules that probe the group. If there are several, the longest timeout counts.
fn add_settings(job: &ScrapeJob<'_>, first: &ProbeModule, draft: &mut Draft<'_>) {
    let Draft { group, used } = draft;
    group.settings.clone_from(&first.settings);
    for note in used.values().flat_map(|module| &module.notes) {
        group.note(note.clone());
    }
    let written = &job.added[INTERVAL];
    let interval = duration::parse(written).ok().filter(|time| !time.is_zero());
    if interval.is_none_or(|interval| interval > LONGEST_INTERVAL) {
        let most = show(LONGEST_INTERVAL);
        group.note(format!("not imported: scrape_interval: {written}: at most {most}"));
    }
    let setting = interval.map(|interval| ("interval", show(interval.min(LONGEST_INTERVAL))));
    group.settings.extend(setting);
    // Prometheus gives up after an interval at the latest.
    let scrape = duration::parse(&job.added["__scrape_timeout__"]).ok();
    let scrape = scrape.into_iter().chain(interval).min();
    let scrape = scrape.map(|time| {
        let sooner = time.checked_sub(TIMEOUT_OFFSET);
        sooner.filter(|time| !time.is_zero()).unwrap_or(time)
    });
    let timeouts = used.values();
    let timeouts = timeouts.filter_map(|module| module.timeout.into_iter().chain(scrape).min());
    if let Some(timeout) = timeouts.max() {
        // A longer timeout may not fit into the default interval.
        let max = interval.map_or(TIMEOUT, |_| first.probe.max_timeout());
        group.accept_answers_within(timeout, max);
    }
}
