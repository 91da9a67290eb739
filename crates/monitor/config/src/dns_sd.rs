//! Targets that DNS lists, as Prometheus' `dns_sd_configs` has them
//! (<https://prometheus.io/docs/prometheus/latest/configuration/configuration/#dns_sd_config>).

use std::{fmt, time::Duration};

use heartprobe_net::resolve::{RecordType, System};
use heartprobe_values::{address, address::AddressKind};
use heartprobe_yaml::{Field, keys};
use hyper::body::Bytes;
use serde_json::json;

use super::listing::REFRESHES;

keys!(DnsKeys: names, r#type, port, refresh_interval);

const TYPES: [(&str, RecordType); 5] = [
    ("SRV", RecordType::SRV),
    ("A", RecordType::A),
    ("AAAA", RecordType::AAAA),
    ("MX", RecordType::MX),
    ("NS", RecordType::NS),
];

/// How often DNS is queried by default.
const REFRESH: Duration = Duration::from_secs(30);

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

/// Reads an entry of `dns_sd_configs`. Returns a list for each name, and their refresh interval.
pub(super) fn read(entry: &Field<'_>) -> Option<(Vec<DnsList>, Duration)> {
    let keys = DnsKeys::read(entry)?;
    let kind = match keys.r#type.given() {
        Some(kind) => kind.word(&TYPES),
        None => Some(RecordType::SRV),
    };
    let port = keys.port.port();
    let names = keys.names.required_list("_heartprobe._udp.example.org");
    let lists = names.list(|item| {
        let name = read_name(item)?.into();
        Some(DnsList { name, kind: kind?, port })
    });
    let refresh = keys.refresh_interval.duration(&REFRESHES);
    Some((lists, refresh.unwrap_or(REFRESH)))
}

fn read_name<'a>(item: &Field<'a>) -> Option<&'a str> {
    let name = item.text()?;
    let address = item.accept(address::parse(name))?;
    match (address.kind, address.port) {
        (AddressKind::Name(_), None) => Some(name),
        (AddressKind::Name(_), Some(_)) => item.refuse(format!(
            "{name:?} has a port; write it as port: .., or ask for SRV records, which have one"
        )),
        _ => item.refuse(format!("{name} is not a DNS name; write it under targets")),
    }
}
