//! Which targets are asked for, and in which order.

use std::{cmp::Reverse, net::IpAddr, ops::Range};

use axum::http::StatusCode;
use heartprobe_fleet::{Fleet, Target, matchers::LabelMatchers};
use heartprobe_http::problem::Problem;
use heartprobe_live::{overview::Overview, readings::TargetReading};
use heartprobe_os::threads;
use heartprobe_rows::marks::union;
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;
use regex::{Regex, RegexBuilder};
use serde::Deserialize;

use super::{measures, parameters::StateList};

/// What wanted targets have.
#[derive(Default)]
pub struct TargetMatcher<'a> {
    /// The number of their group.
    pub group: Option<u32>,
    /// Their states.
    pub states: Option<&'a StateList>,
    /// Their labels.
    pub labels: Option<&'a LabelMatchers>,
    /// A part of their names or addresses.
    pub text: Option<TextMatcher>,
    /// A part of the value of one of their labels.
    pub label_text: Option<TextMatcher>,
    /// Whether they are in maintenance.
    pub maintenance: Option<bool>,
    /// Whether they are behind a dead parent.
    pub behind: Option<bool>,
}

impl TargetMatcher<'_> {
    /// Returns at least the wanted targets, in ascending order. Unless targets that are up are wanted, it skips them.
    pub fn candidates<'b>(
        &self,
        overview: &'b Overview<'_>,
    ) -> Box<dyn Iterator<Item = (TargetIndex, &'b Target)> + 'b> {
        self.candidates_from(overview, TargetIndex(0))
    }

    /// Returns the candidates from `start` on, without a look at the targets before it.
    pub fn candidates_from<'b>(
        &self,
        overview: &'b Overview<'_>,
        start: TargetIndex,
    ) -> Box<dyn Iterator<Item = (TargetIndex, &'b Target)> + 'b> {
        let with_target = |index| Some((index, overview.fleet.target(index)?));
        let Some(states) = self.states.filter(|states| !states.contains(State::Up)) else {
            let indexes = (start.0..overview.fleet.targets.len() as u32).map(TargetIndex);
            return Box::new(indexes.filter_map(with_target));
        };
        let lossy = states.has_lossy.then(|| overview.lossy_targets());
        let indexes = union(&[&overview.other_than_up(), &lossy.unwrap_or_default()]).into_iter();
        Box::new(indexes.skip_while(move |&index| index < start).filter_map(with_target))
    }

    /// Returns the wanted ones of these targets. It ends early if the client has left; call [`Self::check`] afterwards.
    pub fn filter<'b>(
        &self,
        overview: &Overview<'_>,
        targets: impl Iterator<Item = (TargetIndex, &'b Target)>,
    ) -> impl Iterator<Item = TargetIndex> {
        let targets = targets.take_while(|_| !threads::is_abandoned());
        let wanted = targets.filter(|&(index, target)| self.matches(overview, index, target));
        wanted.map(|(index, _)| index)
    }

    /// Fails if the selector took too much work, so that wanted targets were left out.
    pub fn check(&self) -> Result<(), Problem> {
        self.labels.map_or(Ok(()), check_work)
    }

    /// Returns whether a target of the overview is wanted.
    pub fn matches(&self, overview: &Overview<'_>, index: TargetIndex, target: &Target) -> bool {
        let fleet = &overview.fleet;
        let is_group = |group: u32| fleet.class_of(target).group == group;
        let is_state = |states: &StateList| {
            states.contains(overview.verdict(index).state())
                || states.has_lossy
                    && overview.reading(index).is_some_and(|reading| reading.is_lossy())
        };
        let is_maintained = |wanted| overview.maintenance.contains_key(&index) == wanted;
        let has_labels = |labels: &LabelMatchers| labels.matches_target(fleet, target);
        let has_text =
            |text: &TextMatcher| text.is_in_target(target) || text.is_in_path(fleet, target);
        let has_value =
            |text: &TextMatcher| fleet.all_labels_of(target).any(|(_, value)| text.is_in(value));
        self.group.is_none_or(is_group)
            && self.states.is_none_or(is_state)
            && self.maintenance.is_none_or(is_maintained)
            && self.behind.is_none_or(|wanted| overview.is_behind_dead_parent(index) == wanted)
            && self.labels.is_none_or(has_labels)
            && self.text.as_ref().is_none_or(has_text)
            && self.label_text.as_ref().is_none_or(has_value)
    }
}

/// Fails if the parameter `label` took too much work.
pub fn check_work(selector: &LabelMatchers) -> Result<(), Problem> {
    let checked = selector.check();
    checked.map_err(|error| Problem::bad_request(format!("label: {error}")))
}

/// Returns the number of the group with this name.
pub fn find_group(fleet: &Fleet, name: &str) -> Result<u32, Problem> {
    let mut groups = fleet.groups.iter();
    let group = groups.position(|known| !known.gone && *known.name == *name);
    let missing = || Problem(StatusCode::NOT_FOUND, format!("there is no group {name:?}"));
    group.map(|group| group as u32).ok_or_else(missing)
}

/// A part of a name, in any case.
pub struct TextMatcher {
    pattern: Regex,
    /// For `GROUP/PART`: the group, and the part of a name in it.
    in_group: Option<(String, Regex)>,
    /// Whether an address can have that part.
    fits_address: bool,
    /// What stands between two dots of it, which an IPv4 address has in a row; `None`: none has it.
    octets: Option<Vec<u8>>,
}

impl TextMatcher {
    /// Creates it for this part.
    pub fn new(text: &str) -> Result<Self, Problem> {
        let compile = |text: &str| {
            let pattern = RegexBuilder::new(&regex::escape(text)).case_insensitive(true).build();
            pattern.map_err(|_| Problem::bad_request("text: too long"))
        };
        let in_group = match text.split_once('/') {
            Some((group, part)) => Some((group.to_owned(), compile(part)?)),
            None => None,
        };
        let is_address = |byte: u8| byte.is_ascii_hexdigit() || b".:[]".contains(&byte);
        let parts: Vec<_> = text.split('.').collect();
        let between_dots = parts.get(1..parts.len() - 1).unwrap_or_default();
        Ok(Self {
            pattern: compile(text)?,
            in_group,
            fits_address: text.bytes().all(is_address),
            octets: between_dots.iter().map(|part| part.parse().ok()).collect(),
        })
    }

    /// Returns whether a name has it.
    pub fn is_in(&self, name: &str) -> bool {
        self.pattern.is_match(name)
    }

    /// Returns `false` for most addresses that do not have it. To write a million addresses as text takes longer.
    fn may_be_in(&self, address: IpAddr) -> bool {
        let has_octets = |octets: &[u8]| match (address, octets.len()) {
            (IpAddr::V6(_), _) | (_, 0) => true,
            (IpAddr::V4(ip), count) => ip.octets().windows(count).any(|part| part == octets),
        };
        let is_ipv6 = address.is_ipv6();
        self.fits_address && self.octets.as_deref().map_or(is_ipv6, has_octets)
    }

    /// Returns whether it is the group of a target, a slash, and a part of the target's name.
    fn is_in_path(&self, fleet: &Fleet, target: &Target) -> bool {
        self.in_group.as_ref().is_some_and(|(group, part)| {
            fleet.group_of(target).name.eq_ignore_ascii_case(group)
                && part.is_match(&target.label().to_string())
        })
    }

    /// Returns whether the name or the address of a target has it.
    pub fn is_in_target(&self, target: &Target) -> bool {
        let address = target.address.filter(|at| self.may_be_in(at.ip()));
        target.name.text().is_some_and(|name| self.is_in(name))
            || address.is_some_and(|address| self.is_in(&address.to_string()))
    }
}

/// Which targets come first, other than in the order of the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Order {
    /// Those whose state has changed last.
    Newest,
    /// Those in the worst state, and of these the newest.
    Worst,
    /// Those whose last round trip took longest.
    #[serde(alias = "rtt")]
    Slowest,
    /// The highest jitter first.
    Jitter,
    /// The highest loss first.
    Loss,
    /// Targets that have ever answered first.
    Answered,
    /// As `Newest`, but targets behind a dead parent come last.
    Causes,
    /// By name.
    Name,
}

impl Order {
    /// Returns this part of the targets in this order.
    pub fn arrange(
        self,
        overview: &Overview<'_>,
        targets: impl Iterator<Item = TargetIndex>,
        part: Range<usize>,
    ) -> Vec<TargetIndex> {
        let since = |index| Reverse(overview.verdict(index).since());
        let severity = |index| Reverse(overview.verdict(index).state().severity());
        let highest = |measure: fn(&TargetReading<'_>) -> Option<f64>| {
            move |index| {
                let value = overview.reading(index).and_then(|reading| measure(&reading));
                // The bits of non-negative floats sort like their values.
                (Reverse(value.map_or(0, |value| value.to_bits() + 1)), index)
            }
        };
        let name = |index| overview.fleet.target(index).map(|target| target.label().to_string());
        match self {
            Self::Newest => first(targets.map(|index| (since(index), index)), part),
            Self::Worst => {
                let worst = targets.map(|index| ((severity(index), since(index)), index));
                first(worst, part)
            }
            Self::Slowest => first(targets.map(highest(measures::rtt)), part),
            Self::Jitter => first(targets.map(highest(measures::jitter)), part),
            Self::Loss => first(targets.map(highest(measures::loss)), part),
            Self::Answered => {
                let answered = highest(|reading| (reading.pongs() > 0).then_some(1.0));
                first(targets.map(answered), part)
            }
            Self::Causes => {
                let key = |index| (overview.is_behind_dead_parent(index), since(index));
                first(targets.map(|index| (key(index), index)), part)
            }
            Self::Name => first(targets.map(|index| (name(index), index)), part),
        }
    }
}

/// Returns this part of the targets by their keys. Only those up to its end are sorted.
fn first<K: Ord>(
    targets: impl Iterator<Item = (K, TargetIndex)>,
    part: Range<usize>,
) -> Vec<TargetIndex> {
    let mut targets: Vec<_> = targets.collect();
    if part.end < targets.len() {
        targets.select_nth_unstable(part.end);
        targets.truncate(part.end);
    }
    targets.sort_unstable();
    let wanted = targets.into_iter().skip(part.start);
    wanted.map(|(_, index)| index).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_of_an_address_is_found() {
        for address in ["10.15.255.7:4862", "[2001:db8::1]:4862", "[::ffff:192.0.2.1]:4862"] {
            let target = Target { address: address.parse().ok(), ..Target::default() };
            let has =
                |text: &str| TextMatcher::new(text).is_ok_and(|text| text.is_in_target(&target));
            for start in 0..address.len() {
                for end in start + 1..=address.len() {
                    assert!(has(&address[start..end]), "{address}[{start}..{end}]");
                }
            }
            for other in ["15.15.", ".256.", "10.15.7.", "..", "5.255.7.8."] {
                assert!(!has(other), "{other} in {address}");
            }
        }
    }
}
