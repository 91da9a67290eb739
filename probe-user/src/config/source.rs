//! Where lists of targets are, and what they list: all have the format of Prometheus' `file_sd_configs`.

use std::{
    fmt, fs, io,
    ops::RangeInclusive,
    path::{self, PathBuf},
    sync::Arc,
    time::Duration,
};

use hyper::body::Bytes;

use super::{
    Place,
    dns_sd::DnsList,
    duration,
    http_sd::WebList,
    labels::{self, read_discovered},
    listing::{ListedSet, ListedTarget, Listing},
    problem::{Errors, Path, Problems},
    relabel,
    section::{get, list, mapping, text},
    targets::Rules,
    yaml::{self, Entry, Node, Value},
};
use crate::system::{files, http::redacted};

/// The keys of an item of a list.
const ITEM_KEYS: [&str; 2] = ["targets", "labels"];

/// How often lists can be read again.
const REFRESHES: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(24);

/// Lists whose targets belong to a group.
#[derive(Debug)]
pub struct TargetSource {
    /// Where they are.
    pub lists: TargetLists,
    /// How often they are read again whether they changed or not.
    pub refresh_interval: Duration,
    /// How their targets are probed.
    pub(super) rules: Arc<Rules>,
}

/// Where targets are listed.
#[derive(Debug)]
pub enum TargetLists {
    /// In files with this path, whose last part may have wildcards.
    Files(PathBuf),
    /// On a web server.
    Web(WebList),
    /// In the records of a DNS name.
    Dns(DnsList),
}

/// As everybody may see them.
impl fmt::Display for TargetLists {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Files(pattern) => pattern.display().fmt(f),
            Self::Web(list) => redacted(&list.url).fmt(f),
            Self::Dns(list) => list.fmt(f),
        }
    }
}

impl TargetSource {
    /// Returns the name of the group that the targets belong to.
    pub fn group(&self) -> &str {
        &self.rules.name
    }

    /// Returns whether another one has the same lists, for the same group.
    pub fn is_same(&self, other: &Self) -> bool {
        self.id() == other.id()
    }

    /// Returns what no source with other lists or for another group has. It can contain a secret.
    pub fn id(&self) -> String {
        let group = self.group();
        match &self.lists {
            TargetLists::Web(list) => format!("{group} {}", list.url),
            lists => format!("{group} {lists}"),
        }
    }

    /// Returns whether the lists come from another machine, which may be gone after a restart.
    pub fn is_remote(&self) -> bool {
        !matches!(self.lists, TargetLists::Files(_))
    }

    /// Returns the files that there are, in order. For a web server that is its URL as everybody may see it, and for DNS the URI of
    /// the records.
    ///
    /// # Errors
    /// When a folder cannot be read.
    pub fn files(&self) -> io::Result<Vec<PathBuf>> {
        let TargetLists::Files(pattern) = &self.lists else {
            return Ok(vec![self.lists.to_string().into()]);
        };
        let found = glob::glob(&pattern.to_string_lossy()).map_err(io::Error::other)?;
        let files = found.map(|file| file.map_err(io::Error::from));
        let mut files = files.collect::<io::Result<Vec<_>>>()?;
        files.sort();
        Ok(files)
    }

    /// Returns the text of one of the files. Waits for the disk, or up to 30 s for the server.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn text(&self, file: &path::Path) -> anyhow::Result<Bytes> {
        let runtime = || {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            runtime.enable_all().build()
        };
        match &self.lists {
            TargetLists::Web(list) => runtime()?.block_on(list.download(self.refresh_interval)),
            TargetLists::Dns(list) => runtime()?.block_on(list.look_up()),
            // A pipe would keep its reader waiting.
            TargetLists::Files(_) if fs::metadata(file).is_ok_and(|file| !file.is_file()) => {
                anyhow::bail!("not a regular file")
            }
            TargetLists::Files(_) => Ok(files::read(file, super::MOST_BYTES)?.into()),
        }
    }

    /// Returns what one of the files lists, from what [`TargetSource::text`] returned.
    ///
    /// # Errors
    /// All that is wrong with it, a line each.
    pub fn read(&self, file: &path::Path, text: &anyhow::Result<Bytes>) -> Result<Listing, Errors> {
        let mut problems = Problems::new(file);
        let listing = match text {
            Ok(text) => self.parse(file, text, &mut problems),
            Err(error) => {
                let what = format!("cannot read the targets: {error:#}");
                problems.add(Place::default(), Path::Top, what);
                None
            }
        };
        match listing {
            Some(listing) if problems.len() == 0 => Ok(listing),
            _ => Err(problems.into_errors()),
        }
    }

    /// Reads the text of a file, as Prometheus does: only a file whose name ends with `.yml` or `.yaml` can have YAML.
    pub fn parse(
        &self,
        file: &path::Path,
        text: &[u8],
        problems: &mut Problems,
    ) -> Option<Listing> {
        if text.trim_ascii().is_empty() {
            let what = "empty; a file without targets holds an empty list: []";
            problems.add(Place::default(), Path::Top, what);
            return None;
        }
        let ending = file.extension().unwrap_or_default();
        let is_json = self.is_remote() || ending.eq_ignore_ascii_case("json");
        let top = if is_json {
            yaml::parse_json(text, problems)?
        } else {
            yaml::parse(text, problems)?
        };
        // It may have lost its end, or the program that wrote it its targets.
        if matches!(top.value, Value::Null) {
            let what = "expected a list; a file without targets holds an empty one: []";
            problems.add(top.place, Path::Top, what);
        }
        let mut sets = Vec::new();
        for (index, item) in list(&top, &Path::Top, problems).iter().enumerate() {
            sets.extend(self.read_sets(file, item, &Path::Top.item(index), problems));
        }
        let listing = Listing {
            file: file.to_owned(),
            sets,
        };
        self.rules.check(&listing, problems);
        Some(listing)
    }

    /// Reads one item of a file. With `relabel_configs` its targets can have different labels.
    fn read_sets(
        &self,
        file: &path::Path,
        node: &Node,
        path: &Path<'_>,
        problems: &mut Problems,
    ) -> Vec<ListedSet> {
        let known_problems = problems.len();
        let entries = mapping(node, path, &ITEM_KEYS, problems).unwrap_or_default();
        let listed = get(entries, "targets").filter(|node| !matches!(node.value, Value::Null));
        let mut targets = Vec::new();
        if let Some(node) = listed {
            let path = path.key("targets");
            for (index, item) in list(node, &path, problems).iter().enumerate() {
                let text = text(item, &path.item(index), problems);
                targets.extend(text.map(|text| ListedTarget {
                    text: text.into(),
                    place: item.place,
                    name: None,
                }));
            }
        } else if problems.len() == known_problems {
            let what = "no targets; write targets: [..], or remove this item";
            problems.add(node.place, path, what);
        }
        let (labels, taken) = (get(entries, "labels"), &self.rules.labels);
        let path = path.key("labels");
        if self.rules.relabel.is_empty() {
            let labels = labels.map(|node| read_discovered(node, &path, taken, problems));
            let labels = labels.unwrap_or_default();
            return vec![ListedSet { labels, targets }];
        }
        let (name, list) = match &self.lists {
            TargetLists::Files(_) => ("__meta_filepath", file.to_string_lossy().into_owned()),
            TargetLists::Web(list) => ("__meta_url", list.url.to_string()),
            TargetLists::Dns(list) => ("__meta_dns_name", list.name.to_string()),
        };
        let source = (name, &*list);
        let labels = labels.map(|node| labels::entries(node, &path, problems));
        let labels = labels.unwrap_or_default();
        let rules = &self.rules.relabel;
        relabel::apply(rules, source, targets, labels, taken, &path, problems)
    }
}

/// A key of a group that names lists of targets.
pub(super) struct SourceKind {
    /// The key.
    pub key: &'static str,
    /// The keys of its entries.
    pub entry_keys: &'static [&'static str],
    /// How often the lists are read again if nothing is written.
    pub refresh_interval: Duration,
    /// Reads an entry at this place; files are relative to the folder.
    pub read: fn(&[Entry], Place, &Path<'_>, &path::Path, &mut Problems) -> Vec<TargetLists>,
}

impl SourceKind {
    /// Reads all entries of the key.
    pub fn read_all(
        &self,
        node: &Node,
        path: &Path<'_>,
        folder: &path::Path,
        rules: &Arc<Rules>,
        problems: &mut Problems,
    ) -> Vec<Arc<TargetSource>> {
        let mut sources = Vec::new();
        for (index, item) in list(node, path, problems).iter().enumerate() {
            let path = path.item(index);
            let Some(entries) = mapping(item, &path, self.entry_keys, problems) else {
                continue;
            };
            let interval = get(entries, "refresh_interval").and_then(|node| {
                duration::read_in(node, &path.key("refresh_interval"), &REFRESHES, problems)
            });
            let lists = (self.read)(entries, item.place, &path, folder, problems);
            sources.extend(lists.into_iter().map(|lists| {
                Arc::new(TargetSource {
                    lists,
                    refresh_interval: interval.unwrap_or(self.refresh_interval),
                    rules: rules.clone(),
                })
            }));
        }
        sources
    }
}
