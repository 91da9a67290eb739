//! How the monitors of a cluster elect their leader.

use std::path;

use heartprobe_cluster::{
    etcd::gateway::{EtcdOptions, Password},
    leader::LeaderChoice,
};
use heartprobe_http::{ClientOptions, TlsOptions, client_config as http_client, parse_url};
use heartprobe_yaml::{
    Entry, Node, Value,
    problem::{Path, Problems},
    secret,
    section::{get, list, mapping, text},
};
use hyper::Uri;

/// The keys of `cluster.leader` where it is a mapping.
pub const KEYS: [&str; 16] = http_client::with_keys(&[
    "etcd",
    "prefix",
    "username",
    "password_file",
    "ca_file",
    "cert_file",
    "key_file",
]);

/// What the names of heartprobe's keys in etcd begin with.
const PREFIX: &str = "/heartprobe";

/// Reads `cluster.leader`. Files are relative to `folder`.
pub fn read(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<LeaderChoice> {
    if let Value::Text(choice) = &node.value {
        if choice == "gossip" {
            return Some(LeaderChoice::Gossip);
        }
        let what = "expected gossip, or {etcd: [URL, ..]}";
        problems.add(node.place, path, what);
        return None;
    }
    let entries = mapping(node, path, &KEYS, problems)?;
    if get(entries, "username").is_some() != get(entries, "password_file").is_some() {
        problems.add(
            node.place,
            path,
            "username and password_file are needed together",
        );
    }
    let servers = read_servers(entries, node, path, problems);
    let mut read_text = |key| {
        let node = get(entries, key)?;
        text(node, &path.key(key), problems)
    };
    let prefix = read_text("prefix").unwrap_or(PREFIX).into();
    let user = read_text("username");
    // The files for TLS can also stand outside of `tls_config`.
    let defaults = ClientOptions {
        tls: http_client::read_tls(node, entries, path, folder, problems).unwrap_or_default(),
        ..ClientOptions::default()
    };
    if let Some(tls) = get(entries, "tls_config").filter(|_| defaults.tls != TlsOptions::default())
    {
        problems.add(
            tls.place,
            path.key("tls_config"),
            "move ca_file, cert_file and key_file into it",
        );
    }
    let client = http_client::read(entries, node.place, path, folder, defaults, problems);
    let password = get(entries, "password_file")
        .and_then(|node| secret::read(node, &path.key("password_file"), folder, problems))
        .map(|password| Password(password.into()));
    Some(LeaderChoice::Etcd(Box::new(EtcdOptions {
        servers,
        prefix,
        login: user.map(Into::into).zip(password),
        client: client.unwrap_or_default(),
    })))
}

fn read_servers(
    entries: &[Entry],
    leader: &Node,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Vec<Uri> {
    let path = path.key("etcd");
    let urls = get(entries, "etcd").map_or(&[][..], |node| list(node, &path, problems));
    if urls.is_empty() {
        let what = "missing; write the URLs of its servers, such as [http://192.0.2.1:2379]";
        problems.add(leader.place, path, what);
    }
    let mut servers = Vec::new();
    for node in urls {
        let Some(url) = text(node, &path, problems) else {
            continue;
        };
        match parse_url(url) {
            Ok(url) => servers.push(url),
            Err(what) => problems.add(node.place, path, what),
        }
    }
    servers
}
