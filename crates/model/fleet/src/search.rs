//! Finds the targets of many selectors without comparing each selector with each target.

use std::{borrow::Cow, collections::HashMap, net::IpAddr};

use ipnet::IpNet;
use probe_common::index::TargetIndex;

use super::{Fleet, TargetSet};
use crate::{
    matchers::{LabelMatchers, MatchedValue, NETWORK, label_of},
    pattern::{Progress, TooCostly},
};

/// The values of a label in order, each with its target. A missing label is empty.
type Column<'a> = Vec<(Cow<'a, str>, u32)>;

/// Indexes a fleet by the labels that selectors ask for.
#[derive(Debug)]
pub struct TargetSearch<'a> {
    fleet: &'a Fleet,
    columns: HashMap<String, Column<'a>>,
    /// The addresses of targets without a label [`NETWORK`], in order.
    addresses: Option<Vec<(IpAddr, u32)>>,
    /// Caches the result of each condition, because selectors often share a broad one.
    known: HashMap<String, Result<TargetSet, TooCostly>>,
    all: Option<TargetSet>,
    errors: Vec<TooCostly>,
}

impl<'a> TargetSearch<'a> {
    /// Creates it without an index.
    pub fn new(fleet: &'a Fleet) -> Self {
        Self {
            fleet,
            columns: HashMap::new(),
            addresses: None,
            known: HashMap::new(),
            all: None,
            errors: Vec::new(),
        }
    }

    /// Returns the targets that match a selector. A selector that exceeds the work limit matches nothing, and is reported by
    /// [`Self::errors`].
    pub fn find(&mut self, selector: &LabelMatchers) -> TargetSet {
        // Exclusions come last, so that a narrow selector never copies the whole fleet.
        let (excluding, including): (Vec<_>, Vec<_>) =
            selector.conditions.iter().partition(|condition| condition.is_negated);
        let mut found = including.is_empty().then(|| self.all().clone());
        for condition in including.into_iter().chain(excluding) {
            found = Some(match (self.having(&condition.name, &condition.value), found) {
                (Ok(having), None) => having.clone(),
                (Ok(having), Some(found)) if condition.is_negated => found.difference(having),
                (Ok(having), Some(found)) => found.intersection(having),
                (Err(error), _) => {
                    let error = error.clone();
                    self.errors.push(error);
                    return TargetSet::default();
                }
            });
        }
        found.unwrap_or_default()
    }

    /// Returns the errors of the selectors that have exceeded the work limit.
    pub fn errors(&self) -> &[TooCostly] {
        &self.errors
    }

    /// Returns the targets that have all of these labels.
    pub fn with_labels<'b>(
        &mut self,
        labels: impl IntoIterator<Item = (&'b String, &'b String)>,
    ) -> TargetSet {
        let fleet = self.fleet;
        let mut found = None::<TargetSet>;
        for (name, value) in labels {
            // Only patterns can fail.
            let Ok(having) = self.having(name, &MatchedValue::Text(value.clone())) else {
                continue;
            };
            let mut both = found.map_or_else(|| having.clone(), |found| found.intersection(having));
            // Unlike in a selector, a missing label does not match the empty value. Otherwise stored maintenance windows would cover
            // more targets.
            if value.is_empty() {
                let has_it = |index: &u32| {
                    let target = fleet.target(TargetIndex(*index));
                    target.is_some_and(|target| fleet.label_of(target, name).is_some())
                };
                both = both.iter().filter(has_it).collect();
            }
            found = Some(both);
        }
        found.unwrap_or_else(|| self.all().clone())
    }

    /// Returns the targets with these [keys](Fleet::key_of).
    pub fn with_keys(&self, keys: &[u64]) -> TargetSet {
        let found = keys.iter().filter_map(|&key| self.fleet.find_written_key(key));
        found.map(|index| index.0).collect()
    }

    fn all(&mut self) -> &TargetSet {
        self.all.get_or_insert_with(|| self.fleet.iter().map(|(index, _)| index.0).collect())
    }

    fn having(&mut self, name: &str, value: &MatchedValue) -> &Result<TargetSet, TooCostly> {
        let key = format!("{name} {value:?}");
        if !self.known.contains_key(&key) {
            let mut found = match value {
                MatchedValue::Text(text) if name == "target" => {
                    // `named` also takes GROUP/TARGET.
                    let mut named = self.fleet.named(text);
                    named.retain(|&index| {
                        self.fleet
                            .target(index)
                            .is_some_and(|target| self.fleet.is_called(target, text))
                    });
                    Ok(named.iter().map(|index| index.0).collect())
                }
                MatchedValue::Text(text) | MatchedValue::Network(_, text) => {
                    self.scan(name, &[text.as_bytes().to_vec()], value)
                }
                MatchedValue::Pattern(pattern) => self.scan(name, &pattern.prefixes, value),
            };
            if let (MatchedValue::Network(network, _), Ok(found)) = (value, &mut found) {
                found.merge(&self.inside(*network));
            }
            self.known.insert(key.clone(), found);
        }
        &self.known[&key]
    }

    /// Compares the values of a label that have one of these prefixes, each once.
    fn scan(
        &mut self,
        name: &str,
        prefixes: &[Vec<u8>],
        wanted: &MatchedValue,
    ) -> Result<TargetSet, TooCostly> {
        let fleet = self.fleet;
        let column = self.columns.entry(name.to_owned()).or_insert_with(|| {
            let values = fleet.iter().map(|(index, target)| {
                (label_of(fleet, target, name).unwrap_or_default(), index.0)
            });
            let mut column: Column<'a> = values.collect();
            if name == "target" {
                column.extend(fleet.iter().filter_map(|(index, target)| {
                    Some((fleet.plain_name(target)?.into(), index.0))
                }));
            }
            column.sort_unstable();
            column
        });
        let mut found = Vec::new();
        let mut progress = Progress::default();
        for prefix in prefixes {
            let mut rest =
                &column[column.partition_point(|(value, _)| value.as_bytes() < prefix)..];
            while let Some((value, _)) =
                rest.first().filter(|(value, _)| value.as_bytes().starts_with(prefix))
            {
                let is_unique = rest.get(1).is_none_or(|(next, _)| next != value);
                let count =
                    if is_unique { 1 } else { rest.partition_point(|(other, _)| other == value) };
                if wanted.matches(value, &mut progress) == Some(true) {
                    found.extend(rest[..count].iter().map(|&(_, index)| index));
                }
                rest = &rest[count..];
            }
        }
        wanted.check(&progress).map(|()| found.into_iter().collect())
    }

    fn inside(&mut self, network: IpNet) -> TargetSet {
        let fleet = self.fleet;
        let addresses = self.addresses.get_or_insert_with(|| {
            let unlabelled =
                fleet.iter().filter(|(_, target)| fleet.label_of(target, NETWORK).is_none());
            let mut addresses: Vec<_> = unlabelled
                .filter_map(|(index, target)| Some((target.address?.ip(), index.0)))
                .collect();
            addresses.sort_unstable();
            addresses
        });
        let rest = addresses[addresses.partition_point(|(ip, _)| *ip < network.network())..].iter();
        rest.take_while(|(ip, _)| network.contains(ip)).map(|&(_, index)| index).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{LabelSet, LabelSets, Name, Target};

    fn fleet() -> Fleet {
        let mut labels = LabelSets::default();
        let target = |number: u8| {
            let set: LabelSet = match number % 7 {
                0 => [].into(),
                1 => [("network".into(), "10.0.1.0/24".into())].into(),
                _ => [("rack".into(), format!("r{}", number % 12).into())].into(),
            };
            Some(Target {
                name: Name::Given(format!("web-{number}").into()),
                address: (number > 2).then(|| ([10, 0, number % 3, number], 4862).into()),
                labels: labels.number(&set),
                ..Target::default()
            })
        };
        let targets = (0..60).map(target).collect();
        Fleet { labels: labels.into_sets(), ..Fleet::of_group("web", targets) }
    }

    #[test]
    fn stored_empty_value_does_not_select_hosts_without_the_label() {
        let fleet = fleet();
        let labels = HashMap::from([("rack".to_owned(), String::new())]);
        assert!(TargetSearch::new(&fleet).with_labels(&labels).is_empty());
    }

    proptest! {
        #[test]
        fn index_finds_what_comparing_finds(selectors in prop::collection::vec(
            r"((rack|target|group|network|dc)(=|!=|=~|!~)(|r1|r1\.\*|r[2-5]|r\[2-5\]|\(\?i\)R1\|r3|\.\*1|web|web-1|web/web-1|web-1\.\?|10\.0\.[01]\.0/2[34]),){1,3}",
            1..8,
        )) {
            let fleet = fleet();
            let mut search = TargetSearch::new(&fleet);
            for selector in selectors.into_iter().filter_map(|text| LabelMatchers::try_from(text).ok()) {
                let expected = fleet.iter().filter(|(_, target)| selector.matches_target(&fleet, target));
                prop_assert_eq!(search.find(&selector), expected.map(|(index, _)| index.0).collect::<TargetSet>(), "{}", selector);
            }
        }
    }
}
