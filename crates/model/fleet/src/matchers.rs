//! Compares the labels of targets with a [selector](super::selector).

use std::{
    borrow::Cow,
    fmt,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::{
    pattern::{Pattern, Progress, TooCostly},
    selector::{self, Condition, SelectorError},
};
use crate::{Fleet, Target};

/// Selects by address, for targets without a label of this name.
pub(crate) const NETWORK: &str = "network";

/// The longest selector, bytes. Parsing a regular expression can take a thousand times its length in memory.
pub const MAX_LENGTH: usize = 16 << 10;

/// Each condition is evaluated for each target.
const MAX_CONDITIONS: usize = 32;

/// A parsed selector. A target matches if all conditions hold.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct LabelMatchers {
    text: String,
    pub(crate) conditions: Vec<LabelMatcher>,
}

#[derive(Clone, Debug)]
pub(crate) struct LabelMatcher {
    pub name: String,
    pub value: MatchedValue,
    /// Whether only other values match.
    pub is_negated: bool,
    /// The cache and work count of a pattern. Clones of a selector share them, and so share one work limit.
    progress: Arc<Mutex<Progress>>,
}

#[derive(Clone, Debug)]
pub(crate) enum MatchedValue {
    Text(String),
    Pattern(Arc<Pattern>),
    /// A network, and its text for targets that have a real label named [`NETWORK`].
    Network(IpNet, String),
}

impl MatchedValue {
    /// Returns whether a value matches; `None` once a pattern has used up its work.
    pub fn matches(&self, value: &str, progress: &mut Progress) -> Option<bool> {
        match self {
            Self::Text(text) | Self::Network(_, text) => Some(text == value),
            Self::Pattern(pattern) => pattern.matches(value, progress),
        }
    }

    /// Fails if a pattern has used up its work.
    pub fn check(&self, progress: &Progress) -> Result<(), TooCostly> {
        match self {
            Self::Pattern(pattern) => pattern.check(progress),
            _ => Ok(()),
        }
    }
}

impl LabelMatcher {
    fn matches_other_name(&self, fleet: &Fleet, target: &Target) -> Option<bool> {
        if let MatchedValue::Text(name) = &self.value {
            return Some(fleet.is_called(target, name));
        }
        let plain = fleet.plain_name(target);
        plain.map_or(Some(false), |plain| self.value.matches(plain, &mut self.progress()))
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a label of a target, `group` and `target` among them.
pub(crate) fn label_of<'a>(
    fleet: &'a Fleet,
    target: &'a Target,
    name: &str,
) -> Option<Cow<'a, str>> {
    match name {
        "target" => Some(target.label().to_string().into()),
        name => fleet.label_of(target, name).map(Cow::from),
    }
}

impl LabelMatchers {
    /// Returns whether any condition is about this label.
    pub fn uses_label(&self, name: &str) -> bool {
        self.conditions.iter().any(|condition| *condition.name == *name)
    }

    /// Returns the text that a label must equal, if a condition says so.
    pub fn required_value(&self, name: &str) -> Option<&str> {
        self.conditions.iter().find_map(|condition| match &condition.value {
            MatchedValue::Text(text) if condition.name == name && !condition.is_negated => {
                Some(&**text)
            }
            _ => None,
        })
    }

    /// Returns whether all conditions hold for a host with this address and these labels. A label that does not exist is empty.
    ///
    /// The work of all calls together is limited, and beyond the limit no host matches. Call [`Self::check`] after the last host.
    pub fn matches<'a>(
        &self,
        address: Option<IpAddr>,
        value: impl Fn(&str) -> Option<Cow<'a, str>>,
    ) -> bool {
        self.matches_host(None, address, value)
    }

    /// Works like [`Self::matches`]. If the host is in a fleet, `target` also matches the
    /// [other names](Fleet::is_called) that it has there.
    pub fn matches_host<'a>(
        &self,
        host: Option<(&Fleet, &Target)>,
        address: Option<IpAddr>,
        value: impl Fn(&str) -> Option<Cow<'a, str>>,
    ) -> bool {
        self.conditions.iter().all(|matcher| {
            let mut is_same = match (&matcher.value, value(&matcher.name)) {
                (MatchedValue::Network(network, _), None) => {
                    Some(address.is_some_and(|ip| network.contains(&ip)))
                }
                (wanted, value) => {
                    wanted.matches(&value.unwrap_or_default(), &mut matcher.progress())
                }
            };
            if let (Some(false), "target", Some((fleet, target))) = (is_same, &*matcher.name, host)
            {
                is_same = matcher.matches_other_name(fleet, target);
            }
            is_same == Some(!matcher.is_negated)
        })
    }

    /// Checks that all hosts so far were really compared.
    ///
    /// # Errors
    /// If a regular expression has used up its work.
    pub fn check(&self) -> Result<(), TooCostly> {
        let mut conditions = self.conditions.iter();
        conditions.try_for_each(|matcher| matcher.value.check(&matcher.progress()))
    }

    /// Resets the work limit for another pass over a fleet.
    pub fn restart(&self) {
        for matcher in &self.conditions {
            *matcher.progress() = Progress::default();
        }
    }

    /// Returns whether all conditions hold for a target.
    pub fn matches_target(&self, fleet: &Fleet, target: &Target) -> bool {
        self.matches_host(Some((fleet, target)), target.address.map(|at| at.ip()), |name| {
            label_of(fleet, target, name)
        })
    }

    /// Returns the selector for all of these labels.
    ///
    /// # Errors
    /// If there are none, or too many.
    pub fn of_labels<'a>(
        labels: impl IntoIterator<Item = (&'a String, &'a String)>,
    ) -> Result<Self, SelectorError> {
        let conditions = labels
            .into_iter()
            .map(|(name, value)| format!("{name}={}", serde_json::Value::from(&**value)));
        conditions.collect::<Vec<_>>().join(",").try_into()
    }
}

impl PartialEq for LabelMatchers {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for LabelMatchers {}

impl fmt::Display for LabelMatchers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<LabelMatchers> for String {
    fn from(matchers: LabelMatchers) -> Self {
        matchers.text
    }
}

impl TryFrom<String> for LabelMatchers {
    type Error = SelectorError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.len() > MAX_LENGTH {
            return Err(SelectorError::TooLong(text.len(), MAX_LENGTH));
        }
        let network =
            text.trim().parse().or_else(|_| text.trim().parse::<IpAddr>().map(IpNet::from));
        let text = network.map_or(text, |network| format!("{NETWORK}={}", network.trunc()));
        let conditions = selector::parse(&text)?;
        if conditions.len() > MAX_CONDITIONS {
            return Err(SelectorError::TooManyConditions(conditions.len(), MAX_CONDITIONS));
        }
        if let Some([first, second]) = selector::contradiction(&conditions) {
            let name = first.name.into();
            let [first, second] = [first, second].map(|one| regex::escape(&one.value));
            return Err(SelectorError::Contradiction(name, first, second));
        }
        let patterns = conditions.iter().filter(|one| one.is_pattern()).count();
        let matcher = |condition: &Condition<'_>| {
            let value = if condition.is_pattern() {
                MatchedValue::Pattern(Pattern::new(&condition.value, patterns)?.into())
            } else if let (NETWORK, Ok(network)) =
                (condition.name, condition.value.parse::<IpNet>())
            {
                MatchedValue::Network(network.trunc(), condition.value.to_string())
            } else {
                MatchedValue::Text(condition.value.to_string())
            };
            Ok(LabelMatcher {
                name: condition.name.to_owned(),
                value,
                is_negated: condition.operator.starts_with('!'),
                progress: Arc::default(),
            })
        };
        let conditions = conditions.iter().map(matcher).collect::<Result<_, SelectorError>>()?;
        Ok(Self { text, conditions })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_match_as_in_promql() {
        let labels = [("rack", "r7"), ("note", "a,b=c"), ("os", "debian 12")];
        let value = |name: &str| {
            let label = labels.iter().find(|(known, _)| *known == name);
            label.map(|(_, value)| Cow::from(*value))
        };
        for (text, matches) in [
            ("rack=r7", true),
            ("rack=r", false),
            ("rack!=r7", false),
            ("rack=~r[0-9]{1,2}", true),
            ("rack=~r", false),
            ("rack!~r|r7", false),
            ("rack=r7,os=~debian.*", true),
            ("rack=r7,os=debian", false),
            ("dc=", true),
            ("dc!=ams", true),
            ("dc=~.+", false),
            ("note=a,b", false),
            ("note='a,b=c'", true),
            ("rack!=r7, os=debian 12", false),
            ("rack!=r8,rack!=r9", true),
            ("10.1.0.0/16", true),
            ("10.1.2.4", false),
            ("rack=r7,network=10.2.0.0/16", false),
            ("network!=2001:db8::/32", true),
        ] {
            let matchers = LabelMatchers::try_from(text.to_owned()).unwrap();
            assert_eq!(matchers.matches("10.1.2.3".parse().ok(), value), matches, "{text}");
        }
        for text in ["", "rack", "=r7", "rack=~("] {
            assert!(LabelMatchers::try_from(text.to_owned()).is_err(), "{text}");
        }
    }

    fn refusal(text: &str) -> String {
        LabelMatchers::try_from(text.to_owned()).unwrap_err().to_string()
    }

    #[test]
    fn two_values_of_one_label_are_refused() {
        assert!(refusal("rack=r7,dc=ams,rack=r8").ends_with("write rack=~r7|r8"));
    }

    #[test]
    fn costly_selectors_are_refused_with_the_limit() {
        let times = |condition: &str, count| vec![condition; count].join(",");
        for (text, said) in [
            (times(r"a!~\pL{150}", 300), "300 conditions; at most 32"),
            (times(r"a!~\pL{1000}", 1), "needs more than 4096 KiB"),
            (times(r"a!~\pL{20}", 32), "needs more than 128 KiB"),
            (format!("a=~{}", r"\pL".repeat(6_000)), "at most 16384"),
            ("a=~(".to_owned(), "unclosed group"),
        ] {
            assert!(refusal(&text).contains(said), "{said}");
        }
    }

    #[test]
    fn long_lists_of_hosts_are_within_the_limits() {
        let hosts: Vec<_> = (0..600).map(|n| format!(r"{n}-web\.example\.org")).collect();
        let text = format!(r"target=~(?i){},rack=~\pL+\d*", hosts.join("|"));
        assert!(LabelMatchers::try_from(text).is_ok());
    }
}
