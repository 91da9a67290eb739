//! Answers as they are sent: compressed for clients that accept it, and not again to those that have them already.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    io::{self, Write},
    sync::OnceLock,
};

use axum::{
    body::{Body, Bytes, HttpBody as _, to_bytes},
    extract::Request,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use flate2::{Compression, write::GzEncoder};
use heartprobe_http::problem::Problem;
use serde::Serialize;

use super::coding::Coding;

/// Smaller answers fit into one packet anyway, bytes.
const WORTH_COMPRESSION: usize = 1_400;

/// An answer that can be sent to several clients.
pub struct Representation {
    headers: HeaderMap,
    /// The same as long as the content is (RFC 9110 §8.8.3).
    tag: String,
    plain: Bytes,
    gzipped: OnceLock<io::Result<Bytes>>,
}

impl Representation {
    /// Creates it with these headers, such as the type of the content.
    pub fn new(mut headers: HeaderMap, plain: Bytes) -> Self {
        let mut hasher = DefaultHasher::new();
        plain.hash(&mut hasher);
        let tag = format!("\"{:016x}\"", hasher.finish());
        // It is weak, because it is also the same for both codings.
        let weak = HeaderValue::try_from(format!("W/{tag}"));
        headers.insert(header::ETAG, weak.expect("digits in quotes"));
        // Clients may keep the answer, and ask each time whether it is still right.
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
        Self { headers, tag, plain, gzipped: OnceLock::new() }
    }

    /// Creates it for a document in JSON.
    pub fn json(document: &impl Serialize) -> Result<Self, Problem> {
        let content = serde_json::to_vec(document)
            .map_err(|error| Problem(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
        let kind = (header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        Ok(Self::new(HeaderMap::from_iter([kind]), content.into()))
    }

    /// Returns what the client gets that sent these headers.
    pub fn answer(&self, request: &HeaderMap) -> Response {
        let headers = self.headers.clone();
        let known = request.get_all(header::IF_NONE_MATCH).iter();
        let mut known = known.filter_map(|tags| tags.to_str().ok());
        if known.any(|tags| tags.trim() == "*" || tags.contains(&self.tag)) {
            return (StatusCode::NOT_MODIFIED, headers).into_response();
        }
        let is_compressed =
            self.plain.len() >= WORTH_COMPRESSION && Coding::best(request) == Coding::Gzip;
        if is_compressed && let Ok(gzipped) = self.gzipped.get_or_init(|| gzip(&self.plain)) {
            let coding = [(header::CONTENT_ENCODING, "gzip")];
            return (headers, coding, Body::from(gzipped.clone())).into_response();
        }
        (headers, Body::from(self.plain.clone())).into_response()
    }
}

fn gzip(plain: &[u8]) -> io::Result<Bytes> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(plain)?;
    gzip.finish().map(Bytes::from)
}

/// Sends answers as a [`Representation`], apart from streams and those that already are one.
pub async fn represent(request: Request, next: Next) -> Response {
    let is_safe = request.method().is_safe();
    let headers = request.headers().clone();
    let answer = next.run(request).await;
    let is_whole = answer.body().size_hint().exact().is_some();
    let is_represented = answer.headers().contains_key(header::ETAG);
    if !is_safe || !is_whole || is_represented || answer.status() != StatusCode::OK {
        return answer;
    }
    let (head, body) = answer.into_parts();
    match to_bytes(body, usize::MAX).await {
        Ok(content) => Representation::new(head.headers, content).answer(&headers),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
