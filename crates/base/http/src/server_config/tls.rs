//! `tls_server_config` in `--web.config.file`.

use std::{
    path::{self, PathBuf},
    sync::Arc,
};

use heartprobe_yaml::{
    Entry, Node, Value,
    problem::{Path, Problems},
    secret::{self, warn_of_readers},
    section::{get, list, mapping, switch, text, word},
};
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

const KEYS: [&str; 10] = [
    "cert_file",
    "key_file",
    "client_auth_type",
    "client_ca_file",
    "client_allowed_sans",
    "min_version",
    "max_version",
    "cipher_suites",
    "prefer_server_cipher_suites",
    "curve_preferences",
];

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

/// Reads how connections are encrypted. File names are relative to `folder`, and are added to `files`.
pub(super) fn read(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    files: &mut Vec<PathBuf>,
    problems: &mut Problems,
) -> Option<TlsAccess> {
    let entries = mapping(node, path, &KEYS, problems)?;
    let [certificate, key, ca] = ["cert_file", "key_file", "client_ca_file"].map(|key| {
        let file = folder.join(text(given(entries, key)?, &path.key(key), problems)?);
        files.push(file.clone());
        Some(file)
    });
    let (Some(certificate), Some(key)) = (certificate, key) else {
        problems.add(node.place, path, "cert_file and key_file are required");
        return None;
    };
    let node = given(entries, "key_file")?;
    secret::file(node, &path.key("key_file"), folder, problems)?;
    warn_of_readers(&key);
    let clients = read_clients(entries, path, ca.is_some(), problems);
    let verifier = read_verifier(node, entries, path, ca, problems)?;
    let versions = read_versions(entries, path, problems)?;
    let provider = read_algorithms(entries, path, problems);
    let config = || -> anyhow::Result<_> {
        let (chain, secret) = read_identity(&certificate, &key)?;
        let config = ServerConfig::builder_with_provider(provider.into())
            .with_protocol_versions(versions)?
            .with_client_cert_verifier(verifier);
        Ok(config.with_single_cert(chain, secret)?)
    };
    let mut config = match config() {
        Ok(config) => config,
        Err(error) => {
            problems.add(node.place, path, format!("{error:#}"));
            return None;
        }
    };
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    config.ignore_client_order = given(entries, "prefer_server_cipher_suites")
        .and_then(|node| switch(node, &path.key("prefer_server_cipher_suites"), problems))
        .unwrap_or(true);
    Some(TlsAccess {
        acceptor: Arc::new(config).into(),
        clients,
    })
}

/// Returns the value of a key, unless it is empty: for Prometheus that means the default.
fn given<'a>(entries: &'a [Entry], key: &str) -> Option<&'a Node> {
    get(entries, key).filter(|node| match &node.value {
        Value::Null => false,
        Value::Text(text) => !text.is_empty(),
        Value::List(items) => !items.is_empty(),
        _ => true,
    })
}

/// Returns what verifies the certificates of clients.
fn read_verifier(
    tls: &Node,
    entries: &[Entry],
    path: &Path<'_>,
    ca: Option<PathBuf>,
    problems: &mut Problems,
) -> Option<Arc<dyn ClientCertVerifier>> {
    let key = "client_auth_type";
    let node = given(entries, key);
    let choice = node.map(|node| word(node, &path.key(key), &CLIENT_CERTIFICATES, problems));
    let choice = choice.unwrap_or(Some(ClientCertificate::Ignored))?;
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
    let place = node.unwrap_or(tls).place;
    problems.add(place, path.key(key), refusal);
    None
}

/// Returns the versions from `min_version` to `max_version`.
fn read_versions(
    entries: &[Entry],
    path: &Path<'_>,
    problems: &mut Problems,
) -> Option<&'static [&'static SupportedProtocolVersion]> {
    const ALL: [&SupportedProtocolVersion; 2] = [&TLS12, &TLS13];
    let [least, most] = ["min_version", "max_version"].map(|key| {
        let node = given(entries, key)?;
        Some((node, word(node, &path.key(key), &VERSIONS, problems)?))
    });
    let least_index = least.map_or(0, |(_, index)| index);
    let most_index = most.map_or(1, |(_, index)| index);
    if let Some((node, _)) = most
        && most_index < least_index
    {
        let what = "is lower than min_version";
        problems.add(node.place, path.key("max_version"), what);
        return None;
    }
    Some(&const { ALL }[least_index..=most_index])
}

/// Returns the algorithms that connections can use.
fn read_algorithms(entries: &[Entry], path: &Path<'_>, problems: &mut Problems) -> CryptoProvider {
    let mut provider = CryptoProvider::clone(&cryptography());
    if let Some(node) = given(entries, "cipher_suites") {
        let path = path.key("cipher_suites");
        let names: Vec<_> = provider.cipher_suites.iter().map(suite_name).collect();
        let words: Vec<_> = names.iter().map(|name| (name.as_str(), name)).collect();
        let items = list(node, &path, problems).iter().enumerate();
        let chosen: Vec<_> = items
            .filter_map(|(index, item)| word(item, &path.item(index), &words, problems))
            .collect();
        // As in Go, those of TLS 1.3 cannot be chosen.
        provider
            .cipher_suites
            .retain(|suite| suite.tls13().is_some() || chosen.contains(&&suite_name(suite)));
    }
    if let Some(node) = given(entries, "curve_preferences") {
        let path = path.key("curve_preferences");
        let items = list(node, &path, problems).iter().enumerate();
        let chosen =
            items.filter_map(|(index, item)| word(item, &path.item(index), &CURVES, problems));
        let groups = &provider.kx_groups;
        let chosen =
            chosen.filter_map(|name| groups.iter().copied().find(|group| group.name() == name));
        provider.kx_groups = chosen.collect();
    }
    provider
}

/// Returns the name of a cipher suite as IANA and Go have it.
fn suite_name(suite: &SupportedCipherSuite) -> String {
    let name = suite.suite().as_str().unwrap_or_default();
    name.replace("TLS13_", "TLS_")
}

/// Returns the names that a client can have; `None`: any. As with Prometheus, an empty list admits no client.
fn read_clients(
    entries: &[Entry],
    path: &Path<'_>,
    has_ca: bool,
    problems: &mut Problems,
) -> Option<Arc<[AltName]>> {
    let key = "client_allowed_sans";
    let node = get(entries, key).filter(|node| !matches!(node.value, Value::Null))?;
    let path = path.key(key);
    let items = list(node, &path, problems);
    if !has_ca {
        let what = "requires client_ca_file and client_auth_type: RequireAndVerifyClientCert; add them, or remove this key";
        problems.add(node.place, path, what);
    } else if items.is_empty() {
        let place = problems.name(node.place);
        tracing::warn!(
            "{place}: {path} is empty, so no client can connect; remove the key to admit every valid certificate"
        );
    }
    let names = items.iter().enumerate().filter_map(|(index, node)| {
        let path = path.item(index);
        let name = AltName::parse(text(node, &path, problems)?);
        if name.is_none() {
            let what = "expected a DNS name, an IP address, an email address or a URI";
            problems.add(node.place, path, what);
        }
        name
    });
    Some(names.collect())
}
