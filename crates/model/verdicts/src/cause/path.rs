//! The end of a traced path, as fields.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::{rejection::RejectionReason, trace::PathEnd};

/// How a traced path ends. The history stores the position, so add a variant at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PathOutcome {
    /// No router answers.
    NoRouter,
    /// Nothing answers after the router.
    Silence,
    /// The router does not forward pings.
    Rejected,
    /// Pings return to the router.
    Loop,
    /// The path works, and the router is the last one before the host.
    LastRouter,
}

/// A [`PathEnd`] as fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathFacts {
    /// How the path ends.
    pub outcome: PathOutcome,
    /// The last router that answers. If none does, the first router of the working path.
    pub router: IpAddr,
    /// Which hop that router is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hop: Option<usize>,
    /// The length of the working path, including the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hops: Option<usize>,
    /// The next router of the working path, or of the loop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<IpAddr>,
    /// Why the router does not forward pings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub icmp_error: Option<RejectionReason>,
}

impl From<&PathEnd> for PathFacts {
    fn from(end: &PathEnd) -> Self {
        let at = |outcome, router| Self {
            outcome,
            router,
            hop: None,
            hops: None,
            next: None,
            icmp_error: None,
        };
        match *end {
            PathEnd::Start(router) => at(PathOutcome::NoRouter, router),
            PathEnd::After { router, hop, before } => Self {
                hop: Some(hop),
                hops: before.map(|(hops, _)| hops),
                next: before.map(|(_, next)| next),
                ..at(PathOutcome::Silence, router)
            },
            PathEnd::Rejected(router, error) => {
                Self { icmp_error: Some(error), ..at(PathOutcome::Rejected, router) }
            }
            PathEnd::Loop { router, hop, through } => {
                Self { hop: Some(hop), next: Some(through), ..at(PathOutcome::Loop, router) }
            }
            PathEnd::Host(router) => at(PathOutcome::LastRouter, router),
        }
    }
}

impl From<&PathFacts> for PathEnd {
    fn from(path: &PathFacts) -> Self {
        let router = path.router;
        let hop = path.hop.unwrap_or_default();
        match path.outcome {
            PathOutcome::NoRouter => Self::Start(router),
            PathOutcome::Silence => Self::After { router, hop, before: path.hops.zip(path.next) },
            PathOutcome::Rejected => {
                Self::Rejected(router, path.icmp_error.unwrap_or(RejectionReason::Other))
            }
            PathOutcome::Loop => Self::Loop { router, hop, through: path.next.unwrap_or(router) },
            PathOutcome::LastRouter => Self::Host(router),
        }
    }
}
