//! Reads the facts that releases up to 0.8.0 store and send only in words.
//!
//! The words must not change, including those of the label `note`, because stored incidents have
//! them. Only 0.3.0 has set [`Incident::down_before`].

use jiff::{Timestamp, civil::Date};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    Headline, Incident, IncidentFacts, IncidentKind, IncidentScope, Lack, Owner, WrittenTime,
};

/// The label that every incident of a real job has.
const JOB_NAME: &str = "job_name";

/// See [`Headline::upgrade`].
const STORED_AS_JOBS: [IncidentKind; 3] =
    [IncidentKind::Cluster, IncidentKind::Certificate, IncidentKind::Unwatched];

impl Serialize for Headline {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, to)
    }
}

impl<'de> Deserialize<'de> for Headline {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut headline = Self::deserialize(from)?;
        if headline.cause_before_tally.is_none() {
            headline.cause_before_tally = without_tally(&headline.cause, &headline.tally);
        }
        if headline.facts.are_missing {
            let cause = headline.lasting_cause();
            let is_of_group = headline.short_group().is_some();
            headline.facts = facts(headline.kind, cause, &headline.tally, is_of_group);
        }
        Ok(headline)
    }
}

impl Serialize for Incident {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, to)
    }
}

impl<'de> Deserialize<'de> for Incident {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut incident = Self::deserialize(from)?;
        if incident.lasting_summary.is_none() {
            let tally = &incident.headline.tally;
            incident.lasting_summary = without_tally(&incident.summary, tally);
        }
        if incident.times.is_empty() {
            let headline = &incident.headline;
            let start = headline.scope.finding().is_none().then_some(headline.since);
            let known = [start, incident.written_end()];
            incident.times = times(headline.kind, &incident.summary, known);
        }
        Ok(incident)
    }
}

impl IncidentFacts {
    /// Returns the default for a field that an older release did not write.
    pub fn missing() -> Self {
        Self { are_missing: true, ..Self::default() }
    }
}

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
        time: matches!(kind, IncidentKind::Certificate | IncidentKind::Cluster)
            .then(|| times(kind, cause, [None; 2]).pop())
            .flatten(),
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

/// Returns a cause or a summary without the total at its end; `None` if it has none there.
pub fn without_tally(text: &str, tally: &str) -> Option<String> {
    let rest = text.strip_suffix(tally).filter(|_| !tally.is_empty())?;
    let before = rest.strip_suffix("; ").or_else(|| rest.strip_suffix(", "));
    Some(before.unwrap_or(rest).to_owned())
}

/// Reads `now 9 of 9 down, including 4 with team=db`.
fn owner(tally: &str) -> Option<Owner> {
    let (_, owner) = tally.split_once(", including ")?.1.split_once(' ')?;
    let (label, value) = match owner.strip_prefix("with ") {
        Some(label) => label.split_once('=').map(|(name, value)| (name, Some(value)))?,
        None => (owner.strip_prefix("without ")?, None),
    };
    Some(Owner { label: label.to_owned(), value: value.map(str::to_owned) })
}

/// Finds the times in a sentence: those with a date in UTC, and its `known` start and end.
pub fn times(kind: IncidentKind, sentence: &str, mut known: [Option<u64>; 2]) -> Vec<WrittenTime> {
    if kind == IncidentKind::Job {
        return Vec::new();
    }
    let words: Vec<_> = sentence.split(' ').collect();
    let found = words.windows(3).filter_map(|words| {
        let before = words[0];
        let clock = words[1];
        let (_, minute) = clock.split_once(':').filter(|_| clock.len() == 5)?;
        let minute = minute.parse::<u64>().ok()?;
        let zone = words[2].trim_end_matches([',', ';', ')']);
        let has_date = before.parse::<Date>().is_ok();
        if !has_date && !["since", "from", "at", "to", "by"].contains(&before) {
            return None;
        }
        // Zones differ by quarter hours.
        let matching = known
            .iter_mut()
            .find_map(|time| time.take_if(|time| *time / 60_000 % 15 == minute % 15));
        let unix_ms = if has_date && zone == "UTC" {
            let time: Timestamp = format!("{before}T{clock}Z").parse().ok()?;
            time.as_millisecond().try_into().ok()?
        } else {
            matching?
        };
        let date = if has_date { format!("{before} ") } else { String::new() };
        Some(WrittenTime { text: format!("{date}{clock} {zone}"), unix_ms, has_date })
    });
    found.collect()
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
    /// Restores the kind and scope of an ended incident that a release up to 0.10.0 has stored as
    /// the job `KIND: ID`.
    pub fn upgrade(&mut self) {
        let name = self.labels.get(JOB_NAME);
        if let IncidentScope::Job(job) = &self.scope
            && !name.is_some_and(|name| job.ends_with(name))
            && let Some((kind, id)) = job.split_once(": ")
            && let Some(kind) = IncidentKind::from_name(kind)
            && STORED_AS_JOBS.contains(&kind)
        {
            self.kind = kind;
            self.scope = IncidentScope::of_finding(kind, id.to_owned());
        }
    }
}

#[test]
fn times_are_found_in_any_zone() {
    let found = |sentence, known| {
        let times = times(IncidentKind::Down, sentence, known).into_iter();
        times.map(|time| (time.text, time.unix_ms / 60_000, time.has_date)).collect::<Vec<_>>()
    };
    assert_eq!(
        found(
            "since 19:03 EST; mostly recovered at 19:07 EST, at 12:30 a",
            [Some(180_000), Some(420_000)]
        ),
        [("19:03 EST".into(), 3, false), ("19:07 EST".into(), 7, false)]
    );
    assert_eq!(
        found("from 1970-01-01 05:48 +0545 to 1970-01-02 00:00 UTC", [Some(180_000), None]),
        [("1970-01-01 05:48 +0545".into(), 3, true), ("1970-01-02 00:00 UTC".into(), 1_440, true)]
    );
}
