//! Targets that DNS lists, as Prometheus' `dns_sd_configs` has them
//! (<https://prometheus.io/docs/prometheus/latest/configuration/configuration/#dns_sd_config>).

use std::{fmt, path, time::Duration};

use heartprobe_net::resolve::{RecordType, System};
use heartprobe_values::{
    address,
    address::{AddressKind, ParsedAddress},
};
use heartprobe_yaml::{
    Entry,
    problem::{Path, Place, Problems},
    section::{filled_list, get, port, text, word},
};
use hyper::body::Bytes;
use serde_json::json;

use super::source::TargetLists;

/// The keys of an entry of `dns_sd_configs`.
pub(super) const KEYS: [&str; 4] = ["names", "type", "port", "refresh_interval"];

const TYPES: [(&str, RecordType); 5] = [
    ("SRV", RecordType::SRV),
    ("A", RecordType::A),
    ("AAAA", RecordType::AAAA),
    ("MX", RecordType::MX),
    ("NS", RecordType::NS),
];

/// How often DNS is asked.
pub(super) const REFRESH: Duration = Duration::from_secs(30);

/// A name whose records are targets.
#[derive(Clone, Debug)]
pub struct DnsList {
    /// As it is written.
    pub(super) name: Box<str>,
    kind: RecordType,
    /// For records without a port.
    port: Option<u16>,
}

impl fmt::Display for DnsList {
    /// Writes it as a URI (RFC 4501).
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "dns:{}?type={}", self.name, self.kind)
    }
}

impl DnsList {
    /// Asks for the records, and returns them as a list in JSON. Takes 8 s at most.
    ///
    /// # Errors
    /// If there is no answer, or no such name.
    pub async fn look_up(&self) -> anyhow::Result<Bytes> {
        let records = System::read().records(&self.name, self.kind).await?;
        let kind = self.kind.to_string().to_ascii_lowercase();
        let sets = records.into_iter().map(|record| {
            let host = record.host.trim_end_matches('.');
            let target = match record.port.or(self.port) {
                None => host.to_owned(),
                Some(port) if host.contains(':') => format!("[{host}]:{port}"),
                Some(port) => format!("{host}:{port}"),
            };
            let mut labels = json!({});
            if !matches!(self.kind, RecordType::A | RecordType::AAAA) {
                labels[format!("__meta_dns_{kind}_record_target")] = record.host.as_str().into();
            }
            if let Some(port) = record.port {
                labels["__meta_dns_srv_record_port"] = port.to_string().into();
            }
            json!({"targets": [target], "labels": labels})
        });
        Ok(serde_json::to_vec(&sets.collect::<Vec<_>>())?.into())
    }
}

/// Reads an entry of `dns_sd_configs`.
pub(super) fn read_lists(
    entries: &[Entry],
    place: Place,
    path: &Path<'_>,
    _: &path::Path,
    problems: &mut Problems,
) -> Vec<TargetLists> {
    let kind = match get(entries, "type") {
        Some(node) => word(node, &path.key("type"), &TYPES, problems),
        None => Some(RecordType::SRV),
    };
    let port = get(entries, "port").and_then(|node| port(node, &path.key("port"), problems));
    let example = "_heartprobe._udp.example.org";
    let names = filled_list(entries, "names", example, place, path, problems);
    let path = path.key("names");
    let mut lists = Vec::new();
    for (index, node) in names.iter().enumerate() {
        let path = path.item(index);
        let Some(name) = text(node, &path, problems) else {
            continue;
        };
        let what = match address::parse(name) {
            Ok(ParsedAddress {
                kind: AddressKind::Name(_),
                port: None,
            }) => None,
            Ok(ParsedAddress {
                kind: AddressKind::Name(_),
                ..
            }) => Some(format!(
                "{name:?} has a port; write it as port: .., or ask for SRV records, which have one"
            )),
            Ok(_) => Some(format!("{name} is not a DNS name; write it under targets")),
            Err(what) => Some(what.to_string()),
        };
        if let Some(what) = what {
            problems.add(node.place, path, what);
            continue;
        }
        lists.extend(kind.map(|kind| {
            TargetLists::Dns(DnsList {
                name: name.into(),
                kind,
                port,
            })
        }));
    }
    lists
}
