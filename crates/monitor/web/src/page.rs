//! The page for people: files that a browser runs as they are. What they show comes from the [API](super::api).

use std::{
    collections::HashMap,
    fmt::Write as _,
    sync::{Arc, LazyLock},
};

use axum::{
    Router,
    body::Bytes,
    extract::{Path, State},
    http::{HeaderName, StatusCode, header},
    middleware::from_fn,
    response::{Html, IntoResponse, Response},
    routing::get,
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use heartprobe_http::access::{CurrentAccess, WebAccess};
use ring::digest::{SHA256, digest};

use super::representation::represent;

/// Nothing comes from elsewhere, and nothing that a host or a person has named runs as a script: the only one within the page is
/// known by its digest. [`policy`] adds who may show the page in a frame.
static POLICY: LazyLock<String> = LazyLock::new(|| {
    let script = INDEX.split_once("<script>").map_or("", |(_, rest)| rest);
    let script = script.split_once("</script>").map_or("", |(script, _)| script);
    let digest = BASE64_STANDARD.encode(digest(&SHA256, script.as_bytes()));
    format!(
        "default-src 'none'; script-src 'self' 'sha256-{digest}'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         base-uri 'self'; form-action 'none'; require-trusted-types-for 'script'"
    )
});

/// Returns the policy of the page. Of a configured one it takes only who may show the page in a
/// frame: the other directives could break the page, or weaken it.
fn policy(access: &WebAccess) -> String {
    let configured = access.headers.get(header::CONTENT_SECURITY_POLICY);
    let configured = configured.and_then(|value| value.to_str().ok()).unwrap_or_default();
    let is_about_frames = |directive: &&str| {
        let name = directive.split_whitespace().next();
        name.is_some_and(|name| name.eq_ignore_ascii_case("frame-ancestors"))
    };
    let frames = configured.split([';', ',']).find(is_about_frames);
    format!("{}; {}", *POLICY, frames.map_or("frame-ancestors 'self'", str::trim))
}

const INDEX: &str = include_str!("page/index.html");

macro_rules! files {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("page/", $name)))),*] };
}

/// What `index.html` needs.
const FILES: &[(&str, &str)] = files![
    "action-notes.js",
    "address.js",
    "api.js",
    "banners.js",
    "changes.js",
    "chart.js",
    "choices.js",
    "cluster.js",
    "command.js",
    "common.js",
    "counts.js",
    "delays.js",
    "down.js",
    "event-list.js",
    "events.js",
    "failures.js",
    "fleet.js",
    "found.js",
    "heat.js",
    "hosts.js",
    "icon.svg",
    "incident.js",
    "incident-graph.js",
    "incidents.js",
    "layout.js",
    "main.js",
    "maintenance.js",
    "map.js",
    "measures.js",
    "monitor.js",
    "navigation.js",
    "overview.js",
    "page.css",
    "paging.js",
    "paint.js",
    "pings.js",
    "place.js",
    "refresh.js",
    "search.js",
    "services.js",
    "serving.js",
    "site-state.js",
    "sites.js",
    "slow.js",
    "smoke.js",
    "smoke-grid.js",
    "smoke-plot.js",
    "smoke-scale.js",
    "states.js",
    "table.js",
    "target.js",
    "text.js",
    "time-range.js",
    "time-zone.js",
    "timeline.js",
    "uptime.js",
    "window-actions.js",
    "window-form.js",
    "zones.js",
];

/// Returns the headers of all files. A browser asks for them each time, so that those of two versions never meet.
fn headers() -> [(HeaderName, &'static str); 3] {
    [
        (header::CACHE_CONTROL, "no-cache"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ]
}

/// A view that a feature adds to the page.
#[derive(Clone, Copy, Debug)]
pub struct View {
    /// Its path. The module `NAME.js` exports its functions `load` and `show`. With `search`
    /// it adds to the search, and with `partOfHost` to the page of a host.
    pub name: &'static str,
    /// The text of its tab.
    pub title: &'static str,
    /// Whether its tab is hidden until `/api/v1/monitor` has answered, because the feature may be off.
    pub is_optional: bool,
    /// The names and the content of its modules.
    pub files: &'static [(&'static str, &'static str)],
}

/// The page with the views of features.
struct Page {
    index: String,
    files: HashMap<&'static str, Bytes>,
    access: CurrentAccess,
}

impl Page {
    fn new(views: &[View], access: CurrentAccess) -> Self {
        let files = FILES.iter().chain(views.iter().flat_map(|view| view.files));
        let mut files: HashMap<_, _> =
            files.map(|&(name, content)| (name, content.into())).collect();
        let mut tabs = String::new();
        let mut exports = String::new();
        for View { name, title, is_optional, .. } in views {
            let hidden = if *is_optional { " hidden" } else { "" };
            // Writing to a string does not fail.
            let _ = write!(tabs, r#"<a href="{name}" data-page="{name}"{hidden}>{title}</a> "#);
            let _ = writeln!(exports, "export * as {name} from './{name}.js';");
        }
        files.insert("features.js", exports.into());
        Self { index: INDEX.replace("FEATURES", &tabs), files, access }
    }

    fn policy_header(&self) -> [(HeaderName, String); 1] {
        [(header::CONTENT_SECURITY_POLICY, policy(&self.access.borrow()))]
    }

    /// Returns the page for a view. Its links begin at `root`: it also works behind a proxy that puts it into a folder.
    fn index(&self, view: &str, root: &str) -> Response {
        let page = self.index.replace("VIEW", view).replace("ROOT", root);
        (headers(), self.policy_header(), Html(page)).into_response()
    }

    fn file(&self, name: &str) -> Response {
        let Some(content) = self.files.get(name) else {
            return StatusCode::NOT_FOUND.into_response();
        };
        let kind = match name.rsplit_once('.') {
            Some((_, "js")) => "text/javascript; charset=utf-8",
            Some((_, "css")) => "text/css; charset=utf-8",
            _ => "image/svg+xml",
        };
        (headers(), self.policy_header(), [(header::CONTENT_TYPE, kind)], content.clone())
            .into_response()
    }
}

pub(super) fn router<S: Clone + Send + Sync + 'static>(
    views: &[View],
    access: CurrentAccess,
) -> Router<S> {
    let index = |view: &'static str, root: &'static str| {
        get(async move |State(page): State<Arc<Page>>| page.index(view, root))
    };
    let file = async |State(page): State<Arc<Page>>, Path(name): Path<String>| page.file(&name);
    let mut router = Router::new()
        .route("/", index("fleet", "./"))
        .route("/incidents/{id}", index("incident", "../"))
        .route("/incidents/{id}/", index("incident", "../../"))
        .route("/targets", index("targets", "./"))
        .route("/targets/{group}/{*target}", index("targets", "../../"))
        .route("/page/{file}", get(file));
    let own = ["services", "incidents", "events", "maintenance", "monitor", "cluster"];
    for view in own.into_iter().chain(views.iter().map(|view| view.name)) {
        router = router.route(&format!("/{view}"), index(view, "./"));
        router = router.route(&format!("/{view}/"), index(view, "../"));
    }
    router.route_layer(from_fn(represent)).with_state(Page::new(views, access).into())
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs, path::Path};

    use super::*;

    #[test]
    fn configured_policy_decides_only_about_frames() {
        for (configured, frames) in [
            ("default-src *", "frame-ancestors 'self'"),
            (
                "script-src *; Frame-Ancestors https://a.example;",
                "Frame-Ancestors https://a.example",
            ),
        ] {
            let mut access = WebAccess::default();
            access.headers.insert(header::CONTENT_SECURITY_POLICY, configured.parse().unwrap());
            assert_eq!(policy(&access), format!("{}; {frames}", *POLICY));
        }
    }

    #[test]
    fn every_file_of_the_page_is_served() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/page");
        let written = fs::read_dir(folder).unwrap();
        let written = written.map(|file| file.unwrap().file_name().into_string().unwrap());
        let served = FILES.iter().map(|(name, _)| (*name).to_owned());
        let served: BTreeSet<_> = served.chain(["index.html".to_owned()]).collect();
        assert_eq!(written.collect::<BTreeSet<_>>(), served);
    }
}
