//! Overrides: other settings for some targets of a group.

use std::collections::{HashMap, HashSet};

use heartprobe_core::parse::address::{self, AddressKind, ParsedAddress};
use heartprobe_yaml::{
    Node,
    problem::{Path, Place, Problems},
    section::{get, list, mapping, text},
};
use ipnet::IpNet;
use prefix_trie::joint::JointPrefixMap;

use super::{TargetHost, settings::ProbeSettings};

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
}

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
            let Some(text) = text(node, &path, problems) else {
                continue;
            };
            if let Err(what) = overrides.note(text) {
                problems.add(node.place, path, what);
                continue;
            }
            overrides.list.push(Override {
                settings,
                index,
                place: node.place,
                text: text.to_owned(),
            });
        }
        overrides
    }

    /// Notes what the next override matches.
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
            Err(what) => return Err(what),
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
    pub(super) fn choose(&self, host: &TargetHost, name: Option<&str>, chosen: &mut Vec<usize>) {
        chosen.clear();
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
