//! Incidents in words.

use jiff::tz::TimeZone;
use probe_common::siphash::identity;

use crate::{
    Headline, Incident, IncidentKind, IncidentScope, Measurement, Owner, Pattern, Timing,
    WrittenTime,
};

/// In a total, precedes the part of one owner. The shipped alert rules look for it.
const INCLUDING: &str = ", including ";

/// Once an incident has lasted this long (ms), a time of day no longer says which day is meant.
const DATES_AFTER: u64 = 20 * 3_600_000;

/// What texts and links depend on.
#[derive(Clone, Debug)]
pub struct Locale {
    /// The zone of times of day.
    pub zone: TimeZone,
    /// The address of the monitor's page, without a trailing slash.
    pub url: String,
}

impl Locale {
    /// Returns the time of day with the zone, for a time in ms since the Unix epoch.
    #[doc(hidden)]
    pub fn time_of_day(&self, time: u64) -> String {
        self.time(time, false)
    }

    fn time(&self, time: u64, has_date: bool) -> String {
        WrittenTime::new(time, &self.zone, has_date).text
    }

    /// Returns the times that the summary can have.
    fn times(&self, incident: &Incident, has_date: bool) -> Vec<WrittenTime> {
        let headline = &incident.headline;
        // The time at which a job was due is in the zone of its schedule, and so is its sentence.
        if headline.kind == IncidentKind::Job {
            return Vec::new();
        }
        let start = headline.scope.finding().is_none().then(|| WrittenTime {
            text: self.start(headline, has_date),
            unix_ms: headline.since,
            has_date,
        });
        let end = (incident.written_end()).map(|end| WrittenTime::new(end, &self.zone, has_date));
        let times = [headline.facts.time.clone(), start, end];
        times.into_iter().flatten().collect()
    }

    /// Returns the start for a sentence. `since_text` is a label of alerts, so it never changes.
    fn start(&self, headline: &Headline, has_date: bool) -> String {
        if has_date {
            self.time(headline.since, true)
        } else {
            headline.since_text.clone()
        }
    }

    /// Gives a new headline its id, its link and its time of day.
    #[doc(hidden)]
    pub fn complete(&self, draft: Headline) -> Headline {
        // Two monitors must not give one id to different labels.
        let id = format!("{:012x}", identity(&format!("{draft:?}")) >> 16);
        Headline {
            url: format!("{}/incidents/{id}", self.url),
            id,
            since_text: self.time_of_day(draft.since),
            ..draft
        }
    }

    /// Writes the summary and the note of an incident. `detail` is what is wrong now with a job or a path.
    #[doc(hidden)]
    pub fn describe(&self, incident: &mut Incident, detail: &str, now: u64) {
        let has_dates = needs_dates(incident, now);
        let headline = &incident.headline;
        let (scope, since) = (headline.scope_text(), self.start(headline, has_dates));
        let repeats = repeats(incident);
        let mut tally = None;
        let mut summary = match (&headline.scope, incident.recovered, &repeats) {
            (scope, None, _) if scope.finding().is_some() => detail.to_owned(),
            (scope, Some(end), _) if scope.finding().is_some() => {
                format!("{detail}; ended at {}", self.time(end, has_dates))
            }
            (_, end, _) if headline.short_group().is_some() => {
                match end.filter(|_| incident.withdrawn == 0) {
                    Some(end) => format!(
                        "{scope}: {}, from {since} to {}",
                        headline.cause,
                        self.time(end, has_dates)
                    ),
                    None => format!("{scope}: {detail}, since {since}"),
                }
            }
            (IncidentScope::Mesh(_), None, _) => format!("{scope}: {detail}, since {since}"),
            (IncidentScope::Mesh(_), Some(end), _) => {
                let end = self.time(end, has_dates);
                format!("{scope}: {}, from {since} to {end}", headline.cause)
            }
            (_, _, Some(restarts)) if headline.pattern == Pattern::Restarts => {
                format!("{scope}: {restarts}, since {since}")
            }
            _ => {
                let hosts;
                (hosts, tally) = self.hosts_summary(incident, has_dates);
                [hosts]
                    .into_iter()
                    .chain(repeats.clone())
                    .collect::<Vec<_>>()
                    .join("; ")
            }
        };
        if let Some(check) = incident.check_as_clause() {
            summary = format!("{summary}; {check}");
        }
        if !incident.worst_sites.is_empty() && incident.recovered.is_none() {
            summary = format!("{summary}; worst first: {}", incident.worst_sites);
        }
        if incident.down_before > 0 && incident.recovered.is_none() {
            summary = format!(
                "{summary}; {} more already down",
                number(incident.down_before)
            );
        }
        let mut afterword = afterword(incident);
        afterword.extend(diagnosis(incident).map(str::to_owned));
        let is_recovery = incident.withdrawn == 0 && incident.ending != Some(Timing::Usual);
        let recovery = incident.eased.filter(|_| is_recovery).map(|eased| {
            let part = if incident.affected > 0 { "mostly " } else { "" };
            let (noticed, time) = match incident.ending {
                Some(Timing::Dated(time)) => ("", time),
                Some(_) => (", noticed", eased),
                None => ("", eased),
            };
            format!("{part}recovered{noticed} at {}", self.time(time, has_dates))
        });
        // A resolved alert repeats its last text, which must not reduce an outage to its stragglers.
        if let Some(recovery) = &recovery
            && incident.recovered.is_none()
            && headline.is_of_hosts()
        {
            summary = format!(
                "{summary}; {} at the peak, {recovery}",
                number(incident.peak)
            );
        }
        let notes: Vec<_> = repeats
            .into_iter()
            .chain(recovery)
            .chain(afterword.clone())
            .collect();
        let summary = [vec![summary], afterword].concat().join("; ");
        // The total comes last, where older commands look for it.
        (incident.summary, incident.lasting_summary) = match tally {
            Some(tally) => (format!("{summary}; {tally}"), Some(summary)),
            None => (summary, None),
        };
        incident.note = notes.join("; ");
        incident.times = self.times(incident, has_dates);
    }

    /// Returns `since 22:05 UTC` or `from 22:05 UTC to 22:13 UTC`, as far as these times are known.
    fn period(&self, incident: &Incident, has_dates: bool) -> String {
        let (since, is_noticed) = (
            self.start(&incident.headline, has_dates),
            incident.onset == Some(Timing::Noticed),
        );
        let start = format!(
            "{} {since}",
            if is_noticed { "noticed at" } else { "since" }
        );
        let until = incident
            .until()
            .filter(|_| incident.withdrawn < incident.peak.max(1));
        match (
            until.map(|until| self.time(until, has_dates)),
            incident.ending,
        ) {
            (None, _) | (_, Some(Timing::Usual)) => start,
            (Some(until), Some(Timing::Noticed)) => format!("{start}, recovery noticed at {until}"),
            (Some(until), _) if is_noticed => format!("{start}, lasted to {until}"),
            (Some(until), _) => format!("from {since} to {until}"),
        }
    }

    /// Returns a sentence such as `rack=r7: 81 of 81 hosts down since 22:05 UTC, behind tor-r7`,
    /// and the total of the page if that is to follow.
    fn hosts_summary(&self, incident: &Incident, has_dates: bool) -> (String, Option<String>) {
        let headline = &incident.headline;
        let is_single = headline.is_single();
        let symptom = match (headline.kind, &headline.service) {
            (IncidentKind::Service, Some(service)) if !is_single => format!("without {service}"),
            (IncidentKind::Down | IncidentKind::Service, _) => "down".to_owned(),
            (IncidentKind::Zombie, _) => "alive but not serving".to_owned(),
            (IncidentKind::Loss, _) if incident.is_of_requests => "failing requests".to_owned(),
            (IncidentKind::Loss, _) => "losing pings".to_owned(),
            (IncidentKind::Mtu, _) => "dropping large packets".to_owned(),
            (
                IncidentKind::Job
                | IncidentKind::Partition
                | IncidentKind::Cluster
                | IncidentKind::Certificate
                | IncidentKind::Unwatched
                | IncidentKind::Unknown,
                _,
            ) => "failing".to_owned(),
            (IncidentKind::Flapping, _) => "flapping".to_owned(),
            (IncidentKind::Slow, _) => "overloaded".to_owned(),
            (IncidentKind::Disputed, _) => "only partly reachable".to_owned(),
        };
        let count = incident
            .recovered
            .map_or(incident.affected, |_| incident.peak);
        let time = self.period(incident, has_dates);
        if headline.kind == IncidentKind::Unwatched {
            return (
                format!("{}; {} {time}", headline.lasting_cause(), hosts(count)),
                None,
            );
        }
        let is_as_paged = incident.timeline.len() <= 1 && incident.recovered.is_none();
        // Hosts often join before Prometheus sends the first page, which still needs the total.
        let has_total = is_as_paged
            || incident.recovered.is_none() && (headline.count..headline.down).contains(&count);
        let owner = headline.facts.owner.as_ref();
        if let Some(owner) = owner.filter(|_| has_total) {
            let is_exact = is_as_paged || headline.down == headline.total;
            let bound = if is_exact { "" } else { "at least " };
            let (down, total) = (number(headline.down), hosts(headline.total));
            let whole = format!(
                "{}: {bound}{down} of {total} {symptom} {time}{INCLUDING}{} {owner}",
                headline.scope,
                number(count.max(headline.count))
            );
            return match headline.lasting_cause() {
                "" => (whole, None),
                cause => (format!("{whole}, {cause}"), None),
            };
        }
        let hosts = match headline.scope {
            // Several targets with one address are one host.
            _ if is_single && incident.evidence.behind == 0 => String::new(),
            IncidentScope::Target(_) | IncidentScope::Other => format!("{} ", hosts(count)),
            // The scope's other hosts may be down too, in the incidents of their owners.
            _ => match owner {
                Some(owner) => format!("{} {owner} ", hosts(count)),
                None => format!("{} of {} ", number(count), hosts(headline.total.max(count))),
            },
        };
        let cause = current_cause(headline, count);
        let cause = incident.check_as_cause().unwrap_or(cause);
        let scope = headline.scope_text();
        let among = format!(" ({})", hosts.trim_end());
        let among = if hosts.is_empty() { "" } else { &among };
        let measurement = (incident.measurement).filter(|_| headline.scope != IncidentScope::Other);
        let shows_tally = has_total && measurement.is_none() && !headline.tally.is_empty();
        let sentence = match measurement {
            Some(loss @ Measurement::Loss { .. }) => format!(
                "{scope} {}, {time}{among}",
                loss.text(incident.is_of_requests)
            ),
            Some(measured) => format!("{scope}: {measured}, {time}{among}"),
            None if cause.is_empty() => {
                format!("{scope}: {hosts}{symptom} {time}")
            }
            None => format!("{scope}: {hosts}{symptom} {time}, {cause}"),
        };
        (sentence, shows_tally.then(|| headline.tally.clone()))
    }
}

fn needs_dates(incident: &Incident, now: u64) -> bool {
    let end = incident.recovered.unwrap_or(now);
    end.saturating_sub(incident.headline.since) >= DATES_AFTER
}

/// Returns whether the summary gives the start without the date that it needs by `now`.
#[doc(hidden)]
pub fn lacks_date(incident: &Incident, now: u64) -> bool {
    needs_dates(incident, now)
        && incident.headline.scope.finding().is_none()
        && incident.times.first().is_some_and(|start| !start.has_date)
}

/// Returns what still holds of the cause of an incident that now has `count` hosts.
fn current_cause(headline: &Headline, count: u32) -> String {
    // Its first hosts no longer stand for an outage that has shrunk, or grown to most of its scope.
    let is_outdated =
        count < headline.count || count >= 2 * headline.count && 2 * count > headline.total;
    match &headline.facts.named {
        Some(_) if is_outdated => String::new(),
        Some(names) if (1..count).contains(&headline.count) => format!("at first {names}"),
        _ => headline.lasting_cause().to_owned(),
    }
}

/// Returns `down 8 times in 5 min`, `api failed 13 times in 4 min` or `45 hosts restarted in
/// 12 min`, if that applies.
fn repeats(incident: &Incident) -> Option<String> {
    let headline = &incident.headline;
    let length = |millis: u64| match millis.div_ceil(60_000) {
        minutes @ ..120 => format!("{} min", minutes.max(1)),
        minutes => format!("{} h", (minutes + 30) / 60),
    };
    if let Some(crashes) = &incident.crash_loop {
        let (count, time) = (number(crashes.failures), length(crashes.millis));
        let bound = if headline.is_single() { "" } else { "up to " };
        return Some(format!(
            "{} failed {bound}{count} times in {time}",
            crashes.service
        ));
    }
    let time = length(incident.repeated.saturating_sub(headline.since));
    (incident.repeats > 0).then(|| match (headline.pattern, &headline.service) {
        (Pattern::Restarts, Some(service)) => {
            format!("{} restarted {service} in {time}", hosts(incident.repeats))
        }
        (Pattern::Restarts, None) => format!("{} restarted in {time}", hosts(incident.repeats)),
        _ => format!("down {} times in {time}", incident.repeats + 1),
    })
}

/// Returns what the pings have shown beyond the measurement.
fn diagnosis(incident: &Incident) -> Option<&'static str> {
    match (incident.ending, incident.eased.or(incident.recovered)) {
        (Some(Timing::Usual), _) => Some("the new delay now counts as usual"),
        _ if !incident.has_dead_paths => None,
        (_, None) => Some("some paths lose everything"),
        (_, Some(_)) => Some("some paths lost everything"),
    }
}

/// Returns what became of the members that did not recover.
fn afterword(incident: &Incident) -> Vec<String> {
    let withdrawn = (incident.withdrawn > 0).then(|| {
        if incident.headline.short_group().is_some() {
            return "the group has not recovered, but is in maintenance or no longer needed"
                .to_owned();
        }
        let count = number(incident.withdrawn);
        format!("{count} not recovered, but in maintenance or removed")
    });
    let successors = incident.successors.iter().map(|next| {
        match next.kind.filter(|&kind| kind != incident.headline.kind) {
            Some(kind) => format!("{} ({})", next.scope, kind.name()),
            None => next.scope.clone(),
        }
    });
    let successors: Vec<_> = successors.collect();
    let successors =
        (!successors.is_empty()).then(|| format!("continued as {}", successors.join(" and ")));
    withdrawn.into_iter().chain(successors).collect()
}

/// Returns the total of a shared scope, with the hosts of one owner if the page is only for those.
#[doc(hidden)]
pub fn scope_tally(down: u32, total: u32, part: Option<(u32, &Owner)>) -> String {
    let part = part.map(|(count, owner)| format!("{INCLUDING}{} {owner}", number(count)));
    let (down, total) = (number(down), number(total));
    format!("now {down} of {total} down{}", part.unwrap_or_default())
}

/// Returns the total for the page of a single host.
#[doc(hidden)]
pub fn group_tally(down: u32, total: u32, group: &str) -> String {
    format!("{} in {group}", scope_tally(down, total, None))
}

/// Returns the first `most` names of a list: `web-1, web-2 and 16 more`.
#[doc(hidden)]
pub fn names(mut names: impl ExactSizeIterator<Item = String>, most: usize) -> String {
    let mut shown: Vec<_> = names.by_ref().take(most).collect();
    let last = match names.len() {
        0 if shown.len() < 2 => return shown.concat(),
        0 => shown.pop().unwrap_or_default(),
        more => format!("{} more", number(more as u32)),
    };
    format!("{} and {last}", shown.join(", "))
}

/// Returns a number with commas: `1,054`.
pub fn number(count: u32) -> String {
    match count {
        ..1_000 => count.to_string(),
        _ => format!("{},{:03}", number(count / 1_000), count % 1_000),
    }
}

/// Returns a number of hosts: `1 host`, `1,054 hosts`.
pub fn hosts(count: u32) -> String {
    format!(
        "{} host{}",
        number(count),
        if count == 1 { "" } else { "s" }
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Milestone, Severity};

    /// Returns the sentence of an outage in a site, after it had each of these sizes.
    fn sentence(cause: &str, tally: &str, sizes: &[u32]) -> String {
        let locale = Locale {
            zone: TimeZone::UTC,
            url: String::new(),
        };
        let scope = IncidentScope::label("site", "fra");
        let mut incident = Incident::new(locale.complete(Headline {
            total: 337,
            down: 337,
            count: sizes[0],
            cause: format!("{cause}{tally}"),
            cause_before_tally: Some(cause.to_owned()),
            tally: tally.to_owned(),
            facts: crate::legacy::facts(IncidentKind::Down, cause, tally, false),
            ..Headline::draft(IncidentKind::Down, scope, Severity::Critical, 0, 0)
        }));
        for &affected in sizes {
            incident.timeline.push(Milestone { time: 0, affected });
            (incident.affected, incident.peak) = (affected, incident.peak.max(affected));
        }
        incident.eased = (2 * incident.affected <= incident.peak).then_some(60_000);
        incident.recovered = incident.eased.filter(|_| incident.affected == 0);
        locale.describe(&mut incident, "", 60_000);
        let mut stored = incident.times.clone();
        stored.retain(|time| incident.summary.contains(&time.text));
        let known = [Some(0), incident.written_end()];
        assert_eq!(
            stored,
            crate::legacy::times(IncidentKind::Down, &incident.summary, known)
        );
        incident
            .summary
            .replace(" UTC", "")
            .replace("site=fra: ", "")
    }

    #[test]
    fn names_never_contradict_the_count() {
        let after = |size| sentence("namely a and 15 more", "", &[16, size]);
        assert_eq!(
            [20, 1, 0].map(after),
            [
                "20 of 337 hosts down since 00:00, at first a and 15 more",
                "1 of 337 hosts down since 00:00; 16 at the peak, mostly recovered at 00:01",
                "16 of 337 hosts down from 00:00 to 00:01, namely a and 15 more",
            ]
        );
    }

    #[test]
    fn part_of_an_owner_is_never_given_as_the_whole() {
        let tally = "now 337 of 337 down, including 84 with team=db";
        assert_eq!(
            [&[84][..], &[84, 85], &[84, 80], &[84, 0]].map(|sizes| sentence("", tally, sizes)),
            [
                "337 of 337 hosts down since 00:00, including 84 with team=db",
                "337 of 337 hosts down since 00:00, including 85 with team=db",
                "80 hosts with team=db down since 00:00",
                "84 hosts with team=db down from 00:00 to 00:01",
            ]
        );
    }
}
