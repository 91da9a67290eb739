//! The state of every target in one answer, one character each: what the map of the page shows.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use axum::{
    extract::State as Shared,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::Response,
};
use heartprobe_core::verdict::State;
use heartprobe_http::problem::Problem;
use heartprobe_state::{overview::Overview, snapshot::Live};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{WebState, representation::Representation};

/// How long an answer also serves others, so that a hundred open pages cost no more than a few. The page asks later than this
/// after a change, so that the answer has it.
const SHARED_FOR: Duration = Duration::from_millis(250);

/// The first character of the states of targets in maintenance, and that of all others.
const MAINTENANCE: u8 = b'a';
const USUAL: u8 = b'0';

/// The last answer, and when it was written.
#[derive(Default)]
pub struct LastStates(Mutex<Option<(Instant, Arc<Representation>)>>);

/// The states of all targets.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct FleetStates {
    /// Changes with the fleet, as in `/api/v1/targets`.
    pub fleet: u64,
    /// All groups, in the order of the configuration.
    pub groups: Vec<GroupStates>,
}

/// The states of a group's targets.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct GroupStates {
    /// The name of the group.
    pub group: String,
    /// A character for each target: `0` to `6` for its state, or `a` to `g` in maintenance.
    pub states: String,
}

/// Returns the state that this character stands for.
pub fn state(character: u8) -> State {
    let first = if character >= MAINTENANCE {
        MAINTENANCE
    } else {
        USUAL
    };
    State::from_number(character.wrapping_sub(first))
}

/// Returns the character for a target.
pub(super) fn character(overview: &Overview<'_>, index: TargetIndex) -> char {
    let first = if overview.maintenance.contains_key(&index) {
        MAINTENANCE
    } else {
        USUAL
    };
    (first + overview.verdict(index).state() as u8).into()
}

pub(super) fn router() -> OpenApiRouter<Arc<WebState>> {
    OpenApiRouter::new().routes(routes!(get_states))
}

/// Returns the state of every target, one character each
#[utoipa::path(get, path = "/states", responses((status = 200, body = FleetStates)))]
async fn get_states(
    Shared(shared): Shared<Arc<WebState>>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let states = shared.states.get(&shared.web.exporter.live)?;
    Ok(states.answer(&headers))
}

impl LastStates {
    /// Returns the last answer, or a new one.
    fn get(&self, live: &Live) -> Result<Arc<Representation>, Problem> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((at, states)) = &*last
            && at.elapsed() < SHARED_FOR
        {
            return Ok(states.clone());
        }
        let states = serde_json::to_vec(&read(live))
            .map_err(|error| Problem(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
        let json = (
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/json"),
        );
        let states = Arc::new(Representation::new(
            HeaderMap::from_iter([json]),
            states.into(),
        ));
        *last = Some((Instant::now(), states.clone()));
        Ok(states)
    }
}

fn read(live: &Live) -> FleetStates {
    let overview = live.overview();
    let fleet = &overview.fleet;
    let mut states = vec![String::new(); fleet.groups.len()];
    for (index, target) in fleet.iter() {
        states[fleet.class_of(target).group as usize].push(character(&overview, index));
    }
    let groups = fleet.groups.iter().zip(states);
    let groups = groups.filter(|(group, _)| !group.gone);
    FleetStates {
        fleet: fleet.version,
        groups: groups
            .map(|(group, states)| GroupStates {
                group: group.name.to_string(),
                states,
            })
            .collect(),
    }
}
