//! How the monitors of a cluster elect their leader.

use heartprobe_cluster::{
    etcd::gateway::{EtcdOptions, Password},
    leader::LeaderChoice,
};
use heartprobe_http::{ClientOptions, TlsOptions, client_config as http_client, parse_url};
use heartprobe_yaml::{Field, keys};
use hyper::Uri;

keys!(EtcdKeys: etcd, prefix, username, password_file);

/// The keys of `tls_config` that may also be written directly under `leader`.
const TLS_FILES: [&str; 3] = ["ca_file", "cert_file", "key_file"];

/// The default prefix of heartprobe's keys in etcd.
const PREFIX: &str = "/heartprobe";

/// Reads `cluster.leader`.
pub fn read(field: &Field<'_>) -> Option<LeaderChoice> {
    if field.is_text() {
        return match field.text()? {
            "gossip" => Some(LeaderChoice::Gossip),
            _ => field.refuse("expected gossip, or {etcd: [URL, ..]}"),
        };
    }
    let keys = EtcdKeys::read_with(field, &[&TLS_FILES[..], &http_client::keys()].concat())?;
    if keys.username.is_given() != keys.password_file.is_given() {
        field.report("username and password_file are needed together");
    }
    let defaults = ClientOptions {
        tls: http_client::read_tls(field).unwrap_or_default(),
        ..ClientOptions::default()
    };
    if defaults.tls != TlsOptions::default() {
        field.key("tls_config").forbid("move ca_file, cert_file and key_file into it");
    }
    let password = keys.password_file.secret().map(|text| Password(text.into()));
    Some(LeaderChoice::Etcd(Box::new(EtcdOptions {
        servers: read_servers(&keys.etcd, field),
        prefix: keys.prefix.text().unwrap_or(PREFIX).into(),
        login: keys.username.text().map(Into::into).zip(password),
        client: http_client::read(field, defaults).unwrap_or_default(),
    })))
}

fn read_servers(field: &Field<'_>, leader: &Field<'_>) -> Vec<Uri> {
    if field.nodes().is_empty() {
        let what = "missing; write the URLs of its servers, such as [http://192.0.2.1:2379]";
        field.at(leader.place).report(what);
    }
    field.unnumbered_items().filter_map(|item| item.parse(parse_url)).collect()
}
