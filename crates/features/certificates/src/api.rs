//! The certificates that expire next.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Query, State},
    response::Response,
    routing::get,
};
use heartprobe_fleet::ShownTarget;
use heartprobe_live::{incidents::report::rfc3339, snapshot::Live};
use heartprobe_os::clock;
use heartprobe_web::{
    WebState,
    api::{
        answer,
        parameters::{PageSize, Position},
        searching,
    },
};
use serde::{Deserialize, Serialize};

use crate::board::CertificateBoard;

/// How many targets of a certificate are named.
const NAMED: usize = 10;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CertificateQuery {
    #[serde(default)]
    limit: PageSize,
    #[serde(default)]
    after: Position,
}

/// `docs/openapi.json` describes the fields of both types.
#[derive(Serialize)]
struct CertificatePage<'a> {
    certificates: Vec<CertificateReport<'a>>,
    total: usize,
    next: Option<String>,
}

#[derive(Serialize)]
struct CertificateReport<'a> {
    fingerprint: String,
    subject: &'a str,
    issuer: &'a str,
    intermediate: bool,
    root: bool,
    expires: String,
    days_left: u64,
    state: &'static str,
    target_count: usize,
    targets: Vec<ShownTarget>,
}

pub fn router(board: Arc<CertificateBoard>, live: Arc<Live>) -> Router<Arc<WebState>> {
    let route = Router::new().route("/api/v1/certificates", get(list_certificates));
    searching(route.with_state((board, live)))
}

async fn list_certificates(
    State((board, live)): State<(Arc<CertificateBoard>, Arc<Live>)>,
    Query(query): Query<CertificateQuery>,
) -> Response {
    let list = board.list.load_full();
    let settings = board.settings.load_full();
    let shard = live.fleet.load_full();
    let fleet = shard.whole();
    let time = clock::unix_millis();
    let first = query.after.0 as usize;
    let PageSize(limit) = query.limit;
    let reports = list.iter().skip(first).take(limit).map(|served| {
        let certificate = &served.certificate;
        let targets = served.targets_in(fleet).filter_map(|index| fleet.target(index));
        let mut targets: Vec<_> = targets.take(NAMED).map(|target| fleet.id_of(target)).collect();
        targets.sort();
        CertificateReport {
            fingerprint: format!("{:016x}", certificate.fingerprint),
            subject: &certificate.subject,
            issuer: &certificate.issuer,
            intermediate: certificate.is_intermediate,
            root: certificate.is_root,
            expires: rfc3339(certificate.expiry * 1_000),
            days_left: certificate.expiry.saturating_sub(time / 1_000) / 86_400,
            state: settings.urgency(certificate, time).name(),
            target_count: served.target_count(),
            targets: targets.into_iter().map(|id| fleet.shown(id)).collect(),
        }
    });
    answer(&CertificatePage {
        certificates: reports.collect(),
        total: list.len(),
        next: (list.len() > first + limit).then(|| (first + limit).to_string()),
    })
}
