//! Notifies a web server of each change, following the Standard Webhooks specification.
//!
//! The monitor retries an end until every instance of Alertmanager has accepted it, for up to 100
//! attempts, and then repeats it for 15 minutes.

use std::{
    fmt, slice,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use heartprobe_http::HttpClient;
use hyper::{
    Request, Uri,
    body::Bytes,
    header::{CONTENT_TYPE, DATE, HeaderName, HeaderValue},
};
use minijinja::value::Serde;
use probe_common::siphash::identity;
use ring::hmac;
use serde::Serialize;
use tokio::time::timeout;

use crate::{
    ActionError, ActionEvent, DeliveryContext, DeliveryError, MessageFormat, Template,
    kinds::kind::{ActionKind, OrderPolicy, Task},
    orders::{
        delivery::{FailureKind, http_date, quote},
        shared_orders::{AdminState, ReceiverId},
    },
};

/// The maximum number of bytes of a response that are read. It exceeds what is quoted, so that a
/// secret is not cut before it is recognised.
const MAX_RESPONSE: usize = 8 << 10;

/// What secrets begin with.
const PREFIX: &str = "whsec_";

/// The sizes of a secret, in bytes, that the specification allows.
const SIZES: std::ops::RangeInclusive<usize> = 24..=64;

/// The receivers of a webhook, and the format of its requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Webhook {
    /// The server's URL, or that of each instance of Alertmanager.
    pub urls: Vec<Uri>,
    /// What sends the requests.
    pub client: HttpClient,
    /// What messages are signed with. While a secret is being replaced there are two.
    pub secrets: Vec<WebhookSecret>,
    /// Further headers.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// The text that is sent; `None`: the order as JSON.
    pub body: Option<Template>,
    /// The format of a service, in place of `body`.
    pub format: Option<MessageFormat>,
    /// How long an answer may take.
    pub timeout: Duration,
}

/// The response of a server that has accepted a message.
#[derive(Debug)]
pub struct Accepted {
    status: String,
    quote: String,
    /// The server's time.
    date: Option<SystemTime>,
}

impl fmt::Display for Accepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let colon = if self.quote.is_empty() { "" } else { ": " };
        write!(f, "{}{colon}{}", self.status, self.quote)
    }
}

/// A secret that the receiver has, too.
#[derive(Clone, PartialEq, Eq)]
pub struct WebhookSecret(Vec<u8>);

impl fmt::Debug for WebhookSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WebhookSecret")
    }
}

impl WebhookSecret {
    /// Reads a secret as receivers show it: `whsec_` and 24 to 64 bytes in base64.
    ///
    /// # Errors
    /// If it is something else. The message does not contain it.
    pub fn parse(text: &str) -> Result<Self, String> {
        let secret = text.strip_prefix(PREFIX).and_then(|secret| STANDARD.decode(secret).ok());
        let secret = secret.filter(|secret| SIZES.contains(&secret.len()));
        secret.map(Self).ok_or_else(|| {
            let least = SIZES.start();
            let most = SIZES.end();
            format!("invalid secret: expected {PREFIX} and {least} to {most} bytes in base64")
        })
    }

    /// Returns the signature of a message.
    fn sign(&self, id: &str, timestamp: u64, body: &str) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.0);
        let signature = hmac::sign(&key, format!("{id}.{timestamp}.{body}").as_bytes());
        format!("v1,{}", STANDARD.encode(signature))
    }
}

/// The form that the specification recommends for messages.
#[derive(Serialize)]
struct WebhookMessage<'a> {
    r#type: String,
    timestamp: &'a str,
    data: &'a ActionEvent,
}

impl ActionKind for Webhook {
    fn policy(&self) -> OrderPolicy {
        OrderPolicy {
            name: "webhook",
            queue_depth: 8,
            delivers_all: true,
            follows_states: true,
            steers: false,
            repeat: self.format.as_ref().and_then(MessageFormat::repeat),
        }
    }

    fn describe(&self, event: &ActionEvent) -> Result<String, ActionError> {
        let servers: Vec<_> = self.urls.iter().filter_map(Uri::host).collect();
        let server = servers.join(", ");
        let mut message = self.message(slice::from_ref(event), SystemTime::now())?;
        if let Some(MessageFormat::PagerDuty(key)) = &self.format {
            message = message.replace(&format!("{:?}", key.0), "\"<secret>\"");
        }
        Ok(format!("{server} gets: {message}"))
    }

    fn deliver<'a>(
        &'a self,
        event: &'a ActionEvent,
        _: &'a DeliveryContext,
    ) -> Task<'a, Result<AdminState, DeliveryError>> {
        Box::pin(async move { self.send(slice::from_ref(event)).await.map(|_| AdminState::Ready) })
    }

    fn identity(&self) -> Option<&Template> {
        self.body.as_ref()
    }
}

impl Webhook {
    /// Returns what distinguishes its receiver from others. PagerDuty has one URL for all services.
    pub(crate) fn receiver(&self) -> ReceiverId {
        let key = match &self.format {
            Some(MessageFormat::PagerDuty(key)) => &*key.0,
            _ => "",
        };
        let urls: Vec<_> = self.urls.iter().map(Uri::to_string).collect();
        ReceiverId(identity(&format!("{} {key}", urls.join(" "))))
    }

    /// Returns the body for some orders at `now`. Only a format joins several.
    fn message(&self, events: &[ActionEvent], now: SystemTime) -> Result<String, ActionError> {
        if let Some(format) = &self.format {
            return format.body(events, now);
        }
        let [event] = events else {
            return Err(ActionError::BatchWithoutFormat);
        };
        if let Some(body) = &self.body {
            if event.incident.is_none() {
                return body.render(Serde(event), 1);
            }
            match body.render_page(Serde(event)) {
                Ok(text) => return Ok(text),
                Err(error) => {
                    let rule = &event.rule;
                    tracing::warn!(%rule, "action {rule}: sending the built-in body, because its own fails: {error}");
                }
            }
        }
        let message = WebhookMessage {
            r#type: format!("heartprobe.{}", event.action.name()),
            timestamp: &event.time,
            data: event,
        };
        serde_json::to_string(&message).map_err(ActionError::Json)
    }

    /// Returns the request for some orders, signed at `now`.
    fn request(
        &self,
        url: &Uri,
        events: &[ActionEvent],
        now: SystemTime,
    ) -> Result<Request<Bytes>, ActionError> {
        let body = self.message(events, now)?;
        let timestamp = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let id = if let [event] = events {
            event.id.clone()
        } else {
            let ids: String = events.iter().map(|event| &*event.id).collect();
            format!("{:016x}", identity(&ids))
        };
        let format = self.format.as_ref();
        let url = format.map_or_else(|| url.to_string(), |format| format.endpoint(url));
        let mut request = Request::post(url)
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", &id)
            .header("webhook-timestamp", timestamp);
        if !self.secrets.is_empty() {
            let signatures = self.secrets.iter();
            let signatures: Vec<_> =
                signatures.map(|secret| secret.sign(&id, timestamp, &body)).collect();
            request = request.header("webhook-signature", signatures.join(" "));
        }
        let mut request = request.body(body.into()).map_err(ActionError::Request)?;
        let of_format = format.map_or_default(|format| format.headers(events));
        for (name, value) in of_format.iter().chain(&self.headers) {
            request.headers_mut().insert(name, value.clone());
        }
        Ok(request)
    }

    /// Sends one message with these orders to all URLs at once.
    ///
    /// # Errors
    /// If a server does not answer in time, or with something else than success.
    pub async fn send(&self, events: &[ActionEvent]) -> Result<Vec<Accepted>, DeliveryError> {
        if let [url] = &*self.urls {
            return Ok(vec![self.send_to(url, events).await?]);
        }
        let spawn = |url: &Uri| {
            let webhook = self.clone();
            let url = url.clone();
            let events = events.to_vec();
            tokio::spawn(async move { webhook.send_to(&url, &events).await })
        };
        let tasks: Vec<_> = self.urls.iter().map(spawn).collect();
        let mut accepted = Vec::new();
        let mut errors = Vec::new();
        for task in tasks {
            let aborted = |error| Err(DeliveryError::transient(error));
            match task.await.unwrap_or_else(aborted) {
                Ok(response) => accepted.push(response),
                Err(error) => errors.push(error),
            }
        }
        // The overload of one instance must not pause the others.
        let kind = match errors.len() {
            0 => return Ok(accepted),
            failed if failed < self.urls.len() => FailureKind::Partial,
            _ if errors.iter().any(|error| error.kind.is_retryable()) => FailureKind::Transient,
            _ => FailureKind::Refused,
        };
        Err(DeliveryError::of_all(kind, &errors))
    }

    /// Sends a message to one server, and again by the server's clock if that gave the message another meaning.
    async fn send_to(&self, url: &Uri, events: &[ActionEvent]) -> Result<Accepted, DeliveryError> {
        let now = SystemTime::now();
        let accepted = self.post(url, events, now).await?;
        if let (Some(date), Some(format)) = (accepted.date, &self.format)
            && format.is_misdated(events, now, date)
        {
            return self.post(url, events, date).await;
        }
        Ok(accepted)
    }

    /// Sends one request as of `now`.
    async fn post(
        &self,
        url: &Uri,
        events: &[ActionEvent],
        now: SystemTime,
    ) -> Result<Accepted, DeliveryError> {
        let request = self.request(url, events, now);
        let request = request.map_err(DeliveryError::refused)?;
        let answer = timeout(self.timeout, self.client.send(request, MAX_RESPONSE)).await;
        // The path of a URL is often a secret.
        let server = url.authority().map_or("", |at| at.as_str());
        let late = |_| DeliveryError::transient(format!("no answer from {server} in time"));
        let answer = answer.map_err(late)?.map_err(DeliveryError::transient)?;
        let status = format!("{server} answered {}", answer.status());
        let said = String::from_utf8_lossy(answer.body());
        if answer.status().is_success() {
            let date = answer.headers().get(DATE);
            let date = date.and_then(|date| http_date(date.to_str().ok()?));
            return Ok(Accepted { status, quote: quote(&said, url), date });
        }
        let kind = FailureKind::of_response(&answer, SystemTime::now());
        Err(DeliveryError::new(kind, status).quoting(&said, url))
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::incident;

    use super::*;
    use crate::{ActionPhase, incident_event};

    /// The example of the specification.
    #[test]
    fn messages_are_signed_as_receivers_expect() {
        let secret = WebhookSecret::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let signature =
            secret.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
        assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
        for wrong in ["", "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "whsec_AAAA", "whsec_%"] {
            assert!(WebhookSecret::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn page_has_the_built_in_body_if_its_template_fails() {
        let webhook = Webhook {
            urls: Vec::new(),
            client: HttpClient::direct(),
            secrets: Vec::new(),
            headers: Vec::new(),
            body: Template::parse("{{ labels.weight + 1 }}").ok(),
            format: None,
            timeout: Duration::from_mins(1),
        };
        let event = incident_event("tell", ActionPhase::Start, (&incident("a")).into(), false);
        let body = webhook.message(&[event], SystemTime::now()).unwrap();
        assert!(body.starts_with(r#"{"type":"heartprobe.start""#), "{body}");
    }

    #[tokio::test]
    async fn end_is_sent_again_by_the_clock_of_an_alertmanager_that_is_behind() {
        let (sender, mut received) = tokio::sync::mpsc::unbounded_channel();
        let accept = move |body: String| {
            let alerts: serde_json::Value = serde_json::from_str(&body).unwrap();
            let end = alerts[0]["endsAt"].as_str().unwrap().to_owned();
            sender.send(end).unwrap();
            std::future::ready([(DATE, "Wed, 01 Jan 2020 12:00:00 GMT")])
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let router = axum::Router::new().route("/", axum::routing::post(accept));
        tokio::spawn(axum::serve(listener, router).into_future());
        let webhook = Webhook {
            urls: vec![url.parse().unwrap()],
            client: HttpClient::direct(),
            secrets: Vec::new(),
            headers: Vec::new(),
            body: None,
            format: Some(MessageFormat::Alertmanager),
            timeout: Duration::from_mins(1),
        };
        for phase in [ActionPhase::Start, ActionPhase::End] {
            let event = incident_event("tell", phase, (&incident("a")).into(), false);
            webhook.send(&[event]).await.unwrap();
        }
        let ends: Vec<_> = std::iter::from_fn(|| received.try_recv().ok()).collect();
        assert_eq!(ends[2..], ["2020-01-01T11:59:56.000Z"]);
    }
}
