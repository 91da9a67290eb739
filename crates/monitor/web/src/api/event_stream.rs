//! New events as they happen (server-sent events of the HTML standard).

use std::{collections::VecDeque, convert::Infallible, sync::Arc, time::Duration};

use axum::{
    Extension, Router,
    extract::{Query, State as Shared},
    http::HeaderMap,
    response::{IntoResponse as _, Response, Sse, sse},
    routing::get,
};
use futures_util::{StreamExt as _, stream};
use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_history::PastEvent;
use heartprobe_http::access::Client;
use heartprobe_live::{events::Event, snapshot::Live};
use serde::Deserialize;
use tokio::{
    sync::broadcast::{Receiver, error::RecvError},
    time::{Instant, timeout_at},
};

use super::parameters::StateList;
use crate::WebState;

/// After so long without an event a stream tells its position, so that neither end takes the other for dead.
const QUIET: Duration = Duration::from_secs(15);

/// What wanted events are about.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventFilter {
    /// About targets of this group.
    pub group: Option<String>,
    /// About this target, or `GROUP/TARGET`, and its services.
    pub target: Option<String>,
    /// With one of these new states.
    pub state: Option<StateList>,
    /// Also the beginning and the end of maintenance.
    #[serde(default)]
    pub maintenance: bool,
    /// Also the changes of the fleet, unless a group, a target or a state is asked for.
    #[serde(default)]
    pub fleet: bool,
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new().route("/events/stream", get(follow_events))
}

impl EventFilter {
    /// Returns the targets that `target` means in this fleet, which may have other labels.
    pub(super) fn meant_targets(&self, fleet: &Fleet) -> Vec<TargetId> {
        let named = self.target.iter().flat_map(|name| fleet.named(name));
        named.filter_map(|index| Some(fleet.id_of(fleet.target(index)?))).collect()
    }

    /// Returns whether an event is one of these. `meant` are the [`Self::meant_targets`].
    pub fn has(&self, meant: &[TargetId], event: &PastEvent) -> bool {
        if event.is_fleet_change() {
            return self.fleet
                && self.group.is_none()
                && self.target.is_none()
                && self.state.is_none();
        }
        if event.is_maintenance() {
            // Its hosts are `GROUP/TARGET` or a selector.
            let hosts = &*event.target;
            let names = |label: &str, wanted: &str| {
                hosts.split(',').any(|one| one.split_once('=') == Some((label, wanted)))
            };
            let (group, target) = hosts.split_once('/').unzip();
            return self.maintenance
                && self.state.is_none()
                && self.group.as_deref().is_none_or(|wanted| {
                    wanted.is_empty() || group == Some(wanted) || names("group", wanted)
                })
                && self.target.as_deref().is_none_or(|wanted| {
                    hosts == wanted
                        || target == Some(wanted)
                        || names("target", wanted)
                        || group.zip(target).is_some_and(|names| is_among(meant, names))
                });
        }
        let is_state = |states: &StateList| event.to.is_some_and(|to| states.contains(to));
        self.has_host(meant, &event.group, &event.target)
            && self.state.as_ref().is_none_or(is_state)
    }

    /// Returns all names that a [wanted host](Self::has_host) can have; `None` without `target`.
    pub(super) fn host_names(&self, meant: &[TargetId]) -> Option<Vec<Box<str>>> {
        let wanted = self.target.as_deref()?;
        let without_group = wanted.match_indices('/').map(|(at, _)| &wanted[at + 1..]);
        let names = meant.iter().map(|id| &*id.target).chain(without_group).chain([wanted]);
        Some(names.map(Box::from).collect())
    }

    /// Returns whether a host is among the wanted ones.
    pub(super) fn has_host(&self, meant: &[TargetId], group: &str, target: &str) -> bool {
        let is_target = |wanted: &str| {
            let in_group = wanted.strip_prefix(group);
            let in_group = in_group.and_then(|rest| rest.strip_prefix('/'));
            wanted == target || in_group == Some(target) || is_among(meant, (group, target))
        };
        self.group.as_deref().is_none_or(|wanted| wanted == group)
            && self.target.as_deref().is_none_or(is_target)
    }
}

fn is_among(targets: &[TargetId], (group, target): (&str, &str)) -> bool {
    targets.iter().any(|id| *id.group == *group && *id.target == *target)
}

/// Sends new events as they happen
///
/// After an event `lagged` some are missing: read the states of the targets again.
async fn follow_events(
    Shared(shared): Shared<Arc<WebState>>,
    Query(filter): Query<EventFilter>,
    Extension(client): Extension<Client>,
    headers: HeaderMap,
) -> Response {
    let known = headers.get("last-event-id");
    // An id that is none of ours is one that is no longer kept.
    let known = known.map(|id| id.to_str().ok().and_then(|id| id.parse().ok()).unwrap_or(0));
    let stream = EventStream::new(shared.web.exporter.live.clone(), filter, known);
    let stream = stream::unfold(stream, async |mut stream| {
        let event = stream.next().await?;
        Some((Ok::<_, Infallible>(event), stream))
    });
    // Its client may not be allowed any more. Others connect again by themselves.
    Sse::new(stream.take_until(client.access_changed())).into_response()
}

/// The events for one client. If it reads too slowly, it gets a note that it has missed some.
struct EventStream {
    live: Arc<Live>,
    filter: EventFilter,
    /// A version of the fleet, and the targets that the filter means in it.
    meant: (u64, Vec<TargetId>),
    /// What is sent first.
    first: Option<sse::Event>,
    /// Events that happened while the client was away.
    missed: VecDeque<Arc<Event>>,
    events: Receiver<Arc<Event>>,
    /// The number of the last event that was looked at.
    last: u64,
}

impl EventStream {
    /// Begins after the event `known`, or with the next one.
    fn new(live: Arc<Live>, filter: EventFilter, known: Option<u64>) -> Self {
        let events = live.whole_events().subscribe();
        let newest = live.whole_events().sequence();
        let known = known.unwrap_or(newest);
        let (first, last, missed) = match missed(&live, known) {
            Some(missed) => (position(known), known, missed),
            None => (lagged(newest), newest, VecDeque::new()),
        };
        Self { live, filter, meant: Default::default(), first: Some(first), missed, events, last }
    }

    async fn next(&mut self) -> Option<sse::Event> {
        if let Some(first) = self.first.take() {
            return Some(first);
        }
        let quiet = Instant::now() + QUIET;
        loop {
            let event = match self.missed.pop_front() {
                Some(event) => event,
                None => match timeout_at(quiet, self.events.recv()).await {
                    Ok(Ok(event)) => event,
                    Ok(Err(RecvError::Lagged(_))) => {
                        // The client reads all states again: older events would only confuse it.
                        self.events = self.events.resubscribe();
                        self.last = self.live.whole_events().sequence();
                        return Some(lagged(self.last));
                    }
                    Ok(Err(RecvError::Closed)) => return None,
                    Err(_) => return Some(position(self.last)),
                },
            };
            // Those that the client missed come from the stream, too.
            if event.sequence <= self.last {
                continue;
            }
            self.last = event.sequence;
            let event = PastEvent::from(&*event);
            let fleet = self.live.whole_fleet();
            if self.meant.0 != fleet.version {
                self.meant = (fleet.version, self.filter.meant_targets(&fleet));
            }
            if self.filter.has(&self.meant.1, &event) {
                let data = serde_json::to_string(&event).ok()?;
                return Some(position(self.last).data(data));
            }
        }
    }
}

/// Returns the events after this one, or `None` if some of them are no longer kept.
fn missed(live: &Live, known: u64) -> Option<VecDeque<Arc<Event>>> {
    if known == live.whole_events().sequence() {
        return Some(VecDeque::new());
    }
    let mut recent = live.whole_events().recent();
    let next = recent.binary_search_by_key(&known.checked_add(1)?, |event| event.sequence);
    Some(recent.split_off(next.ok()?).into())
}

/// Tells the client where it is in the stream. Browsers show nothing without data, but they remember the id.
fn position(last: u64) -> sse::Event {
    sse::Event::default().id(last.to_string())
}

fn lagged(last: u64) -> sse::Event {
    position(last).event("lagged").data("{}")
}
