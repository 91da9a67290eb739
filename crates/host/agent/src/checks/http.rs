//! Checks that a page is served: GET is answered with 2xx.

use heartprobe_http::{HttpClient, parse_url, redacted};
use hyper::{Request, Uri, body::Bytes};

/// A page.
#[derive(Debug)]
pub struct HttpCheck {
    /// Its address.
    pub uri: Uri,
}

impl HttpCheck {
    /// Parses a URL.
    pub fn parse(url: &str) -> Result<Self, String> {
        Ok(Self {
            uri: parse_url(url).map_err(|error| error.to_string())?,
        })
    }

    /// Requests the page, without a proxy, and without following redirects.
    pub async fn run(&self) -> Result<(), String> {
        let request = Request::get(&self.uri).body(Bytes::new());
        let request = request.map_err(|error| error.to_string())?;
        let answer = HttpClient::direct().send(request, 0).await;
        let status = answer.map_err(|error| format!("{error:#}"))?.status();
        if status.is_success() {
            Ok(())
        } else {
            Err(format!("{} answered {status}", redacted(&self.uri)))
        }
    }
}
