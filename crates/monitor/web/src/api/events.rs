//! The events of the past, in pages.

mod actions;

use std::{fmt, io, ops::Range, path::Path, str::FromStr, sync::Arc};

use axum::{
    Router,
    extract::{Query, State as Shared},
    response::{IntoResponse as _, Response},
    routing::get,
};
use futures_util::{StreamExt as _, stream};
use heartprobe_history as history;
use heartprobe_history::PastEvent;
use heartprobe_http::problem::Problem;
use heartprobe_live::incidents::report::rfc3339;
use heartprobe_verdicts::{cause::CauseKind, verdict::State};
use serde::{Deserialize, Serialize};

pub use self::actions::ListedAction;
use self::actions::{PageCursor, find_page};
use super::{
    answer,
    csv::{self, AnswerFormat},
    event_stream::EventFilter,
    parameters::{PageSize, StateList, TimeParameter},
    read_history,
};
use crate::WebState;

/// How many events are read at once for CSV: about those of one file.
const CSV_PART: usize = 50_000;

const INVALID_CURSOR: &str = "expected next of the answer before";

/// The names of the columns of [`csv_row`].
const CSV_HEAD: [&str; 8] =
    ["time", "group", "target", "service", "from", "to", "cause", "failed_checks"];

/// Some of the events, newest first.
#[derive(Debug, Serialize, Deserialize)]
pub struct EventPage<E = PastEvent> {
    /// The events.
    pub events: Vec<E>,
    /// Where the next page begins, for `after`; `null`: this is the last one.
    pub next: Option<String>,
    /// Says which events are missing: the disk could not be read, or the record covers only one shard.
    pub missing: Option<String>,
    /// On the last page with `additions`: when the history begins. The targets of the monitor's
    /// first start have no recorded addition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begins: Option<String>,
}

/// An event with the fields that only the list has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListedEvent {
    /// The event. A step of an action has the id 0 and no states.
    #[serde(flatten)]
    pub event: PastEvent,
    /// Whether the host became `unknown` behind a dead parent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub behind: bool,
    /// Whether another group has a target of this name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ambiguous: bool,
    /// Set if it is a step of an action.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action: Option<ListedAction>,
}

impl From<PastEvent> for ListedEvent {
    fn from(event: PastEvent) -> Self {
        Self {
            behind: event.to == Some(State::Unknown) && event.facts.kind == CauseKind::Behind,
            ambiguous: false,
            event,
            action: None,
        }
    }
}

/// Which events of the past are asked for.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "each is a parameter")]
struct PastQuery {
    /// From this time on.
    since: Option<TimeParameter>,
    /// Until this time.
    until: Option<TimeParameter>,
    /// About targets of this group.
    group: Option<String>,
    /// About this target, or `GROUP/TARGET`, and its services.
    target: Option<String>,
    /// With one of these new states.
    state: Option<StateList>,
    /// Also the beginning and the end of maintenance.
    #[serde(default)]
    maintenance: bool,
    /// Also the changes of the fleet.
    #[serde(default)]
    fleet: bool,
    /// Also the addition of targets and services.
    #[serde(default)]
    additions: bool,
    /// Also the steps of actions, whatever `state` says.
    #[serde(default)]
    actions: bool,
    /// At most this many; as CSV usually all.
    limit: Option<PageSize>,
    /// As JSON or CSV.
    #[serde(default)]
    format: AnswerFormat,
    /// The next page: `next` of the answer before.
    after: Option<PageCursor>,
}

impl PastQuery {
    fn filter(&self) -> EventFilter {
        EventFilter {
            group: self.group.clone(),
            target: self.target.clone(),
            state: self.state.clone(),
            maintenance: self.maintenance,
            fleet: self.fleet,
        }
    }

    /// Returns the wanted times, ms since the Unix epoch.
    fn period(&self) -> Range<u64> {
        self.since.map_or(0, |since| since.0)..self.until.map_or(u64::MAX, |until| until.0)
    }
}

/// Where the changes of verdicts continue on a page.
#[derive(Clone, Copy, Debug)]
struct EventCursor {
    /// After the event with this number.
    id: u64,
    /// In this file of the history, see [`history::find`], or in memory.
    file: Option<u64>,
    /// The time of that event, if some events are copies from other monitors: their ids do not compare with the monitor's own.
    time: Option<u64>,
}

impl EventCursor {
    /// Returns the time of its event, if that is a copy.
    fn time_of_copy(self) -> Option<u64> {
        self.time.filter(|&time| history::record::is_copy(self.id, time))
    }

    /// Returns whether an event belongs on this page or a later one.
    fn has(self, event: &PastEvent) -> bool {
        match self.time {
            Some(time) if event.is_copy() != self.time_of_copy().is_some() => event.time < time,
            _ => event.id < self.id,
        }
    }
}

impl FromStr for EventCursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (text, time) = match text.split_once('_') {
            Some((text, time)) => (text, time.parse().map(Some)),
            None => (text, Ok(None)),
        };
        let (id, file) = match text.split_once('-') {
            Some((id, file)) => (id.parse(), file.parse().map(Some)),
            None => (text.parse(), Ok(None)),
        };
        match (id, file, time) {
            (Ok(id), Ok(file), Ok(time)) => Ok(Self { id, file, time }),
            _ => Err(INVALID_CURSOR),
        }
    }
}

impl fmt::Display for EventCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id)?;
        self.file.map_or(Ok(()), |file| write!(f, "-{file}"))?;
        self.time.map_or(Ok(()), |time| write!(f, "_{time}"))
    }
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new().route("/events", get(list_events))
}

/// Lists changes of verdicts, newest first.
async fn list_events(
    Shared(shared): Shared<Arc<WebState>>,
    Query(query): Query<PastQuery>,
) -> Response {
    let since = query.since.map_or(0, |since| since.0);
    let missing = history::describe_shard(&shared.web.exporter.live, since);
    if query.format == AnswerFormat::Json {
        let PageSize(limit) = query.limit.unwrap_or_default();
        let has_additions = query.additions;
        // While the disk fails, those in memory are better than none.
        let (mut events, next) = find_page(&shared, &query, limit).await;
        let fleet = shared.web.exporter.live.whole_fleet();
        for ListedEvent { event, ambiguous, .. } in &mut events {
            *ambiguous = !event.group.is_empty() && fleet.is_ambiguous(&event.group, &event.target);
        }
        let begins = match next {
            Ok(None) if has_additions => read_history(&shared, history::beginning).await.ok(),
            Err(problem) if has_additions => return problem.into_response(),
            _ => None,
        };
        let failure =
            next.as_ref().err().map(|problem| format!("older events are missing: {}", problem.1));
        return answer(&EventPage {
            begins: begins.flatten().map(rfc3339),
            events,
            next: next.ok().flatten().map(|next| next.to_string()),
            missing: failure.or(missing),
        });
    }
    let parts = stream::try_unfold(Some((shared, query)), async |asked| {
        let Some((shared, query)) = asked else {
            return Ok(None);
        };
        let (events, next) =
            find_page(&shared, &query, query.limit.map_or(CSV_PART, |limit| limit.0)).await;
        let after =
            next.map_err(|problem| io::Error::other(problem.1))?.filter(|_| query.limit.is_none());
        let rows: Vec<_> = events.iter().map(|listed| csv_row(&listed.event)).collect();
        Ok(Some((csv::csv(&rows), after.map(|_| (shared, PastQuery { after, ..query })))))
    });
    let head = csv::csv(&[CSV_HEAD.map(str::to_owned)]);
    csv::stream(stream::iter([Ok(head)]).chain(parts), missing.as_deref())
}

/// Returns the cells of an event.
fn csv_row(event: &PastEvent) -> [String; 8] {
    let name = |state: Option<State>| state.map_or("", State::name).to_owned();
    [
        humantime::format_rfc3339_millis(event.happened()).to_string(),
        event.group.to_string(),
        event.target.to_string(),
        event.service.as_deref().unwrap_or_default().to_owned(),
        name(event.from),
        name(event.to),
        event.cause.to_string(),
        event.facts.failed_checks(),
    ]
}

/// Returns up to `limit` events, and where the next ones begin, or why only those in memory could be read.
async fn find(
    shared: &WebState,
    query: &PastQuery,
    after: Option<EventCursor>,
    limit: usize,
) -> (Vec<PastEvent>, Result<Option<EventCursor>, Problem>) {
    let since = query.period().start;
    let until = query.period().end;
    // Newer copies need not be read again. The minute allows for events that were recorded out of order.
    let last_copy = after.and_then(EventCursor::time_of_copy);
    let until = last_copy.map_or(until, |time| until.min(time.saturating_add(60_000)));
    let filter = query.filter();
    let has_additions = query.additions;
    let meant = filter.meant_targets(&shared.web.exporter.live.whole_fleet());
    let hosts = filter.host_names(&meant);
    let is_wanted = move |event: &PastEvent| {
        (since..until).contains(&event.time)
            && after.is_none_or(|after| after.has(event))
            && (event.is_news() || has_additions && event.from.is_none())
            && filter.has(&meant, event)
    };
    let live = &shared.web.exporter.live;
    let board = live.extensions.board::<history::HistoryBoard>();
    let mut recent = live.whole_events().recent();
    let copied = board.copied();
    if query.additions && shared.web.history.is_some() {
        // In memory, each start of the monitor adds all targets. The disk has only true additions.
        recent.clear();
    }
    let oldest = recent.first().map_or(u64::MAX, |event| event.sequence);
    let is_in_memory = recent
        .first()
        .is_some_and(|event| event.time / 1_000_000 < since && board.is_in_order_since(since));
    let recent = recent.iter().rev().filter(|event| !event.is_restated);
    let recent = recent.filter(|event| {
        let id = event.subject.target();
        let is_named = |hosts: &[Box<str>]| hosts.iter().any(|host| **host == *id.target);
        id.group.is_empty() || hosts.as_deref().is_none_or(is_named)
    });
    let recent = recent.map(|event| PastEvent::from(&**event));
    let recent = recent.filter(|event| {
        event.is_fleet_change() || copied.length_within(&(event.time..event.time + 1)) == 0
    });
    let mut events: Vec<_> = recent.filter(&is_wanted).take(limit + 1).collect();
    // Copies are only on disk, and can be newer than events in memory.
    let page_start = events.get(limit).map_or(since, |event| event.time);
    let has_copies = copied.length_within(&(page_start..until)) > 0;
    let mut file = None;
    if let missing @ 1.. = limit + 1 - if has_copies { 0 } else { events.len() }
        && (has_copies || !is_in_memory)
        && shared.web.history.is_some()
    {
        let newest_file = after.and_then(|after| after.file);
        let newest_file = newest_file.unwrap_or(u64::MAX);
        let is_older =
            move |event: &PastEvent| (event.id < oldest || event.is_copy()) && is_wanted(event);
        let find = move |folder: &Path| {
            history::find_for_hosts(
                folder,
                hosts.as_deref(),
                newest_file,
                since..until,
                missing,
                is_older,
            )
        };
        let found = match read_history(shared, find).await {
            Ok(found) => found,
            Err(problem) => return (events, Err(problem)),
        };
        file = found.file.filter(|_| !has_copies);
        events = history::merge(events, found.events);
    }
    let has_more = events.len() > limit;
    events.truncate(limit);
    let next = events.last().filter(|_| has_more).map(|&PastEvent { id, time, .. }| EventCursor {
        id,
        file,
        time: (copied.length_within(&(0..u64::MAX)) > 0).then_some(time),
    });
    (events, Ok(next))
}
