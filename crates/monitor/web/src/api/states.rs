//! The state of every target in one answer, one character each: what the map of the page shows.

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use axum::{
    Router,
    extract::{Query, State as Shared},
    http::HeaderMap,
    response::Response,
    routing::get,
};
use heartprobe_http::problem::Problem;
use heartprobe_live::{fleet_cache::FleetCache, overview::Overview, snapshot::Live};
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::{
    heat::Heat,
    layout::{self, Part},
    paging::{Novelty, is_down},
    scan_cache::ScanCache,
};
use crate::{WebState, representation::Representation};

/// How long an answer also serves others, so that a hundred open pages cost no more than a few. The page asks later than this
/// after a change, so that the answer has it.
const SHARED_FOR: Duration = Duration::from_millis(250);

/// The first character of the states of targets in maintenance, and that of all others.
const MAINTENANCE: u8 = b'a';
const USUAL: u8 = b'0';

/// The same for targets that are down, by their [`Novelty`].
const UNANNOUNCED: u8 = b'A';
const OLD: u8 = b'I';

/// Follows the numbers of the states: `unknown` behind a dead parent.
const BEHIND: u8 = 7;

type Answers = Mutex<HashMap<StatesKind, (Instant, Arc<Representation>)>>;

/// The last answers, each with when it was written.
#[derive(Default)]
pub struct LastStates {
    answers: Answers,
    /// Answers with `heat` take longer, and must not hold the lock of the others.
    heat_answers: Answers,
    groups: FleetCache<Vec<Part>>,
    /// By the labels that make a zone.
    pub(super) zones: FleetCache<Mutex<HashMap<Vec<String>, Vec<Part>>>>,
    pub(super) heat: ScanCache<Heat, String>,
}

/// What an answer depends on, apart from the fleet.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct StatesKind {
    /// By how many levels of the topology the targets are arranged; `None`: by group.
    pub levels: Option<usize>,
    pub alphabet: Alphabet,
}

/// Which characters are used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize)]
pub(super) struct Alphabet {
    /// Write `7`, or `h` in maintenance, for targets that are `unknown` behind a dead parent.
    #[serde(default)]
    pub behind: bool,
    /// Count from `A` for targets that are down and unannounced, and from `I` for old deaths.
    #[serde(default)]
    pub paging: bool,
    /// Add a second character for each target, with its delay or loss.
    pub heat: Option<Heat>,
}

/// The states of all targets.
#[derive(Debug, Serialize, Deserialize)]
pub struct FleetStates {
    /// Changes with the fleet, as in `/api/v1/targets`.
    pub fleet: u64,
    /// All groups, in the order of the configuration.
    pub groups: Vec<GroupStates>,
    /// The upper bound of each step of `heat`, if that is requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub heat_bounds: Vec<f64>,
}

/// The states of a group's targets.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupStates {
    /// The name of the group.
    pub group: String,
    /// A character for each target: `0` to `6` for its state, or `a` to `g` in maintenance.
    pub states: String,
    /// How many of its targets are in maintenance until they are up.
    pub known_dead: u64,
    /// If requested, a character for each target: `0` plus its step, or `-` if it has no value.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub heat: String,
}

/// Returns the state in which people see the target with this character: one behind a dead parent looks dead.
pub fn state(character: u8) -> State {
    let first = match character {
        MAINTENANCE.. => MAINTENANCE,
        OLD.. => OLD,
        UNANNOUNCED.. => UNANNOUNCED,
        _ => USUAL,
    };
    match character.wrapping_sub(first) {
        BEHIND => State::Dead,
        number => State::from_number(number),
    }
}

/// Returns how much attention the target with this character needs.
pub const fn novelty(character: u8) -> Novelty {
    match character {
        UNANNOUNCED..OLD => Novelty::Unannounced,
        OLD..MAINTENANCE => Novelty::Old,
        _ => Novelty::Usual,
    }
}

/// Returns the character of each index of the fleet.
pub(super) fn characters(overview: &Overview<'_>, alphabet: Alphabet) -> String {
    let paging = overview.own.live.incidents.paging.load();
    let waiting = paging.waiting().take_while(|_| alphabet.paging);
    let waiting: HashSet<_> = waiting.filter_map(|key| overview.fleet.find_key(key)).collect();
    let mut all = vec![USUAL + State::Up as u8; overview.fleet.targets.len()];
    let unusual = overview.other_than_up().into_iter();
    for index in unusual.chain(overview.maintenance.keys().copied()) {
        all[index.get()] = character(overview, index, alphabet, waiting.contains(&index));
    }
    String::from_utf8(all).expect("digits and letters")
}

fn character(
    overview: &Overview<'_>,
    index: TargetIndex,
    alphabet: Alphabet,
    is_waiting: bool,
) -> u8 {
    let first = if overview.maintenance.contains_key(&index) {
        MAINTENANCE
    } else if alphabet.paging && is_down(overview, index) {
        let age = overview.own.age(overview.verdict(index).since());
        match Novelty::of_outage(is_waiting, age.as_secs_f64()) {
            Novelty::Unannounced => UNANNOUNCED,
            Novelty::Usual => USUAL,
            Novelty::Old => OLD,
        }
    } else {
        USUAL
    };
    let state = overview.verdict(index).state();
    if alphabet.behind && state == State::Unknown && overview.is_behind_dead_parent(index) {
        return first + BEHIND;
    }
    first + state as u8
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new().route("/states", get(get_states))
}

/// Returns the state of every target, one character each.
async fn get_states(
    Shared(shared): Shared<Arc<WebState>>,
    Query(alphabet): Query<Alphabet>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let kind = StatesKind { levels: None, alphabet };
    let states =
        shared.states.get(kind, || read(&shared.web.exporter.live, &shared.states, alphabet))?;
    Ok(states.answer(&headers))
}

impl LastStates {
    /// Returns the last answer of this kind, or a new one.
    pub(super) fn get<T: Serialize>(
        &self,
        kind: StatesKind,
        read: impl FnOnce() -> T,
    ) -> Result<Arc<Representation>, Problem> {
        let answers = kind.alphabet.heat.map_or(&self.answers, |_| &self.heat_answers);
        let mut last = answers.lock().unwrap_or_else(PoisonError::into_inner);
        last.retain(|_, (at, _)| at.elapsed() < SHARED_FOR);
        if let Some((_, states)) = last.get(&kind) {
            return Ok(states.clone());
        }
        let states = Arc::new(Representation::json(&read())?);
        last.insert(kind, (Instant::now(), states.clone()));
        Ok(states)
    }
}

fn read(live: &Live, last: &LastStates, alphabet: Alphabet) -> FleetStates {
    let overview = live.overview();
    let fleet = &overview.fleet;
    let parts = last.groups.get(fleet, || layout::by_group(fleet));
    let all = characters(&overview, alphabet);
    let heat = alphabet.heat.map(|heat| heat.characters(&overview, &last.heat));
    let known_dead = overview.count_by_group(overview.known_dead().map(|(index, _)| index));
    let groups = fleet.groups.iter().zip(parts.iter()).zip(known_dead);
    let groups = groups.filter(|((group, _), _)| !group.gone);
    FleetStates {
        fleet: fleet.version,
        heat_bounds: alphabet.heat.map_or_default(Heat::bounds).to_vec(),
        groups: groups
            .map(|((group, part), known_dead)| GroupStates {
                known_dead,
                group: group.name.to_string(),
                states: part.pick(&all),
                heat: heat.as_ref().map_or_default(|all| part.pick(all)),
            })
            .collect(),
    }
}
