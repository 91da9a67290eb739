//! The page for people: files that a browser runs as they are. What they show comes from the [API](super::api).

use std::sync::{Arc, LazyLock};

use axum::{
    Router,
    extract::Path,
    http::{HeaderName, StatusCode, header},
    middleware::from_fn,
    response::{Html, IntoResponse, Response},
    routing::get,
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use ring::digest::{SHA256, digest};

use super::{WebState, representation::represent};

/// Nothing comes from elsewhere, and nothing that a host or a person has named runs as a script: the only one within the page is
/// known by its digest.
static POLICY: LazyLock<String> = LazyLock::new(|| {
    let script = INDEX.split_once("<script>").map_or("", |(_, rest)| rest);
    let script = script
        .split_once("</script>")
        .map_or("", |(script, _)| script);
    let digest = BASE64_STANDARD.encode(digest(&SHA256, script.as_bytes()));
    format!(
        "default-src 'none'; script-src 'self' 'sha256-{digest}'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         base-uri 'self'; form-action 'none'; frame-ancestors 'self'; require-trusted-types-for 'script'"
    )
});

const INDEX: &str = include_str!("page/index.html");

macro_rules! files {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("page/", $name)))),*] };
}

/// What `index.html` needs.
const FILES: &[(&str, &str)] = files![
    "address.js",
    "api.js",
    "banners.js",
    "changes.js",
    "chart.js",
    "cluster.js",
    "common.js",
    "counts.js",
    "events.js",
    "fleet.js",
    "hosts.js",
    "icon.svg",
    "incident.js",
    "incidents.js",
    "jobs.js",
    "layout.js",
    "main.js",
    "maintenance.js",
    "map.js",
    "matrix.js",
    "mesh.js",
    "monitor.js",
    "navigation.js",
    "overview.js",
    "page.css",
    "paint.js",
    "pings.js",
    "refresh.js",
    "report.js",
    "services.js",
    "smoke.js",
    "smoke-plot.js",
    "states.js",
    "table.js",
    "target.js",
    "text.js",
    "timeline.js",
    "zones.js",
];

/// Returns the headers of all files. A browser asks for them each time, so that those of two versions never meet.
fn headers() -> [(HeaderName, &'static str); 4] {
    [
        (header::CONTENT_SECURITY_POLICY, &POLICY),
        (header::CACHE_CONTROL, "no-cache"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ]
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new()
        .route("/", get(async || index("fleet", "./")))
        .route("/services", get(async || index("services", "./")))
        .route("/incidents", get(async || index("incidents", "./")))
        .route("/incidents/{id}", get(async || index("incident", "../")))
        .route("/jobs", get(async || index("jobs", "./")))
        .route("/mesh", get(async || index("mesh", "./")))
        .route("/maintenance", get(async || index("maintenance", "./")))
        .route("/report", get(async || index("report", "./")))
        .route("/monitor", get(async || index("monitor", "./")))
        .route("/cluster", get(async || index("cluster", "./")))
        .route(
            "/targets/{group}/{target}",
            get(async || index("targets", "../../")),
        )
        .route("/page/{file}", get(file))
        .route_layer(from_fn(represent))
}

/// Returns the page for a view. Its links begin at `root`: it also works behind a proxy that puts it into a folder.
fn index(view: &str, root: &str) -> Response {
    let page = INDEX.replace("VIEW", view).replace("ROOT", root);
    (headers(), Html(page)).into_response()
}

async fn file(Path(name): Path<String>) -> Response {
    let Some((_, content)) = FILES.iter().find(|(known, _)| *known == name) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let kind = match name.rsplit_once('.') {
        Some((_, "js")) => "text/javascript; charset=utf-8",
        Some((_, "css")) => "text/css; charset=utf-8",
        _ => "image/svg+xml",
    };
    (headers(), [(header::CONTENT_TYPE, kind)], *content).into_response()
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs, path::Path};

    use super::*;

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
