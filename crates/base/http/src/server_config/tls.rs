//! `tls_server_config` in `--web.config.file`.

use std::{path::PathBuf, sync::Arc};

use heartprobe_yaml::{Field, Value, keys, secret::warn_of_readers};
use tokio_rustls::rustls::{
    NamedGroup, RootCertStore, ServerConfig, SupportedCipherSuite, SupportedProtocolVersion,
    crypto::CryptoProvider,
    server::{WebPkiClientVerifier, danger::ClientCertVerifier},
    version::{TLS12, TLS13},
};

use crate::{
    access::TlsAccess,
    alt_names::AltName,
    certificates::{cryptography, read_certificates, read_identity},
};

keys!(
    TlsKeys: cert_file, key_file, client_auth_type, client_ca_file, client_allowed_sans, min_version,
    max_version, cipher_suites, prefer_server_cipher_suites, curve_preferences
);

/// Whether clients need a certificate.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientCertificate {
    Ignored,
    /// If there is one, it has to be valid.
    Optional,
    Required,
    /// It need not be valid, which this server does not support.
    Unverified,
}

const CLIENT_CERTIFICATES: [(&str, ClientCertificate); 5] = [
    ("NoClientCert", ClientCertificate::Ignored),
    ("RequestClientCert", ClientCertificate::Unverified),
    ("RequireAnyClientCert", ClientCertificate::Unverified),
    ("VerifyClientCertIfGiven", ClientCertificate::Optional),
    ("RequireAndVerifyClientCert", ClientCertificate::Required),
];

/// The versions by age.
const VERSIONS: [(&str, usize); 2] = [("TLS12", 0), ("TLS13", 1)];

const CURVES: [(&str, NamedGroup); 3] = [
    ("CurveP256", NamedGroup::secp256r1),
    ("CurveP384", NamedGroup::secp384r1),
    ("X25519", NamedGroup::X25519),
];

/// Reads how connections are encrypted, and adds the files that it names to `files`.
pub(super) fn read(field: &Field<'_>, files: &mut Vec<PathBuf>) -> Option<TlsAccess> {
    let field = field.non_null();
    let keys = TlsKeys::read(&field)?;
    let [certificate, key, ca] =
        [keys.cert_file, keys.key_file, keys.client_ca_file].map(|field| {
            let file = non_empty(&field).file()?;
            files.push(file.clone());
            Some(file)
        });
    let (Some(certificate), Some(key)) = (certificate, key) else {
        return field.refuse("cert_file and key_file are required");
    };
    keys.key_file.secret_file()?;
    warn_of_readers(&key);
    let clients = read_clients(&keys.client_allowed_sans, ca.is_some());
    let verifier = read_verifier(&keys, ca)?;
    let versions = read_versions(&keys)?;
    let provider = read_algorithms(&keys);
    let config = || -> anyhow::Result<_> {
        let (chain, secret) = read_identity(&certificate, &key)?;
        let config = ServerConfig::builder_with_provider(provider.into())
            .with_protocol_versions(versions)?
            .with_client_cert_verifier(verifier);
        Ok(config.with_single_cert(chain, secret)?)
    };
    let config = config().map_err(|error| format!("{error:#}"));
    let mut config = field.at(keys.key_file.place).accept(config)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    let prefers_own_order = non_empty(&keys.prefer_server_cipher_suites).switch();
    config.ignore_client_order = prefers_own_order.unwrap_or(true);
    Some(TlsAccess { acceptor: Arc::new(config).into(), clients })
}

/// Treats an empty value as absent, as Prometheus does.
fn non_empty<'a>(field: &Field<'a>) -> Field<'a> {
    field.filter(|value| match value {
        Value::Null => false,
        Value::Text(text) => !text.is_empty(),
        Value::List(items) => !items.is_empty(),
        _ => true,
    })
}

/// Returns the verifier for client certificates.
fn read_verifier(keys: &TlsKeys<'_>, ca: Option<PathBuf>) -> Option<Arc<dyn ClientCertVerifier>> {
    let field = non_empty(&keys.client_auth_type);
    let (choice, place) = match field.given() {
        Some(field) => (field.word(&CLIENT_CERTIFICATES)?, field.place),
        None => (ClientCertificate::Ignored, keys.key_file.place),
    };
    let refusal = match (choice, ca) {
        (ClientCertificate::Ignored, None) => return Some(WebPkiClientVerifier::no_client_auth()),
        (ClientCertificate::Optional | ClientCertificate::Required, Some(ca)) => {
            let verifier = || -> anyhow::Result<_> {
                let mut roots = RootCertStore::empty();
                roots.add_parsable_certificates(read_certificates(&ca)?);
                let verifier =
                    WebPkiClientVerifier::builder_with_provider(roots.into(), cryptography());
                Ok(match choice {
                    ClientCertificate::Optional => verifier.allow_unauthenticated(),
                    _ => verifier,
                }
                .build()?)
            };
            match verifier() {
                Ok(verifier) => return Some(verifier),
                Err(error) => format!("{error:#}"),
            }
        }
        (ClientCertificate::Unverified, _) => {
            "this server verifies every certificate that it asks for; expected NoClientCert, VerifyClientCertIfGiven or \
             RequireAndVerifyClientCert"
                .to_owned()
        }
        (ClientCertificate::Ignored, Some(_)) => {
            "client_ca_file has no effect without RequireAndVerifyClientCert".to_owned()
        }
        (_, None) => "client_ca_file is required".to_owned(),
    };
    field.at(place).refuse(refusal)
}

/// Returns the versions from `min_version` to `max_version`.
fn read_versions(keys: &TlsKeys<'_>) -> Option<&'static [&'static SupportedProtocolVersion]> {
    const ALL: [&SupportedProtocolVersion; 2] = [&TLS12, &TLS13];
    let min = non_empty(&keys.min_version).word(&VERSIONS).unwrap_or(0);
    let max = non_empty(&keys.max_version).word(&VERSIONS).unwrap_or(1);
    if max < min {
        return keys.max_version.refuse("is lower than min_version");
    }
    Some(&const { ALL }[min..=max])
}

/// Returns the algorithms that connections can use.
fn read_algorithms(keys: &TlsKeys<'_>) -> CryptoProvider {
    let mut provider = CryptoProvider::clone(&cryptography());
    if let Some(field) = non_empty(&keys.cipher_suites).given() {
        let names: Vec<_> = provider.cipher_suites.iter().map(suite_name).collect();
        let words: Vec<_> = names.iter().map(|name| (name.as_str(), name)).collect();
        let chosen = field.list(|item| item.word(&words));
        // As in Go, the suites of TLS 1.3 are always enabled.
        provider
            .cipher_suites
            .retain(|suite| suite.tls13().is_some() || chosen.contains(&&suite_name(suite)));
    }
    if let Some(field) = non_empty(&keys.curve_preferences).given() {
        provider.kx_groups = field.list(|item| {
            let name = item.word(&CURVES)?;
            provider.kx_groups.iter().copied().find(|group| group.name() == name)
        });
    }
    provider
}

/// Returns the name of a cipher suite as IANA and Go have it.
fn suite_name(suite: &SupportedCipherSuite) -> String {
    let name = suite.suite().as_str().unwrap_or_default();
    name.replace("TLS13_", "TLS_")
}

/// Returns the names that a client can have; `None`: any. As with Prometheus, an empty list admits no client.
fn read_clients(field: &Field<'_>, has_ca: bool) -> Option<Arc<[AltName]>> {
    field.non_null().given()?;
    if !has_ca {
        field.report("requires client_ca_file and client_auth_type: RequireAndVerifyClientCert; add them, or remove this key");
    } else if field.nodes().is_empty() {
        let place = field.problems.name(field.place);
        let path = field.path;
        tracing::warn!(
            "{place}: {path} is empty, so no client can connect; remove the key to admit every valid certificate"
        );
    }
    let expected = "expected a DNS name, an IP address, an email address or a URI";
    let names = field.list(|item| item.parse(|text| AltName::parse(text).ok_or(expected)));
    Some(names.into())
}
