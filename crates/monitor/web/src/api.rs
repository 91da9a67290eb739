//! `/api/v1`: answers in JSON, for programs. Errors are problem details (RFC 9457), and times are written as in RFC 3339.

pub mod actions;
pub mod cluster;
mod common;
pub mod csv;
pub mod delays;
mod event_stream;
pub mod events;
pub mod groups;
mod heat;
pub mod incidents;
mod layout;
pub mod maintenance;
mod measures;
mod monitor;
pub mod paging;
pub mod parameters;
pub(crate) mod scan_cache;
pub mod selection;
pub mod services;
pub mod states;
pub mod summary;
pub mod target;
pub mod targets;
mod zones;

use std::{io, path::Path, sync::Arc, time::Duration};

use axum::{
    Router,
    extract::Request,
    http::{StatusCode, header},
    middleware::{Next, from_fn, map_response},
    response::{IntoResponse, Response},
    routing::get,
};
use heartprobe_history::HistoryBoard;
pub use heartprobe_http::problem::{Problem, as_problem};
use heartprobe_live::snapshot::Live;
use heartprobe_os::threads;
use serde::Serialize;
use tokio::{
    runtime::Handle,
    sync::{Semaphore, oneshot},
    time::{sleep, timeout},
};

use super::{WebState, representation::represent};

/// The description of the API. The end-to-end tests validate real answers against it.
const DESCRIPTION: &str = include_str!("../../../../docs/openapi.json");

/// How long an answer waits for the disk: clients usually wait for 10 s.
const DISK_TIMEOUT: Duration = Duration::from_secs(8);

/// How much of that time it waits for the first record of a run, and how often it looks.
const HISTORY_START_TIMEOUT: Duration = Duration::from_secs(3);
const HISTORY_START_POLL: Duration = Duration::from_millis(10);

/// The places for answers from the history.
static HISTORY_READERS: Semaphore = Semaphore::const_new(2);

/// The places for changes of maintenance, which must not wait behind the searches of readers.
static CHANGES: Semaphore = Semaphore::const_new(8);

/// The place for passes over all targets for their delay. News of an outage must not wait for them.
static SURVEYS: Semaphore = Semaphore::const_new(1);

pub(super) fn router() -> Router<Arc<WebState>> {
    let unknown = || async { Problem(StatusCode::NOT_FOUND, "there is no such path".to_owned()) };
    // Large answers are also compressed on the thread that searches.
    let searches = common::router()
        .merge(groups::router())
        .merge(services::router())
        .merge(states::router())
        .merge(summary::router())
        .merge(targets::router())
        .merge(zones::router())
        .route_layer(from_fn(represent))
        .route_layer(from_fn(search));
    cluster::router()
        .merge(events::router())
        .merge(event_stream::router())
        .merge(incidents::router())
        .merge(maintenance::router())
        .merge(monitor::router())
        .merge(target::router())
        .route("/openapi.json", get(async || json(DESCRIPTION)))
        .route_layer(from_fn(represent))
        .merge(searches)
        .merge(delays::router().route_layer(from_fn(survey)))
        .fallback(unknown)
        .layer(map_response(as_problem))
}

/// Gives a feature's paths what all paths of the API have: compression, entity tags, and errors as problem details.
pub fn reading(paths: Router<Arc<WebState>>) -> Router<Arc<WebState>> {
    paths.route_layer(from_fn(represent)).layer(map_response(as_problem))
}

/// The same for paths whose answers take long, which are computed on another thread.
pub fn searching(paths: Router<Arc<WebState>>) -> Router<Arc<WebState>> {
    let paths = paths.route_layer(from_fn(represent)).route_layer(from_fn(search));
    paths.layer(map_response(as_problem))
}

/// Answers a question on another thread: it may look at every target of a large fleet, and the event loop has more urgent things
/// to do.
pub(super) async fn search(question: Request, next: Next) -> Response {
    answer_in_turn(&threads::SEARCHES, threads::lower_priority, question, next).await
}

/// The same for a pass over all targets for their delay.
async fn survey(request: Request, next: Next) -> Response {
    answer_in_turn(&SURVEYS, threads::lower_priority, request, next).await
}

/// The same for a change of maintenance, which evaluates selectors. Pages depend on it.
async fn change(request: Request, next: Next) -> Response {
    answer_in_turn(&CHANGES, threads::yield_to_probers, request, next).await
}

async fn answer_in_turn(
    places: &'static Semaphore,
    set_priority: fn(),
    question: Request,
    next: Next,
) -> Response {
    let runtime = Handle::current();
    let (_waiting, left) = oneshot::channel::<()>();
    let answer = async {
        // The thread must not wait for timers of a runtime that is stopping.
        tokio::select! {
            biased;
            _ = left => StatusCode::SERVICE_UNAVAILABLE.into_response(),
            answer = next.run(question) => answer,
        }
    };
    let answered = threads::run_in_turn(places, move || {
        set_priority();
        runtime.block_on(answer)
    });
    answered.await.unwrap_or_else(|error| {
        Problem(StatusCode::SERVICE_UNAVAILABLE, error.to_string()).into_response()
    })
}

/// Returns a document as JSON.
pub fn answer(document: &impl Serialize) -> Response {
    match serde_json::to_string(document) {
        Ok(text) => json(text + "\n"),
        Err(error) => Problem(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

fn json(text: impl IntoResponse) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}

/// Waits until a ready monitor has begun its history. Before that, a new one would seem to have none.
async fn history_start(live: &Live) {
    let board = live.extensions.board::<HistoryBoard>();
    while board.is_starting() && live.observed.probers.is_ready() {
        sleep(HISTORY_START_POLL).await;
    }
}

/// Reads the history on another thread.
pub async fn read_history<T: Send + 'static>(
    shared: &WebState,
    read: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Problem> {
    let unavailable = |detail: String| Problem(StatusCode::SERVICE_UNAVAILABLE, detail);
    let Some(folder) = shared.web.history.clone() else {
        return Err(unavailable("this monitor records no events".to_owned()));
    };
    let read = async {
        // A disk that hangs shows in the read.
        let _ = timeout(HISTORY_START_TIMEOUT, history_start(&shared.web.exporter.live)).await;
        threads::run_at_low_priority(&HISTORY_READERS, move || read(&folder)).await
    };
    match timeout(DISK_TIMEOUT, read).await {
        Ok(read) => {
            read.flatten().map_err(|error| unavailable(format!("cannot read the history: {error}")))
        }
        Err(_) => Err(unavailable(format!(
            "reading the history takes more than {} s: ask for a shorter period, or check the monitor's disk and CPU load",
            DISK_TIMEOUT.as_secs()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{Mutex, mpsc},
        time::Duration,
    };

    use axum::{Router, body::Body, routing::get};
    use hyper::service::Service as _;
    use hyper_util::service::TowerToHyperService;

    use super::*;

    #[tokio::test]
    async fn search_ends_with_its_client() {
        let (begin, mut begun) = tokio::sync::mpsc::unbounded_channel();
        let (end, ended) = mpsc::channel();
        let endless = move || {
            let live = heartprobe_live::testing::sample().live;
            let overview = live.overview();
            let matcher = selection::TargetMatcher::default();
            let targets: Vec<_> = overview.fleet.iter().collect();
            let mut found = matcher.filter(&overview, targets.into_iter().cycle());
            begin.send(found.next()).unwrap();
            end.send(found.count()).unwrap();
            async {}
        };
        let router = Router::new().route("/", get(endless)).route_layer(from_fn(search));
        let answered = TowerToHyperService::new(router).call(Request::new(Body::empty()));
        tokio::select! {
            _ = answered => panic!("it has ended by itself"),
            first = begun.recv() => assert!(first.flatten().is_some()),
        }
        ended.recv_timeout(Duration::from_secs(20)).unwrap();
    }

    #[tokio::test]
    async fn search_does_not_block_other_requests() {
        let (go_on, waits) = mpsc::channel();
        let waits = Mutex::new(waits);
        let slow = move || {
            let told = waits.lock().unwrap().recv_timeout(Duration::from_secs(20));
            async move { told.unwrap() }
        };
        let slow = Arc::new(slow);
        let router = Router::new().route("/", get(move || slow())).route_layer(from_fn(search));
        let answered = TowerToHyperService::new(router).call(Request::new(Body::empty()));
        // Both are on the only thread of this event loop.
        let (answer, told) = tokio::join!(answered, async { go_on.send("found") });
        told.unwrap();
        assert_eq!(answer.unwrap().status(), StatusCode::OK);
    }
}
