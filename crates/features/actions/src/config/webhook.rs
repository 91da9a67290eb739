//! Webhooks.

use std::{ops::RangeInclusive, time::Duration};

use heartprobe_http::{self as http, client_config as http_client};
use heartprobe_yaml::{Field, Value, keys};
use hyper::{
    Uri,
    header::{HeaderName, HeaderValue},
};

use crate::{Action, MessageFormat, RoutingKey, Template, Webhook, WebhookSecret};

keys!(
    WebhookKeys: url, url_file, secret, previous_secret, headers, body, timeout, format,
    routing_key, routing_key_file
);

/// How long an answer may take.
const TIMEOUTS: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_mins(1);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Reads a webhook.
pub(super) fn read(field: &Field<'_>) -> Option<Action> {
    let keys = WebhookKeys::read_with(field, &http_client::keys())?;
    let secrets = [keys.secret, keys.previous_secret]
        .iter()
        .filter_map(|file| file.accept(WebhookSecret::parse(&file.secret()?)))
        .collect();
    let headers = read_headers(&keys.headers);
    let body = keys.body.parse(Template::parse);
    let timeout = keys.timeout.duration(&TIMEOUTS).unwrap_or(TIMEOUT);
    let format = read_format(&keys);
    let client = http_client::read(field, http::ClientOptions::default());
    let urls = read_urls(&keys, format.as_ref())?;
    if keys.body.is_given() && body.is_none() {
        return None;
    }
    Some(Action::Webhook(Webhook {
        urls,
        client: client?,
        secrets,
        headers,
        body,
        format,
        timeout,
    }))
}

/// Reads `url_file`, or else `url`, which can be a list for Alertmanager.
fn read_urls(keys: &WebhookKeys<'_>, format: Option<&MessageFormat>) -> Option<Vec<Uri>> {
    let field = &keys.url;
    if let Some(file) = keys.url_file.given() {
        field.forbid("url_file sets the URL already; remove one of them");
        return Some(vec![file.accept(http::parse_url(&file.secret()?))?]);
    }
    field.required("write the URL that gets the messages, or url_file")?;
    if !matches!(field.value(), Some(Value::List(_))) {
        return Some(vec![field.parse(http::parse_url)?]);
    }
    if format != Some(&MessageFormat::Alertmanager) {
        return field.refuse("only format: alertmanager takes a list; write one rule for each URL");
    }
    if field.is_empty_list() {
        return field.refuse("empty; write the URL of each Alertmanager");
    }
    let mut urls = Vec::new();
    for item in field.items() {
        match item.parse(http::parse_url) {
            Some(url) if urls.contains(&url) => item.report("this URL is listed twice; remove it"),
            url => urls.extend(url),
        }
    }
    Some(urls)
}

/// Reads `format`, with the routing key that PagerDuty needs.
fn read_format(keys: &WebhookKeys<'_>) -> Option<MessageFormat> {
    let formats = [
        ("slack", Some(&MessageFormat::Slack)),
        ("teams", Some(&MessageFormat::Teams)),
        ("discord", Some(&MessageFormat::Discord)),
        ("ntfy", Some(&MessageFormat::Ntfy)),
        ("pagerduty", None),
        ("alertmanager", Some(&MessageFormat::Alertmanager)),
    ];
    let format = keys.format.word(&formats);
    if format.is_some() {
        keys.body.forbid("format sets the body already; remove one of them");
    } else if keys.format.is_given() {
        return None;
    }
    let unused = "only format: pagerduty takes a routing key, and only one; remove it";
    if format != Some(None) {
        keys.routing_key.forbid(unused);
        keys.routing_key_file.forbid(unused);
        return format?.cloned();
    }
    let routing_key = if let Some(inline) = keys.routing_key.given() {
        keys.routing_key_file.forbid(unused);
        let text = inline.text()?.trim();
        if text.is_empty() {
            inline.report("empty; write the integration key of a PagerDuty service");
        }
        text.to_owned()
    } else {
        let advice = "write the file with the integration key of a PagerDuty service";
        keys.routing_key_file.at(keys.format.place).required(advice)?.secret()?
    };
    Some(MessageFormat::PagerDuty(RoutingKey(routing_key)))
}

fn read_headers(field: &Field<'_>) -> Vec<(HeaderName, HeaderValue)> {
    let mut headers = Vec::new();
    for (key_place, header) in field.named_values("{X-Team: web}").unwrap_or_default() {
        match (header.name().parse(), header.text().map(str::parse)) {
            (Ok(name), Some(Ok(value))) => headers.push((name, value)),
            (_, Some(_)) => header.at(key_place).report("invalid header"),
            (_, None) => {}
        }
    }
    headers
}
