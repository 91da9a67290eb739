//! Open and past incidents.
//!
//! What is down comes first, the most severe and largest first. Milder, recovered and silenced
//! incidents follow. One incident is answered with its first 200 hosts.

mod check_step;
mod first_step;
#[cfg(test)]
mod sentences;
pub mod serving;

use std::{cmp::Reverse, sync::Arc};

use axum::{
    Router,
    extract::{Path, Query, State as Shared},
    http::StatusCode,
    middleware::from_fn,
    response::Response,
    routing::get,
};
use heartprobe_fleet::TargetId;
use heartprobe_http::problem::Problem;
use heartprobe_incident_types::{
    Incident, IncidentKind, IncidentScope, Measurement, Pattern, Severity,
};
use heartprobe_live::{
    action_reports::IncidentAction,
    incidents::{
        RECENT, archive,
        report::{IncidentReport, SilenceReport, rfc3339},
    },
    ranking::sort_by_rank,
    readings::TargetReading,
};
use heartprobe_os::clock;
use heartprobe_verdicts::verdict::State;
use serde::{Deserialize, Serialize};

use super::{
    answer,
    maintenance::{self, MaintenanceReport},
    paging::NEW_FOR,
    parameters::{PageSize, Position, TimeParameter},
    read_history,
};
use crate::WebState;

/// The length of a whole id, which no other id begins with.
const ID_LENGTH: usize = 12;

/// Some incidents: the open ones, the worst first, then the ended ones, the last to end first.
#[derive(Debug, Serialize, Deserialize)]
pub struct IncidentPage {
    /// The incidents.
    pub incidents: Vec<IncidentReport>,
    /// How many of them are new: they opened within the last hour, and have neither recovered nor
    /// been silenced.
    pub new_incidents: usize,
    /// Where the next page begins, for `after`; `null`: this is the last one.
    pub next: Option<String>,
    /// A notice if incidents of the period may have been dropped for lack of space.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
}

/// An incident with its members and its course.
#[derive(Debug, Serialize, Deserialize)]
pub struct IncidentDetail {
    /// The incident.
    #[serde(flatten)]
    pub report: IncidentReport,
    /// Its first 200 members, the worst first.
    pub members: Vec<IncidentMember>,
    /// How many hosts were affected, the oldest entry first.
    pub timeline: Vec<IncidentMilestone>,
    /// What rules and agents did while it lasted, the oldest entry first.
    pub actions: Vec<IncidentAction>,
    /// The labels that select its scope, if labels do.
    pub selector: Vec<[String; 2]>,
    /// What to check or do first; `null` once it has recovered.
    pub first_step: Option<String>,
    /// For an open outage: up to five of its groups, with how many hosts serve now.
    #[serde(default)]
    pub serving: Vec<serving::GroupServing>,
    /// Its silence, and the windows that were added for it or that hold its withdrawn hosts.
    #[serde(default)]
    pub silences: Vec<MaintenanceReport>,
    /// Its silence, if somebody has ended that before the recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_silence: Option<SilenceReport>,
}

/// A host of an incident.
#[derive(Debug, Serialize, Deserialize)]
pub struct IncidentMember {
    /// Its group and its name.
    #[serde(flatten)]
    pub id: TargetId,
    /// Whether another group has a target of this name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ambiguous: bool,
    /// Its state now; `null`: it is no longer configured.
    pub state: Option<State>,
    /// Whether it is `unknown` behind a dead parent.
    pub behind: bool,
    /// The cause of that state; for a host that is `up`, its loss, delay or MTU limit.
    pub cause: Option<String>,
}

/// The size of an incident from a time on.
#[derive(Debug, Serialize, Deserialize)]
pub struct IncidentMilestone {
    /// The time.
    pub time: String,
    /// How many hosts were affected.
    pub affected: u32,
    /// Whether hosts had left without a recovery by then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub withdrawn: bool,
}

/// Which incidents are asked for.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct IncidentFilter {
    /// Also those that ended after this time; without it, only open ones.
    since: Option<TimeParameter>,
    /// Only those that began before this time.
    until: Option<TimeParameter>,
    /// With a member in this group.
    group: Option<String>,
    /// Of this kind.
    #[serde(default, deserialize_with = "IncidentKind::deserialize_known")]
    kind: Option<IncidentKind>,
    /// At most this many.
    #[serde(default)]
    limit: PageSize,
    /// The next page: `next` of the answer before.
    #[serde(default)]
    after: Position,
}

impl IncidentFilter {
    fn matches(&self, incident: &Incident) -> bool {
        let headline = &incident.headline;
        headline.ended.is_none_or(|ended| self.since.is_some_and(|since| ended >= since.0))
            && self.until.is_none_or(|until| headline.since < until.0)
            && self.group.as_ref().is_none_or(|group| incident.groups.contains(group))
            && self.kind.is_none_or(|kind| kind == headline.kind)
    }
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new()
        .route("/incidents", get(list_incidents))
        .route("/incidents/{id}", get(get_incident).layer(from_fn(super::search)))
}

/// Sorts incidents as people need them, because only the first few are shown. Ended ones come last,
/// and keep their order.
pub(super) fn worst_first(incidents: &mut [Arc<Incident>]) {
    incidents.sort_by_key(|incident| {
        let headline = &incident.headline;
        let is_down = headline.kind.is_outage()
            && headline.pattern == Pattern::Outage
            && headline.severity > Severity::Info;
        // What is still down ranks by its present size, however many others have recovered.
        let is_recovering = !is_down && 2 * incident.affected < incident.peak;
        let rank = (
            incident.silenced().is_none(),
            incident.recovered.is_none(),
            is_down,
            !is_recovering,
            headline.severity,
            incident.affected,
            headline.opened,
        );
        Reverse(headline.ended.is_none().then_some(rank))
    });
}

/// Counts the incidents that opened within the last hour, and have neither recovered nor been
/// silenced.
pub(super) fn count_new(incidents: &[Arc<Incident>]) -> usize {
    let now = clock::unix_millis();
    let new = incidents.iter().filter(|incident| {
        now.saturating_sub(incident.headline.opened) < NEW_FOR.as_millis() as u64
            && incident.recovered.is_none()
            && incident.silenced().is_none()
    });
    new.count()
}

/// Searches the archive, if it has incidents that memory lacks.
async fn older(
    shared: &WebState,
    since: u64,
    most: usize,
    is_wanted: impl Fn(&Incident) -> bool + Send + 'static,
) -> Result<Vec<Arc<Incident>>, Problem> {
    let board = &shared.web.exporter.live.incidents;
    let current = board.current();
    let folder = board.folder.get().cloned();
    let Some(folder) = folder.filter(|_| current.ended().count() >= RECENT) else {
        return Ok(Vec::new());
    };
    let is_older = move |incident: &Incident| {
        is_wanted(incident) && current.find(&incident.headline.id).is_none()
    };
    read_history(shared, move |events| {
        let mut found = archive::find(&folder, since, most, &is_older)?;
        heartprobe_history::add_copied_incidents(events, &mut found, most, &is_older)?;
        Ok(found)
    })
    .await
}

/// Returns the wanted incidents, at least `enough` if there are so many. None is wanted that ended before `since`.
pub async fn find(
    shared: &WebState,
    since: Option<u64>,
    enough: usize,
    is_wanted: impl Fn(&Incident) -> bool + Send + 'static,
) -> Result<Vec<Arc<Incident>>, Problem> {
    let current = shared.web.exporter.live.incidents.current();
    let known = current.open.iter().chain(current.ended());
    let mut found: Vec<_> = known.filter(|incident| is_wanted(incident)).cloned().collect();
    let oldest = current.ended().last().and_then(|oldest| oldest.headline.ended);
    if let missing @ 1.. = enough.saturating_sub(found.len())
        && let Some(since) = since.filter(|&since| Some(since) <= oldest)
    {
        found.extend(older(shared, since, missing, is_wanted).await?);
    }
    Ok(found)
}

/// Returns a notice if incidents that ended after `since` may have been dropped for lack of space.
pub async fn describe_dropped(shared: &WebState, since: Option<u64>) -> Option<String> {
    let board = &shared.web.exporter.live.incidents;
    let since = since?;
    let folder = board.folder.get()?.clone();
    // An answer from memory must not wait for the disk.
    if board.current().ended().nth(RECENT - 1)?.headline.ended < Some(since) {
        return None;
    }
    let read = read_history(shared, move |_| archive::describe_dropped(&folder, since));
    read.await.unwrap_or_else(|problem| Some(problem.1))
}

/// Lists incidents.
async fn list_incidents(
    Shared(shared): Shared<Arc<WebState>>,
    Query(filter): Query<IncidentFilter>,
) -> Result<Response, Problem> {
    let first = filter.after.0 as usize;
    let PageSize(limit) = filter.limit;
    let since = filter.since.map(|since| since.0);
    // All open ones are among them, whatever the limit.
    let mut found =
        find(&shared, since, first + limit + 1, move |incident| filter.matches(incident)).await?;
    worst_first(&mut found);
    let is_last = found.len() <= first + limit;
    let missing = describe_dropped(&shared, since.filter(|_| is_last)).await;
    let listed: Vec<_> = found.into_iter().skip(first).take(limit).collect();
    Ok(answer(&IncidentPage {
        missing,
        new_incidents: count_new(&listed),
        next: (!is_last).then(|| (first + limit).to_string()),
        incidents: listed
            .iter()
            .map(|incident| shared.web.exporter.live.incident_report(incident))
            .collect(),
    }))
}

/// Returns what is wrong with a host that is `up`, since the cause of its verdict does not say it.
fn gray_failure(reading: &TargetReading<'_>) -> Option<String> {
    let loss = reading.loss().ratio().filter(|&loss| loss > 0.0).map(|loss| Measurement::Loss {
        permille: (loss * 1e3) as u32,
        one_path_of: None,
        source_port: None,
    });
    let mtu = reading
        .mtu()
        .limit()
        .zip(reading.class.mtu)
        .map(|(passes, wanted)| Measurement::Mtu { passes, wanted });
    let baseline = reading.baseline();
    let slow = baseline.high().zip(baseline.usual()).map(|(high, usual)| Measurement::Slow {
        micros: high.as_micros() as u32,
        usual_micros: usual.as_micros() as u32,
    });
    let texts: Vec<_> = [loss, mtu, slow]
        .iter()
        .flatten()
        .map(|measurement| measurement.text(reading.class.probe.measures_server()))
        .collect();
    (reading.verdict.state() == State::Up && !texts.is_empty()).then(|| texts.join("; "))
}

/// Returns the incident with this id, or the only one whose id begins with it.
async fn find_by_id(shared: &WebState, id: String) -> Result<Arc<Incident>, Problem> {
    if let Some(incident) = shared.web.exporter.live.incidents.current().find(&id) {
        return Ok(incident.clone());
    }
    let enough = if id.len() < ID_LENGTH { 2 } else { 1 };
    let start = id.clone();
    let is_wanted = move |incident: &Incident| incident.headline.id.starts_with(&start);
    match &find(shared, Some(0), enough, is_wanted).await?[..] {
        [] => Err(Problem(StatusCode::NOT_FOUND, format!("there is no incident {id:?}"))),
        [only] => Ok(only.clone()),
        [one, other, ..] => Err(Problem::bad_request(format!(
            "several incidents begin with {id:?}, such as {} and {}; give more characters",
            one.headline.id, other.headline.id
        ))),
    }
}

/// Describes one incident.
async fn get_incident(
    Shared(shared): Shared<Arc<WebState>>,
    Path(id): Path<String>,
) -> Result<Response, Problem> {
    let live = &shared.web.exporter.live;
    let incident = find_by_id(&shared, id).await?;
    let overview = live.overview();
    let members = incident.members.iter().map(|id| {
        let known = overview.fleet.find(id).and_then(|index| overview.target(index));
        IncidentMember {
            id: id.clone(),
            ambiguous: overview.fleet.is_ambiguous(&id.group, &id.target),
            state: known.as_ref().map(|known| known.verdict.state()),
            behind: known.as_ref().is_some_and(|known| overview.is_behind_dead_parent(known.index)),
            cause: known.map(|known| {
                overview
                    .reading(known.index)
                    .and_then(|reading| gray_failure(&reading))
                    .unwrap_or_else(|| {
                        super::targets::explain(&overview, known.index, &known.cause)
                    })
            }),
        }
    });
    let mut members: Vec<_> = members.collect();
    let dead_parent = first_step::parent(&incident).filter(|parent| {
        let index = overview.fleet.find(parent);
        index.is_some_and(|index| !overview.verdict(index).state().is_up())
    });
    sort_by_rank(&mut members, |member| {
        if Some(&member.id) == dead_parent {
            return i128::MIN;
        }
        member.state.map_or(1, |state| -i128::from(state.severity()))
    });
    let timeline = incident.timeline.iter().map(|milestone| IncidentMilestone {
        time: rfc3339(milestone.time),
        affected: milestone.affected,
        withdrawn: milestone.has_withdrawn,
    });
    let selector = match &incident.headline.scope {
        IncidentScope::Labels(labels) => labels.iter().map(|label| label.clone().into()).collect(),
        _ => Vec::new(),
    };
    // The verdicts of the listed members stand for those of all.
    let shown = members.iter().filter_map(|member| {
        let known = overview.target(overview.fleet.find(&member.id)?)?;
        let probe = overview.fleet.class_of(known.target).probe;
        (!known.verdict.state().is_up()).then(|| (probe, known.cause.without_checks()))
    });
    let is_lasting = incident.recovered.is_none() && incident.headline.ended.is_none();
    let parent = dead_parent.map(|parent| overview.fleet.shown(parent.clone()));
    Ok(answer(&IncidentDetail {
        first_step: is_lasting.then(|| first_step::choose(&incident, parent.as_ref(), shown)),
        serving: serving::of(&incident, &overview),
        silences: maintenance::of_incident(&incident, live),
        ended_silence: incident.silence.as_ref().filter(|one| one.until.is_some()).map(Into::into),
        report: live.incident_report(&incident),
        actions: live
            .extensions
            .all()
            .iter()
            .flat_map(|one| one.timeline(&incident, &live.incidents, &overview.fleet))
            .collect(),
        members,
        timeline: timeline.collect(),
        selector,
    }))
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::incident;

    use super::*;

    #[test]
    fn what_is_down_leads_whatever_its_age() {
        use IncidentKind::{Down, Loss, Slow, Zombie};
        use Severity::{Critical, Info, Warning};

        let expected = [
            ("rack", Down, Critical, [40, 40], 30),
            ("stragglers", Down, Critical, [2, 80], 2),
            ("url", Zombie, Critical, [1, 1], 4),
            ("database", Down, Critical, [1, 1], 500),
            ("lab", Down, Warning, [9, 9], 3),
            ("loss", Loss, Critical, [80, 80], 20),
            ("slow", Slow, Warning, [900, 900], 1),
            ("printer", Down, Info, [1, 1], 1),
            ("fading loss", Loss, Critical, [3, 80], 10),
            ("recovered", Down, Critical, [0, 80], 2),
            ("ended", Down, Critical, [0, 900], 1),
        ];
        let mut incidents = expected.map(|(id, kind, severity, [affected, peak], minutes)| {
            let mut incident = Incident { affected, peak, ..incident(id) };
            incident.headline.kind = kind;
            incident.headline.severity = severity;
            incident.headline.opened = clock::unix_millis() - minutes * 60_000;
            incident.recovered = (affected == 0).then_some(0);
            incident.headline.ended = (id == "ended").then_some(0);
            Arc::new(incident)
        });
        incidents.reverse();
        worst_first(&mut incidents);
        assert_eq!(incidents.each_ref().map(|one| &*one.headline.id), expected.map(|one| one.0));
        assert_eq!(count_new(&incidents), 8);
    }
}
