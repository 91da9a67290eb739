//! Tells a web server of each change, after the specification of Standard Webhooks.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use heartprobe_http::HttpClient;
use heartprobe_state::orders::AdminState;
use hyper::{
    Request, Uri,
    body::Bytes,
    header::{CONTENT_TYPE, HeaderName, HeaderValue},
};
use minijinja::value::Serde;
use ring::hmac;
use serde::Serialize;
use tokio::time::timeout;

use super::{
    ActionEvent, DeliveryContext, DeliveryError, MessageFormat, Template,
    delivery::FailureKind,
    kind::{ActionKind, OrderPolicy, Task},
};

/// So much of an answer is shown if it is an error.
const SHOWN: usize = 200;

/// What secrets begin with.
const PREFIX: &str = "whsec_";

/// The sizes of a secret, in bytes, that the specification allows.
const SIZES: std::ops::RangeInclusive<usize> = 24..=64;

/// Where changes are told, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Webhook {
    /// The server's URL.
    pub url: Uri,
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

/// A secret that the receiver has, too.
#[derive(Clone, PartialEq, Eq)]
pub struct WebhookSecret(Vec<u8>);

impl std::fmt::Debug for WebhookSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("WebhookSecret")
    }
}

impl WebhookSecret {
    /// Reads a secret as receivers show it: `whsec_` and 24 to 64 bytes in base64.
    ///
    /// # Errors
    /// If it is something else. The message does not contain it.
    pub fn parse(text: &str) -> Result<Self, String> {
        let secret = text
            .trim()
            .strip_prefix(PREFIX)
            .and_then(|secret| STANDARD.decode(secret).ok());
        let secret = secret.filter(|secret| SIZES.contains(&secret.len()));
        secret.map(Self).ok_or_else(|| {
            let (least, most) = (SIZES.start(), SIZES.end());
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

    fn describe(&self, event: &ActionEvent) -> Result<String, String> {
        let server = self.url.host().unwrap_or_default();
        let mut message = self.message(event)?;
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
        Box::pin(async move { self.carry_out(event).await.map(|()| AdminState::Ready) })
    }

    fn identity(&self) -> Option<&Template> {
        self.body.as_ref()
    }
}

impl Webhook {
    /// Returns the text that tells of an order.
    ///
    /// # Errors
    /// If the template cannot be filled in.
    pub fn message(&self, event: &ActionEvent) -> Result<String, String> {
        if let Some(format) = &self.format {
            return format.body(event);
        }
        if let Some(body) = &self.body {
            return body.render(Serde(event), 1);
        }
        let message = WebhookMessage {
            r#type: format!("heartprobe.{}", event.action.name()),
            timestamp: &event.time,
            data: event,
        };
        serde_json::to_string(&message).map_err(|error| error.to_string())
    }

    /// Returns the request for an order, signed at `now`.
    fn request(&self, event: &ActionEvent, now: SystemTime) -> Result<Request<Bytes>, String> {
        let body = self.message(event)?;
        let timestamp = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut request = Request::post(self.url.clone())
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", &event.id)
            .header("webhook-timestamp", timestamp);
        if !self.secrets.is_empty() {
            let signatures = self.secrets.iter();
            let signatures: Vec<_> = signatures
                .map(|secret| secret.sign(&event.id, timestamp, &body))
                .collect();
            request = request.header("webhook-signature", signatures.join(" "));
        }
        let mut request = request
            .body(body.into())
            .map_err(|error| error.to_string())?;
        let of_format = self
            .format
            .as_ref()
            .map(|format| format.headers(event))
            .unwrap_or_default();
        for (name, value) in of_format.iter().chain(&self.headers) {
            request.headers_mut().insert(name, value.clone());
        }
        Ok(request)
    }

    /// Carries out an order.
    ///
    /// # Errors
    /// If the server does not answer in time, or with something else than success.
    async fn carry_out(&self, event: &ActionEvent) -> Result<(), DeliveryError> {
        let request = self.request(event, SystemTime::now());
        let request = request.map_err(DeliveryError::refused)?;
        let answer = timeout(self.timeout, self.client.send(request, SHOWN)).await;
        // The path of a URL is often a secret.
        let server = self.url.authority().map_or("", |at| at.as_str());
        let answer = match answer {
            Ok(answer) => answer.map_err(|error| error.to_string()),
            Err(_) => Err(format!("no answer from {server} in time")),
        };
        let answer = answer.map_err(DeliveryError::transient)?;
        if answer.status().is_success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(answer.body());
        Err(DeliveryError::new(
            FailureKind::of_response(&answer, SystemTime::now()),
            format!("{server} answered {}: {}", answer.status(), said.trim()),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of the specification.
    #[test]
    fn messages_are_signed_as_receivers_expect() {
        let secret = WebhookSecret::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n").unwrap();
        let signature = secret.sign(
            "msg_p5jXN8AQM9LWM0D4loKWxJek",
            1_614_265_330,
            r#"{"test": 2432232314}"#,
        );
        assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
        for wrong in [
            "",
            "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
            "whsec_AAAA",
            "whsec_%",
        ] {
            assert!(WebhookSecret::parse(wrong).is_err(), "{wrong}");
        }
    }
}
