//! Overrides: other settings for some targets of a group.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use heartprobe_fleet::LabelSet;
use heartprobe_values::{
    address,
    address::{AddressKind, ParsedAddress},
};
use heartprobe_yaml::{
    Node, Value,
    problem::{Path, Place, Problems},
    section::{get, list, mapping, text},
};
use ipnet::IpNet;
use prefix_trie::joint::JointPrefixMap;

use super::{TargetHost, labels::read_labels, settings::ProbeSettings};

/// The key of an override besides the settings.
pub(super) const KEY: &str = "match";

/// The overrides of one group. Each is known by its number here.
#[derive(Debug, Default)]
pub(super) struct Overrides {
    list: Vec<Override>,
    /// By what they match; an address is the smallest network.
    networks: JointPrefixMap<IpNet, Vec<usize>>,
    /// By the DNS name or the name of a target, see [`name_key`].
    names: HashMap<String, Vec<usize>>,
    /// By the first label that they ask for.
    labels: HashMap<Label, Vec<(usize, LabelSet)>>,
}

/// The name and the value of a label.
type Label = (Arc<str>, Arc<str>);

/// One entry of `overrides`.
#[derive(Debug)]
struct Override {
    settings: ProbeSettings,
    /// For the message when it matches nothing: its place in the list, and where and what its `match` is.
    index: usize,
    place: Place,
    text: String,
}

impl Overrides {
    pub(super) const fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Reads a list of overrides.
    pub(super) fn read(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Self {
        let known = [&[KEY][..], crate::settings::PROBE_KEYS].concat();
        let mut overrides = Self::default();
        for (index, node) in list(node, path, problems).iter().enumerate() {
            let path = path.item(index);
            let Some(entries) = mapping(node, &path, &known, problems) else {
                continue;
            };
            let settings = ProbeSettings::read(entries, &path, 2 + index, problems);
            let path = path.key(KEY);
            let Some(node) = get(entries, KEY) else {
                let what = "missing; write the address, name or network that it is for";
                problems.add(node.place, path, what);
                continue;
            };
            let Some(text) = overrides.read_match(node, &path, problems) else {
                continue;
            };
            overrides.list.push(Override {
                settings,
                index,
                place: node.place,
                text,
            });
        }
        overrides
    }

    /// Reads and notes what the next override matches, and returns it as text.
    fn read_match(
        &mut self,
        node: &Node,
        path: &Path<'_>,
        problems: &mut Problems,
    ) -> Option<String> {
        let Value::Map(entries) = &node.value else {
            let text = text(node, path, problems)?;
            self.note(text)
                .map_err(|what| problems.add(node.place, path, what))
                .ok()?;
            return Some(text.to_owned());
        };
        if entries.is_empty() {
            problems.add(node.place, path, "empty; write labels such as {rack: r7}");
        }
        let labels = read_labels(node, path, &[], problems);
        self.labels
            .entry(labels.first()?.clone())
            .or_default()
            .push((self.list.len(), labels.clone()));
        let labels: Vec<_> = labels
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        Some(labels.join(","))
    }

    /// Returns whether some override matches by labels.
    pub(super) fn match_labels(&self) -> bool {
        !self.labels.is_empty()
    }

    /// Notes the address, name or network that the next override matches.
    fn note(&mut self, text: &str) -> Result<(), String> {
        let kind = match address::parse(text) {
            Ok(ParsedAddress {
                port: Some(port), ..
            }) => {
                return Err(format!(
                    "{text:?} has a port, but an override applies to every port of a host; remove :{port}"
                ));
            }
            Ok(written) => written.kind,
            // A target can have any name, such as "Core switch".
            Err(_) if text.contains(char::is_alphabetic) && !text.contains([':', '/']) => {
                AddressKind::Name(text)
            }
            Err(what) => return Err(what.into()),
        };
        let numbers = match kind {
            AddressKind::Ip(ip, _) => self.networks.entry(ip.into()).or_default(),
            AddressKind::Network(net) => self.networks.entry(net).or_default(),
            AddressKind::Name(name) => self.names.entry(name_key(name)).or_default(),
        };
        numbers.push(self.list.len());
        Ok(())
    }

    /// Finds the settings of single overrides that do not go together with those of the group.
    pub(super) fn check(&self, group: &ProbeSettings, problems: &mut Problems) {
        for one in &self.list {
            one.settings.clone().over(group).effective(problems);
        }
    }

    /// Puts the numbers of the overrides for a host into `chosen`, in the order of the file. `name` is the one that it was given.
    pub(super) fn choose(
        &self,
        host: &TargetHost,
        name: Option<&str>,
        labels: [&LabelSet; 2],
        chosen: &mut Vec<usize>,
    ) {
        chosen.clear();
        let labels = || labels.into_iter().flat_map(|set| set.iter());
        let by_label = labels()
            .filter_map(|label| self.labels.get(label))
            .flatten();
        let by_label = by_label
            .filter(|(_, wanted)| wanted.iter().all(|label| labels().any(|own| own == label)));
        chosen.extend(by_label.map(|(number, _)| number));
        match host {
            TargetHost::Ip(ip) => {
                chosen.extend(self.networks.cover_values(&IpNet::from(*ip)).flatten());
            }
            TargetHost::Name(_) => chosen.extend(self.names.get(host.id().1).into_iter().flatten()),
        }
        if let Some(name) = name.filter(|_| !self.names.is_empty()) {
            chosen.extend(self.names.get(&name_key(name)).into_iter().flatten());
        }
        chosen.sort_unstable();
        // The name can be that in DNS, too.
        chosen.dedup();
    }

    /// Returns the settings of a group's targets that these overrides match: later ones win.
    pub(super) fn apply(&self, chosen: &[usize], group: &ProbeSettings) -> ProbeSettings {
        chosen.iter().fold(group.clone(), |settings, &number| {
            self.list[number].settings.clone().over(&settings)
        })
    }

    /// Finds those that are not among the used ones.
    pub(super) fn find_unused(
        &self,
        used: &HashSet<usize>,
        path: &Path<'_>,
        problems: &mut Problems,
    ) {
        let unused = (0..)
            .zip(&self.list)
            .filter(|(number, _)| !used.contains(number));
        for (_, one) in unused {
            let what = format!("{} matches no target of the group", one.text);
            problems.add(one.place, path.item(one.index).key(KEY), what);
        }
    }
}

/// Returns a name as it is compared: as in DNS, in any case and with or without a dot at its end.
fn name_key(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}
