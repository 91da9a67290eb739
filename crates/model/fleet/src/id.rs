//! The names of targets and services outside the prober. Numbers never leave the process, because a reload may reuse them.

use std::{fmt, sync::Arc};

use probe_common::siphash::{Key, identity, siphash24_bytes};
use serde::{Deserialize, Deserializer, Serialize};

use super::{Fleet, Label, Service, Target};

/// A target, by its labels `group` and `target`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TargetId {
    /// The name of its group.
    #[serde(serialize_with = "str::serialize", deserialize_with = "text")]
    pub group: Arc<str>,
    /// Its name in the group.
    #[serde(serialize_with = "str::serialize", deserialize_with = "text")]
    pub target: Arc<str>,
}

/// A target in a list that has no column for groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShownTarget {
    /// Its group and its name.
    #[serde(flatten)]
    pub id: TargetId,
    /// Whether another group has a target of this name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ambiguous: bool,
}

/// Its name, or `GROUP/TARGET` if that is ambiguous.
impl fmt::Display for ShownTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.ambiguous {
            write!(f, "{}/", self.id.group)?;
        }
        f.write_str(&self.id.target)
    }
}

/// A service on a target.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ServiceId {
    /// Its target.
    #[serde(flatten)]
    pub target: TargetId,
    /// Its name there.
    #[serde(serialize_with = "str::serialize", deserialize_with = "text")]
    pub service: Arc<str>,
}

impl TargetId {
    /// Returns the key that identifies the target on all monitors of a cluster.
    pub fn key(&self) -> u64 {
        key(&self.group, Label::Written(&self.target))
    }
}

pub(crate) fn key(group: &str, target: Label<'_>) -> u64 {
    target.with_text(|target| {
        // Allocating the joined text would take longer than hashing it.
        let mut buffer = [0; 96];
        let Some(joined) = buffer.get_mut(..=group.len() + target.len()) else {
            return identity(&[group, target].join("\0"));
        };
        joined[..group.len()].copy_from_slice(group.as_bytes());
        joined[group.len() + 1..].copy_from_slice(target.as_bytes());
        siphash24_bytes(&Key::default(), joined)
    })
}

/// Reads a text. Serde supports [`Arc`] only with a feature that nothing else needs.
fn text<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<str>, D::Error> {
    String::deserialize(from).map(Into::into)
}

impl fmt::Display for TargetId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.group, self.target)
    }
}

impl fmt::Display for ServiceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.target, self.service)
    }
}

impl Fleet {
    /// Returns the id of a target.
    pub fn id_of(&self, target: &Target) -> TargetId {
        TargetId {
            group: self.group_of(target).name.clone(),
            target: target.label().with_text(|text| text.into()),
        }
    }

    /// Returns the key that identifies a target on all monitors of a cluster.
    pub fn key_of(&self, target: &Target) -> u64 {
        key(&self.group_of(target).name, target.label())
    }

    /// Returns the cluster-wide key of a service; `None` if it has no target. The upper half equals that of the target's key, so both
    /// have the same observers.
    pub fn service_key(&self, service: &Service) -> Option<u64> {
        const LOWER: u64 = u32::MAX as u64;
        let target = self.key_of(self.host_of(service)?);
        Some(target & !LOWER | (target ^ identity(&service.name)) & LOWER)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn service_id_has_three_labels() {
        let id = ServiceId {
            target: TargetId { group: "db".into(), target: "db-1".into() },
            service: "postgres".into(),
        };
        let json = serde_json::to_string(&id).unwrap();
        assert_eq!(json, r#"{"group":"db","target":"db-1","service":"postgres"}"#);
    }

    proptest! {
        #[test]
        fn key_is_the_hash_of_both_names(group in "[a-zä]{0,60}", target in "[a-z.]{0,80}") {
            let expected = identity(&format!("{group}\0{target}"));
            prop_assert_eq!(key(&group, Label::Written(&target)), expected);
        }

        #[test]
        fn id_round_trip(group: String, target: String, service: String) {
            let target = TargetId { group: group.into(), target: target.into() };
            let json = serde_json::to_string(&target).unwrap();
            prop_assert_eq!(&serde_json::from_str::<TargetId>(&json).unwrap(), &target);
            let id = ServiceId { target, service: service.into() };
            let json = serde_json::to_string(&id).unwrap();
            prop_assert_eq!(serde_json::from_str::<ServiceId>(&json).unwrap(), id);
        }
    }
}
