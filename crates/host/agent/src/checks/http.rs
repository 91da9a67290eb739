//! Checks that a page is served: GET is answered with 2xx.

use heartprobe_http::{HttpClient, HttpError, OpenAnswer, parse_url, redacted};
use heartprobe_verdicts::check_failure::CheckFailureKind as Kind;
use hyper::{Request, Uri, body::Bytes};
use tokio_rustls::rustls::{
    CertificateError::{Expired, ExpiredContext},
    Error::InvalidCertificate,
};

use super::{Deadline, Failure, Fault, TcpCheck, output::CheckOutput};

/// A page.
#[derive(Debug)]
pub struct HttpCheck {
    /// Its address.
    pub uri: Uri,
}

impl HttpCheck {
    /// Parses a URL.
    pub fn parse(url: &str) -> Result<Self, String> {
        Ok(Self { uri: parse_url(url).map_err(|error| error.to_string())? })
    }

    /// Requests the page, without a proxy, and without following redirects.
    pub(super) async fn run(
        &self,
        deadline: Deadline,
        body: &mut CheckOutput,
    ) -> Result<(), Failure> {
        // The client's errors do not tell whether the name or this host is to blame. A lookup
        // beside the request does, and so does a plain connection after a failed one.
        let server = self.server();
        let (addresses, answer) = tokio::join!(
            server.resolve(deadline),
            deadline.for_service(async { Ok(self.request().await) })
        );
        let answer = match answer {
            Ok(Err(HttpError::Connect { .. })) => {
                deadline.for_service(server.connect(&addresses?)).await?;
                // The port is open, so perhaps only the client's own lookup has failed.
                deadline.for_service(async { Ok(self.request().await) }).await?
            }
            Ok(answer) => answer,
            Err(late) => return addresses.and(Err(late)),
        };
        let mut answer = answer.map_err(|error| failure(&error))?;
        let (status, _) = answer.head();
        if status.is_success() {
            return Ok(());
        }
        let read_line = async {
            while !body.has_line()
                && let Ok(Some(part)) = answer.part().await
            {
                body.add(&part);
            }
        };
        deadline.briefly(read_line).await;
        // `<html>` explains nothing. The content type cannot tell, because many servers call every
        // text HTML.
        if body.line().starts_with('<') {
            *body = CheckOutput::default();
        }
        let url = redacted(&self.uri);
        Err(Fault::Status { url, status }.into())
    }

    async fn request(&self) -> Result<OpenAnswer, HttpError> {
        let request = Request::get(&self.uri).body(Bytes::new());
        let request = request.map_err(anyhow::Error::from)?;
        HttpClient::direct().open(request).await
    }

    fn server(&self) -> TcpCheck {
        let is_tls = self.uri.scheme_str() == Some("https");
        let host = self.uri.host().unwrap_or_default();
        TcpCheck {
            host: host.trim_matches(['[', ']']).into(),
            port: self.uri.port_u16().unwrap_or(if is_tls { 443 } else { 80 }),
        }
    }
}

/// An expired certificate fails the service's users too. Any other may only be unknown to this
/// host, or be for another name than the check uses.
fn failure(error: &HttpError) -> Failure {
    let text = error.to_string();
    match error {
        HttpError::Tls { cause: InvalidCertificate(why), .. } => match why {
            Expired | ExpiredContext { .. } => Fault::ExpiredCertificate(text).into(),
            _ => Failure::unclear(Kind::CertificateUntrusted, text),
        },
        HttpError::Request(_) => Failure::unclear(Kind::CannotCheck, text),
        _ => Fault::NoResponse(text).into(),
    }
}
