//! The outcome of a probe that connects.

use std::{fmt, net::IpAddr, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::rejection::RejectionReason;

/// The result of one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionResult {
    /// The host accepted the connection, or answered with a good status.
    Answered {
        /// The round-trip time, ns.
        rtt: u64,
        /// The status, for HTTP.
        status: Option<u16>,
    },
    /// The host lives, but does not serve.
    Failed(Failure),
    /// An ICMP error came back from this address. `None` means that this machine could not resolve the next hop.
    Rejected(RejectionReason, Option<IpAddr>),
    /// Nothing came back within the timeout.
    Silent,
    /// The monitor itself could not open the connection, or not in time.
    Unsent,
}

impl ConnectionResult {
    /// Interprets the result for `host`. "Port unreachable" from the host itself is a refusal; from a firewall on the path it says
    /// nothing about the host.
    pub fn for_host(self, host: IpAddr) -> Self {
        match self {
            Self::Rejected(RejectionReason::Port, Some(by)) if by == host => {
                Self::Failed(Failure::Refused)
            }
            other => other,
        }
    }
}

/// A certificate that a server needs. It is saved on disk, and sent to other monitors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// The first eight bytes of its SHA-256 fingerprint.
    pub fingerprint: u64,
    /// Whom it is for.
    pub subject: String,
    /// Who has signed it.
    pub issuer: String,
    /// When it expires, s since the Unix epoch.
    pub expiry: u64,
    /// Whether it belongs to an authority in the server's chain, and not to the server.
    pub is_intermediate: bool,
    /// Whether that authority is the root, from `ca_file` or the system.
    #[serde(default)]
    pub is_root: bool,
    /// The length of its validity, s; `None` if it was saved or sent without one.
    pub lifetime: Option<u64>,
}

/// The certificates that a server needs. The default stands for a server without TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateChain {
    /// When the first certificate expires, s since the Unix epoch.
    pub expiry: Option<u64>,
    /// Empty if the chain was refused.
    pub certificates: Vec<Certificate>,
}

impl CertificateChain {
    /// Returns whether only its expiry is known, because it had expired.
    pub const fn is_refused(&self) -> bool {
        self.expiry.is_some() && self.certificates.is_empty()
    }
}

/// The two chains of a target, which are watched separately so that neither hides the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChainOwner {
    /// The first server of a probe that speaks TLS.
    Site,
    /// All servers that redirects lead to after that one.
    Redirects,
}

impl ChainOwner {
    /// Both, in the order of their numbers.
    pub const ALL: [Self; 2] = [Self::Site, Self::Redirects];
}

/// A failure, and where it happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedProbe {
    /// What went wrong.
    pub failure: Failure,
    /// What else is known.
    pub detail: Option<FailureDetail>,
}

/// What a probe knows beyond the kind of its failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FailureDetail {
    /// Scheme, host and port of the last redirect.
    RedirectedTo(Arc<str>),
    /// Which step has failed and what it got, in words.
    Answer(Arc<str>),
}

impl FailedProbe {
    /// Creates a failure with the words of [`FailureDetail::Answer`].
    pub fn with_answer(failure: Failure, words: &str) -> Self {
        Self { failure, detail: Some(FailureDetail::Answer(words.into())) }
    }
}

impl From<Failure> for FailedProbe {
    fn from(failure: Failure) -> Self {
        Self { failure, detail: None }
    }
}

impl fmt::Display for FailedProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.failure.fmt(f)?;
        match &self.detail {
            Some(FailureDetail::RedirectedTo(server)) => {
                write!(f, "; the last redirect led to {server}")
            }
            Some(FailureDetail::Answer(words)) => write!(f, "; {words}"),
            None => Ok(()),
        }
    }
}

/// How a host that lives failed a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failure {
    /// Nothing listens on the port.
    Refused,
    /// It closed or reset the connection before it had answered.
    Closed,
    /// It accepted the connection, and did not answer within the timeout.
    Timeout,
    /// Its answer is not HTTP/1.
    NotHttp,
    /// Its headers exceed 64 KiB.
    EndlessHeaders,
    /// Its answer is not TLS.
    NotTls,
    /// Its certificate has expired, or is not valid yet.
    CertificateExpired,
    /// No trusted authority has signed its certificate.
    CertificateUntrusted,
    /// Its certificate is for another name.
    CertificateName,
    /// Its certificate is unusable for another reason.
    CertificateInvalid,
    /// It wants a client certificate, or another one.
    ClientCertificate,
    /// Its certificate has a version, a key or a signature that cannot be verified.
    CertificateUnsupported,
    /// It accepts none of the cipher suites, curves or signatures that were offered.
    NoCommonAlgorithm,
    /// It has neither TLS 1.2 nor 1.3.
    TlsVersion,
    /// Another error of TLS.
    Handshake,
    /// Only the monitors of the cluster that probe it know the reason.
    Elsewhere,
    /// The body does not match `body_matches`.
    BodyMismatch,
    /// The body breaks off, is malformed, or is incomplete at the timeout.
    BodyIncomplete,
    /// It redirects more often than a probe follows.
    TooManyRedirects,
    /// It redirects to something that a probe does not follow.
    RedirectInvalid,
    /// It redirects to a name that does not exist.
    RedirectName,
    /// It redirects to a server that accepts no connection.
    RedirectUnreachable,
    /// The trusted root that its chain needs has expired, or is not valid yet.
    RootExpired,
    /// A certificate of its chain is signed by ECDSA with SHA-512.
    EcdsaWithSha512,
    /// A certificate of its chain has another signature that cannot be verified.
    SignatureUnsupported,
    /// A certificate of its chain has a critical extension that is not supported.
    CriticalExtension,
    /// Its own certificate is marked as an authority's.
    AuthorityAsServer,
    /// It sent only its own certificate, whose issuer is unknown.
    IntermediateMissing,
    /// Its certificate has no subject alternative name.
    NoAlternativeName,
    /// The body matches `body_not_matches`.
    BodyForbidden,
    /// A step of `query_response` got something that it does not expect.
    StepMismatch,
    /// Its answer is not DNS.
    NotDns,
    /// A response code that `valid_rcodes` does not have.
    ResponseCode,
    /// No record of the answer matches `answer_matches`.
    RecordMismatch,
    /// Its answer by UDP is truncated, and it accepts no TCP connection.
    Truncated,
    /// DNS says that the name of a URL has no address.
    NoSuchName,
    /// A status that `valid_status_codes` does not have. Facts hold it as their number.
    #[serde(skip)]
    Status(u16),
}

impl Failure {
    /// All but statuses. Their positions are saved on disk: add new ones at the end.
    const NUMBERED: [Self; 36] = [
        Self::Refused,
        Self::Closed,
        Self::Timeout,
        Self::NotHttp,
        Self::EndlessHeaders,
        Self::NotTls,
        Self::CertificateExpired,
        Self::CertificateUntrusted,
        Self::CertificateName,
        Self::CertificateInvalid,
        Self::ClientCertificate,
        Self::Handshake,
        Self::Elsewhere,
        Self::CertificateUnsupported,
        Self::NoCommonAlgorithm,
        Self::TlsVersion,
        Self::BodyMismatch,
        Self::BodyIncomplete,
        Self::TooManyRedirects,
        Self::RedirectInvalid,
        Self::RedirectName,
        Self::RedirectUnreachable,
        Self::RootExpired,
        Self::EcdsaWithSha512,
        Self::SignatureUnsupported,
        Self::CriticalExtension,
        Self::AuthorityAsServer,
        Self::IntermediateMissing,
        Self::NoAlternativeName,
        Self::BodyForbidden,
        Self::StepMismatch,
        Self::NotDns,
        Self::ResponseCode,
        Self::RecordMismatch,
        Self::Truncated,
        Self::NoSuchName,
    ];

    /// Encodes the failure. An HTTP status is its own number, and all other failures are below 100.
    pub fn to_number(self) -> u16 {
        match self {
            Self::Status(status) => status,
            _ => Self::NUMBERED.iter().take_while(|&&other| other != self).count() as u16,
        }
    }

    /// Returns the failure with this number, if there is one.
    pub fn from_number(number: u16) -> Option<Self> {
        match number {
            100.. => Some(Self::Status(number)),
            _ => Self::NUMBERED.get(usize::from(number)).copied(),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Refused => "connection refused",
            Self::Closed => "connection closed without an answer",
            Self::Timeout => "connected, but no answer within the timeout",
            Self::NotHttp => "the answer is not HTTP",
            Self::EndlessHeaders => "the answer's headers are too long",
            Self::NotTls => "the answer is not TLS",
            Self::CertificateExpired => "the certificate has expired or is not valid yet",
            Self::CertificateUntrusted => "the certificate is from an unknown authority",
            Self::CertificateName => "the certificate is for another name",
            Self::CertificateInvalid => "the certificate is invalid",
            Self::ClientCertificate => "the client certificate is missing or refused",
            Self::CertificateUnsupported => {
                "the certificate cannot be verified (X.509 version 1, RSA below 2,048 bits, SHA-1 or P-521): replace it, or set \
                 insecure_skip_verify"
            }
            Self::NoCommonAlgorithm => {
                "the server accepts none of the offered TLS algorithms: if it needs CBC, RSA key exchange or P-521, use probe: tcp"
            }
            Self::TlsVersion => "the server has neither TLS 1.2 nor 1.3: use probe: tcp",
            Self::Handshake => "the TLS handshake failed",
            Self::Elsewhere => "its TLS or HTTP probe fails; the monitors that observe it show the reason",
            Self::BodyMismatch => "the body does not match body_matches",
            Self::BodyIncomplete => "the body breaks off, or is incomplete at the timeout",
            Self::TooManyRedirects => "more than 10 redirects",
            Self::RedirectInvalid => "redirected to an invalid URL, or to a loopback or link-local address",
            Self::RedirectName => "redirected to a name that has no address",
            Self::RedirectUnreachable => "redirected to a server that accepts no connection",
            Self::RootExpired => "the root certificate has expired or is not valid yet",
            Self::EcdsaWithSha512 => {
                "heartprobe cannot verify a certificate that is signed by ECDSA with SHA-512: sign it with SHA-384, or set \
                 insecure_skip_verify"
            }
            Self::SignatureUnsupported => {
                "heartprobe cannot verify the algorithm that has signed a certificate, such as SHA-1, P-521 or Ed448: replace \
                 it, or set insecure_skip_verify"
            }
            Self::CriticalExtension => {
                "heartprobe cannot verify a critical extension of a certificate, such as its policies: make the extension \
                 non-critical, or set insecure_skip_verify"
            }
            Self::AuthorityAsServer => {
                "heartprobe cannot verify a server's certificate that has CA:TRUE: issue it with CA:FALSE, or add it to ca_file"
            }
            Self::IntermediateMissing => {
                "the certificate is from an unknown authority; the server may lack its intermediate certificate"
            }
            Self::NoAlternativeName => "the certificate has no subject alternative name",
            Self::BodyForbidden => "the body matches body_not_matches",
            Self::StepMismatch => "the answer is not the expected one",
            Self::NotDns => "the answer is not DNS",
            Self::ResponseCode => "the response code is not among valid_rcodes",
            Self::RecordMismatch => "no record matches answer_matches",
            Self::Truncated => "the answer is truncated, and the server accepts no TCP connection",
            Self::NoSuchName => "no such name",
            Self::Status(status) => return write!(f, "HTTP status {status}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_keep_their_numbers() {
        for failure in Failure::NUMBERED.into_iter().chain([Failure::Status(503)]) {
            assert_eq!(Failure::from_number(failure.to_number()), Some(failure));
        }
        let saved = [Failure::Refused, Failure::Handshake, Failure::Status(404)];
        assert_eq!(saved.map(Failure::to_number), [0, 11, 404]);
        assert_eq!(Failure::from_number(99), None, "of a later release");
    }
}
