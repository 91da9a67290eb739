//! Webhooks.

use std::{ops::RangeInclusive, path, time::Duration};

use heartprobe_http::{self as http, client_config as http_client};
use heartprobe_yaml::{
    Entry, Node, Value, duration,
    problem::{Path, Problems},
    secret,
    section::{get, mapping, named_values, text, word},
};
use hyper::{
    Uri,
    header::{HeaderName, HeaderValue},
};

use super::texts::{required, template};
use crate::{MessageFormat, RoutingKey, Webhook, WebhookSecret};

/// The keys of `webhook`.
pub(crate) const KEYS: [&str; 18] = http_client::with_keys(&[
    "url",
    "secret",
    "previous_secret",
    "headers",
    "body",
    "timeout",
    "format",
    "routing_key",
    "routing_key_file",
]);

/// How long an answer may take.
const TIMEOUTS: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_mins(1);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Reads a webhook, whose files are relative to `folder`.
pub(super) fn read(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<Webhook> {
    let entries = mapping(node, path, &KEYS, problems)?;
    let mut secrets = Vec::new();
    for key in ["secret", "previous_secret"] {
        let Some(node) = get(entries, key) else {
            continue;
        };
        let path = path.key(key);
        let Some(secret) = secret::read(node, &path, folder, problems) else {
            continue;
        };
        match WebhookSecret::parse(&secret) {
            Ok(secret) => secrets.push(secret),
            Err(error) => problems.add(node.place, path, error),
        }
    }
    let headers =
        get(entries, "headers").map(|node| read_headers(node, &path.key("headers"), problems));
    let body = get(entries, "body").map(|node| template(node, &path.key("body"), problems));
    let timeout = get(entries, "timeout")
        .and_then(|node| duration::read_in(node, &path.key("timeout"), &TIMEOUTS, problems));
    let format = read_format(entries, path, folder, problems);
    let client = http_client::read(
        entries,
        node.place,
        path,
        folder,
        http::ClientOptions::default(),
        problems,
    );
    let urls = read_urls(node, entries, path, format.as_ref(), problems);
    Some(Webhook {
        urls: urls?,
        client: client?,
        secrets,
        headers: headers.unwrap_or_default(),
        body: match body {
            Some(body) => Some(body?),
            None => None,
        },
        format,
        timeout: timeout.unwrap_or(TIMEOUT),
    })
}

/// Reads `url`, which can be a list for Alertmanager.
fn read_urls(
    section: &Node,
    entries: &[Entry],
    path: &Path<'_>,
    format: Option<&MessageFormat>,
    problems: &mut Problems,
) -> Option<Vec<Uri>> {
    let (node, key) = (get(entries, "url"), path.key("url"));
    let Some((place, Value::List(items))) = node.map(|node| (node.place, &node.value)) else {
        let meaning = "the URL that gets the messages";
        let url = required(section, entries, path, "url", meaning, problems)?;
        let place = node?.place;
        let url = http::parse_url(url).map_err(|error| problems.add(place, key, error));
        return Some(vec![url.ok()?]);
    };
    if format != Some(&MessageFormat::Alertmanager) {
        let what = "only format: alertmanager takes a list; write one rule for each URL";
        problems.add(place, key, what);
        return None;
    }
    if items.is_empty() {
        problems.add(place, key, "empty; write the URL of each Alertmanager");
        return None;
    }
    let mut urls = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let path = key.item(index);
        match text(item, &path, problems).map(http::parse_url) {
            Some(Ok(url)) if urls.contains(&url) => {
                problems.add(item.place, path, "this URL is listed twice; remove it");
            }
            Some(Ok(url)) => urls.push(url),
            Some(Err(error)) => problems.add(item.place, path, error),
            None => {}
        }
    }
    Some(urls)
}

/// Reads `format`, with the key that PagerDuty needs.
fn read_format(
    entries: &[Entry],
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<MessageFormat> {
    let formats = [
        ("slack", Some(&MessageFormat::Slack)),
        ("teams", Some(&MessageFormat::Teams)),
        ("discord", Some(&MessageFormat::Discord)),
        ("ntfy", Some(&MessageFormat::Ntfy)),
        ("pagerduty", None),
        ("alertmanager", Some(&MessageFormat::Alertmanager)),
    ];
    let node = get(entries, "format");
    let format = match node {
        Some(node) => Some(word(node, &path.key("format"), &formats, problems)?),
        None => None,
    };
    if let Some(body) = get(entries, "body").filter(|_| format.is_some()) {
        problems.add(
            body.place,
            path.key("body"),
            "format sets the body already; remove one of them",
        );
    }
    let mut keys = ["routing_key", "routing_key_file"]
        .into_iter()
        .filter_map(|key| Some((key, get(entries, key)?)));
    let routing_key = if format == Some(None) {
        keys.next()
    } else {
        None
    };
    for (key, node) in keys {
        problems.add(
            node.place,
            path.key(key),
            "only format: pagerduty takes a routing key, and only one; remove it",
        );
    }
    if let Some(format) = format? {
        return Some(format.clone());
    }
    let routing_key = match routing_key {
        Some((key @ "routing_key", node)) => {
            let routing_key = text(node, &path.key(key), problems)?;
            if routing_key.trim().is_empty() {
                problems.add(
                    node.place,
                    path.key(key),
                    "empty; write the integration key of a PagerDuty service",
                );
            }
            routing_key.to_owned()
        }
        Some((key, node)) => secret::read(node, &path.key(key), folder, problems)?,
        None => {
            problems.add(
                node?.place,
                path.key("routing_key_file"),
                "missing; write the file with the integration key of a PagerDuty service",
            );
            return None;
        }
    };
    Some(MessageFormat::PagerDuty(RoutingKey(routing_key)))
}

fn read_headers(
    node: &Node,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Vec<(HeaderName, HeaderValue)> {
    let entries = named_values(node, path, "{X-Team: web}", problems).unwrap_or_default();
    let mut headers = Vec::new();
    for Entry { place, key, node } in entries {
        let path = path.key(key);
        let Some(value) = text(node, &path, problems) else {
            continue;
        };
        match (key.parse(), value.parse()) {
            (Ok(name), Ok(value)) => headers.push((name, value)),
            _ => problems.add(*place, path, "invalid header"),
        }
    }
    headers
}
