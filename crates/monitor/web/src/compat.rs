//! Answers for the commands of 0.2.0 and 0.3.0, which fail on a kind of incident that is new to them.
//!
//! In the other direction, commands read the answers of older monitors by a default for each later
//! field. For example, releases up to 0.4.0 send no `deliveries`.

use axum::{
    body::Bytes,
    http::{HeaderMap, header},
};
use heartprobe_incident_types::{IncidentKind, Release};
use serde_json::Value;

/// Returns the answer for the sender of a request; `None` if the sender can read it unchanged.
pub(crate) fn adapt(request: &HeaderMap, answer: &[u8]) -> Option<Bytes> {
    let release = match request.get(header::USER_AGENT)?.as_bytes() {
        b"heartprobe/0.2.0" => Release::V0_2,
        b"heartprobe/0.3.0" => Release::V0_3,
        _ => return None,
    };
    // Builds between two releases have the older version number. Only they ask for JSON by name.
    let is_tolerant = request.get(header::ACCEPT).is_some_and(|types| types == "application/json");
    if is_tolerant || !str::from_utf8(answer).ok()?.contains("\"kind\"") {
        return None;
    }
    let mut document = serde_json::from_slice(answer).ok()?;
    replace_kinds(&mut document, release).then(|| format!("{document}\n").into())
}

/// Replaces the newer kinds in all incidents and references to them. Returns whether there was one.
fn replace_kinds(value: &mut Value, release: Release) -> bool {
    let mut is_changed = false;
    if let (Some(name), Some(_)) = (value["kind"].as_str(), value.get("scope")) {
        let kind = IncidentKind::from_name(name).unwrap_or(IncidentKind::Unknown);
        is_changed = !release.knows(kind);
        value["kind"] = release.stand_in(kind).name().into();
    }
    let mut replace = |part: &mut Value| is_changed |= replace_kinds(part, release);
    match value {
        Value::Array(items) => items.iter_mut().for_each(replace),
        Value::Object(fields) => fields
            .iter_mut()
            .filter(|(name, _)| *name != "labels")
            .for_each(|(_, field)| replace(field)),
        _ => {}
    }
    is_changed
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::{incident, sample};

    use super::*;
    use crate::testing::Server;

    #[test]
    fn only_older_commands_get_stand_ins() {
        let server = Server::start(sample());
        let kinds = [IncidentKind::Down, IncidentKind::Certificate, IncidentKind::Unwatched];
        let open = kinds.map(|kind| {
            let mut incident = incident(kind.name());
            incident.headline.kind = kind;
            incident.headline.labels.insert("scope".into(), "a".into());
            incident.into()
        });
        server.exporter.live.incidents.publish(open.into(), Vec::new());
        for (client, expected) in [
            ("heartprobe/0.2.0", ["down", "job", "job"]),
            ("heartprobe/0.3.0", ["down", "certificate", "job"]),
            ("heartprobe/0.3.0\r\nAccept: application/json", kinds.map(IncidentKind::name)),
            ("curl/8", kinds.map(IncidentKind::name)),
        ] {
            for path in ["summary", "incidents"] {
                let answer = server
                    .ask(&format!("GET /api/v1/{path}"), &format!("User-Agent: {client}\r\n"));
                let answer: Value = serde_json::from_slice(&answer.body).unwrap();
                let incidents = &answer["incidents"];
                assert_eq!([0, 1, 2].map(|at| &incidents[at]["kind"]), expected);
                assert_eq!(incidents[2]["labels"]["kind"], "edge");
            }
        }
        assert_eq!(server.get("/api/v1/incidents?kind=unwatched").status, 200);
        assert_eq!(server.get("/api/v1/incidents?kind=dwon").status, 400);
    }
}
