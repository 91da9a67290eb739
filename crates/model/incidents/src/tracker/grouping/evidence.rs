//! What a new incident shows beside its headline.

use probe_common::index::TargetIndex;

use super::parents;
use crate::{
    Headline, Measurement, Reference,
    tracker::{
        due::facts::Facts,
        values::{Decision, OpenIncident, REFERENCES, Topic},
    },
};

pub struct Background {
    /// The dead parent, and how many hosts are behind it.
    pub parent: Option<(TargetIndex, u32)>,
    pub follows: Vec<Reference>,
    pub measurement: Option<Measurement>,
}

pub fn background(facts: &Facts<'_>, headline: &Headline, decision: &Decision) -> Background {
    let parent = parents::dead_parent(facts, &decision.topic, &decision.hosts);
    Background {
        parent: parent.filter(|_| headline.pattern.ticket().is_none()),
        follows: earlier_parts(facts, headline),
        measurement: facts.step.view.measure(headline.kind, &decision.hosts),
    }
}

/// Returns the open incidents that a new one includes, or that have most of their hosts in its
/// scope.
fn earlier_parts(facts: &Facts<'_>, headline: &Headline) -> Vec<Reference> {
    if headline.is_single() || headline.pattern.ticket().is_some() {
        return Vec::new();
    }
    let topic = Topic::of(headline);
    let domains = facts.domains();
    let extent = domains.extent(&headline.scope);
    let is_part = |open: &&OpenIncident| {
        let earlier = open.headline();
        let is_inside = || {
            let inside = open.affected().filter(|&host| domains.contains(&extent, host));
            2 * inside.count() > open.affected().count()
        };
        headline.absorbs.contains(&earlier.id)
            || topic.matches(earlier)
                && (2..=headline.total).contains(&earlier.total)
                && is_inside()
    };
    let parts = facts.open.iter().rev().filter(is_part).take(REFERENCES);
    parts.map(|open| open.headline().reference()).collect()
}
