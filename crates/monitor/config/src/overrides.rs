//! Overrides: other settings for some targets of a group.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use heartprobe_fleet::LabelSet;
use heartprobe_values::{
    address,
    address::{AddressKind, ParsedAddress},
    host_name,
};
use heartprobe_yaml::{
    Field, keys,
    problem::{Place, Problems},
};
use ipnet::IpNet;
use prefix_trie::joint::JointPrefixMap;

use super::{
    TargetHost,
    labels::read_labels,
    settings::{PROBE_KEYS, ProbeSettings},
};

keys!(OverrideKeys: r#match);

/// The overrides of one group. Each is known by its number here.
#[derive(Debug, Default)]
pub(super) struct Overrides {
    list: Vec<Override>,
    /// By what they match; an address is the smallest network.
    networks: JointPrefixMap<IpNet, Vec<usize>>,
    /// By the DNS name or the name of a target, normalized.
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
    /// The path, the place and the value of its `match`, for the error if it matches no target.
    path: String,
    place: Place,
    text: String,
}

impl Overrides {
    pub(super) const fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Returns whether some override lists a service.
    pub(super) fn have_services(&self) -> bool {
        self.list.iter().any(|entry| entry.settings.has_services())
    }

    /// Reads a list of overrides.
    pub(super) fn read(field: &Field<'_>) -> Self {
        let mut overrides = Self::default();
        for (index, item) in field.items().enumerate() {
            let Some(keys) = OverrideKeys::read_with(&item, PROBE_KEYS) else {
                continue;
            };
            let settings = ProbeSettings::read(&item, 2 + index);
            if let Some(text) = overrides.read_match(&keys.r#match) {
                overrides.list.push(Override {
                    settings,
                    path: keys.r#match.path.to_string(),
                    place: keys.r#match.place,
                    text,
                });
            }
        }
        overrides
    }

    /// Adds the `match` of the next override to the indexes, and returns it as text.
    fn read_match(&mut self, field: &Field<'_>) -> Option<String> {
        field.required("write the address, name or network that it is for")?;
        if !field.is_mapping() {
            return field.parse(|text| self.index_host(text).map(|()| text.to_owned()));
        }
        if field.entries().is_empty() {
            field.report("empty; write labels such as {rack: r7}");
        }
        let labels = read_labels(field, &[]);
        self.labels
            .entry(labels.first()?.clone())
            .or_default()
            .push((self.list.len(), labels.clone()));
        let labels: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        Some(labels.join(","))
    }

    /// Returns whether some override matches by labels.
    pub(super) fn match_labels(&self) -> bool {
        !self.labels.is_empty()
    }

    /// Indexes the next override by the address, name or network that it matches.
    fn index_host(&mut self, text: &str) -> Result<(), String> {
        let kind = match address::parse(text) {
            Ok(ParsedAddress { port: Some(port), .. }) => {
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
            AddressKind::Name(name) => {
                self.names.entry(host_name::normalize(name).into()).or_default()
            }
        };
        numbers.push(self.list.len());
        Ok(())
    }

    /// Reports each override that contradicts the settings of its group.
    pub(super) fn check(&self, group: &ProbeSettings, problems: &Problems) {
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
        if self.is_empty() {
            return;
        }
        let labels = || labels.into_iter().flat_map(|set| set.iter());
        let by_label = labels().filter_map(|label| self.labels.get(label)).flatten();
        let by_label = by_label.filter(|(_, wanted)| {
            wanted.iter().all(|label| labels().any(|candidate| candidate == label))
        });
        chosen.extend(by_label.map(|(number, _)| number));
        match host {
            TargetHost::Ip(ip) => {
                chosen.extend(self.networks.cover_values(&IpNet::from(*ip)).flatten());
            }
            TargetHost::Name(_) => chosen.extend(self.names.get(host.id().1).into_iter().flatten()),
        }
        if let Some(name) = name.filter(|_| !self.names.is_empty()) {
            chosen.extend(self.names.get(&*host_name::normalize(name)).into_iter().flatten());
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

    /// Reports the overrides whose numbers are not in `used`.
    pub(super) fn find_unused(&self, used: &HashSet<usize>, problems: &Problems) {
        let unused = (0..).zip(&self.list).filter(|(number, _)| !used.contains(number));
        for (_, one) in unused {
            let what = format!("{} matches no target of the group", one.text);
            problems.add(one.place, &one.path, what);
        }
    }
}
