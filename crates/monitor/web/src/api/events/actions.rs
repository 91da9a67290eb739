//! Merges the steps of actions into the changes of verdicts. They come from two logs, so a page's
//! cursor has a position in each.

use std::fmt;

use heartprobe_fleet::TargetId;
use heartprobe_history::{HistoryBoard, PastEvent};
use heartprobe_http::problem::Problem;
use heartprobe_live::{
    action_reports::{ActionMethod, ActionStep, HostAction, LogPosition},
    snapshot::Live,
};
use heartprobe_verdicts::cause::CauseFacts;
use serde::{Deserialize, Serialize};

use super::{EventCursor, INVALID_CURSOR, ListedEvent, PastQuery, find};
use crate::WebState;

/// The fields of an event that is a step of an action.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListedAction {
    /// Tells it from other steps.
    pub id: String,
    /// The name of the rule, or `on_failure` for an agent.
    pub rule: String,
    /// How it acts.
    pub method: ActionMethod,
    /// What happened.
    pub step: ActionStep,
}

/// Where a page begins: `EVENTS`, or `EVENTS~TIME.NUMBER`. A missing part means the newest entry.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(try_from = "String")]
pub struct PageCursor {
    events: Option<EventCursor>,
    actions: Option<LogPosition>,
}

impl TryFrom<String> for PageCursor {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let Some((events, actions)) = text.split_once('~') else {
            return Ok(Self { events: Some(text.parse()?), actions: None });
        };
        let position = actions.split_once('.');
        let position =
            position.and_then(|(time, number)| time.parse().ok().zip(number.parse().ok()));
        Ok(Self {
            events: (!events.is_empty()).then(|| events.parse()).transpose()?,
            actions: Some(position.ok_or(INVALID_CURSOR)?),
        })
    }
}

impl fmt::Display for PageCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.events.map_or(Ok(()), |events| events.fmt(f))?;
        self.actions.map_or(Ok(()), |(time, number)| write!(f, "~{time}.{number}"))
    }
}

/// Returns up to `limit` events, newest first, and where the next ones begin, or why only those in
/// memory could be read.
pub async fn find_page(
    shared: &WebState,
    query: &PastQuery,
    limit: usize,
) -> (Vec<ListedEvent>, Result<Option<PageCursor>, Problem>) {
    let live = &shared.web.exporter.live;
    let mut cursor = query.after.unwrap_or_default();
    let (changes, next) = find(shared, query, cursor.events, limit).await;
    let steps = find_steps(live, query, cursor.actions, limit + 1);
    let mut changes = changes.into_iter().peekable();
    let mut steps = steps.into_iter().peekable();
    let mut page = Vec::new();
    let mut last_change = None;
    while page.len() < limit {
        let change_time = changes.peek().map(|change| change.time);
        // An action follows the verdict that causes it.
        if let Some((position, step)) = steps.next_if(|((time, _), _)| Some(*time) >= change_time) {
            cursor.actions = Some(position);
            page.push(step);
        } else if let Some(change) = changes.next() {
            last_change = Some((change.id, change.time));
            page.push(change.into());
        } else {
            break;
        }
    }
    let has_rest = changes.peek().is_some() || steps.peek().is_some();
    let next = next.map(|next| {
        if changes.peek().is_none() && next.is_some() {
            cursor.events = next;
        } else if let Some((id, time)) = last_change {
            let copied = live.extensions.board::<HistoryBoard>().copied();
            cursor.events = Some(EventCursor {
                id,
                file: cursor.events.and_then(|earlier| earlier.file),
                time: (copied.length_within(&(0..u64::MAX)) > 0).then_some(time),
            });
        }
        (has_rest || next.is_some()).then_some(cursor)
    });
    (page, next)
}

/// Returns up to `most` wanted steps before a position, newest first.
fn find_steps(
    live: &Live,
    query: &PastQuery,
    before: Option<LogPosition>,
    most: usize,
) -> Vec<(LogPosition, ListedEvent)> {
    if !query.actions {
        return Vec::new();
    }
    let period = query.period();
    let filter = query.filter();
    let end = before.map_or((period.end, 0), |before| before.min((period.end, 0)));
    let meant = filter.meant_targets(&live.whole_fleet());
    let is_wanted = |host: &TargetId| filter.has_host(&meant, &host.group, &host.target);
    let extensions = live.extensions.all();
    let steps =
        extensions.iter().flat_map(|one| one.steps((period.start, 0)..end, &is_wanted, most));
    steps.map(|step| (step.position, listed(step))).collect()
}

fn listed(record: HostAction) -> ListedEvent {
    ListedEvent {
        event: PastEvent {
            id: 0,
            time: record.position.0,
            group: (*record.target.group).into(),
            target: (*record.target.target).into(),
            service: record.service.as_deref().map(Box::from),
            from: None,
            to: None,
            facts: CauseFacts::of_text(&record.text),
            cause: record.text.into(),
        },
        behind: false,
        ambiguous: false,
        action: Some(ListedAction {
            id: format!("{:016x}", record.id),
            rule: record.rule,
            method: record.method,
            step: record.step,
        }),
    }
}
