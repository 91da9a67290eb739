//! Reads the facts that releases up to 0.8.0 store and send only in words.
//!
//! Those releases also drop the facts of an incident that they pass on, and read the same words
//! from this one's incidents. So the words must not change.

use crate::{Headline, IncidentFacts, IncidentKind, IncidentScope, Lack, Owner, Release};

/// The label that every incident of a real job has.
const JOB_NAME: &str = "job_name";

/// Returns the facts of a cause without its total, and of that total. `is_of_group` says whether
/// the incident is about a group in which too few hosts work.
pub fn facts(kind: IncidentKind, cause: &str, tally: &str, is_of_group: bool) -> IncidentFacts {
    IncidentFacts {
        lack: (is_of_group || cause.starts_with("no host of the group ")).then(|| lack(cause)),
        wrong_key: kind != IncidentKind::Job
            && cause.contains("heartbeats arrive with an invalid signature"),
        slower_than_usual: kind == IncidentKind::Slow && cause.contains(" ms, usually "),
        named: cause.strip_prefix("namely ").map(str::to_owned),
        owner: owner(tally),
        ..IncidentFacts::default()
    }
}

fn lack(cause: &str) -> Lack {
    if cause.ends_with(" (all left healthy; set min_up: 0 if that is normal)") {
        Lack::ScaledToZero
    } else if cause.starts_with("no host") || cause.starts_with("0 of") {
        Lack::NoneWorking
    } else {
        Lack::TooFew
    }
}

/// Reads `now 9 of 9 down, including 4 with team=db`.
fn owner(tally: &str) -> Option<Owner> {
    let (_, owner) = tally.split_once(", including ")?.1.split_once(' ')?;
    let (label, value) = match owner.strip_prefix("with ") {
        Some(label) => label
            .split_once('=')
            .map(|(name, value)| (name, Some(value)))?,
        None => (owner.strip_prefix("without ")?, None),
    };
    Some(Owner {
        label: label.to_owned(),
        value: value.map(str::to_owned),
    })
}

/// Returns whether an incident without [`IncidentFacts::subject`] is about the fault with this title.
pub fn has_title(headline: &Headline, title: &str) -> bool {
    headline.cause.contains(title)
}

/// Returns how many hosts left an incident without a recovery. Releases up to 0.3.0 have no field
/// for that in their reports.
pub fn withdrawn(summary: &str) -> Option<u32> {
    let (before, _) = summary.split_once(" not recovered, but in maintenance")?;
    before.rsplit(' ').next()?.replace(',', "").parse().ok()
}

impl Headline {
    /// Reverses [`Self::downgrade`].
    pub fn upgrade(&mut self) {
        let name = self.labels.get(JOB_NAME);
        if let IncidentScope::Job(job) = &self.scope
            && !name.is_some_and(|name| job.ends_with(name))
            && let Some((kind, id)) = job.split_once(": ")
            && let Some(kind) = IncidentKind::from_name(kind)
            && !Release::V0_2.knows(kind)
        {
            (self.kind, self.scope) = (kind, IncidentScope::of_finding(kind, id.to_owned()));
        }
    }
}
