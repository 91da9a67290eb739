//! The part of Consul's API that service discovery uses. Each group is a service.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, PoisonError, Weak},
    time::{Duration, Instant},
};

use axum::{
    Router,
    extract::{Path, Query, Request, State as Shared},
    http::StatusCode,
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
    routing::get,
};
use heartprobe_fleet::{Fleet, Target, label_texts};
use heartprobe_live::{
    events::Subject,
    overview::{Overview, SubjectReading},
    snapshot::Live,
};
use heartprobe_os::threads;
use heartprobe_values::duration;
use heartprobe_verdicts::verdict::State;
use serde_json::{Value, json};
use tokio::{
    sync::broadcast::error::RecvError,
    time::{interval, sleep, timeout},
};

use crate::{
    ActionLimits,
    api::{
        health_status::{as_json, status},
        shared_answers::{Answer, SharedAnswers},
    },
    decision::drain::{Claim, Health, Match, Pool, PoolHost, Traffic},
};

/// How long a blocking query waits for a change unless it says otherwise, and at most.
const WAIT: Duration = Duration::from_mins(5);

/// How often a blocking query polls for the changes that cause no event.
const FLEET_INTERVAL: Duration = Duration::from_millis(500);

/// The longest delay of an answer that was costly to make.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// The data centre that Consul's clients are told.
const DATA_CENTRE: &str = "heartprobe";

const PASSING: &str = "passing";

type Parameters = HashMap<String, String>;

/// The verdicts, and an index of their changes for blocking queries.
struct Catalog {
    live: Arc<Live>,
    /// The last fleet seen, and its number. A shared fleet keeps its own version when only addresses change.
    fleet: Mutex<(Weak<Fleet>, u64)>,
    /// All blocking queries wake at once when a verdict changes.
    answers: SharedAnswers,
}

impl Catalog {
    /// Returns a number that rises with each change that causes no event: a new fleet, or the end
    /// of flapping.
    fn generation(&self) -> u64 {
        let mut seen = self.fleet.lock().unwrap_or_else(PoisonError::into_inner);
        let fleet = Arc::downgrade(&self.live.whole_fleet());
        if !seen.0.ptr_eq(&fleet) {
            *seen = (fleet, seen.1 + 1);
        }
        seen.1 + self.live.flapping_changes()
    }

    /// Returns a number that also rises with each event. Read it before the data that it stands for.
    fn index(&self) -> u64 {
        self.live.whole_events().sequence() + self.generation()
    }
}

pub(crate) fn router(live: Arc<Live>) -> Router {
    let fleet = Mutex::default();
    Router::new()
        .route("/v1/health/service/{group}", get(health))
        .route("/v1/health/state/{state}", get(checks))
        .route("/v1/catalog/service/{group}", get(instances))
        .route("/v1/catalog/services", get(groups))
        .route_layer(from_fn_with_state(live.clone(), require_fleet))
        .route("/v1/agent/self", get(own))
        .with_state(Arc::new(Catalog { live, fleet, answers: SharedAnswers::default() }))
}

/// Refuses requests until the first fleet is published, which can be after the web server has
/// started. A client would take an empty list for the truth, and drop all its servers.
async fn require_fleet(Shared(live): Shared<Arc<Live>>, request: Request, next: Next) -> Response {
    if live.whole_fleet().groups.is_empty() && !live.observed.probers.is_ready() {
        return (StatusCode::SERVICE_UNAVAILABLE, "heartprobe is starting\n").into_response();
    }
    next.run(request).await
}

/// The targets of a group with their health. With `passing`, only those that serve.
async fn health(
    Shared(catalog): Shared<Arc<Catalog>>,
    Path(group): Path<String>,
    Query(query): Query<Parameters>,
) -> Response {
    wait_for_change(&catalog, &query, |changed| changed == group).await;
    let passing = query.get(PASSING).map(|value| value.to_ascii_lowercase());
    let is_filtered = passing.is_some_and(|value| !matches!(&*value, "0" | "f" | "false"));
    let question = format!("health {is_filtered} {group}");
    search(&catalog, question, group, move |overview, group| {
        let entries = with_status(overview, members(overview, group).collect())
            .into_iter()
            .filter_map(|(reading, status)| {
                let instance = || Instance::new(&overview.fleet, reading.target);
                (!is_filtered || status == PASSING)
                    .then(|| instance().health_entry(&reading, status))
            });
        json_array(entries)
    })
    .await
}

/// The checks of all targets that have a status, or `any`. Traefik watches this list, and asks for
/// the groups again when it changes.
async fn checks(
    Shared(catalog): Shared<Arc<Catalog>>,
    Path(wanted): Path<String>,
    Query(query): Query<Parameters>,
) -> Response {
    wait_for_change(&catalog, &query, |_| true).await;
    let started = Instant::now();
    let answer = in_background(&catalog, format!("checks {wanted}"), move |overview| {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (host, target) in overview.fleet.iter() {
            let group = overview.fleet.class_of(target).group;
            groups.entry(group).or_default().extend(overview.target(host));
        }
        let checks = groups.into_values().flat_map(|group| with_status(overview, group));
        let checks = checks.filter(|(_, status)| wanted == "any" || wanted == *status);
        Ok(json_array(checks.map(|(reading, status)| {
            Instance::new(&overview.fleet, reading.target).check(&reading, status)
        })))
    });
    let answer = answer.await;
    // A client asks again at once, and a large fleet always changes.
    if query.contains_key("index") {
        sleep((4 * started.elapsed()).min(MAX_PAUSE)).await;
    }
    answer
}

/// Gives each target of one group its status. Clients filter by the status themselves, so a target
/// passes unless a rule with the default limits would drain it.
fn with_status<'a>(
    overview: &Overview<'_>,
    group: Vec<SubjectReading<'a>>,
) -> Vec<(SubjectReading<'a>, &'static str)> {
    let mut positions = Vec::new();
    let mut hosts = Vec::new();
    for (position, reading) in group.iter().enumerate() {
        let host = pool_host(overview, reading);
        if host != PoolHost::default() {
            positions.push(position);
            hosts.push((Subject::Target(overview.fleet.id_of(reading.target)), host));
        }
    }
    let pool = Pool {
        size: group.len(),
        flapping: group.iter().filter(|reading| reading.is_flapping).count(),
        is_incomplete: false,
        hosts: hosts.iter().map(|(subject, host)| (subject, *host)).collect(),
    };
    let plan = pool.plan(ActionLimits::default());
    let mut entries: Vec<_> = group.into_iter().map(|reading| (reading, PASSING)).collect();
    for (position, placement) in positions.into_iter().zip(plan.placements) {
        if placement.traffic == Traffic::Off {
            entries[position].1 = status(&entries[position].0).1;
        }
    }
    entries
}

/// Describes a host to the [`Pool`]. This API has no memory, so the verdict's age decides the order.
fn pool_host(overview: &Overview<'_>, reading: &SubjectReading<'_>) -> PoolHost {
    let matched = Some(Claim::Matched(reading.verdict.since()));
    let flapping = reading.is_flapping.then_some(Claim::Flapping);
    let (health, claim) = match reading.verdict.state() {
        State::Zombie => (Health::Zombie, matched),
        State::Dead => (Health::Dead, matched),
        // As `Health::Critical`, it could take the slot of a host that has just become dead.
        State::Critical => (Health::Unconfirmed, matched),
        State::Overloaded => (Health::Up, matched),
        State::Unknown if overview.is_behind_dead_parent(reading.index) => (Health::CutOff, None),
        State::Unknown | State::Pending => (Health::Unconfirmed, flapping),
        State::Up => (Health::Up, flapping),
    };
    PoolHost {
        health,
        claim,
        in_window: reading.maintenance.is_some(),
        is_out: claim == Some(Claim::Flapping),
        matches: if claim == matched { Match::Fresh } else { Match::No },
    }
}

/// All targets of a group, whatever their health.
async fn instances(
    Shared(catalog): Shared<Arc<Catalog>>,
    Path(group): Path<String>,
    Query(query): Query<Parameters>,
) -> Response {
    wait_for_change(&catalog, &query, |changed| changed == group).await;
    search(&catalog, format!("instances {group}"), group, move |overview, group| {
        let instances = members(overview, group);
        let instances = instances.map(|reading| Instance::new(&overview.fleet, reading.target));
        json_array(instances.map(|instance| instance.catalog_entry()))
    })
    .await
}

/// The groups as services, for clients that look for all.
async fn groups(
    Shared(catalog): Shared<Arc<Catalog>>,
    Query(query): Query<Parameters>,
) -> Response {
    wait_for_change(&catalog, &query, |_| true).await;
    let index = catalog.index();
    let fleet = catalog.live.whole_fleet();
    let groups = fleet.groups.iter().filter(|group| !group.gone);
    let groups = groups.map(|group| (group.name.to_string(), json!([])));
    with_index(Answer { index, body: Value::Object(groups.collect()).to_string().into() })
}

async fn own() -> Response {
    as_json(
        &json!({"Config": {"Datacenter": DATA_CENTRE, "NodeName": DATA_CENTRE, "Version": env!("CARGO_PKG_VERSION")}}),
    )
}

/// Answers with a list about one group.
async fn search(
    catalog: &Arc<Catalog>,
    question: String,
    group: String,
    list: impl FnOnce(&Overview<'_>, &str) -> String + Send + 'static,
) -> Response {
    in_background(catalog, question, move |overview| match overview.fleet.unread_list_of(&group) {
        // After an error clients keep the instances that they know.
        Some(list) => Err(list.to_string()),
        None => Ok(list(overview, &group)),
    })
    .await
}

/// Answers on another thread: going through a large fleet takes a while.
async fn in_background(
    catalog: &Arc<Catalog>,
    question: String,
    list: impl FnOnce(&Overview<'_>) -> Result<String, String> + Send + 'static,
) -> Response {
    let source = catalog.clone();
    let make = async {
        let found = threads::run_at_low_priority(&threads::SEARCHES, move || {
            let index = source.index();
            let body = list(&source.live.overview())?;
            Ok(Answer { index, body: body.into() })
        });
        found.await.map_err(|error| error.to_string())?
    };
    match catalog.answers.get::<String>(question, make).await {
        Ok(answer) => with_index(answer),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response(),
    }
}

/// Writes one value at a time. The values of a whole fleet would take many times the memory of
/// their text.
fn json_array(values: impl Iterator<Item = Value>) -> String {
    let mut text = String::from("[");
    for value in values {
        let comma = if text.len() > 1 { "," } else { "" };
        text.extend([comma, &value.to_string()]);
    }
    text + "]"
}

fn members<'a>(
    overview: &'a Overview<'_>,
    group: &str,
) -> impl Iterator<Item = SubjectReading<'a>> {
    let fleet = &overview.fleet;
    fleet
        .iter()
        .filter(move |(_, target)| *fleet.group_of(target).name == *group)
        .filter_map(|(index, _)| overview.target(index))
}

/// A target as an instance of a service.
struct Instance {
    id: String,
    node: String,
    service: String,
    address: String,
    port: u16,
    labels: HashMap<String, String>,
}

impl Instance {
    fn new(fleet: &Fleet, target: &Target) -> Self {
        let node = target.label().to_string();
        let service = fleet.group_of(target).name.to_string();
        let address = target.address.map(|at| at.ip().to_string());
        let labels: HashMap<_, _> = label_texts(fleet.all_labels_of(target));
        let port = labels.get("port").and_then(|port| port.parse().ok());
        Self {
            id: format!("{service}/{node}"),
            node,
            service,
            address: address.unwrap_or_default(),
            port: port.unwrap_or(0),
            labels,
        }
    }

    fn health_entry(&self, reading: &SubjectReading<'_>, status: &str) -> Value {
        let Self { id, node, service, address, port, labels } = self;
        json!({
            "Node": {"ID": "", "Node": node, "Address": address, "Datacenter": DATA_CENTRE, "TaggedAddresses": {}, "Meta": {}},
            "Service": {"ID": id, "Service": service, "Tags": [], "Address": address, "Port": port, "Meta": labels},
            "Checks": [self.check(reading, status)],
        })
    }

    fn check(&self, reading: &SubjectReading<'_>, status: &str) -> Value {
        json!({
            "Node": self.node,
            "CheckID": "heartprobe",
            "Name": "heartprobe",
            "Status": status,
            // Traefik's watch ignores a new index unless a field that it knows has changed.
            "Notes": format!("address {}, port {}", self.address, self.port),
            "Output": format!("{}: {}", reading.verdict.state().name(), reading.cause),
            "ServiceID": self.id,
            "ServiceName": self.service,
        })
    }

    fn catalog_entry(&self) -> Value {
        json!({
            "ID": "",
            "Node": self.node,
            "Address": self.address,
            "Datacenter": DATA_CENTRE,
            "TaggedAddresses": {},
            "NodeMeta": {},
            "ServiceID": self.id,
            "ServiceName": self.service,
            "ServiceAddress": self.address,
            "ServicePort": self.port,
            "ServiceTags": [],
            "ServiceMeta": self.labels,
        })
    }
}

fn with_index(Answer { index, body }: Answer) -> Response {
    // Client libraries parse all three of Consul's headers.
    let headers = [
        ("content-type", "application/json".to_owned()),
        ("x-consul-index", index.to_string()),
        ("x-consul-knownleader", "true".to_owned()),
        ("x-consul-lastcontact", "0".to_owned()),
    ];
    (headers, body).into_response()
}

/// Waits for a new [generation](Catalog::generation) or a change in a group after the `index` of the query, for as long as its `wait` says.
async fn wait_for_change(catalog: &Catalog, query: &Parameters, concerns: impl Fn(&str) -> bool) {
    let mut changes = catalog.live.whole_events().subscribe();
    let generation = catalog.generation();
    let known: Option<u64> = query.get("index").and_then(|index| index.parse().ok());
    // After a restart the index begins again, so a client with a higher one is out of date.
    if known != Some(catalog.index()) {
        return;
    }
    let wait = query.get("wait").and_then(|wait| duration::parse(wait).ok());
    let change = async {
        let mut polls = interval(FLEET_INTERVAL);
        while catalog.generation() == generation {
            tokio::select! {
                _ = polls.tick() => {}
                event = changes.recv() => match event {
                    Ok(event) if !concerns(&event.subject.target().group) => {}
                    Ok(_) | Err(RecvError::Lagged(_) | RecvError::Closed) => return,
                },
            }
        }
    };
    let _ = timeout(wait.unwrap_or(WAIT).min(WAIT), change).await;
}
