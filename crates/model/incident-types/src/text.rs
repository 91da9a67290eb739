//! Incidents in words.

use jiff::tz::TimeZone;
use probe_common::siphash::identity;

use crate::{
    Headline, Incident, IncidentKind, IncidentScope, Measurement, Pattern, Timing, WrittenTime,
};

/// In a total, precedes the part of one owner.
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
        let start = headline.scope.finding().is_none().then(|| WrittenTime {
            text: self.start(headline, has_date),
            unix_ms: headline.since,
            has_date,
        });
        let end = incident.written_end().map(|end| WrittenTime::new(end, &self.zone, has_date));
        let named = incident.finding_time.as_ref().or(headline.facts.time.as_ref());
        let times = [named.cloned(), start, end];
        times.into_iter().flatten().collect()
    }

    /// Returns the start for a sentence. `since_text` is a label of alerts, so it never changes.
    fn start(&self, headline: &Headline, has_date: bool) -> String {
        if has_date { self.time(headline.since, true) } else { headline.since_text.clone() }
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
        let scope = headline.subject();
        let since = self.start(headline, has_dates);
        let repeats = incident.repeats_clause();
        let mut tally = None;
        let recovered = if incident.is_continued() { None } else { incident.recovered };
        let mut summary = match (&headline.scope, recovered, &repeats) {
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
                    .chain(incident.relapse_clause().map(str::to_owned))
                    .chain(incident.peak_delay.and_then(Measurement::as_rise))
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
            summary = format!("{summary}; {} more already down", number(incident.down_before));
        }
        let eased = incident.eased.filter(|_| is_recovering(incident) && !has_relapsed(incident));
        let recovery = eased.map(|eased| {
            let part = if incident.affected > 0 { "mostly " } else { "" };
            let (noticed, time) = match incident.ending {
                Some(Timing::Dated(time)) => ("", time),
                Some(_) => (", noticed", eased),
                None => ("", eased),
            };
            format!("{part}recovered{noticed} at {}", self.time(time, has_dates))
        });
        if incident.recovered.is_none()
            && headline.is_of_hosts()
            && let Some(progress) = self.progress(incident, has_dates)
        {
            summary = format!("{summary}; {progress}");
        }
        let notes: Vec<_> =
            repeats.into_iter().chain(recovery).chain(afterword(incident, true)).collect();
        let summary = [vec![summary], afterword(incident, false)].concat().join("; ");
        (incident.summary, incident.lasting_summary) = match tally {
            Some(tally) => (format!("{summary}; {tally}"), Some(summary)),
            None => (summary, None),
        };
        incident.note = notes.join("; ");
        incident.times = self.times(incident, has_dates);
    }

    /// Returns how far an incident of which few hosts are left has come. A resolved alert repeats
    /// its last text, which must not reduce an outage to its stragglers.
    fn progress(&self, incident: &Incident, has_dates: bool) -> Option<String> {
        let end = incident.written_end().filter(|_| is_recovering(incident))?;
        if has_relapsed(incident) {
            let start = self.start(&incident.headline, has_dates);
            let peak = hosts(incident.peak);
            return Some(format!("the incident began at {start} and affected up to {peak}"));
        }
        // Hosts that continue in another incident have left without a recovery.
        let recovered = if incident.successors.is_empty() {
            number(incident.peak.saturating_sub(incident.affected))
        } else {
            "most".to_owned()
        };
        let peak = number(incident.peak);
        let end = self.time(end, has_dates);
        Some(format!("{recovered} of the {peak} affected hosts had recovered by {end}"))
    }

    /// Returns `since 22:05 UTC` or `from 22:05 UTC to 22:13 UTC`, as far as these times are known.
    fn period(&self, incident: &Incident, has_dates: bool) -> String {
        if has_relapsed(incident) {
            return "again after a full recovery".to_owned();
        }
        let since = self.start(&incident.headline, has_dates);
        let is_noticed = incident.onset == Some(Timing::Noticed);
        let start = match incident.measurement {
            _ if is_noticed => format!("noticed at {since}"),
            Some(_) if is_recovering(incident) => format!("starting at {since}"),
            _ => format!("since {since}"),
        };
        let period = match (end(incident).map(|until| self.time(until, has_dates)), incident.ending)
        {
            (None, _) | (_, Some(Timing::Usual)) => start,
            (Some(until), Some(Timing::Noticed)) => format!("{start}, recovery noticed at {until}"),
            (Some(until), _) if is_noticed => format!("{start}, lasted to {until}"),
            (Some(until), _) => format!("from {since} to {until}"),
        };
        match incident.relapses() {
            0 => period,
            _ if is_noticed => format!("intermittently, {period}"),
            _ => format!("intermittently {period}"),
        }
    }

    /// Returns a sentence such as `rack=r7: 81 of 81 hosts down since 22:05 UTC, behind tor-r7`,
    /// and the total of the page if that is to follow.
    fn hosts_summary(&self, incident: &Incident, has_dates: bool) -> (String, Option<String>) {
        let headline = &incident.headline;
        let count = incident.recovered.map_or(incident.affected, |_| incident.peak);
        let time = self.period(incident, has_dates);
        if headline.kind == IncidentKind::Unwatched {
            let cause = headline.facts.explanation.as_deref();
            let cause = cause.unwrap_or_else(|| headline.lasting_cause());
            return (format!("{cause}; {} unwatched {time}", hosts(count)), None);
        }
        let subject = headline.subject();
        let is_as_paged = incident.timeline.len() <= 1 && incident.recovered.is_none();
        let down = headline.down_with_excused();
        // Hosts often join before Prometheus sends the first page, which still needs the total.
        let has_total = is_as_paged
            || incident.recovered.is_none()
                && !has_relapsed(incident)
                && (headline.count..down).contains(&count);
        let owner = headline.facts.owner.as_ref();
        let cause = match incident.check_as_cause() {
            Some(check) => format!("; {check}"),
            None => current_cause(incident, count),
        };
        if let Some(owner) = owner.filter(|_| has_total) {
            let is_exact = is_as_paged || down == headline.total;
            let bound = if is_exact { "" } else { "at least " };
            let down = number(down);
            let total = hosts(headline.total);
            let state = state(incident, &format!("{bound}{down} of {total}"));
            let part = number(count.max(headline.count));
            return (format!("{subject}: {state} {time}{INCLUDING}{part} {owner}{cause}"), None);
        }
        let hosts = match headline.scope {
            // Several targets with one address are one host.
            _ if headline.is_single() && incident.evidence.behind == 0 => String::new(),
            IncidentScope::Target(_) | IncidentScope::Other => hosts(count),
            // The scope's other hosts may be down too, in the incidents of their owners.
            _ => match owner {
                Some(owner) => format!("{} {owner}", hosts(count)),
                None => format!("{} of {}", number(count), hosts(headline.total.max(count))),
            },
        };
        if let Some(measured) = incident.measurement
            && headline.scope != IncidentScope::Other
        {
            // The figure is that of the fault, which the last hosts may long have left behind.
            let is_past = is_recovering(incident) && !has_relapsed(incident);
            let suffering = measured.sentence(&subject, incident.is_of_requests, is_past);
            let among = if hosts.is_empty() || is_past && incident.recovered.is_none() {
                String::new()
            } else {
                format!(" ({hosts})")
            };
            return (format!("{suffering}, {time}{among}"), None);
        }
        let state = state(incident, &hosts);
        (format!("{subject}: {state} {time}{cause}"), tally(headline).filter(|_| has_total))
    }
}

/// Returns the value of a `scope` label for people: `web-5` for `target=web/web-5`, and
/// `app on web-5` for `service=web/web-5/app`. An ambiguous name keeps its group.
pub fn subject(scope: &str, is_ambiguous: bool) -> String {
    let path = |name| {
        let path = scope.strip_prefix(name)?;
        let (_, without_group) = path.split_once('/')?;
        Some(if is_ambiguous { path } else { without_group })
    };
    match path("service=").and_then(|path| path.rsplit_once('/')) {
        Some((host, service)) => format!("{service} on {host}"),
        None => path("target=").unwrap_or(scope).to_owned(),
    }
}

/// Returns what is wrong with `hosts`, which is empty for a single host: `81 of 81 hosts down`.
fn state(incident: &Incident, hosts: &str) -> String {
    let headline = &incident.headline;
    let verb = match (end(incident), incident.peak) {
        (None, _) => "",
        (Some(_), 2..) if !hosts.is_empty() => "were ",
        (Some(_), _) => "was ",
    };
    if headline.facts.no_heartbeats {
        let verb = if verb.is_empty() { "arrive" } else { "arrived" };
        // The total counts only the hosts that have an agent.
        let agents = hosts.replacen(" host", " agent", 1);
        let source = if hosts.is_empty() { "its agent" } else { &agents };
        return format!("no heartbeats {verb} from {source}");
    }
    let symptom = match (headline.kind, &headline.service) {
        (IncidentKind::Service, Some(service)) if !headline.is_single() => {
            let verb = if verb.is_empty() { "" } else { "was " };
            return format!("{service} {verb}down on {hosts}");
        }
        (IncidentKind::Down | IncidentKind::Service, _) => "down",
        // The cause of a single host says how far it works.
        (IncidentKind::Zombie, _) if hosts.is_empty() => "not serving",
        (IncidentKind::Zombie, _) => "not serving (but reachable)",
        (IncidentKind::Loss, _) if incident.is_of_requests => "failing requests",
        (IncidentKind::Loss, _) => "losing pings",
        (IncidentKind::Mtu, _) => "dropping large packets",
        (
            IncidentKind::Job
            | IncidentKind::Partition
            | IncidentKind::Cluster
            | IncidentKind::Certificate
            | IncidentKind::Unwatched
            | IncidentKind::Unknown,
            _,
        ) => "failing",
        (IncidentKind::Flapping, _) => "flapping",
        (IncidentKind::Slow, _) => "overloaded",
        (IncidentKind::Disputed, _) => "reachable only from some places",
    };
    let space = if hosts.is_empty() { "" } else { " " };
    format!("{hosts}{space}{verb}{symptom}")
}

/// Returns when the symptom ended, unless all members left without a recovery.
fn end(incident: &Incident) -> Option<u64> {
    let has_recovery = incident.withdrawn < incident.peak.max(1) && !incident.is_continued();
    if has_recovery { incident.until() } else { None }
}

/// Returns whether most members have recovered, and none has left in another way.
fn is_recovering(incident: &Incident) -> bool {
    incident.eased.is_some() && incident.withdrawn == 0 && incident.ending != Some(Timing::Usual)
}

/// Returns whether all members had recovered, and no more than half have failed again since.
fn has_relapsed(incident: &Incident) -> bool {
    let mut sizes = incident.timeline.iter().rev().map(|step| step.affected);
    incident.affected > 0
        && incident.headline.is_of_hosts()
        && incident.successors.is_empty()
        && is_recovering(incident)
        && sizes.find(|&size| size == 0 || 2 * size > incident.peak) == Some(0)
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

/// Returns what still holds of the cause of an incident that now has `count` hosts, with the
/// punctuation before it.
fn current_cause(incident: &Incident, count: u32) -> String {
    let headline = &incident.headline;
    let facts = &headline.facts;
    let label = headline.lasting_cause();
    if let Some(parent) = &incident.evidence.parent
        && incident.is_parent_back
        && incident.recovered.is_none()
    {
        return format!("; {} answers again", parent.target);
    }
    // Its first hosts no longer stand for an outage that has shrunk, or grown to most of its scope.
    let is_outdated =
        count < headline.count || count >= 2 * headline.count && 2 * count > headline.total;
    match (&facts.named, &facts.explanation) {
        _ if has_relapsed(incident) || label.is_empty() => String::new(),
        (Some(_), _) if is_outdated => String::new(),
        (Some(names), plain) => {
            let has_grown = (1..count).contains(&headline.count);
            let lead = if has_grown { "it began with" } else { "affected:" };
            format!("; {lead} {}", plain.as_ref().unwrap_or(names))
        }
        // These causes are in the present tense.
        (None, Some(plain)) => {
            let is_past = end(incident).is_some() && !headline.kind.is_silence();
            let lead = if is_past { "at the time: " } else { "" };
            match &incident.later_cause {
                Some(later) => format!("; {lead}{later}; at first: {plain}"),
                None => format!("; {lead}{plain}"),
            }
        }
        (None, None) => format!(", {label}"),
    }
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

/// Returns what became of the members that did not recover, and the diagnosis. The label `note`
/// never changes its words, because released programs read them.
fn afterword(incident: &Incident, is_for_note: bool) -> Vec<String> {
    let withdrawn = (incident.withdrawn > 0).then(|| {
        if incident.headline.short_group().is_some() {
            return "the group has not recovered, but is in maintenance or no longer needed"
                .to_owned();
        }
        if incident.headline.scope.finding().is_some() {
            return "no recovery was seen, because the monitor has lost its stored state"
                .to_owned();
        }
        // `compat::withdrawn` reads these words in stored reports, so they must not change.
        let count = number(incident.withdrawn);
        format!("{count} not recovered, but in maintenance or removed")
    });
    let successors = incident.successors.iter().map(|next| {
        let name =
            if is_for_note { next.scope.clone() } else { subject(&next.scope, next.ambiguous) };
        match next.kind.filter(|&kind| kind != incident.headline.kind) {
            Some(kind) => format!("{name} ({})", kind.name()),
            None => name,
        }
    });
    let successors = successors.collect::<Vec<_>>().join(" and ");
    let lead = match incident.recovered {
        _ if incident.is_continued() => "not over: ",
        // The sentence gives the end for the hosts that have recovered.
        Some(_) if !incident.headline.is_single() => "not over for some: ",
        _ => "",
    };
    let successors = match incident.successors.len() {
        0 => None,
        _ if is_for_note => Some(format!("continued as {successors}")),
        1 => Some(format!("{lead}a separate incident follows for {successors}")),
        _ => Some(format!("{lead}separate incidents follow for {successors}")),
    };
    let diagnosis = diagnosis(incident).map(str::to_owned);
    [withdrawn, successors, diagnosis].into_iter().flatten().collect()
}

impl Headline {
    /// Returns its scope for people.
    pub fn subject(&self) -> String {
        subject(&self.scope_text(), self.facts.ambiguous)
    }

    /// Returns `down` with the hosts that were down in maintenance.
    pub const fn down_with_excused(&self) -> u32 {
        match self.facts.tally {
            Some([down, _]) if !self.is_single() => down,
            _ => self.down,
        }
    }

    /// Adds how many hosts of the scope are down in all. For one host that is its group.
    #[doc(hidden)]
    pub fn add_total(&mut self, down: u32, total: u32) {
        // These words are part of the label `cause`.
        let rest = match (&self.scope, &self.facts.owner) {
            (IncidentScope::Target(id), _) => format!(" in {}", id.group),
            (_, Some(owner)) => format!("{INCLUDING}{} {owner}", number(self.count)),
            (_, None) => String::new(),
        };
        self.add_tally(format!("now {} of {} down{rest}", number(down), number(total)));
        self.facts.tally = Some([down, total]);
    }
}

/// Returns the total of a page for people, if it has one.
fn tally(headline: &Headline) -> Option<String> {
    let Some([down, total]) = headline.facts.tally else {
        return Some(headline.tally.clone()).filter(|tally| !tally.is_empty());
    };
    let place = match &headline.scope {
        IncidentScope::Target(id) => format!("in group {}", id.group),
        _ => "in total".to_owned(),
    };
    let verb = if down == 1 { "is" } else { "are" };
    let part = format!("{} of {}", number(down), hosts(total));
    // The total of a wider scope includes dead hosts that lack the service.
    let is_within_group = match &headline.scope {
        IncidentScope::Target(_) => true,
        IncidentScope::Labels(labels) => labels.iter().any(|(name, _)| name == "group"),
        _ => false,
    };
    // A host whose service has failed may still do its main work.
    Some(match (headline.kind, &headline.service) {
        (IncidentKind::Service, Some(service)) if is_within_group => {
            format!("{place}, {service} is down on {part} now")
        }
        (IncidentKind::Service | IncidentKind::Zombie, _) => {
            format!("{place}, {part} {verb} affected now")
        }
        _ => format!("{place}, {part} {verb} down now"),
    })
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
    format!("{} host{}", number(count), if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests;
