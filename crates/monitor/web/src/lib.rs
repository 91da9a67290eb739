//! The monitor's web server: metrics for Prometheus, health checks, the API and the page. It reads the monitor's state and history,
//! and changes nothing but maintenance.

#![forbid(unsafe_code)]

pub mod api;
mod badge;
mod coding;
mod links;
pub mod page;
mod representation;
mod scrape;
pub mod target_path;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

use std::{
    io,
    os::fd::AsFd,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    Router,
    extract::{Query, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use heartprobe_fleet::ChangeCounts;
use heartprobe_http::{access::CurrentAccess, server};
use heartprobe_live::exposition::{self, Exporter, ScrapePart};
use heartprobe_os::supervisor;
use heartprobe_rows::probers::ProberHealth;
use tokio::{
    net::TcpListener,
    sync::{Semaphore, mpsc, oneshot, watch},
    time::timeout,
};

pub use self::links::ExternalLink;
use self::{
    api::{cluster::ClusterReader, delays::DelayFilter, scan_cache::ScanCache, states::LastStates},
    coding::Coding,
    page::View,
};

/// How many scrapes are written at once, because each takes CPU time from the prober. Scrapes that wait for their client do not
/// count.
const SCRAPES: usize = 4;

/// How long a scrape waits for its turn: Prometheus gives up after 10 s.
const BEGINS_WITHIN: Duration = Duration::from_secs(5);

/// What `/-/healthy` answers if all is well.
const HEALTHY: &str = "heartprobe is healthy\n";

/// Asks for a reload of the configuration. Gets the result, with an error as the user should see it.
pub type ReloadRequest = oneshot::Sender<Result<ReloadReport, String>>;

/// What a reload has changed.
#[derive(Debug, Default)]
pub struct ReloadReport {
    /// The changes of targets.
    pub counts: ChangeCounts,
    /// A sentence for each key that keeps its old value until a restart.
    pub warnings: Vec<String>,
    /// Whether there are discovery sources. A reload does not wait for their lists.
    pub has_sources: bool,
}

/// What the server shows and does.
pub struct Web {
    /// The data of all pages.
    pub exporter: Arc<Exporter>,
    /// Requests of `/-/reload`. Without a receiver nothing can be reloaded.
    pub reload: mpsc::Sender<ReloadRequest>,
    /// What is known of the cluster, if the monitor belongs to one.
    pub cluster: Option<Arc<dyn ClusterReader>>,
    /// The folder of the history, if events are recorded.
    pub history: Option<PathBuf>,
    /// Links from the page to other programs.
    pub links: Vec<ExternalLink>,
    /// What features add.
    pub routes: Routes,
    /// Who may ask it.
    pub access: CurrentAccess,
}

/// The paths and views of features.
#[derive(Default)]
pub struct Routes {
    /// Whole paths. Those of the API go through [`api::reading`] or [`api::searching`].
    pub router: Router<Arc<WebState>>,
    /// Views of the page.
    pub views: Vec<View>,
}

impl From<Router<Arc<WebState>>> for Routes {
    fn from(router: Router<Arc<WebState>>) -> Self {
        Self { router, views: Vec::new() }
    }
}

/// Answers while the monitor starts, until `started` is ready: loading files and creating eBPF maps can take seconds. Listens
/// together with `listener`, which loses no connection when this ends.
///
/// # Errors
/// If the process has no file descriptor left.
pub fn serve_start<F: Future<Output = ()>>(
    listener: &TcpListener,
    access: CurrentAccess,
    started: F,
) -> io::Result<impl Future<Output = ()> + use<F>> {
    let shared = listener.as_fd().try_clone_to_owned()?;
    let shared = TcpListener::from_std(shared.into())?;
    // A browser asks again by itself.
    let again = [(header::REFRESH, "2")];
    let text = "heartprobe is starting\n";
    let starting = (StatusCode::SERVICE_UNAVAILABLE, again, text);
    let router = Router::new().route("/-/healthy", get(HEALTHY)).fallback(starting);
    Ok(server::serve(shared, access, router, started))
}

/// Serves until `stop` is ready, and ends within a second after that, whatever its clients do.
pub async fn serve(listener: TcpListener, mut web: Web, stop: impl Future<Output = ()>) {
    let routes = std::mem::take(&mut web.routes);
    let access = web.access.clone();
    let stopping = watch::Sender::new(false);
    let scrapes = Arc::new(Semaphore::new(SCRAPES));
    let shared = Arc::new(WebState {
        web,
        scrapes,
        alert_scrapes: Arc::new(Semaphore::new(SCRAPES)),
        states: LastStates::default(),
        delays: ScanCache::default(),
        stopping: stopping.clone(),
    });
    server::serve(listener, access, router(shared, routes), stop).await;
    stopping.send_replace(true);
    // The thread of a scrape must not outlive the runtime whose timers it uses.
    stopping.closed().await;
}

/// What every request can use.
pub struct WebState {
    /// What the server was started with.
    pub web: Web,
    scrapes: Arc<Semaphore>,
    /// A scrape of only the alerts must not wait behind large ones.
    alert_scrapes: Arc<Semaphore>,
    states: LastStates,
    delays: ScanCache<DelayFilter, representation::Representation>,
    /// Only scrapes subscribe. The server waits for subscribers, and must not wait for a search that holds this state.
    stopping: watch::Sender<bool>,
}

fn router(shared: Arc<WebState>, further: Routes) -> Router {
    Router::new()
        .merge(page::router(&further.views, shared.web.access.clone()))
        .merge(badge::router())
        .route("/metrics", get(metrics))
        .route("/-/healthy", get(healthy))
        .route("/-/ready", get(ready))
        .route("/-/reload", post(reload).put(reload))
        .nest("/api/v1", api::router())
        .merge(further.router)
        .with_state(shared)
}

async fn metrics(
    State(shared): State<Arc<WebState>>,
    Query(parameters): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Response {
    let part = match scrape::selected_part(&parameters) {
        Ok(part) => part,
        Err(scrape::UnknownPart(name)) => {
            let error = format!("collect[]: unknown part {name:?}; use alerts or details\n");
            return (StatusCode::BAD_REQUEST, error).into_response();
        }
    };
    let places = match part {
        ScrapePart::Alerts => &shared.alert_scrapes,
        ScrapePart::All | ScrapePart::Details => &shared.scrapes,
    };
    let Ok(Ok(place)) = timeout(BEGINS_WITHIN, places.clone().acquire_owned()).await else {
        let busy = "too many scrapes at once: scrape less often, or from fewer places\n";
        return (StatusCode::SERVICE_UNAVAILABLE, busy).into_response();
    };
    let coding = Coding::best(&headers);
    let exporter = shared.web.exporter.clone();
    let body = match scrape::body(exporter, part, coding, place, shared.stopping.subscribe()) {
        Ok(body) => body,
        Err(error) => {
            tracing::warn!("cannot answer a scrape: {error}");
            return (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response();
        }
    };
    let mut response = body.into_response();
    let headers = response.headers_mut();
    let content_type = header::HeaderValue::from_static(exposition::CONTENT_TYPE);
    headers.insert(header::CONTENT_TYPE, content_type);
    let vary = header::HeaderValue::from_static("accept-encoding");
    headers.insert(header::VARY, vary);
    if coding == Coding::Gzip {
        let gzip = header::HeaderValue::from_static("gzip");
        headers.insert(header::CONTENT_ENCODING, gzip);
    }
    response
}

async fn healthy(State(shared): State<Arc<WebState>>) -> (StatusCode, String) {
    health(&shared.web.exporter.live.observed.probers, Instant::now())
}

fn health(probers: &ProberHealth, now: Instant) -> (StatusCode, String) {
    let failure = supervisor::vital_failure().map(|failure| failure.to_string());
    match probers.stall(now).or(failure) {
        None => (StatusCode::OK, HEALTHY.to_owned()),
        Some(stall) => (StatusCode::SERVICE_UNAVAILABLE, format!("{stall}\n")),
    }
}

async fn ready(State(shared): State<Arc<WebState>>) -> (StatusCode, String) {
    let live = &shared.web.exporter.live;
    let fleet = live.whole_fleet();
    let not_ready = "heartprobe does not probe all targets yet";
    if !live.observed.probers.is_ready() {
        (StatusCode::SERVICE_UNAVAILABLE, format!("{not_ready}\n"))
    } else if let Some(list) = fleet.awaited_list() {
        (StatusCode::SERVICE_UNAVAILABLE, format!("{not_ready}: {list}\n"))
    } else if let Some(list) = fleet.unread.first() {
        (StatusCode::OK, format!("heartprobe is ready, but {list}\n"))
    } else {
        (StatusCode::OK, "heartprobe is ready\n".to_owned())
    }
}

async fn reload(State(shared): State<Arc<WebState>>) -> (StatusCode, String) {
    let (request, outcome) = oneshot::channel();
    // If sending fails, the request is dropped, and `outcome` ends with an error.
    let _ = shared.web.reload.send(request).await;
    match outcome.await {
        Ok(Ok(ReloadReport { counts, warnings, has_sources })) => {
            let mut lines = vec!["configuration reloaded".to_owned(), counts.to_string()];
            if has_sources {
                let later = "discovery reads its lists again; heartprobe events shows its changes";
                lines.push(later.to_owned());
            }
            lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
            (StatusCode::OK, lines.join("\n") + "\n")
        }
        Ok(Err(error)) => {
            let failed = format!("reload failed, configuration unchanged: {error}\n");
            (StatusCode::INTERNAL_SERVER_ERROR, failed)
        }
        Err(_) => {
            let nobody = "nothing to reload: no configuration file, or heartprobe is stopping\n";
            (StatusCode::SERVICE_UNAVAILABLE, nobody.to_owned())
        }
    }
}

#[cfg(test)]
mod tests;
