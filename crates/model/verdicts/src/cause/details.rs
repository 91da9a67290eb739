//! The facts that most causes lack.

use std::{
    net::IpAddr,
    ops::{Deref, DerefMut},
};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::path::PathFacts;
use crate::{connection::Failure, rejection::RejectionReason, unknown_variant::or_default};

/// The details of a cause. A new field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CauseDetails {
    /// Of several dead services, those that reported a failure. The others fell silent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<Box<str>>,
    /// The ICMP error that a probe caused.
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub icmp_error: Option<RejectionReason>,
    /// Who sent that error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sender: Option<IpAddr>,
    /// How a probe failed, unless by its HTTP status.
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
    /// Scheme, host and port of the last redirect of a failed probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redirected_to: Option<Box<str>>,
    /// Which step of a probe has failed, and what it got.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<Box<str>>,
    /// The description of a mass failure or of a maintenance window.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<Box<str>>,
    /// Where the path to the host ends, if it was traced.
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub path: Option<Box<PathFacts>>,
    /// The whole text, if the other fields cannot express it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<Box<str>>,
}

static NO_DETAILS: CauseDetails = CauseDetails {
    failed: Vec::new(),
    icmp_error: None,
    sender: None,
    failure: None,
    redirected_to: None,
    answer: None,
    description: None,
    path: None,
    text: None,
};

/// Details that take no memory until one is set, because a reader of the history may hold an event
/// for each of a million hosts.
#[derive(Clone, Debug, Default, Eq)]
pub struct BoxedDetails(Option<Box<CauseDetails>>);

impl Deref for BoxedDetails {
    type Target = CauseDetails;

    fn deref(&self) -> &CauseDetails {
        self.0.as_deref().unwrap_or(&NO_DETAILS)
    }
}

impl DerefMut for BoxedDetails {
    fn deref_mut(&mut self) -> &mut CauseDetails {
        self.0.get_or_insert_default()
    }
}

impl PartialEq for BoxedDetails {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Serialize for BoxedDetails {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(to)
    }
}

impl<'de> Deserialize<'de> for BoxedDetails {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let details = CauseDetails::deserialize(from)?;
        Ok(Self((details != NO_DETAILS).then(|| Box::new(details))))
    }
}
