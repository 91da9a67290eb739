//! Turns the entries of discovered lists into targets, each with the settings of its group.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    path::{Path, PathBuf},
    sync::Arc,
};

use heartprobe_fleet::{
    Class, Detail, Fleet, LabelSets, NameHolders, Origin, Target, shares::TargetShare,
};
use heartprobe_values::egress::HostAddresses;
use heartprobe_yaml::problem::{Errors, Problems};
use probe_common::index::TargetIndex;

use super::{
    Config, ConfiguredTarget, TargetLists, TargetSource, budget::Budget, listing::Listing,
    table::TargetTable,
};

/// A list with its targets.
#[derive(Debug)]
pub struct ReadList {
    /// The group that they belong to.
    pub group: Arc<str>,
    /// The file, the URL, or the URI of its DNS records.
    pub file: PathBuf,
    /// Each with its settings.
    pub targets: Vec<ConfiguredTarget>,
    /// How many of its entries are invalid, and left out.
    pub skipped: usize,
}

/// Adds the targets of these files to a fleet that has no numbers yet. One that its group has already counts once: that of the
/// configuration, else that of the first file. `detail` is as configured, and `share` is this monitor's where several share the
/// fleet. Returns what is wrong with lists that name a host like another one, by their index in `listed`.
///
/// # Errors
/// When there are too many.
pub fn add_listed(
    fleet: &mut Fleet,
    listed: &[(Arc<TargetSource>, Arc<Listing>)],
    detail: Option<Detail>,
    share: Option<&TargetShare>,
    holders: NameHolders<'_>,
    resolve: impl Fn(&str) -> Option<HostAddresses>,
) -> Result<BTreeMap<usize, String>, Errors> {
    if listed.is_empty() {
        return Ok(BTreeMap::new());
    }
    let mut table = TargetTable::new();
    table.budget = Budget::of_shard(share);
    table.classes = std::mem::take(&mut fleet.classes);
    table.labels = LabelSets::from(std::mem::take(&mut fleet.labels));
    let services = fleet.targets.iter().flatten();
    let services = services.map(|target| table.classes[target.class.get()].services.len());
    table.budget.start_with(fleet.targets.len(), services.sum());
    let names = fleet.groups.iter().map(|group| group.name.clone());
    let numbers: HashMap<_, _> = names.zip(0..).collect();
    let mut starts = Vec::new();
    for (source, listing) in listed {
        starts.push((fleet.targets.len(), &*listing.file));
        let Some(&group) = numbers.get(source.group()) else {
            continue;
        };
        let problems = Problems::new(&listing.file);
        let mut targets = table.targets_of(group, &source.rules);
        targets.add_listing(listing, &problems);
        if problems.len() > 0 {
            return Err(problems.into_errors());
        }
        let targets = table.targets.drain(..);
        let targets = targets.map(|target| into_listed(target, &table.classes, &resolve));
        fleet.targets.extend(targets.map(Some));
    }
    fleet.classes = table.classes;
    fleet.labels = table.labels.into_sets();
    let problems = settle_names(fleet, &starts, holders);
    settle_detail(fleet, detail);
    Ok(problems)
}

/// Converts a target of a list, with the current address of its name.
pub(super) fn into_listed(
    target: ConfiguredTarget,
    classes: &[Class],
    resolve: &impl Fn(&str) -> Option<HostAddresses>,
) -> Target {
    let family = classes[target.class.get()].family;
    Target { origin: Origin::Listed, ..target.into_target(|name| resolve(name)?.of(family)) }
}

/// Sets the `configured` detail, or else the one for the fleet's size. That does not change back
/// when the fleet shrinks, because the series of all targets would end and begin.
pub(super) fn settle_detail(fleet: &mut Fleet, configured: Option<Detail>) {
    fleet.detail = configured.unwrap_or_else(|| match fleet.detail {
        Detail::All => Detail::of(fleet.len()),
        reduced => reduced,
    });
}

/// Renames namesakes, and removes targets that their group already has. `lists` are the files, each
/// with the index of its first target. Returns the problems of lists that lose a host, by number.
fn settle_names(
    fleet: &mut Fleet,
    lists: &[(usize, &Path)],
    holders: NameHolders<'_>,
) -> BTreeMap<usize, String> {
    let list_of = |index: TargetIndex| {
        let after = lists.partition_point(|&(start, _)| start <= index.get());
        after.checked_sub(1)
    };
    fleet.rename_listed_namesakes(holders, |index| {
        list_of(index).map_or_else(String::new, |list| lists[list].1.display().to_string())
    });
    let mut found: BTreeMap<usize, (String, usize)> = BTreeMap::new();
    for (index, what) in fleet.drop_repeated(holders, |one, other| list_of(one) == list_of(other)) {
        // Targets of the configuration were compared when it was read.
        if let Some(list) = list_of(index) {
            found.entry(list).or_insert((what, 0)).1 += 1;
        }
    }
    let problems = found.into_iter().map(|(list, (what, count))| {
        let file = lists[list].1.display();
        let more = match count {
            1 => String::new(),
            _ => format!(", and {} more", count - 1),
        };
        (list, format!("{file}: {what}{more}"))
    });
    problems.collect()
}

impl Config {
    /// Reads the lists of targets as they are now. Those in DNS are left out unless it may be asked. Logs the entries that the
    /// monitor would skip.
    ///
    /// # Errors
    /// Why some of them cannot be used at all, a line each.
    pub fn read_lists(&mut self, may_ask_dns: bool) -> Result<Vec<ReadList>, Errors> {
        let (listed, errors) = self.read_available_lists(may_ask_dns);
        if !errors.is_empty() {
            return Err(Errors(errors));
        }
        for problem in self.find_duplicate_names(&listed) {
            tracing::warn!("{problem}");
        }
        Ok(listed)
    }

    /// Returns the lists that can be read, and why the others cannot.
    pub fn read_available_lists(&mut self, may_ask_dns: bool) -> (Vec<ReadList>, Vec<String>) {
        let mut table = TargetTable::new();
        if let Some(cluster) = &self.cluster {
            cluster.share(&mut table.budget);
        }
        table.classes = std::mem::take(&mut self.classes);
        table.labels = LabelSets::from(std::mem::take(&mut self.labels));
        table.budget.start_with(self.targets.len(), 0);
        let mut listed = Vec::new();
        let mut errors = Vec::new();
        let is_read = |source: &&Arc<TargetSource>| {
            may_ask_dns || !matches!(source.lists, TargetLists::Dns(_))
        };
        for source in self.sources.iter().filter(is_read) {
            let files = source.files().unwrap_or_else(|error| {
                errors.push(format!("{}: {error}", source.lists));
                Vec::new()
            });
            let group = self.groups.iter().position(|group| *group.name == *source.group());
            for file in files {
                let problems = Problems::new(&file);
                match source.read(&file, &source.text(&file)) {
                    Ok(listing) => {
                        listing.skipped.log();
                        let group = group.unwrap_or_default() as u32;
                        let mut targets = table.targets_of(group, &source.rules);
                        targets.add_listing(&listing, &problems);
                        errors.extend(problems.into_errors().0);
                        listed.push(ReadList {
                            group: source.rules.name.clone(),
                            file,
                            targets: std::mem::take(&mut table.targets),
                            skipped: listing.skipped.count,
                        });
                    }
                    Err(problems) => errors.extend(problems.0),
                }
            }
        }
        self.classes = table.classes;
        self.labels = table.labels.into_sets();
        (listed, errors)
    }

    /// Returns the fleet that the monitor makes of the configuration and these lists, without
    /// numbers. The lists must not have been [added](Self::add).
    pub fn fleet(&self, lists: &[ReadList]) -> Fleet {
        let (mut fleet, starts) = self.fleet_with(lists);
        if !lists.is_empty() {
            settle_names(&mut fleet, &starts, NameHolders::default());
        }
        fleet.detail = self.detail.unwrap_or_else(|| Detail::of(fleet.len()));
        fleet
    }

    /// Adds the targets of these lists. As in the monitor, one that its group already has counts once.
    pub fn add(&mut self, lists: &[ReadList]) {
        if lists.is_empty() {
            return;
        }
        let (mut fleet, _) = self.fleet_with(lists);
        let listed = lists.iter().flat_map(|list| list.targets.iter().cloned());
        self.targets.extend(listed);
        for index in fleet.rename_namesakes() {
            let name = fleet.target(index).and_then(|target| target.name.text());
            self.targets[index.get()].name = name.map(Box::from);
        }
        let mut known = HashSet::new();
        let is_new = self.targets.iter().map(|target| {
            let group = self.classes[target.class.get()].group;
            known.insert((group, target.identity()))
        });
        let mut is_new = is_new.collect::<Vec<_>>().into_iter();
        drop(known);
        self.targets.retain(|_| is_new.next().unwrap_or(true));
    }

    /// Finds hosts of lists that would not be probed, because another one has their name.
    pub(super) fn find_duplicate_names(&self, lists: &[ReadList]) -> Vec<String> {
        let (mut fleet, starts) = self.fleet_with(lists);
        settle_names(&mut fleet, &starts, NameHolders::default()).into_values().collect()
    }

    /// Returns the configured and the listed targets, and the index at which each list starts.
    fn fleet_with<'a>(&self, lists: &'a [ReadList]) -> (Fleet, Vec<(usize, &'a Path)>) {
        let convert = |target: &ConfiguredTarget| Some(target.clone().into_target(|_| None));
        let mut fleet = Fleet {
            groups: self.groups.clone(),
            classes: self.classes.clone(),
            labels: self.labels.clone(),
            targets: self.targets.iter().map(convert).collect(),
            ..Fleet::default()
        };
        let mut starts = Vec::new();
        for list in lists {
            starts.push((fleet.targets.len(), &*list.file));
            let targets = list.targets.iter().cloned();
            fleet
                .targets
                .extend(targets.map(|target| Some(into_listed(target, &self.classes, &|_| None))));
        }
        (fleet, starts)
    }
}
